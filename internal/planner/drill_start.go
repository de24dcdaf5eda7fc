package planner

import (
	"cmp"
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reserve"
)

// This file is the part of a failure drill that checks whether the surviving hosts have the capacity to start the guests of the
// lost ones. That applies in both modes of the reserve, because running guests may have taken it, and because several fault
// domains may fail together. p is the index of a pair, and h that of a host.

// inStartOrder sorts pairs into the order in which failovers would start their guests.
func (d *drill) inStartOrder(pairs []int) []int {
	all := d.scene.table.Snapshot.Pairs
	return slices.SortedFunc(slices.Values(pairs), func(p, q int) int { return reserve.StartOrder(&all[p], &all[q]) })
}

// hostToStartOn returns the first of the given hosts that has the capacity to start the guest of pair p now. Only missing memory
// prevents a failover, so it otherwise returns the first that is missing only vCPUs, or else -1.
func (d *drill) hostToStartOn(p int, hosts []int) int {
	fallback := -1
	for _, h := range hosts {
		missing := d.missingToStart(p, h)
		if missing.IsZero() {
			return h
		}
		if fallback < 0 && missing.MemoryMiB == 0 {
			fallback = h
		}
	}
	return fallback
}

// missingToStart returns what host h is missing to start the guest of pair p now. A secondary that runs needs nothing more to
// take over, and a guest that is shut off does not start.
func (d *drill) missingToStart(p, h int) ft.Compute {
	pair := &d.starts.pairs[p]
	if secondaryRuns(pair) || pair.Off != nil {
		return ft.Compute{}
	}
	return d.starts.Hosts[h].MissingToStart(pair)
}

// whyNotStarted says what the host h is missing to start the guest of pair p.
func (d *drill) whyNotStarted(p, h int) string {
	return fmt.Sprintf("%s is %v short to start it", d.starts.Hosts[h].Name(), d.missingToStart(p, h))
}

// countFailover updates the reserves after the guest of pair p has lost its host. The guest then runs on the host to, or
// nowhere if that is -1. Its replicas on the hosts in keeps wait for a failure of the new host.
func (d *drill) countFailover(p, to int, keeps []int) {
	r := d.starts
	pair, from := &r.pairs[p], r.primaryHost[p]
	guest := reserve.Booted(pair).Sub(ft.Compute{MemoryMiB: pair.CacheMiB})
	if pair.Off != nil {
		return
	}
	var counted []int
	for _, h := range d.scene.table.Rows[p].Secondaries() {
		if r.Hosts[h].Remove(pair) {
			counted = append(counted, h)
		}
	}
	r.primaryHost[p] = to
	if to >= 0 {
		r.Hosts[to].Run(guest)
		d.refreshFree(to)
	}
	for _, h := range keeps {
		r.Hosts[h].Add(pair, r.source(p))
	}
	d.undo = append(d.undo, func() {
		for _, h := range keeps {
			r.Hosts[h].Remove(pair)
		}
		if to >= 0 {
			r.Hosts[to].Stop(guest)
		}
		r.primaryHost[p] = from
		for _, h := range counted {
			r.Hosts[h].Add(pair, r.source(p))
			d.refreshFree(h)
		}
	})
}

// refreshFree sets the free memory and vCPUs of a host in a projected scene to what the host has spare. With "each-replica",
// the scene has counted the replica in full, so a failover changes nothing there.
func (d *drill) refreshFree(h int) {
	if c := d.scene; c.reserves != nil {
		c.setCompute(h, c.reserves.Hosts[h].Spare())
	}
}

// setCompute sets the free vCPUs and the free memory outside huge pages of a host.
func (k *ranking) setCompute(h int, free ft.Compute) {
	k.free[h] = amountsOf(withCompute(k.free[h].resources(), free.Max(ft.Compute{})))
	k.reposition(h)
}

// countShortOfReserve returns how many guests could not start after one more failure, on the hosts that the given pairs use
// after the drill. It returns 0 with "each-replica", where a guest gets no replica without its reserve.
func (d *drill) countShortOfReserve(pairs []int) int {
	c := d.scene
	if c.reserves == nil {
		return 0
	}
	var hosts []int
	for _, p := range pairs {
		hosts = append(append(hosts, c.primaryHost[p]), c.others[p]...)
	}
	slices.Sort(hosts)
	short := map[string]bool{}
	for _, h := range slices.Compact(hosts) {
		for _, s := range c.reserves.Hosts[h].Shortages() {
			short[s.Pair] = true
		}
	}
	return len(short)
}

// applyShortages sets Outage in each drill, and removes the guests that have no memory to start from Starts. The drill
// decides which guests those are and where the others start, because the status knows only the shortages after the loss of one
// whole fault domain.
func applyShortages(drills []*DrillResult, s *overview.Status) {
	losses := make([][]ft.HostID, len(drills))
	unstarted := make([]map[string]bool, len(drills))
	for i, d := range drills {
		losses[i] = d.Hosts
		unstarted[i] = map[string]bool{}
		runsOn := map[string]ft.HostID{}
		for _, p := range d.Pairs {
			runsOn[p.Pair] = p.RunsOn
			if p.Loses == LossCapacity {
				unstarted[i][p.Pair] = true
			}
		}
		for n := range d.Starts {
			d.Starts[n].Host = cmp.Or(runsOn[d.Starts[n].Pair], d.Starts[n].Host)
		}
		d.Starts = slices.DeleteFunc(d.Starts, func(start overview.GuestStart) bool { return unstarted[i][start.Pair] })
	}
	for i, outage := range s.OutagesOf(losses, func(loss int, pair string) bool { return unstarted[loss][pair] }) {
		drills[i].Outage = &outage
	}
}
