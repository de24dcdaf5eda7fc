package status

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/leader"
	"ftagent/internal/leader/hostloss"
	"ftagent/internal/leader/reported"
)

// This file builds what the status shows about a successful failover, such as how long the guest was down. No decision depends
// on it. A guest's host sends heartbeats to the hosts of its replicas, and reports to the leader.

// lastFailover returns the failover that has brought the guest to its host, or nil.
func (c *statusBuilder) lastFailover() *overview.FailedOver {
	f := c.assessment.Record().Failover
	if f == nil || f.Phase != ft.FailoverDone {
		return nil
	}
	if f.Kind().Planned() || f.To != c.guestStatus.Host {
		return nil
	}
	result := &overview.FailedOver{From: f.From, At: f.Ended, Outdated: f.OutdatedGeneration > 0 && !f.Restore, Restored: f.Restore}
	lastAliveAt := leader.LaterOf(hostloss.LastReportOf(c.cluster, f.From), c.cluster.State.LastHeartbeats[f.From])
	if lastAliveAt.After(f.Ended) {
		result.HostReturned = true
	} else if !lastAliveAt.IsZero() {
		result.AfterS = f.Ended.Sub(lastAliveAt).Round(100 * time.Millisecond).Seconds()
	}
	if old := c.oldPrimaryOn(f.From); f.Replicated && old != nil {
		// The pair's status covers its old primary, which must not be listed as down or unprotected. An alarm says what to do
		// with it.
		result.OldPrimary = old.Name
		// Keeps the old primary from being listed as a guest of its own.
		c.isListed[old.UUID] = true
	}
	return result
}

// deadHostJustLeft returns the dead host from which the guest was failed over, if the guest has had no replica since. Otherwise
// it returns an empty string.
func (c *statusBuilder) deadHostJustLeft() ft.HostID {
	f := c.assessment.Record().Failover
	if f == nil || f.To != c.guestStatus.Host || f.Kind().Planned() {
		return ""
	}
	if c.stateOf(f.From) != ft.StateDead || c.protection.Generation > f.Generation { // a higher generation means a newer replica
		return ""
	}
	return f.From
}

// oldPrimaryOn returns another guest on a host whose metadata still call it the primary of the pair, or nil.
func (c *statusBuilder) oldPrimaryOn(host ft.HostID) *ft.Guest {
	view := c.cluster.View.Host(host)
	if view == nil || c.pairStatus.Status == ft.PairConflict {
		return nil
	}
	for i := range view.Guests {
		if g := &view.Guests[i]; reported.IsPrimary(g) && g.Pair.Name == c.pairStatus.Name && g.UUID != c.guestStatus.UUID {
			return g
		}
	}
	return nil
}
