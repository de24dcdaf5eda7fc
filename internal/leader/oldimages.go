package leader

import (
	"cmp"
	"slices"
	"time"

	"ftagent/internal/ft"
)

// A host that used to have a copy of a guest (a "former" host) may still have the old images. Resyncing them is much faster
// than a full copy to another host. This file finds a guest's former hosts, and decides whether the guest should wait for one
// that is offline. A replica's generation is a number that is higher for each newer replica.

const (
	// copyPerGiB is the estimated time to copy one GiB, for hosts that can spare 200 MiB/s.
	copyPerGiB = 5 * time.Second
	// shortCopy is the duration up to which a full copy is not worth avoiding. The planner then chooses the host by its load
	// instead of preferring old images.
	shortCopy = 10 * time.Second
)

func copyTime(p *ft.Pair) time.Duration { return time.Duration(p.CopyGiB) * copyPerGiB }

// formerHosts returns the hosts that may have old images of a guest with a replica set. Hosts that are online come first. Within
// each group, the hosts that the guest's metadata list come first.
func (c *pairMaker) formerHosts(p *ft.Pair, all []reportedInstance, primary *reportedInstance) (hosts []ft.HostID) {
	add := func(host ft.HostID) {
		if host == "" || host == primary.host.Host {
			return
		}
		if !p.HasSecondaryOn(host) && !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	for _, r := range primary.metadata().Replicas() {
		add(r.Host)
	}
	f := cmp.Or(c.record.Failover, &ft.Failover{})
	for _, s := range all {
		// After a failover to an outdated replica (f.Outdated > 0), other copies may hold newer data, and must not be overwritten.
		mayBeNewer := f.OutdatedGeneration > 0 && s.generation() < f.Generation
		if s.storedState().Synced() && s.guest.UUID == primary.guest.UUID && !mayBeNewer {
			add(s.host.Host)
		}
	}
	if !f.Switch {
		add(c.leftInFailover(p, primary))
	}
	isOffline := func(at ft.HostID) int { return oneIf(!isReporting(c.host(at)) || c.host(at).ShutsDown) }
	slices.SortStableFunc(hosts, func(a, b ft.HostID) int { return cmp.Compare(isOffline(a), isOffline(b)) })
	return hosts
}

// leftInFailover returns the host from which a guest was failed over, if its images there are worth reusing, and otherwise an
// empty string. After a start from an outdated replica they are not reused, because they hold writes that an operator may want
// to recover.
func (c *pairMaker) leftInFailover(p *ft.Pair, primary *reportedInstance) ft.HostID {
	f := c.record.Failover
	cameByFailover := f != nil && f.Phase == ft.FailoverDone && f.To == primary.host.Host
	if !cameByFailover || f.OutdatedGeneration > 0 || copyTime(p) <= shortCopy {
		return ""
	}
	if slices.ContainsFunc(c.hosts, func(h ft.HostView) bool { return h.Host == f.From && isReporting(&h) && h.Guest(f.UUID) == nil }) {
		return ""
	}
	return f.From
}

// isWorthWaiting reports whether a full copy of a guest would take longer than the wait for the host with its old images. Even if
// that host does not return, the wait has then at most doubled the time without a replica.
func (d *decision) isWorthWaiting(p *ft.Pair) bool {
	return copyTime(p) > d.state.Settings.Reprotect.RebuildAfter
}

// awaitedHost returns a lost host for which a guest with missing replicas is waiting, or an empty string. The guest waits only if a
// host is expected to return for each missing replica, and no live host has an outdated replica that could catch up now.
func (d *decision) awaitedHost(pair string, repair RepairState) ft.HostID {
	p, f := d.pairNow(pair), d.state.Ledger.FailoverRecord(pair).Failover
	listed := findInstance(d.instances(pair), *p.Primary).metadata().Replicas()
	var awaitedHosts []ft.HostID
	for _, host := range p.Formers() {
		r := listed.On(host)
		setFailedOver := f != nil && f.ReplicaGeneration > 0 && !f.Switch // a failover of a guest with several replicas
		leftByFailover := r.Host == "" || setFailedOver && r.Generation == f.Generation
		switch {
		case d.isExpectedBack(host) && (!leftByFailover || d.isWorthWaiting(p)):
			awaitedHosts = append(awaitedHosts, host)
		case r.Host != "" && d.canTakeReplicaBack(host, repair):
			return ""
		}
	}
	if len(awaitedHosts) < max(1, missingSecondaries(p)) {
		return ""
	}
	return awaitedHosts[0]
}

// offlineFormerHost returns a host that has old images of a guest and is expected to return, or an empty string.
func (d *decision) offlineFormerHost(pair string) ft.HostID {
	for _, host := range d.pairNow(pair).Formers() {
		if d.isExpectedBack(host) {
			return host
		}
	}
	return ""
}

// isExpectedBack reports whether a host is offline or shutting down, and the leader expects it to return. It always returns false if
// protect.restore is off.
func (d *decision) isExpectedBack(host ft.HostID) bool {
	if !d.state.Settings.Reprotect.Always || d.isForgotten(host) {
		return false
	}
	h := hostByName(d.view, host)
	if h == nil {
		return true
	}
	return !h.Draining && (h.State != ft.StateAlive || d.view.Host(host).ShutsDown)
}
