package restore

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/archive/store"
	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// This file selects what to restore from an archive: the guest that a name refers to, its restore point for a given time, and the order
// in which several guests are started. Restore points are numbered in their true order, but their times can be wrong if the archive's
// clock was.

// History is a guest with its restore points, oldest first.
type History struct {
	Guest  store.Guest
	Name   string // the guest's name in its newest restore point
	Points []store.Point
	Bytes  map[int]uint64 // the disk space of each restore point, by number
}

// Histories returns the guests in an archive that have restore points, sorted by name.
func Histories(s store.Store) (all []History, err error) {
	if err := s.CheckFormat(); err != nil {
		return nil, err
	}
	guests, err := s.Guests()
	for _, g := range guests {
		h, err := HistoryOf(g)
		if err != nil {
			return nil, err
		}
		if len(h.Points) > 0 {
			all = append(all, h)
		}
	}
	slices.SortStableFunc(all, func(a, b History) int { return text.CompareNatural(a.Name, b.Name) })
	return all, err
}

// HistoryOf reads the restore points of a guest.
func HistoryOf(g store.Guest) (History, error) {
	inventory, err := g.Inventory()
	if err != nil {
		return History{}, err
	}
	h := History{Guest: g, Name: g.UUID, Points: inventory.Points(), Bytes: inventory.Bytes()}
	for _, p := range h.Points {
		h.Name = cmp.Or(p.Guest, h.Name)
	}
	return h, nil
}

// Summaries returns the entries for a listing of the restore points.
func (h History) Summaries() (all []wire.PointSummary) {
	for _, p := range h.Points {
		all = append(all, p.Summary(h.Bytes[p.Number], time.Now()))
	}
	return all
}

// Find returns the guest whose UUID is name, or else the only guest that has ever had that name. It fails if several guests
// have had the name, so a compromised host cannot hide a guest by giving its name to another.
func Find(all []History, name string) (History, error) {
	var found History
	var uuids []string
	for _, h := range all {
		if h.Guest.UUID == name {
			return h, nil
		}
		if slices.ContainsFunc(h.Points, func(p store.Point) bool { return p.Guest == name }) {
			found = h
			uuids = append(uuids, h.Guest.UUID)
		}
	}
	switch len(uuids) {
	case 0:
		return found, fmt.Errorf("the archive has no restore point of %q", name)
	case 1:
		return found, nil
	}
	return found, fmt.Errorf("several guests were named %q; name one by its UUID: %s", name, text.List(uuids))
}

// At returns the newest intact restore point that was taken no later than cutoff, compared in whole seconds. A zero cutoff
// selects the newest intact one.
//
// "Newest" follows the restore points' numbers, which have the true order, so one that was taken while the clock was ahead
// hides no later one. A restore point's exact time always selects that restore point.
func At(points []store.Point, cutoff time.Time) (_ store.Point, found bool) {
	if closest, found := Closest(points, cutoff); found && closest.Taken.Unix() == cutoff.Unix() {
		return closest, true
	}
	for _, p := range slices.Backward(points) {
		if wasTakenBy(p, cutoff) && p.Damaged == "" {
			return p, true
		}
	}
	return store.Point{}, false
}

// Closest returns the intact restore point with the latest time that is not after cutoff, regardless of the numbers. If the result
// differs from that of At, the clock was set back, and it is unknown which of the two has the wrong time.
func Closest(points []store.Point, cutoff time.Time) (closest store.Point, found bool) {
	for _, p := range points {
		if p.Damaged != "" || !wasTakenBy(p, cutoff) {
			continue
		}
		if !p.Taken.Before(closest.Taken) {
			closest, found = p, true
		}
	}
	return closest, found
}

// DamagedAfter counts the restore points that At has skipped in favour of chosen because they are damaged.
func DamagedAfter(points []store.Point, chosen store.Point, cutoff time.Time) (count int) {
	for _, p := range points {
		if p.Number > chosen.Number && p.Damaged != "" && wasTakenBy(p, cutoff) {
			count++
		}
	}
	return count
}

func wasTakenBy(p store.Point, cutoff time.Time) bool {
	return cutoff.IsZero() || !p.Taken.Truncate(time.Second).After(cutoff)
}

// HasSuccessor reports whether another request in all has the same name for the restored guest, and a newer restore point.
func (r Request) HasSuccessor(all []Request, now time.Time) bool {
	return slices.ContainsFunc(all, func(other Request) bool { return other.Name == r.Name && isNewer(other.Point, r.Point, now) })
}

// isNewer reports whether p is newer than other, which belongs to another guest. A restore point with a time in the future
// counts as older, because it was taken before the clock was corrected.
func isNewer(p, other store.Point, now time.Time) bool {
	if p.IsAhead(now) != other.IsAhead(now) {
		return other.IsAhead(now)
	}
	return p.Taken.After(other.Taken)
}

// Rounds groups requests by their guests' start order. The caller starts each round once the guests of the previous round are
// up.
func Rounds(all []Request) (rounds [][]Request) {
	orders := ft.StartOrders{}
	byPair := map[string][]Request{}
	for _, r := range all {
		orders[r.Point.Pair] = r.Point.Start
		byPair[r.Point.Pair] = append(byPair[r.Point.Pair], r)
	}
	for _, pairs := range orders.Rounds() {
		var round []Request
		for _, pair := range pairs {
			round = append(round, byPair[pair]...)
		}
		rounds = append(rounds, round)
	}
	return rounds
}
