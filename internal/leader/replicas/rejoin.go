package replicas

import (
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
	"ftagent/internal/leader/allowedhosts"
	"ftagent/internal/leader/reported"
)

// When one of a guest's several replicas takes over in a failover or switchover, the others are marked as outdated, although
// they are missing only a few seconds of writes. They "rejoin" by resyncing from the new host. This needs no new placement, so
// it is allowed even while other moves are held back because hosts have just been lost.

// rejoiningHost returns the host of a replica that a takeover has outdated and that can catch up now, or an empty string.
func (r *Repairer) rejoiningHost(pair string, repair leader.RepairState) ft.HostID {
	p := r.PairNow(pair)
	if p == nil || p.Replicas == 0 || !p.Runs() { // Replicas is zero unless several replicas were requested
		return ""
	}
	if !r.View.Majority || !r.PauseText().IsZero() {
		return ""
	}
	if r.requestedSpec(pair).Host != "" { // an operator has chosen the host of the next replica
		return ""
	}
	for _, host := range p.Formers() {
		s := reported.Find(r.Instances(pair), ft.Instance{Host: host, UUID: p.Primary.UUID})
		followsOldPrimary := s.IsReported() && s.StoredState().Synced() && s.Metadata().Peer.Host != p.Primary.Host
		if followsOldPrimary && r.needs.CanTakeReplicaBack(host, repair) {
			return host
		}
	}
	return ""
}

// CanTakeReplicaBack reports whether a host with old images of a guest can host its replica again now.
func (n *Needs) CanTakeReplicaBack(host ft.HostID, repair leader.RepairState) bool {
	hv := n.View.Host(host)
	if slices.Contains(repair.Avoid, host) || slices.Contains(repair.Unfit, host) {
		return false
	}
	return reported.IsReporting(hv) && !hv.ShutsDown && reported.WhyClosed(reported.HostByName(n.View, host), host).IsZero()
}

// IsHeldBack reports whether a move must not start because all moves are on hold (State.HoldReason). A move that lets a replica
// rejoin is exempt.
func (r *Repairer) IsHeldBack(m ft.Move) bool {
	return !r.State.HoldReason.IsZero() && (m.Kind != ft.KindProtect || m.To != r.rejoiningHost(m.Pair, r.State.Repairs[m.Pair]))
}

// WouldResync reports whether a replica would be resynced in place at once if it were outdated now. This requires that its
// guest is protected, and that no failover, plan, maintenance or host failure is in progress.
func WouldResync(s leader.State, now time.Time, view func() *ft.View, replica ft.LeaseHolder) bool {
	switch run := s.Ledger.Run; {
	case s.Ledger.FailoverRecord(replica.Pair).FailoverInProgress(), s.HasPendingRepairs():
		return false
	case run != nil && run.Outcome == ft.RunRunning, !s.Ledger.Controls.Maintenance.Over():
		return false
	case !s.HoldReason.IsZero(), !s.Braking(now).IsZero():
		return false
	}
	v := view()
	if guest := v.ProtectedPair(replica.Pair); guest == nil || guest.Protection.State != ft.ProtectionProtected {
		return false
	}
	if slices.ContainsFunc(v.Hosts, func(h ft.HostView) bool { return h.State == ft.StateSuspect }) {
		return false
	}
	isOpen := reported.WhyClosed(reported.HostByName(v, replica.Host), replica.Host).IsZero()
	return isOpen && allowedhosts.IsAllowed(v, ft.PairByName(v.Snapshot.Pairs, replica.Pair), replica.Host)
}
