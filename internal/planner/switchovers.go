package planner

import (
	"slices"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/reserve"
)

// Switchovers returns switchovers that even out the share of each host's memory that running guests use, the most useful first.
// In a switchover, a guest and its replica change places. No switchover needs a copy. If replicas share a reserve, no
// switchover leaves a guest without the capacity to start. ready reports whether the guest of a pair can be switched over now.
func Switchovers(s ft.Snapshot, ready func(pair string) bool) []Route {
	w := newWorld(fdmatrix.Build(s.Natural()), Options{})
	// per host: the MiB of memory that running guests use, without what is reserved for replicas
	running := make([]int64, len(w.snap.Hosts))
	for h := range running {
		running[h] = w.snap.Hosts[h].Capacity.MemoryMiB - w.snap.Hosts[h].Free.MemoryMiB
	}
	var candidates []hop
	for p, row := range w.table.Rows {
		pair := &w.snap.Pairs[p]
		if !pair.Mechanism.Has(ft.Switchover) {
			continue
		}
		for _, h := range row.Secondaries() {
			running[h] -= pair.Demand.MemoryMiB
			if w.maySwitch(p, h) && ready(pair.Name) {
				candidates = append(candidates, hop{pair: p, from: row.Primary, to: h})
			}
		}
	}
	var cluster *reserve.Cluster
	if sharesReserve(w.snap) {
		cluster = reserve.Of(*w.snap)
		for h := range running {
			host := &w.snap.Hosts[h]
			running[h] = cluster.Hosts[h].Usage().Used.MemoryMiB + host.Capacity.HugeMiB - host.Free.HugeMiB
		}
	}
	// gain is by how much a switchover lowers the sum of the squared shares, weighted by capacity.
	gain := func(c hop) float64 {
		size := w.need[c.pair].MemoryMiB
		share := func(h int, change int64) float64 {
			return float64(2*running[h]+change) / float64(max(w.snap.Hosts[h].Capacity.MemoryMiB, 1))
		}
		// The margin of a quarter on each side means that a guest moves only if the gap between the hosts narrows by at least
		// half of the guest's size.
		return float64(size) * (share(c.from, -size-size/4) - share(c.to, size+size/4))
	}
	routes := []Route{}
	for {
		best, most := -1, 0.0
		for i, c := range candidates {
			if g := gain(c); g > most {
				best, most = i, g
			}
		}
		if best < 0 {
			return routes
		}
		c := candidates[best]
		if cluster != nil && !w.switchWithinReserve(cluster, c) {
			candidates = slices.Delete(candidates, best, best+1)
			continue
		}
		running[c.from] -= w.need[c.pair].MemoryMiB
		running[c.to] += w.need[c.pair].MemoryMiB
		routes = append(routes, w.switchover(c.pair, c.to))
		candidates = slices.DeleteFunc(candidates, func(o hop) bool { return o.pair == c.pair })
	}
}

// switchWithinReserve counts a switchover in the hosts' reserves, unless the guest could not start on its new host, or a host
// would have more guests afterwards that could not start after a failure. It reports whether it has counted the switchover.
func (w *world) switchWithinReserve(cluster *reserve.Cluster, c hop) bool {
	pair := &w.snap.Pairs[c.pair]
	if !cluster.Hosts[c.to].MissingToSwitch(pair).IsZero() {
		return false
	}
	copies := append(w.table.Rows[c.pair].Secondaries(), c.from)
	runOn := func(from, to int) {
		cluster.Hosts[from].Stop(pair.Demand.Compute())
		cluster.Hosts[to].Run(pair.Demand.Compute())
		for _, h := range copies {
			cluster.Hosts[h].Remove(pair)
			if h != to {
				cluster.Hosts[h].Add(pair, &cluster.Hosts[to])
			}
		}
	}
	before := map[int]int{}
	for _, h := range copies {
		before[h] = len(cluster.Hosts[h].Shortages())
	}
	runOn(c.from, c.to)
	if slices.ContainsFunc(copies, func(h int) bool { return len(cluster.Hosts[h].Shortages()) > before[h] }) {
		runOn(c.to, c.from)
		return false
	}
	return true
}

// maySwitch reports whether pair p can switch over to the open host to without affecting a pin, a placement rule or a group. A
// guest with several replicas must also keep one outside its new fault domain.
func (w *world) maySwitch(p, to int) bool {
	pair, row := &w.snap.Pairs[p], w.table.Rows[p]
	if row.Primary < 0 || !w.open[to] || w.table.Disallows(p, to) {
		return false
	}
	if w.isTiedToRoles(p) || w.snap.GroupOf(pair.Primary.UUID) != nil {
		return false
	}
	afterSwitch := otherCopies{w.table, p, to, append(row.Secondaries(), row.Primary)}
	return len(row.Others) == 0 || afterSwitch.hasReplicaOutside()
}

// isTiedToRoles reports whether a pin or a rule depends on which copy of a guest runs.
func (w *world) isTiedToRoles(p int) bool {
	return w.snap.Pairs[p].Pinned || slices.ContainsFunc(w.rules.rulesOf[p], func(i int) bool { return !w.rules.rules[i].includesPrimaries })
}
