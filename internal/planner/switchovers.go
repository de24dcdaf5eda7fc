package planner

import (
	"slices"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
)

// Switchovers returns those that even out the share of each host's memory in which guests run, the most useful first. A replica has its
// room already, so none needs a copy or fails for lack of room. ready says whether the guest of a pair can be switched over now.
func Switchovers(s ft.Snapshot, ready func(pair string) bool) []Way {
	w := newWorld(fdmatrix.Build(s.Natural()), Options{})
	running := make([]int64, len(w.s.Hosts))
	for h := range running {
		running[h] = w.s.Hosts[h].Capacity.MemoryMiB - w.s.Hosts[h].Free.MemoryMiB
	}
	var candidates []int
	for p, row := range w.t.Rows {
		if pair := &w.s.Pairs[p]; pair.Mechanism.Has(ft.Switchover) && row.Secondary >= 0 {
			if running[row.Secondary] -= pair.Demand.MemoryMiB; w.maySwitch(p) && ready(pair.Name) {
				candidates = append(candidates, p)
			}
		}
	}
	// gain is by how much a switchover lowers the sum of the squared shares, weighted by capacity.
	gain := func(p int) float64 {
		row, size := w.t.Rows[p], w.s.Pairs[p].Demand.MemoryMiB
		share := func(h int, change int64) float64 {
			return float64(2*running[h]+change) / float64(max(w.s.Hosts[h].Capacity.MemoryMiB, 1))
		}
		// With the margin, a guest stays unless it would narrow the gap by half of its size.
		return float64(size) * (share(row.Primary, -size-size/4) - share(row.Secondary, size+size/4))
	}
	ways := []Way{}
	for {
		best, most := -1, 0.0
		for i, p := range candidates {
			if g := gain(p); g > most {
				best, most = i, g
			}
		}
		if best < 0 {
			return ways
		}
		row, pair := w.t.Rows[candidates[best]], &w.s.Pairs[candidates[best]]
		running[row.Primary] -= pair.Demand.MemoryMiB
		running[row.Secondary] += pair.Demand.MemoryMiB
		ways, candidates = append(ways, switchover(pair)), slices.Delete(candidates, best, best+1)
	}
}

// maySwitch reports whether a switchover would leave alone all that operators have said about the places of a guest and its replica.
func (w *world) maySwitch(p int) bool {
	pair, row := &w.s.Pairs[p], w.t.Rows[p]
	if row.Primary < 0 || pair.Pinned || !w.open[row.Secondary] || w.s.GroupOf(pair.Primary.UUID) != nil {
		return false
	}
	return !slices.ContainsFunc(w.rules.of[p], func(i int) bool { return !w.rules.rules[i].both })
}
