package planner

import (
	"math"
	"slices"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
)

// evenOutMemory implements ftctl rebalance --even. It moves as few secondaries (replicas) as possible so that the used share of
// memory on the open hosts differs by no more than o.Even, or by as little as moves can achieve. It starts from the cluster
// after the moves so far, and it moves only compliant secondaries to places where they stay compliant.
//
// It first tries moves on a copy of the world in which only memory counts, and then adds to the plan those that were needed.
func (w *world) evenOutMemory(o Options) *ft.MemoryUse {
	if o.Even <= 0 {
		return nil
	}
	o.reserves = nil
	before := w.inFull(o)
	use := &ft.MemoryUse{Bound: o.Even, Before: before.memorySpread()}
	s := before.snapshot()
	s.Policy.Weights = ft.Weights{Memory: 1}
	trial := newLevelling(newWorld(fdmatrix.Build(s), o))
	var made []hop
	for range levelMoves * len(w.free) {
		if trial.world.memorySpread() <= o.Even {
			break
		}
		p, to, _ := trial.best(minGain)
		if p < 0 {
			break
		}
		made = append(made, hop{pair: p, from: trial.world.secondaryHost[p], to: to})
		trial.move(p, to)
	}
	first, used := len(w.hops), make([]float64, len(w.free))
	for h := range used {
		used[h] = 100 * before.memoryUsed(h)
	}
	for _, h := range trial.world.dropUnneeded(made, max(o.Even, trial.world.memorySpread())) {
		if !w.fits(h.pair, h.to) { // A projection may have a little less capacity, because of the overhead of replicas.
			break
		}
		w.round = max(w.round, 1)
		w.addHop(h.pair, h.to, ft.KindMove, -1, because(w.snap.Pairs[h.pair].Name, "evens out the use of memory: %.0f %% on %s, %.0f %% on %s",
			used[h.from], w.snap.Hosts[h.from].Name, used[h.to], w.snap.Hosts[h.to].Name))
	}
	if len(w.hops) > first {
		w.mergeRepeatedHops(first)
		w.setKinds(w.hops)
	}
	use.After = w.inFull(o).memorySpread()
	return use
}

// dropUnneeded drops the moves that are not needed to keep the memory spread within the bound. It merges the moves of each pair into
// one, and orders the moves so that each fits. If there is no such order, it returns all moves as they were made. w is the
// cluster after all of them.
func (w *world) dropUnneeded(made []hop, bound float64) []hop {
	var hops []hop
	for _, h := range made {
		if i := slices.IndexFunc(hops, func(x hop) bool { return x.pair == h.pair }); i >= 0 {
			hops[i].to = h.to
		} else {
			hops = append(hops, h)
		}
	}
	// Try to undo each move, the last one first.
	for i := len(hops) - 1; i >= 0; i-- {
		h := hops[i]
		if h.from != h.to && (!w.fits(h.pair, h.from) || w.rules.forbids(h.pair, h.from) != "") {
			continue
		}
		w.put(h.pair, h.from)
		if w.memorySpread() > bound+minGain {
			w.put(h.pair, h.to)
			continue
		}
		hops = slices.Delete(hops, i, i+1)
	}
	if ordered, stuck := inOrder(w.table, hops); len(stuck) == 0 {
		return ordered
	}
	return made
}

// memorySpread returns the difference in the use of memory between the fullest and the emptiest open host, 0 to 1.
func (w *world) memorySpread() float64 {
	low, high := math.Inf(1), 0.0
	for h := range w.free {
		if w.open[h] && w.snap.Hosts[h].Capacity.MemoryMiB > 0 {
			low, high = min(low, w.memoryUsed(h)), max(high, w.memoryUsed(h))
		}
	}
	return max(0, high-low)
}

// memoryUsed returns the used share of a host's memory.
func (w *world) memoryUsed(h int) float64 {
	return 1 - float64(w.free[h].MemoryMiB)/float64(w.snap.Hosts[h].Capacity.MemoryMiB)
}
