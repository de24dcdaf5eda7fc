package control

import (
	"context"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/leader"
)

// firstHeartbeatTimeout is the time after the start of a term within which every live voter has answered a Raft heartbeat.
const firstHeartbeatTimeout = 100 * time.Millisecond

// AwaitFirstReports delays an operator's request while the first report of a live host is still expected, as after an election
// or a reboot. The answer would otherwise omit that host's guests. It returns after leader.SettleFor at the latest.
func (l *Controller) AwaitFirstReports(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, leader.SettleFor)
	defer cancel()
	changed, done := l.watch()
	defer done()
	for ctx.Err() == nil && l.expectsFirstReport(l.Gossip.Members(), l.Voter.UnreachableVoters(), l.reportMaxAge()) {
		_, _ = clock.Receive(ctx, firstHeartbeatTimeout, changed) // The loop condition checks ctx.
	}
}

// expectsFirstReport reports whether the term or the set of hosts is new, and this leader has no fresh report of a live host.
// Gossip still lists a leader that has just died as alive, so voters that do not answer Raft's heartbeats (unanswering) are not
// waited for.
func (c *Core) expectsFirstReport(members []ft.Member, unanswering []ft.HostID, maxAge time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.o.Now()
	if c.term == 0 || now.Sub(c.members.observe(members, now)) >= leader.SettleFor {
		return false
	}
	return slices.ContainsFunc(members, func(m ft.Member) bool {
		isFresh := now.Sub(c.reports[m.Host].At) <= maxAge
		isGone := m.Left || slices.Contains(unanswering, m.Host) && now.Sub(c.termBeganAt) >= firstHeartbeatTimeout
		return m.State == ft.StateAlive && !isGone && !isFresh
	})
}

// reportMaxAge returns the age from which a host's report counts as missing.
func (l *Controller) reportMaxAge() time.Duration {
	return leader.MissedReports * l.cfg().Cluster.Interval
}
