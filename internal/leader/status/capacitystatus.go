package status

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/reserve"
	"ftagent/internal/leader/allowedhosts"
	"ftagent/internal/leader/reported"
	"ftagent/internal/planner"
)

// A guest counts as protected only if a replica's host has the memory and vCPUs to start it, together with the other guests that
// the same failure would send there. summary.AddCapacity lists the shortages in the status, and this file degrades the guests.
//
// The state of the pair's protection is left alone. Its replica is in sync, so a shortage prevents no switchover or maintenance.

// judgeCapacity returns a flaw if none of the replicas that protect the guest has the capacity to start it. It returns only
// a reason if another replica has the capacity.
func (c *statusBuilder) judgeCapacity() finding {
	pair := c.pairStatus
	if len(pair.Shortages) == 0 {
		return finding{}
	}
	shortage := pair.Shortages[0]
	f := finding{reason: reasons.ReplicaHostShort.With(shortage.Reason)}
	hasCapacity := func(r ft.ReplicaStatus) bool { return c.isUsefulReplica(r) && pair.ShortageOn(r.Host) == nil }
	if slices.ContainsFunc(c.protection.Replicas, hasCapacity) { // only a guest with a replica set lists its replicas
		return f
	}
	f.flaw = overview.FlawCapacity
	isShared := c.cluster.View.Snapshot.Policy.Reserve == ft.ReserveOneFailure
	switch other := c.hostWithCapacity(); {
	case other == "":
		f.remedy = reasons.FreeCapacity.With(shortage.Host)
	case isShared && c.awaitsGuests(other):
		f.remedy = reasons.FailBackForCapacity.With(other)
	case isShared:
		f.remedy = reasons.RebalanceForCapacity.With()
	default:
		f.remedy = reasons.MoveReplicaForCapacity.With(c.guestStatus.Name, other)
	}
	f.command.Line = commandOf(f.remedy)
	return f
}

// awaitsGuests reports whether a guest that prefers a host is elsewhere, and has no open or failed failback. Such guests should
// return first. A rebalance would fill the host with replicas, whose reserve then keeps the guests away.
func (c *statusBuilder) awaitsGuests(host ft.HostID) bool {
	return slices.ContainsFunc(c.cluster.State.Ledger.FailoverRecords, func(r ft.FailoverRecord) bool {
		if r.Hosts.Preferred != host || r.Host == host || !r.LastKnown.Protected() {
			return false
		}
		p := ft.PairByName(reported.WholeOf(c.cluster.View).Snapshot.Pairs, r.Pair)
		mayReturn := p != nil && p.Primary != nil && allowedhosts.IsAllowed(c.cluster.View, p, host)
		return mayReturn && !r.Failback.Open() && r.Failback.Failures == 0
	})
}

// hostWithCapacity returns a host to which the guest's replica could move and which could then start the guest, or an empty
// string.
func (c *statusBuilder) hostWithCapacity() ft.HostID {
	s, p := &reported.WholeOf(c.cluster.View).Snapshot, c.assessment.PairInView()
	if p == nil || p.Primary == nil || p.Pinned {
		return ""
	}
	if c.reserves == nil {
		c.reserves = reserve.Of(*s)
	}
	own, from := reported.HostByName(c.cluster.View, p.Primary.Host), c.reserves.HostOf(p.Primary)
	for i := range s.Hosts {
		h := &s.Hosts[i]
		if !allowedhosts.MayTakeCopy(p, h) {
			continue
		}
		if c.reserves.Hosts[i].MissingToAdd(p, from).IsZero() && planner.AreApart(s.Policy, p, own, h) {
			return h.Name
		}
	}
	return ""
}
