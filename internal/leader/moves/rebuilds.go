package moves

import (
	"cmp"
	"math/bits"
	"slices"

	"ftagent/internal/ft"
)

// A rebuild copies all disks of a guest to a new replica. After a host has died, the rebuilds can take days, limited by the
// disks of the other hosts. Two rebuilds that share a host each run at half speed, so their order determines when the guests
// are protected again.

// rebuild is a waiting move that gives a guest a secondary.
type rebuild struct {
	index    int // the move's index in the run
	from, to ft.HostID
	replicas int // the number of replicas that the guest still has
	priority int
	mib      int64
}

func (x *Executor) rebuildOf(i int) rebuild {
	m := x.Run.Plan.Moves[i]
	r := rebuild{index: i, from: x.ExecutingHost(m), to: m.To}
	if p := x.PairNow(m.Pair); p != nil {
		r.replicas = len(p.Secondaries)
		r.priority = p.Priority
		r.mib = p.MoveMiB()
	}
	return r
}

// startRebuilds starts as many of the given waiting moves as the limits allow. It sorts the remaining moves again after each
// start, because the start changes which hosts are busy.
func (x *Executor) startRebuilds(indexes []int) {
	waiting := make([]rebuild, len(indexes))
	for n, i := range indexes {
		waiting[n] = x.rebuildOf(i)
	}
	for openWhenSorted := -1; len(waiting) > 0; waiting = waiting[1:] {
		if openWhenSorted != len(x.OpenMoves) && len(x.OpenMoves) < x.View.Snapshot.Policy.Limits.Cluster {
			sortRebuilds(waiting, x.busyHosts())
			openWhenSorted = len(x.OpenMoves)
		}
		x.startEach(waiting[0].index)
	}
}

// busyHosts counts the moves in which each host takes part now.
func (x *Executor) busyHosts() map[ft.HostID]int {
	busy := map[ft.HostID]int{}
	for _, m := range x.OpenMoves {
		busy[x.ExecutingHost(m)]++
		busy[m.To]++
	}
	return busy
}

// sortRebuilds puts the most urgent rebuilds first: guests with the fewest replicas, and then those with the highest priority.
// Ties go to idle hosts, and then to small guests. Among guests of similar size, those whose hosts have the largest backlog go
// first, so that no host has to work alone at the end.
func sortRebuilds(all []rebuild, busy map[ft.HostID]int) {
	backlog := map[ft.HostID]int64{}
	for _, r := range all {
		backlog[r.from] += r.mib
		backlog[r.to] += r.mib
	}
	slices.SortFunc(all, func(a, b rebuild) int {
		return cmp.Or(
			cmp.Compare(a.replicas, b.replicas),
			cmp.Compare(b.priority, a.priority),
			cmp.Compare(busy[a.from]+busy[a.to], busy[b.from]+busy[b.to]),
			cmp.Compare(bits.Len64(uint64(a.mib)), bits.Len64(uint64(b.mib))),
			cmp.Compare(backlog[b.from]+backlog[b.to], backlog[a.from]+backlog[a.to]),
			cmp.Compare(a.index, b.index),
		)
	})
}
