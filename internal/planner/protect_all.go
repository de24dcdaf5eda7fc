package planner

import (
	"fmt"
	"slices"

	"ftagent/internal/ft"
)

// SecondaryHost is the host for a guest's secondary. If Host is empty there is none, and Why says why.
type SecondaryHost struct {
	Host   ft.HostID
	Why    string
	Common string // Why without the name of the nearest host; empty if Why names none
	Own    string // the rest of Why, if Common is set
}

// SecondaryHosts chooses hosts for the secondaries of many guests at once, with the algorithm of a drill, which tries to
// protect as many as possible. pairs names pairs of the snapshot that have no secondary. guests are guests in no pair,
// described as the pairs that they will become. No existing instance is moved.
func SecondaryHosts(s ft.Snapshot, pairs []string, guests []ft.Pair) (map[string]SecondaryHost, error) {
	s.Pairs = slices.Concat(s.Pairs, guests)
	for p := len(s.Pairs) - len(guests); p < len(s.Pairs); p++ {
		s.Pairs[p].FirstCopy = true
	}
	if err := s.Validate(); err != nil {
		return nil, fmt.Errorf("protect all: %w", err)
	}
	d, err := newDrill(s, DrillOptions{})
	if err != nil {
		return nil, err
	}
	wanted := make(map[string]bool, len(pairs)+len(guests))
	for _, name := range pairs {
		wanted[name] = true
	}
	for i := range guests {
		wanted[guests[i].Name] = true
	}
	s = d.scene.table.Snapshot
	var toProtect []int
	for p := range s.Pairs {
		if wanted[s.Pairs[p].Name] && d.scene.secondaryHost[p] < 0 {
			toProtect = append(toProtect, p)
		}
	}
	d.scene.countPartners()
	d.protect(toProtect)
	out := make(map[string]SecondaryHost, len(toProtect))
	for _, p := range toProtect {
		if h := d.scene.secondaryHost[p]; h >= 0 {
			out[s.Pairs[p].Name] = SecondaryHost{Host: s.Hosts[h].Name}
		} else {
			out[s.Pairs[p].Name] = d.whyUnprotected(p)
		}
	}
	return out, nil
}

// setPreferredHosts sets the preferred hosts of new secondaries, as chosen earlier by SecondaryHosts.
func (w *world) setPreferredHosts(hostByPair map[string]ft.HostID) {
	if len(hostByPair) == 0 {
		return
	}
	w.preferredByCaller = true
	at := make(map[ft.HostID]int, len(w.snap.Hosts))
	for h := range w.snap.Hosts {
		at[w.snap.Hosts[h].Name] = h
	}
	for p := range w.snap.Pairs {
		if h, ok := at[hostByPair[w.snap.Pairs[p].Name]]; ok {
			w.preferredHost[p] = h
		}
	}
}
