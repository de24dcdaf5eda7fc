package scenarios

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// These events boot a host without a resource that its guests need, or restore the resource.
const (
	OnWithoutPool   Event = "without-pool"
	OnWithoutBridge Event = "without-bridge"
	OnWithoutMemory Event = "without-memory" // QEMU exits after it has opened the images
	Regain          Event = "regain"         // restores the resource, as the host's next boot also does
)

// missingParts lists the choices in which a host boots without a resource.
var missingParts = []choice{
	{4, "without pool|bridge|memory NEAR ... regain"},
	{2, "ftctl autostart G on; wait 4; off @G; wait 1|8; without pool|bridge|memory @away.1; wait 10; advice G ... regain"},
	{2, "ftctl stop G --wait 40s; without pool|bridge|memory @G; wait 8; ftctl start G ... regain"},
	{1, "ftctl stop G --wait 40s; without bridge|memory @G.1; without pool|bridge|memory @G; wait 8; ftctl start G ... regain"},
}

// bootWithout boots a host without a resource (pool, bridge or memory), after shutting the host down if it is on. Every guest
// that was running and protected on the host must run again.
func (p *player) bootWithout(part string, h ft.HostID) {
	var mustRestart []*guest
	if !p.isOff(h) {
		mustRestart = p.protectedOn(h)
		p.fault(h, Halt)
	}
	i := slices.Index(p.outages, outage{h, PowerOn})
	if i < 0 {
		p.skip("without", "the host cannot be shut down")
		return
	}
	p.expectAutostarts(h)
	p.cause(h, Event("without-"+part))
	p.outages, p.missingResource = slices.Delete(p.outages, i, i+1), append(p.missingResource, h)
	p.awaitAlive(h)
	for _, g := range mustRestart {
		p.awaitElsewhere(g)
	}
}

// awaitAlive waits until the leader reports host h as alive. It returns immediately if there is no majority.
func (p *player) awaitAlive(h ft.HostID) {
	if !p.hasMajority(0) {
		return
	}
	p.until(noticedWithin, func() bool {
		s := p.status()
		return s.Settled && slices.ContainsFunc(s.Hosts, func(host overview.HostStatus) bool { return host.Name == h && host.State == ft.StateAlive })
	})
}

// protectedOn returns the protected guests that run on a host, if nothing else is wrong with the cluster.
func (p *player) protectedOn(h ft.HostID) (all []*guest) {
	if !p.calm() || p.impaired() {
		return nil
	}
	for _, g := range p.living() {
		if status := p.guestStatus(g); g.primaryHost == h && status.IsReplicated() && p.surelyRuns(g, status) {
			all = append(all, g)
		}
	}
	return all
}

// awaitElsewhere checks that a guest whose host cannot start it runs again, either automatically or after a failover that needs
// only confirmation.
func (p *player) awaitElsewhere(g *guest) {
	back := p.until(restartsWithin, func() bool {
		if p.guestStatus(g).Recovery == overview.RecoveryConfirm {
			p.followStatus(g)
		}
		return p.writes(g, reportedWithin)
	})
	if !back {
		p.fail(found(Protected, "%s was protected, and has not run since. But %s", g.name, brief(p.guestStatus(g))))
	}
}

// regain restores the missing resources of the named hosts, or of all hosts if none is named.
func (p *player) regain(hosts ...string) {
	if len(p.missingResource) == 0 || len(hosts) > 0 && !slices.Contains(p.missingResource, ft.HostID(hosts[0])) {
		p.skip("regain", "no resource is missing")
	}
	p.missingResource = slices.DeleteFunc(p.missingResource, func(h ft.HostID) bool {
		if len(hosts) > 0 && !slices.Contains(hosts, string(h)) {
			return false
		}
		if !p.isOff(h) {
			p.cause(h, Regain)
		}
		p.plugIn(h)
		return true
	})
}

// impaired reports whether any host has an outage, or may be missing a resource.
func (p *player) impaired() bool { return len(p.outages)+len(p.missingResource) > 0 }
