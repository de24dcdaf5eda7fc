package planner

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// addCopies records, for a failure drill, which hosts hold the current data of guests that are shut off. The drill can then
// tell whether a failure destroys the last copy. The snapshot does not show these hosts, because it has no primary for such a
// guest.
func (d *drill) addCopies(guests []overview.GuestStatus) {
	copies := map[string][]ft.HostID{}
	for i := range guests {
		if g := &guests[i]; len(g.Copies) > 0 {
			copies[g.Pair] = g.Copies
		}
	}
	if len(copies) == 0 {
		return
	}
	s := &d.scene.table.Snapshot
	index := make(map[ft.HostID]int, len(s.Hosts))
	for h := range s.Hosts {
		index[s.Hosts[h].Name] = h
	}
	d.copies = map[int][]int{}
	for p := range s.Pairs {
		for _, host := range copies[s.Pairs[p].Name] {
			if h, known := index[host]; known {
				d.copies[p], d.pairsOn[h] = append(d.copies[p], h), append(d.pairsOn[h], p)
			}
		}
	}
}

// stoppedUnprotected returns the names of the guests on the given hosts that are shut off and unprotected.
func stoppedUnprotected(s *overview.Status, hosts []ft.HostID) (names []string) {
	for i := range s.Guests {
		g := &s.Guests[i]
		if g.State == overview.ServiceOff && g.Kind == "" && slices.Contains(hosts, g.Host) {
			names = append(names, g.Name)
		}
	}
	return names
}
