package status

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// degradedSince returns when a running guest became degraded, or the zero time if that is unknown. The guest's host reports only how
// long its replication has been in its state, which is no answer if the flaw lies elsewhere.
func (c *statusBuilder) degradedSince() (since time.Time) {
	guest := &c.guestStatus
	if guest.Cause != "" {
		since = c.lostAt(guest.Cause)
	}
	if guest.IfLost.Impact == overview.ImpactNoMajority && since.IsZero() {
		for _, voter := range c.status.Failover.Voters {
			if at := c.lostAt(voter); at.After(since) {
				since = at
			}
		}
	}
	replicationIsHealthy := c.protection.State == ft.ProtectionProtected || c.protection.State == ft.ProtectionMoving
	if replicationIsHealthy {
		return since
	}
	return earlierOf(since, c.protection.Since)
}

// lostAt returns when a host became unreachable, or the zero time if it is alive. The event of the loss tells a new leader what an
// earlier one has seen.
func (b *publisher) lostAt(host ft.HostID) time.Time {
	if b.stateOf(host) == ft.StateAlive {
		return time.Time{}
	}
	if b.lossEventAt == nil {
		b.lossEventAt = map[ft.HostID]time.Time{}
		for _, e := range b.cluster.State.Ledger.Events {
			switch e.Presence {
			case ft.PresenceLost:
				b.lossEventAt[e.Host] = e.At
			case ft.PresenceBack:
				delete(b.lossEventAt, e.Host)
			}
		}
	}
	return earlierOf(b.lossEventAt[host], b.cluster.State.LostSince[host]).Truncate(time.Second)
}

// earlierOf returns the earlier of two times. It ignores a zero time.
func earlierOf(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
