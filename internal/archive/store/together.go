package store

import (
	"slices"
	"time"

	"ftagent/internal/ft/wire"
)

// The restore points of one instant are useful only together, so they expire together: each is kept while the retention rule of
// any of their guests keeps one. A guest's rule looks only at that guest's restore points, so two guests cannot keep each other's
// forever.

// expired returns the numbers of the guest's restore points that may be removed now.
func (g Guest) expired(retention Retention, points []Point, pinned pins) (numbers []int, err error) {
	ownExpired := pinned.withoutPinned(retention.Expired(points))
	keptBy := map[string][]string{} // the instants that each of the other guests keeps, by UUID
	for _, p := range points {
		isKept := !slices.Contains(ownExpired, p.Number)
		for _, uuid := range p.With {
			if _, isKnown := keptBy[uuid]; !isKnown && !isKept {
				if keptBy[uuid], err = g.store.keptInstants(uuid, retention); err != nil {
					return nil, err
				}
			}
			isKept = isKept || slices.Contains(keptBy[uuid], p.Instant)
		}
		if !isKept {
			numbers = append(numbers, p.Number)
		}
	}
	return numbers, nil
}

// HoldsOfOthers returns, by instant, the held restore points of the guests with which some of this guest's were taken.
func (g Guest) HoldsOfOthers(points []Point, now time.Time) map[string][]wire.GuestPoint {
	var others []string
	for _, p := range points {
		others = append(others, p.With...)
	}
	slices.Sort(others)
	holds := map[string][]wire.GuestPoint{}
	for _, uuid := range slices.Compact(others) {
		other, err := g.store.Guest(uuid)
		if err != nil {
			continue
		}
		inventory, _ := other.readInventory() // That guest's own listing reports an error.
		for _, p := range inventory.Points() {
			if p.Instant != "" && p.IsHeld(now) {
				holds[p.Instant] = append(holds[p.Instant], wire.GuestPoint{Guest: p.Guest, Number: p.Number})
			}
		}
	}
	return holds
}

// keptInstants returns the instants of the restore points that a guest keeps for its own reasons.
//
// Of a retired guest, only the holds count. Its restore points no longer expire, so each guest that an application has ever
// had would keep a complete history of all others.
func (s Store) keptInstants(uuid string, retention Retention) (instants []string, err error) {
	g, err := s.Guest(uuid)
	if err != nil {
		return nil, err
	}
	inventory, err := g.readInventory() // The caller holds its own guest's lock, so waiting for another could deadlock.
	if err != nil {
		return nil, err
	}
	pinned, err := g.pins()
	points := inventory.Points()
	expired := retention.Expired(points)
	isRetired := !g.Retired().IsZero()
	for _, p := range points {
		counts := !isRetired || p.KeepS > 0 || p.SuspiciousBytes > 0
		isRetained := counts && !slices.Contains(expired, p.Number)
		if isRetained || pinned.hasPoint(p.Number) {
			instants = append(instants, p.Instant)
		}
	}
	return instants, err
}
