package protect

import (
	"context"
	"slices"
	"sync"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// Place returns free ports of this host, for a guest with this number of network interfaces.
func (h *Secondaries) Place(ctx context.Context, nics int) (wire.Endpoint, error) {
	guests, _, err := h.Hypervisor.Inventory(ctx) // a secondary that is withheld listens on its ports
	if err != nil {
		return wire.Endpoint{}, err
	}
	free := func(port int) bool { return h.CanListen(ctx, h.Address, port) }
	h.used.giving.Lock()
	defer h.used.giving.Unlock()
	ports, err := freePorts(h.used.last(h.PortFirst, h.PortLast), nics, guests, free)
	h.used.end(ports) // it takes a moment until somebody listens on them, and the next caller must get others
	return wire.Endpoint{Address: h.Address, Ports: ports}, err
}

// freePorts picks the first unused ones of these ports: four, and two for each further network interface. No secondary on this
// host may have them, running or not, and nobody may listen on them.
func freePorts(ports []int, nics int, guests []ft.Guest, free func(port int) bool) (ft.Ports, error) {
	taken := map[int]bool{}
	for _, g := range guests {
		if g.Pair != nil && g.Pair.Replication != nil && g.Pair.Role == ft.RoleSecondary {
			p := g.Pair.Replication.Ports
			for _, n := range p.All() {
				taken[n] = true
			}
		}
	}
	var got []int
	want := 2 + 2*max(1, nics)
	for _, n := range ports {
		if len(got) < want && !taken[n] && free(n) {
			got = append(got, n)
		}
	}
	if len(got) < want {
		return ft.Ports{}, Refuse(ft.RefusedRoom, "fewer than %d free ports from %d to %d: widen colo.ports", want, slices.Min(ports), slices.Max(ports))
	}
	return ft.Ports{Migrate: got[0], Mirror: got[1], Compare: got[2], NBD: got[3], More: got[4:len(got):len(got)]}, nil
}

// usedPorts are the ports of secondaries that have ended, the newest last. For a while, QEMU may try to reach the removed
// replica of a guest there. If an older agent has connected it, another guest's replica would take its writes (OwnName), so these
// ports are given away last. So are those that were just given away.
type usedPorts struct {
	giving sync.Mutex // held while ports are chosen; taken before mu
	mu     sync.Mutex
	all    []int
}

func (u *usedPorts) end(p ft.Ports) {
	u.mu.Lock()
	defer u.mu.Unlock()
	ended := p.All()
	u.all = append(slices.DeleteFunc(u.all, func(n int) bool { return slices.Contains(ended, n) }), ended...)
}

// last returns the ports of a range. Those that were used come last.
func (u *usedPorts) last(from, to int) (ports []int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for n := from; n <= to; n++ {
		if !slices.Contains(u.all, n) {
			ports = append(ports, n)
		}
	}
	return append(ports, slices.DeleteFunc(slices.Clone(u.all), func(n int) bool { return n < from || n > to })...)
}

// RetirePorts notes that a secondary has ended, so that its ports are given away last.
func (h *Secondaries) RetirePorts(g ft.Guest) { h.used.end(g.Pair.Replication.Ports) }
