package loop

import (
	"context"
	"time"

	"ftagent/internal/leader"
	"ftagent/internal/leader/uptimerecord"
	"ftagent/internal/leader/view"
)

// This file keeps the ledger's record of the guests up to date. It works beside the leader's steps, so that it delays no failover.

// RecordUptimeEvery is how often Core.RecordUptime should be called.
const RecordUptimeEvery = 500 * time.Millisecond

// RecordUptime commits what has happened to the guests, if there has been a step since the last call. It returns how much longer
// than usual the caller should wait, because the cluster is large.
func (c *Core) RecordUptime(ctx context.Context) (pause time.Duration) {
	c.mu.Lock()
	isDue := c.term != 0 && c.hasStepped && c.o.Now().Sub(c.termBeganAt) >= leader.SettleFor // The hosts need time for their first reports.
	c.hasStepped = c.hasStepped && !isDue
	c.mu.Unlock()
	if !isDue {
		return 0
	}
	whole := c.sharedStatus(0)
	if entry, ok := uptimerecord.Update(whole.at, whole.state, &whole.view, &whole.status); ok && whole.view.Majority {
		if err := c.Write(ctx, entry); err != nil {
			c.log.Debug().Err(err).Msg("the record of the guests is not up to date")
		}
	}
	return 4 * view.Pace(c.Inputs().Reports)
}
