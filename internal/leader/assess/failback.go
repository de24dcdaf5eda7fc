package assess

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/allowedhosts"
)

// FailbackIsPending reports whether a guest's failback is open, or the leader will request one when the conditions are met.
func (c *Cluster) FailbackIsPending(pair string) bool {
	record := c.State.Ledger.FailoverRecord(pair)
	if record.Failback.Open() {
		return true
	}
	if c.State.Settings.Auto.Failback == 0 || !IsAway(record) || c.View.ProtectedPair(pair) == nil {
		return false
	}
	return c.WhyNeverAutomatic(record).IsZero()
}

// WhyNeverAutomatic returns why a guest does not return to its preferred host without an operator, however long it waits.
// Otherwise it returns no reason.
func (c *Cluster) WhyNeverAutomatic(record ft.FailoverRecord) ft.Reason {
	p, pairView := c.PairNow(record.Pair), c.View.ProtectedPair(record.Pair)
	to := record.Hosts.Preferred
	switch {
	case !p.Mechanism.Has(ft.DiskReplica) || pairView.OnSharedStorage || pairView.Protection.Shared:
		return reasons.FailbackIsManual.With()
	case record.FailedOn == to:
		return reasons.FailedOnPreferredHost.With(to, p.Called())
	case c.IsForgotten(to):
		return reasons.FailbackHostGone.With(to)
	case !allowedhosts.IsAllowed(c.View, p, to):
		return reasons.FailbackHostNotAllowed.With(to)
	}
	return c.WhyClientsWouldLose(record.Pair, to)
}

// WhyClientsWouldLose returns why a guest is not moved to a host automatically although it could run there, or no reason if its
// address is not known to stay behind. The guest works where it is, so the move could only do harm.
func (c *Cluster) WhyClientsWouldLose(pair string, to ft.HostID) ft.Reason {
	if why := c.AddressOf(pair).WhyItStaysBehind(to); why != "" {
		return reasons.FailbackWouldLoseAddress.With(why)
	}
	return ft.Reason{}
}

// IsAway reports whether a protected guest is not on its preferred host.
func IsAway(record ft.FailoverRecord) bool {
	if record.Unprotected || ft.IsSelftest(record.UUID) {
		return false
	}
	return record.Hosts.Preferred != "" && record.Hosts.Preferred != record.Host
}
