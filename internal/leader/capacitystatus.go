package leader

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reserve"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/planner"
)

// A guest counts as protected only if a replica's host has the memory and vCPUs to start it, together with the other guests that
// the same failure would send there. summary.AddCapacity lists the shortages in the status, and this file degrades the guests.
//
// The state of the pair's protection is left alone. Its replica is in sync, so a shortage prevents no switchover or maintenance.

// judgeCapacity degrades a protected guest if none of the replicas that protect it has the capacity to start it.
func (c *statusBuilder) judgeCapacity() {
	guest, pair := &c.guestStatus, c.pairStatus
	if len(pair.Shortages) == 0 || guest.Protection != ft.ProtectionLevelProtected {
		return
	}
	shortage := pair.Shortages[0]
	guest.Reason = joinReasons(shortage.Reason, guest.Reason)
	hasCapacity := func(r ft.ReplicaStatus) bool { return c.isUsefulReplica(r) && pair.ShortageOn(r.Host) == nil }
	if slices.ContainsFunc(c.protection.Replicas, hasCapacity) { // only a guest with a replica set lists its replicas
		return
	}
	guest.Protection = ft.ProtectionLevelDegraded
	switch other := c.hostWithCapacity(); {
	case other == "":
		guest.Detail = "its data is safe; stop or move a guest on " + string(shortage.Host) + ", or add or reopen a host"
	case c.decision.view.Snapshot.Policy.Reserve == ft.ReserveOneFailure:
		guest.Detail = "its data is safe, and another host has the capacity for its replica"
		guest.Help.Line = "ftctl rebalance"
	default:
		guest.Detail = "its data is safe, and another host has the capacity for its replica"
		guest.Help.Line = summary.Command("ftctl protect", guest.Name, " --to "+string(other)+" --move")
	}
}

// hostWithCapacity returns a host to which the guest's replica could move and which could then start the guest, or an empty
// string.
func (c *statusBuilder) hostWithCapacity() ft.HostID {
	s, p := &c.decision.view.Snapshot, c.assessment.pairInView
	if p == nil || p.Primary == nil || p.Pinned {
		return ""
	}
	if c.reserves == nil {
		c.reserves = reserve.Of(*s)
	}
	own, from := hostByName(c.decision.view, p.Primary.Host), c.reserves.HostOf(p.Primary)
	for i := range s.Hosts {
		h := &s.Hosts[i]
		if !h.Open() || !p.AllowedHosts.Permits(h) || p.HasSecondaryOn(h.Name) {
			continue
		}
		if !p.Demand.WithoutCompute().Fits(h.Free) {
			continue
		}
		if c.reserves.Hosts[i].MissingToAdd(p, from).IsZero() && planner.AreApart(s.Policy, p, own, h) {
			return h.Name
		}
	}
	return ""
}
