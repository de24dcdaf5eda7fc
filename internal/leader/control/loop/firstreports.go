package loop

import (
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
)

// FirstHeartbeatTimeout is the time after the start of a term within which every live voter has answered a Raft heartbeat.
const FirstHeartbeatTimeout = 100 * time.Millisecond

// ExpectsFirstReport reports whether the term or the set of hosts is new, and this leader has no fresh report of a live host.
// Gossip still lists a leader that has just died as alive, so voters that do not answer Raft's heartbeats (unanswering) are not
// waited for.
func (c *Core) ExpectsFirstReport(members []ft.Member, unanswering []ft.HostID, maxAge time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.o.Now()
	if c.term == 0 || now.Sub(c.members.observe(members, now)) >= leader.SettleFor {
		return false
	}
	return slices.ContainsFunc(members, func(m ft.Member) bool {
		isFresh := now.Sub(c.reports[m.Host].At) <= maxAge
		isGone := m.Left || slices.Contains(unanswering, m.Host) && now.Sub(c.termBeganAt) >= FirstHeartbeatTimeout
		return m.State == ft.StateAlive && !isGone && !isFresh
	})
}
