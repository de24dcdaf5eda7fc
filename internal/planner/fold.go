package planner

import (
	"cmp"
	"fmt"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
)

// The approaches swap and move may move one secondary (replica) several times, and each move copies its data. This file folds
// such moves into one. A hop is the planner's internal form of a move, and its round is the iteration of the approach that
// added it. Two swaps that share a secondary thus become a rotation of three.

// foldTriesMax limits how often fold tries to fold one more pair. Each try takes time proportional to the
// number of pairs.
const foldTriesMax = 64

// fold combines all hops of a pair into one, so that a pair moves at most once, and orders the result. If no valid order exists
// with a pair's hops combined, the pair keeps its hops, and all but the last become intermediate stops (ft.KindRelay). The
// input must be valid when executed in order, and so is the result.
func fold(t *fdmatrix.Table, hops []hop) []hop {
	times := make(map[int]int)
	var twice []int // pairs with several hops, by their second hop
	for _, h := range hops {
		times[h.pair]++
		if times[h.pair] == 2 {
			twice = append(twice, h.pair)
		}
	}
	if len(twice) == 0 {
		return hops
	}
	merge := make(map[int]bool, len(twice))
	for _, p := range twice {
		merge[p] = true
	}
	folded, stuck := inOrder(t, merged(hops, merge))
	for len(stuck) > 0 { // Unfold the pairs that do not fit. With no pair folded, the hops are valid as they are.
		n := len(merge)
		for _, h := range stuck {
			delete(merge, h.pair)
		}
		if len(merge) == n {
			clear(merge)
		}
		folded, stuck = inOrder(t, merged(hops, merge))
	}
	// Try again to fold the unfolded pairs, one at a time.
	tries := 0
	for _, p := range twice {
		if merge[p] || tries == foldTriesMax {
			continue
		}
		tries++
		merge[p] = true
		if try, stuck := inOrder(t, merged(hops, merge)); len(stuck) == 0 {
			folded = try
		} else {
			delete(merge, p)
		}
	}
	return relabelFolded(t, hops, folded, merge)
}

// merged combines the hops of each pair in merge into one, at the position of the last. A pair that ends
// where it started gets none.
func merged(hops []hop, merge map[int]bool) []hop {
	first, last := map[int]int{}, map[int]int{}
	for i, h := range hops {
		if _, ok := first[h.pair]; !ok {
			first[h.pair] = i
		}
		last[h.pair] = i
	}
	var out []hop
	for i, h := range hops {
		if merge[h.pair] {
			start := hops[first[h.pair]]
			if i != last[h.pair] || start.from == h.to {
				continue
			}
			h.from, h.reason = start.from, cmp.Or(start.reason, h.reason)
		}
		out = append(out, h)
	}
	return out
}

// inOrder orders hops so that each has enough capacity and makes no rule worse once those before it have finished. It keeps the
// given order where possible. stuck are the hops that fit nowhere in the order.
func inOrder(t *fdmatrix.Table, hops []hop) (out, stuck []hop) {
	w := newWorld(t, Options{Approach: ft.ApproachSwap})
	out = make([]hop, 0, len(hops))
	for len(hops) > 0 {
		stuck = nil
		for _, h := range hops {
			if w.secondaryHost[h.pair] == h.from && w.fits(h.pair, h.to) && w.rules.forbids(h.pair, h.to) == "" {
				w.put(h.pair, h.to)
				out = append(out, h)
			} else {
				stuck = append(stuck, h)
			}
		}
		if len(stuck) == len(hops) {
			return out, stuck
		}
		hops = stuck
	}
	return out, nil
}

// relabelFolded sets the kinds, partners and reasons of folded hops. Rounds that share a merged pair are treated
// as one group.
func relabelFolded(t *fdmatrix.Table, hops, folded []hop, merge map[int]bool) []hop {
	group := newRoundGroups(hops, merge)
	members := map[int][]int{} // by group: indices in folded
	last := map[int]int{}      // by pair: index in folded
	for i, h := range folded {
		members[group.of(h.round)] = append(members[group.of(h.round)], i)
		last[h.pair] = i
	}
	name := func(p int) string { return t.Snapshot.Pairs[p].Name }
	for i := range folded {
		h := &folded[i]
		if last[h.pair] != i {
			h.kind, h.with = ft.KindRelay, -1
			route := fmt.Sprintf("on %s and moves on from %s later", t.Snapshot.Hosts[h.from].Name, t.Snapshot.Hosts[h.to].Name)
			h.reason = because(name(h.pair), "frees capacity %s", route)
			continue
		}
		if !group.merged[group.of(h.round)] {
			continue
		}
		var successor *hop // the hop of the group that takes this one's old place
		cycle := true
		for _, j := range members[group.of(h.round)] {
			if folded[j].to == h.from {
				successor = &folded[j]
			}
			cycle = cycle && placeTaken(folded, members[group.of(h.round)], j)
		}
		h.with = -1
		switch {
		case !cycle || successor == nil:
			h.kind = ft.KindMove
		case successor.from == h.to:
			h.kind, h.with = ft.KindSwap, successor.pair
		default:
			h.kind = ft.KindRotate
		}
		if t.Rows[h.pair].Placed == ft.PairCompliant && successor != nil {
			h.reason = because(name(h.pair), "makes way for %s on %s", name(successor.pair), t.Snapshot.Hosts[h.from].Name)
		}
	}
	return folded
}

// placeTaken reports whether another hop of the group goes to the host that hop i leaves.
func placeTaken(hops []hop, group []int, i int) bool {
	for _, j := range group {
		if hops[j].to == hops[i].from {
			return true
		}
	}
	return false
}

// roundGroups joins the rounds that share a merged pair. It is a union-find in which the lowest round represents
// the group.
type roundGroups struct {
	parent map[int]int
	merged map[int]bool // by lowest round: the group has more than one round
}

func newRoundGroups(hops []hop, merge map[int]bool) roundGroups {
	g := roundGroups{parent: map[int]int{}, merged: map[int]bool{}}
	first := map[int]int{} // by pair: its first round
	for _, h := range hops {
		if !merge[h.pair] {
			continue
		}
		if r, ok := first[h.pair]; ok {
			a, b := g.of(r), g.of(h.round)
			g.parent[max(a, b)] = min(a, b)
		} else {
			first[h.pair] = h.round
		}
	}
	for r := range g.parent {
		g.merged[g.of(r)] = true
	}
	return g
}

// of returns the lowest round of the group that a round belongs to.
func (g roundGroups) of(round int) int {
	for {
		up, ok := g.parent[round]
		if !ok || up == round {
			return round
		}
		round = up
	}
}
