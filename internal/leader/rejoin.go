package leader

import (
	"slices"
	"time"

	"ftagent/internal/ft"
)

// When one of a guest's several replicas takes over in a failover or switchover, the others are marked as outdated, although
// they are missing only a few seconds of writes. They "rejoin" by resyncing from the new host. This needs no new placement, so
// it is allowed even while other moves are held back because hosts have just been lost.

// rejoiningHost returns the host of a replica that a takeover has outdated and that can catch up now, or an empty string.
func (d *decision) rejoiningHost(pair string, repair RepairState) ft.HostID {
	p := d.pairNow(pair)
	if p == nil || p.Replicas == 0 || !p.Runs() { // Replicas is zero unless several replicas were requested
		return ""
	}
	if !d.view.Majority || d.pauseText() != "" {
		return ""
	}
	if d.requestedSpec(pair).Host != "" { // an operator has chosen the host of the next replica
		return ""
	}
	for _, host := range p.Formers() {
		s := findInstance(d.instances(pair), ft.Instance{Host: host, UUID: p.Primary.UUID})
		followsOldPrimary := s.isReported() && s.storedState().Synced() && s.metadata().Peer.Host != p.Primary.Host
		if followsOldPrimary && d.canTakeReplicaBack(host, repair) {
			return host
		}
	}
	return ""
}

// canTakeReplicaBack reports whether a host with old images of a guest can host its replica again now.
func (d *decision) canTakeReplicaBack(host ft.HostID, repair RepairState) bool {
	hv := d.view.Host(host)
	if slices.Contains(repair.Avoid, host) || slices.Contains(repair.Unfit, host) {
		return false
	}
	return isReporting(hv) && !hv.ShutsDown && whyClosed(hostByName(d.view, host), host) == ""
}

// isHeldBack reports whether a move must not start because all moves are on hold (State.HoldReason). A move that lets a replica
// rejoin is exempt.
func (d *decision) isHeldBack(m ft.Move) bool {
	return d.state.HoldReason != "" && (m.Kind != ft.KindProtect || m.To != d.rejoiningHost(m.Pair, d.state.Repairs[m.Pair]))
}

// hasProposals reports whether this Step changes the ledger, in which case the next Step follows at once.
func (d *decision) hasProposals() bool {
	return slices.ContainsFunc(d.actions, func(a Action) bool { return a.Propose != nil })
}

// WouldResync reports whether a replica would be resynced in place at once if it were outdated now. This requires that its
// guest is protected, and that no failover, plan, maintenance or host failure is in progress.
func (s State) WouldResync(now time.Time, view func() *ft.View, replica ft.LeaseHolder) bool {
	switch run := s.Ledger.Run; {
	case s.Ledger.FailoverRecord(replica.Pair).FailoverInProgress(), s.HasPendingRepairs():
		return false
	case run != nil && run.Outcome == ft.RunRunning, !s.Ledger.Controls.Maintenance.Over():
		return false
	case s.HoldReason != "", s.Braking(now) != "":
		return false
	}
	v := view()
	if guest := v.ProtectedPair(replica.Pair); guest == nil || guest.Protection.State != ft.ProtectionProtected {
		return false
	}
	if slices.ContainsFunc(v.Hosts, func(h ft.HostView) bool { return h.State == ft.StateSuspect }) {
		return false
	}
	isOpen := whyClosed(hostByName(v, replica.Host), replica.Host) == ""
	return isOpen && isAllowed(v, ft.PairByName(v.Snapshot.Pairs, replica.Pair), replica.Host)
}
