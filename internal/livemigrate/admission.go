package livemigrate

import (
	"cmp"
	"maps"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reserve"
)

// With ft.ReserveOneFailure, what a host has to keep free depends on where the guests of its replicas run. A destination
// therefore describes itself as a small snapshot, and applies the calculation that the leader has used for the plan. Its own
// information is newer, and includes the orders that it has accepted from other leaders.

// Space is the current state of a destination.
type Space struct {
	Capacity, Free ft.Resources
	SpareMiB       *int64 // as in ft.Report
	Guests         []ft.Guest
	// Directory has the labels of the hosts. It is needed only for orders with ft.ReserveOneFailure.
	Directory Directory
}

// asPair returns the secondary that a reservation is for, in the form that the package reserve counts.
func (h reservation) asPair() *ft.Pair {
	p := &ft.Pair{Name: h.UUID, Demand: h.Demand, Resident: h.Resident}
	if h.Replica {
		p.Mechanism = ft.MechanismMirror
		p.Primary = &ft.Instance{Host: h.Source}
	}
	return p
}

// shortOfReserve names the memory or vCPUs that the destination is missing for the secondary of an order, or returns an empty
// string. demand is what the secondary needs when it runs.
func (b *Reservations) shortOfReserve(o ft.Order, demand ft.Resources, space Space) string {
	guests := slices.DeleteFunc(slices.Clone(space.Guests), func(g ft.Guest) bool { return mayBeOldSecondary(o, g) && reserve.IsWaiting(&g) })
	held := b.heldSecondaries(o, guests)
	used, listed := reserve.UsedBy(guests, func(*ft.Guest) bool { return true })
	s := ft.Snapshot{Policy: ft.Policy{Reserve: o.Reserve.Mode, Separation: o.Reserve.Separation, Keys: o.Reserve.Keys}}
	names := map[ft.HostID]bool{o.Move.To: true, o.ExecutingHost(): true}
	for _, p := range held {
		if p.Primary != nil {
			names[p.Primary.Host] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		member, _ := space.Directory.Member(name) // An unknown host has no labels, and so is a fault domain of its own.
		s.Hosts = append(s.Hosts, ft.Host{Name: name, Labels: member.Labels, Capacity: space.Capacity, Free: space.Capacity})
	}
	reserves := reserve.Of(s)
	own := reserves.Host(o.Move.To)
	own.Run(reserve.Measured(used, listed, space.Capacity, space.SpareMiB))
	for _, p := range held {
		own.Add(p, reserves.HostOf(p.Primary))
	}
	arriving := o.Pair
	arriving.Demand = demand
	return own.ShortFor(&arriving, reserves.HostOf(o.Pair.Primary))
}

// heldSecondaries returns the replicas on the destination, and the secondaries that it has promised to other orders and that
// have not arrived. The Primary of each is on the host whose failure would start the guest here, and is nil if none would.
func (b *Reservations) heldSecondaries(o ft.Order, guests []ft.Guest) (all []*ft.Pair) {
	hasArrived := map[string]bool{}
	for i := range guests {
		g := &guests[i]
		hasArrived[g.UUID] = g.State.Active()
		if !g.State.Active() || !reserve.IsWaiting(g) {
			continue
		}
		p := reserve.PairOf(g)
		if peer := cmp.Or(g.Pair.Replication, &ft.Replication{}).Peer.Host; peer != "" && !g.Pair.State().Outdated() {
			p.Primary = &ft.Instance{Host: peer}
		}
		all = append(all, p)
	}
	for id, h := range b.byOrder {
		if id != o.ID && h.UUID != o.GuestUUID() && !hasArrived[h.UUID] {
			all = append(all, h.asPair())
		}
	}
	return all
}
