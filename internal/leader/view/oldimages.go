package view

import (
	"cmp"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
	"ftagent/internal/leader/reported"
)

// formerHosts returns the hosts that may have old images of a guest with a replica set. Hosts that are online come first. Within
// each group, the hosts that the guest's metadata list come first.
func (c *pairMaker) formerHosts(p *ft.Pair, all []reported.Instance, primary *reported.Instance) (hosts []ft.HostID) {
	add := func(host ft.HostID) {
		if host == "" || host == primary.Host.Host {
			return
		}
		if !p.HasSecondaryOn(host) && !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	for _, r := range primary.Metadata().Replicas() {
		add(r.Host)
	}
	f := cmp.Or(c.record.Failover, &ft.Failover{})
	for _, s := range all {
		// After a failover to an outdated replica (f.Outdated > 0), other copies may hold newer data, and must not be overwritten.
		mayBeNewer := f.OutdatedGeneration > 0 && s.Generation() < f.Generation
		if s.StoredState().Synced() && s.Guest.UUID == primary.Guest.UUID && !mayBeNewer {
			add(s.Host.Host)
		}
	}
	if !f.Switch {
		add(c.leftInFailover(p, primary))
	}
	isOffline := func(at ft.HostID) int { return leader.OneIf(!reported.IsReporting(c.host(at)) || c.host(at).ShutsDown) }
	slices.SortStableFunc(hosts, func(a, b ft.HostID) int { return cmp.Compare(isOffline(a), isOffline(b)) })
	return hosts
}

// leftInFailover returns the host from which a guest was failed over, if its images there are worth reusing, and otherwise an
// empty string. After a start from an outdated replica they are not reused, because they hold writes that an operator may want
// to recover.
func (c *pairMaker) leftInFailover(p *ft.Pair, primary *reported.Instance) ft.HostID {
	f := c.record.Failover
	cameByFailover := f != nil && f.Phase == ft.FailoverDone && f.To == primary.Host.Host
	if !cameByFailover || f.OutdatedGeneration > 0 || reported.CopyTime(p) <= reported.ShortCopy {
		return ""
	}
	if slices.ContainsFunc(c.hosts, func(h ft.HostView) bool {
		return h.Host == f.From && reported.IsReporting(&h) && h.Guest(f.UUID) == nil
	}) {
		return ""
	}
	return f.From
}
