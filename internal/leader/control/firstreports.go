package control

import (
	"context"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/leader"
	"ftagent/internal/leader/control/loop"
)

// AwaitFirstReports delays an operator's request while the first report of a live host is still expected, as after an election
// or a reboot. The answer would otherwise omit that host's guests. It returns after leader.SettleFor at the latest.
func (l *Controller) AwaitFirstReports(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, leader.SettleFor)
	defer cancel()
	changed, done := l.watch()
	defer done()
	for ctx.Err() == nil && l.ExpectsFirstReport(l.Gossip.Members(), l.Voter.UnreachableVoters(), l.reportMaxAge()) {
		_, _ = clock.Receive(ctx, loop.FirstHeartbeatTimeout, changed) // The loop condition checks ctx.
	}
}

// reportMaxAge returns the age from which a host's report counts as missing.
func (l *Controller) reportMaxAge() time.Duration {
	return leader.MissedReports * l.cfg().Cluster.Interval
}
