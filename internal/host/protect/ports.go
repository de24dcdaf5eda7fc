package protect

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// Each secondary on this host listens on several TCP ports from the range replication.ports. This file assigns them. A port is
// taken while a secondary's metadata name it, and is reserved in memory until those metadata are written.

// reservationTimeout is how long newly assigned ports stay reserved without appearing in a secondary's metadata. It is long because a
// switchover writes those metadata only after the guest has left.
const reservationTimeout = 10 * time.Minute

// Place assigns free ports of this host to the secondary of a guest. A secondary gets four ports, plus two for each network
// interface after the first.
func (h *Secondaries) Place(ctx context.Context, g ft.GuestSpec, kind ft.Mechanism) (wire.Endpoint, error) {
	usesPacketPorts := kind.Has(ft.LockStep) // Only COLO uses the packet ports. A disk replica has them because its metadata require them.
	// One element for each port, in the order of the fields of ft.Ports.
	isRemote := append([]bool{true, usesPacketPorts, usesPacketPorts, true}, slices.Repeat([]bool{usesPacketPorts}, 2*max(0, len(g.NICs)-1))...)
	ports, err := h.assignPorts(ctx, g.UUID, isRemote)
	if err != nil {
		return wire.Endpoint{}, err
	}
	return wire.Endpoint{Address: h.Address, Ports: ft.Ports{Migrate: ports[0], Mirror: ports[1], Compare: ports[2], NBD: ports[3], More: slices.Clip(ports[4:])}}, nil
}

// LocalPort returns a free port for a listener to which only this host's agent will connect.
func (h *Secondaries) LocalPort(ctx context.Context) (int, error) {
	got, err := h.assignPorts(ctx, "", []bool{false})
	if err != nil {
		return 0, err
	}
	return got[0], nil
}

// RetirePorts releases the ports of a secondary that has been removed, and marks them as recently used so that they are
// reassigned last.
func (h *Secondaries) RetirePorts(g ft.Guest) {
	h.ports.mu.Lock()
	defer h.ports.mu.Unlock()
	delete(h.ports.reservations, g.UUID)
	h.ports.markUsed(g.Pair.Replication.Ports.All())
}

// assignPorts assigns one port for each element of isRemote, which says whether other hosts will connect to that port. It skips
// ports that belong to a secondary on this host, running or not, and ports that are in use.
func (h *Secondaries) assignPorts(ctx context.Context, uuid string, isRemote []bool) ([]int, error) {
	guests, _, err := h.Hypervisor.Inventory(ctx) // A secondary that libvirt cannot describe is running, so CanListen detects its ports.
	if err != nil {
		return nil, err
	}
	taken := map[int]bool{}
	for _, g := range guests {
		if g.Pair != nil && g.Pair.Replication != nil && g.Pair.Role == ft.RoleSecondary {
			for _, n := range g.Pair.Replication.Ports.All() {
				taken[n] = true
			}
		}
	}
	book := &h.ports
	now := clock.Now(ctx)
	book.mu.Lock()
	defer book.mu.Unlock()
	maps.DeleteFunc(book.reservations, func(to string, p reservation) bool { return to == uuid || now.After(p.until) })
	var assigned []int
	for _, remote := range isRemote {
		all := book.ranked(h.PortFirst, h.PortLast, remote)
		index := slices.IndexFunc(all, func(n int) bool { return !taken[n] && h.CanListen(ctx, h.Address, n) })
		if index < 0 {
			return nil, Refuse(ft.RefusedCapacity, "too few free ports from %d to %d; widen replication.ports", h.PortFirst, h.PortLast)
		}
		assigned = append(assigned, all[index])
		taken[all[index]] = true
	}
	book.markUsed(assigned) // The ports have no listener yet, so make sure that the next caller gets different ones.
	book.reservations[uuid] = reservation{assigned, now.Add(reservationTimeout)}
	return assigned, nil
}

// portBook records which ports were recently assigned or released. The zero value is ready to use.
type portBook struct {
	mu           sync.Mutex
	uses         int                    // a counter that orders the uses of ports
	lastUse      map[int]int            // for each port, the value of uses at its last use
	reservations map[string]reservation // reservations, by guest UUID
}

// reservation is a temporary reservation of ports for one guest.
type reservation struct {
	ports []int
	until time.Time
}

// markUsed marks ports as the most recently used ones. The caller must hold b.mu.
func (b *portBook) markUsed(ports []int) {
	if b.lastUse == nil {
		b.lastUse, b.reservations = map[int]int{}, map[string]reservation{}
	}
	for _, n := range ports {
		b.uses++
		b.lastUse[n] = b.uses
	}
}

// ranked returns the ports from first to last in order of preference.
//
// The first ft.PreferredPorts ports of the range are preferred if other hosts will connect (remote), and avoided otherwise.
// Reserved ports come last. Within each class, the least recently used port comes first. The reason is that a QEMU may keep
// reconnecting to a removed replica for a while. If that connection uses an export name without the UUID, another guest's replica
// on the same port would accept its writes (see OwnName).
func (b *portBook) ranked(first, last int, remote bool) []int {
	reserved := map[int]bool{}
	for _, p := range b.reservations {
		for _, n := range p.ports {
			reserved[n] = true
		}
	}
	var best, other, worst []int
	for n := first; n <= last; n++ {
		switch preferred := n < first+ft.PreferredPorts; {
		case reserved[n]:
			worst = append(worst, n)
		case preferred == remote:
			best = append(best, n)
		default:
			other = append(other, n)
		}
	}
	for _, ports := range [][]int{best, other, worst} {
		slices.SortStableFunc(ports, func(m, n int) int { return cmp.Compare(b.lastUse[m], b.lastUse[n]) })
	}
	return slices.Concat(best, other, worst)
}
