package scenarios

import (
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reserve"
)

// This file has the scenarios in which memory is scarce, and the check that protected guests have the memory to start. The check
// adds up the sizes of the world's own processes, and so does not depend on the calculation that the leader uses.

// isLarge reports whether a guest has so much memory that a simulated host can run only three like it.
func isLarge(name string) bool { return name >= "g4" }

// isCrowded reports whether the random scenario of a seed is about hosts that are short of memory.
func isCrowded(seed uint64) bool { return seed%8 == 2 }

// crowding lists the choices for five large guests, of which G is one. The ordinary guest g9 takes memory behind ftagent's back.
var crowding = []choice{
	{4, "guest g9 @G.1; wait 8 ... virsh g9 undefine"},
	{3, "ftctl switch G"},
	{2, "ftctl switch G --to ANY"},
	{2, "ftctl protect G --priority 5|-5"},
	{1, "ftctl protect G --replicas 2 ... ftctl protect G --replicas 1"},
	{2, "ftctl drain NEAR -|--primaries ... converge"},
	{1, "ftctl maintain NEAR --each true --wait 30s"},
	{2, "ftctl rebalance -|--switch"},
	{2, "advice G"},
	{4, "prove-rack @G; mend @away.1; mend @away.1; wait 30"},
}

// drawCrowded generates a scenario with five large guests, most of which run in one rack.
func (d *generator) drawCrowded() {
	d.add("guest g4 host-a; guest g5 host-a; guest g6 host-b; guest g7 host-b|host-c; guest g8 host-c|host-e; ftctl protect --all")
	d.addRounds("g4 g5 g6 g7 g8", slices.Repeat([][]choice{crowding}, 5))
	d.add("virsh g9 undefine; converge; prove-rack host-a|host-a|host-c|host-e")
}

// rackOf returns the hosts that share a rack with h, including h.
func rackOf(h ft.HostID) []ft.HostID {
	first := slices.Index(Hosts, h) / 2 * 2
	return Hosts[first:min(first+2, len(Hosts))]
}

// unusedMemory returns, for each host, the memory in MiB that no process occupies.
func (p *player) unusedMemory(s overview.Status) map[ft.HostID]int64 {
	unused := map[ft.HostID]int64{}
	for _, h := range s.Hosts {
		unused[h.Name] = h.Capacity.MemoryMiB
	}
	for _, g := range p.guests {
		for _, c := range p.world.Copies(g.uuid) {
			switch {
			case c.Active && c.Replica:
				unused[c.Host] -= min(c.MemoryMiB, reserve.OverheadMiB)
			case c.Active:
				unused[c.Host] -= c.MemoryMiB
			}
		}
	}
	return unused
}

// protectedIn returns the guests in a rack that the status shows as protected by replicas.
func (p *player) protectedIn(s overview.Status, rack []ft.HostID) []*guest {
	return slices.DeleteFunc(p.living(), func(g *guest) bool {
		status := guestStatusIn(s, g)
		return !isMirrored(status) || !slices.Contains(rack, status.Host)
	})
}

// checkCapacity checks that the protected guests of any one rack fit on the hosts of their replicas.
func (p *player) checkCapacity(s overview.Status) error {
	unused := p.unusedMemory(s)
	for rack := range slices.Chunk(Hosts, 2) {
		if !p.canStartAll(p.protectedIn(s, rack), rack, unused) {
			return found(Protected, "the protected guests of %v do not all fit on other hosts, which have %v MiB unused", rack, unused)
		}
	}
	return nil
}

// canStartAll tries every way to start the guests from their copies outside of the lost hosts.
func (p *player) canStartAll(guests []*guest, lost []ft.HostID, unused map[ft.HostID]int64) bool {
	if len(guests) == 0 {
		return true
	}
	return slices.ContainsFunc(p.world.Copies(guests[0].uuid), func(c Copy) bool {
		need := max(0, c.MemoryMiB-reserve.OverheadMiB)
		if slices.Contains(lost, c.Host) || need > max(0, unused[c.Host]) {
			return false
		}
		unused[c.Host] -= need
		defer func() { unused[c.Host] += need }()
		return p.canStartAll(guests[1:], lost, unused)
	})
}

// proveRack cuts the power of a host's rack. Every guest there that was protected must run again, and no failover may take a
// host beyond its memory.
func (p *player) proveRack(h ft.HostID) {
	rack := rackOf(h)
	if !p.becomesCalm() || p.impaired() || !p.hasMajority(len(rack)) {
		p.skip("prove-rack", "the cluster is not calm and complete")
		return
	}
	s := p.status()
	protected, before := p.protectedIn(s, rack), p.unusedMemory(s)
	for _, host := range rack {
		p.fault(host, PowerOff)
	}
	for _, g := range protected {
		p.awaitElsewhere(g)
	}
	p.sleep(10 * time.Second) // the guests that were not protected may start too
	for host, unused := range p.unusedMemory(s) {
		// New replicas may add their overhead even to a host that is full.
		tolerated := min(0, before[host]) - int64(len(p.guests))*reserve.OverheadMiB
		if !slices.Contains(rack, host) && unused < tolerated {
			p.fail(found(Protected, "after the loss of %v, %s is %d MiB over its memory", rack, host, -unused))
		}
	}
}
