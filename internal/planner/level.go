package planner

import (
	"slices"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
)

// This file implements ftctl rebalance --level-load, which moves correctly placed secondaries (replicas) only to make the load
// of the hosts more even. The type measure defines the unevenness. A hop is the planner's internal form of a move.

const (
	// levelHosts is the number of average hosts that the share in Options.LevelGain refers to in a larger
	// cluster. No single move could remove such a share from a large cluster as a whole.
	levelHosts = 8
	// levelMoves limits the moves that only level the load, per host. It is a few times what the worst case
	// needs.
	levelMoves = 16
)

// levelOutLoad moves secondaries to less loaded hosts as long as one move removes at least the share
// Options.LevelGain of the current unevenness: that of the whole cluster, or of levelHosts average hosts in a
// larger one. It starts from the cluster after the moves so far, as the next plan would. So the next plan
// finds no such move.
func (w *world) levelOutLoad(o Options) {
	if o.LevelGain <= 0 {
		return
	}
	first := len(w.hops)
	o.reserves = nil
	then := newWorld(fdmatrix.Build(w.inFull(o).snapshot()), o)
	l := newLevelling(then)
	part := min(1, levelHosts/float64(max(1, len(l.order))))
	for range levelMoves * len(w.free) {
		now := l.total()
		p, to, gain := l.best(max(minGain, o.LevelGain*part*now))
		if p < 0 || !w.fits(p, to) { // A projection may have a little less capacity, because of the overhead of replicas.
			break
		}
		l.move(p, to)
		w.round = max(w.round, 1) // the timetable puts all these moves in one order, so they are one step
		w.addHop(p, to, ft.KindMove, -1, because(w.snap.Pairs[p].Name, "levels the load: %.1f %% of its unevenness goes", 100*gain/now))
	}
	if len(w.hops) > first {
		w.mergeRepeatedHops(first)
		w.setKinds(w.hops)
	}
}

// snapshot returns the cluster after the hops so far.
func (w *world) snapshot() ft.Snapshot {
	s := *w.snap
	s.Hosts, s.Pairs = slices.Clone(s.Hosts), slices.Clone(s.Pairs)
	for h := range s.Hosts {
		s.Hosts[h].Free = w.free[h]
	}
	for p := range s.Pairs {
		if instance := s.Pairs[p].FirstSecondary(); instance != nil && w.secondaryHost[p] >= 0 {
			moved := *instance
			moved.Host = s.Hosts[w.secondaryHost[p]].Name
			s.Pairs[p].SetFirstSecondary(moved)
		}
	}
	return s
}

// mergeRepeatedHops combines the hops of each pair that has a hop at index first or later and an earlier one, if there is an order in which
// every hop fits.
func (w *world) mergeRepeatedHops(first int) {
	before, merge := map[int]bool{}, map[int]bool{}
	for i, h := range w.hops {
		if before[h.pair] && i >= first {
			merge[h.pair] = true
		}
		before[h.pair] = true
	}
	for len(merge) > 0 {
		hops, stuck := inOrder(w.table, merged(w.hops, merge))
		if len(stuck) == 0 {
			w.hops = hops
			return
		}
		n := len(merge)
		for _, h := range stuck {
			delete(merge, h.pair)
		}
		if len(merge) == n {
			return // the hops that do not fit belong to other pairs
		}
	}
}

// levelling is a ranking of a world's hosts, with the secondaries on each host.
type levelling struct {
	*ranking
	world     *world
	pairsOn   [][]int // per host: the pairs whose secondary may be moved
	exhausted []bool  // hosts that had no useful move when last examined
}

func newLevelling(w *world) *levelling {
	left := make([]amounts, len(w.free))
	for h := range left {
		left[h] = amountsOf(w.free[h])
	}
	l := &levelling{ranking: newRanking(newMeasure(w, levelLoad), left, w.open), world: w, pairsOn: make([][]int, len(w.free)), exhausted: make([]bool, len(w.free))}
	for p, h := range w.secondaryHost {
		if w.movable[p] && !w.nonCompliant(p) {
			l.pairsOn[h] = append(l.pairsOn[h], p)
		}
	}
	return l
}

// best returns the move that reduces the unevenness most, and the reduction. It considers the most loaded hosts that have a
// move that gains more than threshold. pair is -1 if there is no such move.
func (l *levelling) best(threshold float64) (pair, to int, gain float64) {
	pair, to, gain = l.scan(threshold)
	if pair < 0 {
		clear(l.exhausted)
		pair, to, gain = l.scan(threshold)
	}
	return pair, to, gain
}

// scan does the search of best, skipping the hosts that are marked as exhausted.
func (l *levelling) scan(threshold float64) (pair, to int, gain float64) {
	pair = -1
	to = -1
	gain = threshold
	for n, seen := len(l.order)-1, 0; n >= 0 && seen < rankingCandidates; n-- {
		from := int(l.order[n])
		if l.exhausted[from] {
			continue
		}
		l.exhausted[from] = true
		for _, p := range l.pairsOn[from] {
			x := loadOf(l.world.need[p])
			relief := l.tilts[from].fall(&x)
			if relief <= threshold {
				continue
			}
			h := l.ranking.best(&x, from, func(h int) bool { return l.world.suits(p, h) && l.world.rules.forbids(p, h) == "" })
			if h < 0 {
				continue
			}
			v := relief - l.tilts[h].rise(&x)
			if v > threshold+minGain {
				l.exhausted[from] = false
			}
			if v > gain+minGain {
				pair = p
				to = h
				gain = v
			}
		}
		if !l.exhausted[from] {
			seen++
		}
	}
	return pair, to, gain
}

// move moves the secondary of pair p, and updates the ranking and the lists of secondaries per host.
func (l *levelling) move(p, to int) {
	from, x := l.world.secondaryHost[p], loadOf(l.world.need[p])
	l.world.put(p, to)
	l.give(from, &x)
	l.take(to, &x)
	at, _ := slices.BinarySearch(l.pairsOn[from], p)
	l.pairsOn[from] = slices.Delete(l.pairsOn[from], at, at+1)
	at, _ = slices.BinarySearch(l.pairsOn[to], p)
	l.pairsOn[to] = slices.Insert(l.pairsOn[to], at, p)
}

// total returns the measure over the open hosts.
func (l *levelling) total() float64 {
	v := 0.0
	for h := range l.free {
		if l.open[h] {
			v += l.measure.ofHost(&l.free[h], h)
		}
	}
	return v
}
