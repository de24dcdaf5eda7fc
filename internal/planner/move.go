package planner

import (
	"cmp"
	"fmt"
	"slices"

	"ftagent/internal/ft"
)

// move implements the approach of that name (Fig. 7 of the patent application US 2017/0168905 A1; the numbers in the comments
// are its steps). It takes each secondary (replica) that shares a fault domain with its primary, and moves it to the host with
// the highest resource availability (RA), which is the host's free resources as one weighted number. It ends when no such
// secondary has a host to go to.
//
// It differs from the figure in two ways. First, a destination must have enough of every resource and no rule may become worse,
// so it takes the first such host in the order of RA. Second, pairs that found no host are tried again after the others have
// moved.
func (w *world) move() {
	ra := newRATable(w)
	for again := true; again; {
		again = false
		for _, list := range w.unbalanced() {
			for _, p := range list { // 725
				to := w.mostAvailable(p, ra) // 730
				if to < 0 {
					continue
				}
				from := w.secondaryHost[p]
				why := w.violation(p)
				why.full += fmt.Sprintf("; of the hosts that may take it %s has the most available (RA %.1f)", w.snap.Hosts[to].Name, ra.ofHost[to])
				w.round++
				w.addHop(p, to, ft.KindMove, -1, why) // 735, 740
				ra.update(w, from)                    // 745, [0111]
				ra.update(w, to)
				if w.reserves != nil {
					w.reserves.put(p, to)
				}
				again = true
			}
		}
	}
}

// mostAvailable returns the open host with the highest RA that has enough capacity and is in another fault domain than the
// primary, or -1 if there is none. Hosts that keep their whole reserve come first.
func (w *world) mostAvailable(p int, ra *raTable) int {
	first := -1
	for _, h := range ra.order {
		if !w.fits(p, h) || !w.suits(p, h) || w.rules.forbids(p, h) != "" {
			continue
		}
		if w.reserves.fits(p, h) {
			return h
		}
		if first < 0 {
			first = h
		}
	}
	return first
}

// raTable is the resource availability table (Fig. 8, 830), sorted.
type raTable struct {
	ofHost []float64
	order  []int // hosts by RA, highest first; ties by name
}

func newRATable(w *world) *raTable {
	t := &raTable{ofHost: make([]float64, len(w.free)), order: make([]int, len(w.free))}
	for h := range w.free {
		t.ofHost[h], t.order[h] = w.snap.Policy.Weights.RA(w.free[h]), h
	}
	slices.SortFunc(t.order, t.compare)
	return t
}

func (t *raTable) compare(a, b int) int {
	return cmp.Or(cmp.Compare(t.ofHost[b], t.ofHost[a]), cmp.Compare(a, b))
}

// update re-sorts a host after its RA has changed. It takes O(log hosts) comparisons and one shift.
func (t *raTable) update(w *world, h int) {
	i, _ := slices.BinarySearchFunc(t.order, h, t.compare)
	t.order = slices.Delete(t.order, i, i+1)
	t.ofHost[h] = w.snap.Policy.Weights.RA(w.free[h])
	i, _ = slices.BinarySearchFunc(t.order, h, t.compare)
	t.order = slices.Insert(t.order, i, h)
}
