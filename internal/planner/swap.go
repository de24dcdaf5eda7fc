package planner

import (
	"cmp"
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
)

// swap is the swapping approach (Fig. 3 of the patent application US 2017/0168905 A1; the numbers in the comments are its steps
// and paragraphs). A pair is non-compliant if its secondary (replica) is in its primary's fault domain, and a domain with such
// a pair is unbalanced. swap fixes these pairs by exchanging the hosts of two secondaries, which changes the load of the hosts
// little. It ends when no swap would make another pair compliant.
//
// It differs from the figure in three ways. A swap must be legal (see trade). If it is not, the next candidate is tried. And if
// several domains stay unbalanced but none of their pairs can trade with each other, each trades with a compliant pair, as the
// figure does for the last unbalanced domain.
func (w *world) swap() {
	for again := true; again; {
		again = false
		nonCompliantIn := w.unbalanced()
		// 320, 325, 330: while two domains are unbalanced, swap secondaries between them.
		for i := range nonCompliantIn {
			for _, p := range nonCompliantIn[i] {
				if w.nonCompliant(p) && w.tradeAcross(p, nonCompliantIn[i+1:]) {
					again = true
				}
			}
		}
		// 345, 350: swap a secondary of an unbalanced domain with one of a balanced domain.
		partners := w.partners()
		for i := range nonCompliantIn {
			for _, p := range nonCompliantIn[i] {
				if w.nonCompliant(p) && w.tradeWithCompliant(p, i, partners) {
					again = true
				}
			}
		}
	}
}

// tradeAcross swaps p with the first possible non-compliant secondary, by domain, then by name.
func (w *world) tradeAcross(p int, nonCompliantIn [][]int) bool {
	for k := range nonCompliantIn {
		for len(nonCompliantIn[k]) > 0 && !w.nonCompliant(nonCompliantIn[k][0]) {
			nonCompliantIn[k] = nonCompliantIn[k][1:] // fixed in the meantime; dropping it keeps the scans short
		}
		for _, q := range nonCompliantIn[k] {
			if w.nonCompliant(q) && w.trade(p, q) {
				return true
			}
		}
	}
	return false
}

// partners lists the compliant secondaries that this plan has not moved, by domain.
func (w *world) partners() [][]int {
	out := make([][]int, len(w.table.Policy().Domains))
	for p := range w.secondaryHost {
		if w.movable[p] && !w.moved[p] && !w.nonCompliant(p) {
			if d := w.domain(p); d >= 0 {
				out[d] = append(out[d], p)
			}
		}
	}
	return out
}

// tradeWithCompliant swaps p, of domain i, with a compliant secondary of another domain whose primary is not
// in i ([0066], [0067]). It prefers one that this plan has not moved yet ([0068]).
func (w *world) tradeWithCompliant(p, i int, partners [][]int) bool {
	for k := range partners {
		if k == i {
			continue // column i: that secondary is in the unbalanced domain too
		}
		for len(partners[k]) > 0 && w.moved[partners[k][0]] {
			partners[k] = partners[k][1:]
		}
		for _, q := range partners[k] {
			if !w.moved[q] && w.trade(p, q) {
				return true
			}
		}
	}
	for _, q := range w.movedByDomain() {
		if w.domain(q) != i && w.trade(p, q) {
			return true
		}
	}
	return false
}

// movedByDomain lists the secondaries that this plan has moved, by their current domain, then by name.
func (w *world) movedByDomain() []int {
	if w.lastMoved.hops != len(w.hops) {
		w.lastMoved.hops, w.lastMoved.pairs = len(w.hops), w.lastMoved.pairs[:0]
		for p, moved := range w.moved {
			if moved {
				w.lastMoved.pairs = append(w.lastMoved.pairs, p)
			}
		}
		slices.SortFunc(w.lastMoved.pairs, func(a, b int) int { return cmp.Or(w.domain(a)-w.domain(b), a-b) })
	}
	return w.lastMoved.pairs
}

// trade swaps the hosts of two secondaries. Both must suit their new hosts, no rule may become worse, and both hosts must have
// enough capacity afterwards. One host must also have enough capacity before the other secondary has left, because a secondary
// takes capacity on both hosts while it moves.
func (w *world) trade(p, q int) bool {
	x, y := w.secondaryHost[p], w.secondaryHost[q]
	oneCanStart := w.fits(p, y) || w.fits(q, x)
	if !oneCanStart || !w.suits(p, y) || !w.suits(q, x) {
		return false
	}
	if !w.need[p].Fits(w.free[y].Add(w.need[q])) || !w.need[q].Fits(w.free[x].Add(w.need[p])) {
		return false
	}
	w.round++
	if w.tradeInOrder(p, q) || w.tradeInOrder(q, p) {
		return true
	}
	w.round--
	return false
}

// tradeInOrder swaps two secondaries, moving first before second, if that is possible.
func (w *world) tradeInOrder(first, second int) bool {
	x, y := w.secondaryHost[first], w.secondaryHost[second]
	if !w.fits(first, y) || w.rules.forbids(first, y) != "" {
		return false
	}
	reasonFirst, reasonSecond := w.swapReason(first, second), w.swapReason(second, first)
	moved := w.moved[first]
	w.addHop(first, y, ft.KindSwap, second, reasonFirst)
	if w.rules.forbids(second, x) != "" {
		w.put(first, x)
		w.hops, w.moved[first] = w.hops[:len(w.hops)-1], moved
		return false
	}
	w.addHop(second, x, ft.KindSwap, first, reasonSecond)
	return true
}

// swapReason returns the reason for moving the secondary of pair p in a swap with another pair.
func (w *world) swapReason(p, with int) reason {
	if w.nonCompliant(p) {
		return w.violation(p)
	}
	return reason{full: fmt.Sprintf("%s trades places with %s", w.snap.Pairs[p].Name, w.snap.Pairs[with].Name)}
}

// violation describes which fault domain the instances of a non-compliant pair share, as the reason for moving it.
func (w *world) violation(p int) reason {
	row, name := w.table.Rows[p], w.snap.Pairs[p].Name
	domain := w.table.Layer(row.Level).Name(row.Primary)
	kind := w.snap.Pairs[p].Mechanism
	problem, briefProblem := phrase.ByKind(kind, "its replica beside it", "both instances"), phrase.Both(kind)+" there"
	var place string
	switch {
	case w.onDisallowedHost(p):
		return because(name, "is not allowed on %s", w.snap.Hosts[w.secondaryHost[p]].Name)
	case len(row.Others) > 0:
		return because(name, "%s", w.describeCrowding(p))
	case row.Primary == w.secondaryHost[p]:
		return reason{fmt.Sprintf("%s has %s on %s", name, problem, w.snap.Hosts[row.Primary].Name), briefProblem}
	case w.table.Layer(row.Level).Compare(row.Primary, w.secondaryHost[p]) == ft.StandingApart:
		place = w.table.SharedDomain(row.Need, row.Primary, w.secondaryHost[p])
	case row.Level == w.snap.Policy.Separation:
		return reason{fmt.Sprintf("%s has %s in %s", name, problem, domain), briefProblem}
	default:
		place = fmt.Sprintf("%v %s, which it asks to keep apart", row.Level, domain)
	}
	brief := phrase.ByKind(kind, "its replica beside it", "both instances") + " in " + place
	return reason{fmt.Sprintf("%s has %s in %s", name, problem, place), brief}
}
