package replicas

import (
	"ftagent/internal/ft"
	"ftagent/internal/leader"
	"ftagent/internal/leader/reported"
)

// A host that used to have a copy of a guest (a "former" host) may still have the old images. Resyncing them is much faster
// than a full copy to another host. This file finds a guest's former hosts, and decides whether the guest should wait for one
// that is offline. A replica's generation is a number that is higher for each newer replica.

// isWorthWaiting reports whether a full copy of a guest would take longer than the wait for the host with its old images. Even if
// that host does not return, the wait has then at most doubled the time without a replica.
func (n *Needs) isWorthWaiting(p *ft.Pair) bool {
	return reported.CopyTime(p) > n.State.Settings.Reprotect.RebuildAfter
}

// awaitedHost returns a lost host for which a guest with missing replicas is waiting, or an empty string. The guest waits only if a
// host is expected to return for each missing replica, and no live host has an outdated replica that could catch up now.
func (n *Needs) awaitedHost(pair string, repair leader.RepairState) ft.HostID {
	p, f := n.PairNow(pair), n.State.Ledger.FailoverRecord(pair).Failover
	listed := reported.Find(n.Instances(pair), *p.Primary).Metadata().Replicas()
	var awaitedHosts []ft.HostID
	for _, host := range p.Formers() {
		r := listed.On(host)
		setFailedOver := f != nil && f.ReplicaGeneration > 0 && !f.Switch // a failover of a guest with several replicas
		leftByFailover := r.Host == "" || setFailedOver && r.Generation == f.Generation
		switch {
		case n.isExpectedBack(host) && (!leftByFailover || n.isWorthWaiting(p)):
			awaitedHosts = append(awaitedHosts, host)
		case r.Host != "" && n.CanTakeReplicaBack(host, repair):
			return ""
		}
	}
	if len(awaitedHosts) < max(1, reported.MissingSecondaries(p)) {
		return ""
	}
	return awaitedHosts[0]
}

// OfflineFormerHost returns a host that has old images of a guest and is expected to return, or an empty string.
func (n *Needs) OfflineFormerHost(pair string) ft.HostID {
	for _, host := range n.PairNow(pair).Formers() {
		if n.isExpectedBack(host) {
			return host
		}
	}
	return ""
}

// isExpectedBack reports whether a host is offline or shutting down, and the leader expects it to return. It always returns false if
// protect.restore is off.
func (n *Needs) isExpectedBack(host ft.HostID) bool {
	if !n.State.Settings.Reprotect.Always || n.IsForgotten(host) {
		return false
	}
	h := reported.HostByName(n.View, host)
	if h == nil {
		return true
	}
	return !h.Draining && (h.State != ft.StateAlive || n.View.Host(host).ShutsDown)
}
