package view

import (
	"ftagent/internal/ft"
	"ftagent/internal/leader/reported"
)

// recordSwitchover adds the progress of a running guest's switchover, a live migration to its replica's host, to its protection
// status. It also lists the replicas whose hosts are missing CPU features that the guest uses. The guest can be failed over to
// those, which reboots it, but not switched over.
func (c *pairMaker) recordSwitchover(p *ft.Pair, protection *ft.PairProtection, primary *reported.Instance) {
	if primary == nil || !primary.Guest.State.Active() {
		return
	}
	if c.record.FailoverInProgress() {
		protection.Switchover = primary.Guest.Switchover
	}
	if primary.Guest.HostCPU == nil { // the guest's CPU model does not depend on its host
		return
	}
	p.CPU = primary.Host.CPU.Without(primary.Guest.HostCPU.Disabled)
	if !p.Mechanism.Has(ft.Switchover) {
		return
	}
	lacking := map[ft.HostID]ft.CPUFeatures{}
	for _, replica := range p.Secondaries {
		host := c.host(replica.Host)
		if host == nil {
			continue
		}
		if features := p.CPU.MissingOn(host.CPU); features != "" {
			lacking[replica.Host] = features
		}
	}
	if len(lacking) > 0 {
		protection.FailoverOnly = lacking
	}
}
