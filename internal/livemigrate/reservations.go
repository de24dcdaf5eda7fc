package livemigrate

import (
	"cmp"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// reservationLifetime is how long a reservation lasts if its guest does not arrive. Once the guest is arriving, libvirt counts its
// resources. The reservation then only records where the guest came from, and how large its thin disks will be.
const reservationLifetime = time.Minute

// Reservations holds the capacity that a destination host has promised to guests and replicas that are about to move there, so
// that two concurrent orders cannot count on the same free resources. The zero value is empty. It is not safe for concurrent
// use.
type Reservations struct {
	byOrder map[string]reservation // by order ID
}

// reservation is one reservation. It keeps Demand free until the time Until, for the guest with the given UUID.
type reservation struct {
	Source ft.HostID    `json:"source"`
	UUID   string       `json:"uuid"`
	Demand ft.Resources `json:"demand"`
	Until  time.Time    `json:"until"`
	// Replica is true for a replica that counts by the rules of ft.ReserveOneFailure, and Resident is as in ft.Pair.
	Replica  bool `json:"replica,omitempty"`
	Resident bool `json:"resident,omitempty"`
}

// reservationFor returns a new reservation for the secondary of an order.
func reservationFor(now time.Time, o ft.Order, demand ft.Resources) reservation {
	return reservation{
		Source: o.ExecutingHost(), UUID: o.GuestUUID(), Demand: demand, Until: now.Add(reservationLifetime),
		Replica: o.Reserve.Mode == ft.ReserveOneFailure && o.Pair.Mechanism.Has(ft.DiskReplica), Resident: o.Pair.Resident,
	}
}

// Grant reserves capacity for the guest of a request, or refuses. Repeating the request renews the same reservation.
func (b *Reservations) Grant(now time.Time, r wire.ReservationRequest, space Space) error {
	if err := CheckNameClash(r, space.Guests); err != nil {
		return err
	}
	if err := b.CheckCapacity(now, r, space); err != nil {
		return err
	}
	granted := reservationFor(now, r.Order, DemandOf(r))
	granted.Source = r.Source
	granted.UUID = r.Guest.UUID
	b.put(r.Order.ID, granted)
	return nil
}

func (b *Reservations) put(order string, h reservation) {
	if b.byOrder == nil {
		b.byOrder = map[string]reservation{}
	}
	b.byOrder[order] = h
}

// Keep renews the reservation of an order. It returns false if there is none, or if it has expired.
func (b *Reservations) Keep(now time.Time, o ft.Order) bool {
	h, held := b.byOrder[o.ID]
	if !held || now.After(h.Until) {
		return false
	}
	h.Until = now.Add(reservationLifetime)
	b.put(o.ID, h)
	return true
}

// Regrant reserves capacity for the secondary of an order whose reservation has expired, or refuses.
func (b *Reservations) Regrant(now time.Time, o ft.Order, space Space) error {
	if shortfall := b.shortfall(now, o, o.Pair.Demand, space); shortfall != "" {
		return refuse(ft.RefusedCapacity, "%s no longer has enough capacity for %s: %s", o.Move.To, o.Move.Pair, shortfall)
	}
	b.put(o.ID, reservationFor(now, o, o.Pair.Demand))
	return nil
}

// DemandOf returns what the guest of a request will use on its destination.
func DemandOf(r wire.ReservationRequest) ft.Resources {
	d := r.Guest.CountedAs(r.Order.Pair.Mechanism).Demand
	d.HugeMiB = inHugePages(r)
	if r.Order.Pair.Mechanism.Has(ft.LockStep) {
		return d.OfSecondary()
	}
	return d
}

// inHugePages returns how much of a guest's memory, in MiB, must be in huge pages.
func inHugePages(r wire.ReservationRequest) int64 {
	switch n := r.Needs; {
	case n == nil || !n.HugePages:
		return 0
	case len(n.Pages) > 0:
		sum := int64(0)
		for _, p := range n.Pages {
			sum += p.MemoryMiB
		}
		return min(sum, r.Guest.Demand.MemoryMiB)
	}
	return r.Guest.Demand.MemoryMiB // the source has not listed the pages, so assume all of the memory
}

// CheckNameClash refuses a guest if the destination already has one with its name or UUID.
func CheckNameClash(r wire.ReservationRequest, guests []ft.Guest) error {
	for _, g := range guests {
		if awaitsRetirement(r.Order, g) {
			return refuse(ft.RefusedClash, "%s has not retired its old copy of %s yet", r.Order.Move.To, g.Name)
		}
		hasName := g.Name == r.Guest.Name && !mayYieldName(r.Order, g)
		if (g.UUID == r.Guest.UUID || hasName) && !mayBeOldSecondary(r.Order, g) {
			return refuse(ft.RefusedClash, "%s already has a guest %s (%s, %v). Undefine it there first", r.Order.Move.To, g.Name, g.UUID, g.State)
		}
	}
	return nil
}

// mayYieldName reports whether a domain may be the copy of a deleted guest, which is renamed when a new secondary needs its name.
// The leader and the code that builds the secondary both check that the guest was deleted.
func mayYieldName(o ft.Order, g ft.Guest) bool {
	return o.Pair.Mechanism.IsMirroredOrCOLO() && g.IsReplica()
}

// awaitsRetirement reports whether a domain is the stopped former primary of the order's guest. A failover has left it here,
// and it still has the metadata of a primary.
func awaitsRetirement(o ft.Order, g ft.Guest) bool {
	if !o.Pair.Mechanism.IsMirroredOrCOLO() || o.Pair.Primary == nil || g.UUID != o.Pair.Primary.UUID {
		return false
	}
	return g.Pair != nil && g.Pair.Role == ft.RolePrimary && !g.State.Active()
}

// CheckCapacity refuses a guest if the destination does not have enough capacity for it in addition to the existing reservations.
func (b *Reservations) CheckCapacity(now time.Time, r wire.ReservationRequest, space Space) error {
	if shortfall := b.shortfall(now, r.Order, DemandOf(r), space); shortfall != "" {
		return refuse(ft.RefusedCapacity, "%s does not have enough capacity for %s: %s", r.Order.Move.To, r.Guest.Name, shortfall)
	}
	return nil
}

// shortfall names a resource that the destination is missing for the secondary of an order, or returns an empty string.
func (b *Reservations) shortfall(now time.Time, o ft.Order, demand ft.Resources, space Space) string {
	free := b.available(now, o, space.Free, space.Guests)
	if o.Reserve.Mode == ft.ReserveEachReplica {
		return demand.Short(free)
	}
	return cmp.Or(demand.WithoutCompute().Short(free.WithoutCompute()), b.shortOfReserve(o, demand, space))
}

// available returns the free resources that an order can use, after subtracting the reservations of other orders. It also
// deletes the expired reservations whose guest has not arrived. The old images of the order's own guest count as free, because
// they are reused or deleted.
func (b *Reservations) available(now time.Time, o ft.Order, free ft.Resources, guests []ft.Guest) ft.Resources {
	for _, g := range guests {
		switch {
		case !mayBeOldSecondary(o, g):
		case g.State.Active() && g.Pair.Mechanism.Has(ft.DiskReplica): // the old replica's process is replaced, so its memory counts as free too
			free = free.Add(g.Demand)
		default:
			free.DiskGiB += g.Demand.DiskGiB
		}
	}
	for id, h := range b.byOrder {
		switch at := slices.IndexFunc(guests, func(g ft.Guest) bool { return g.UUID == h.UUID && g.State.Active() }); {
		// the guest has arrived, so only the disk space that it has yet to fill stays reserved
		case at >= 0:
			if !mayBeOldSecondary(o, guests[at]) {
				free.DiskGiB -= guests[at].PendingGiB(h.Demand)
			}
		case now.After(h.Until):
			delete(b.byOrder, id)
		case id != o.ID:
			free = free.Sub(h.Demand)
		}
	}
	return free
}

// mayBeOldSecondary reports whether a domain may be an earlier secondary of the pair that now gets a new one on this host. The
// code that builds the new secondary makes a stricter check.
func mayBeOldSecondary(o ft.Order, g ft.Guest) bool {
	if !o.Pair.Mechanism.IsMirroredOrCOLO() || o.Pair.Primary == nil || g.UUID != o.Pair.Primary.UUID {
		return false
	}
	if g.Pair == nil || g.Pair.Replication == nil {
		return false
	}
	return g.Pair.Role == ft.RoleSecondary && g.Pair.Name == o.Move.Pair
}

// Release cancels a reservation that source has made, and reports whether there was one. It ignores the reservations of other
// hosts.
func (b *Reservations) Release(source ft.HostID, orderID string) bool {
	h, held := b.byOrder[orderID]
	if !held || h.Source != source {
		return false
	}
	delete(b.byOrder, orderID)
	return true
}

// CameFrom reports whether source has a reservation for the guest with the given UUID.
func (b *Reservations) CameFrom(source ft.HostID, uuid string) bool {
	for _, h := range b.byOrder {
		if h.Source == source && h.UUID == uuid {
			return true
		}
	}
	return false
}
