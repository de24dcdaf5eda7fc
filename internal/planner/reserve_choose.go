package planner

import (
	"cmp"
	"math"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reserve"
)

// This file chooses the host for a secondary (replica) if the replicas of a host share its reserve. The reserve stays small if
// the guests of each fault domain fail over to many hosts, each in proportion to its spare capacity. p is the index of a pair,
// and h that of a host.

// rating says how well a host suits a secondary.
type rating struct {
	host int
	fits bool // the host would keep its whole reserve
	// fill is the share of the host's spare capacity that the worst failure which sends it the guest would use, and share is the
	// guest's own part of that. Each is the larger of the values for memory and vCPUs.
	fill, share float64
}

// rate rates host h for a secondary of a pair whose guest runs on the host from.
func (r *reserves) rate(pair *ft.Pair, from *reserve.Host, h int) rating {
	trial := r.Hosts[h].Try(pair, from)
	spare, demand := r.Hosts[h].Spare(), pair.Demand.Compute()
	x := rating{host: h, fits: trial.Missing.IsZero()}
	count := func(demand, spare, left int64) {
		if demand > 0 {
			x.fill = max(x.fill, float64(spare-left)/float64(max(1, spare)))
			x.share = max(x.share, float64(demand)/float64(max(1, spare)))
		}
	}
	count(demand.CPU, spare.CPU, trial.AfterFailover.CPU)
	count(demand.MemoryMiB, spare.MemoryMiB, trial.AfterFailover.MemoryMiB)
	return x
}

// byFill orders ratings, the emptiest first.
func byFill(a, b rating) int { return cmp.Compare(a.fill, b.fill) }

// bestFitting returns the best host that may accepts and that can take a secondary of a pair with its whole reserve, or -1. Of
// the least loaded hosts, it takes the one with the lowest fill. If others are fuller by less than half of the guest, it takes
// the one that keeps the load most even.
func (r *reserves) bestFitting(pair *ft.Pair, from *reserve.Host, may func(h int) bool) int {
	fitting := make([]rating, 0, rankingFirst)
	for n, h := range r.ranking.order {
		if examinedEnough(len(fitting), n) {
			break
		}
		if !may(int(h)) {
			continue
		}
		if x := r.rate(pair, from, int(h)); x.fits {
			fitting = append(fitting, x)
		}
	}
	if len(fitting) == 0 {
		return -1
	}
	emptiest, demand := slices.MinFunc(fitting, byFill), loadOf(pair.Demand)
	best, lowest := -1, math.Inf(1)
	for _, x := range fitting {
		nearlyAsEmpty := x.fill <= emptiest.fill+float64(emptiest.share/2)
		if rise := r.ranking.tilts[x.host].rise(&demand); nearlyAsEmpty && rise < lowest {
			best, lowest = x.host, rise
		}
	}
	return best
}

// leastShort returns the host that may accepts and on which a secondary of pair p does the least harm to the reserve, or -1. It
// is for a secondary that fits on none of them. If guests have priorities, it prefers the host on which only guests with a low
// priority could not start.
func (r *reserves) leastShort(p int, may func(h int) bool) int {
	var all []rating
	for n, h := range r.ranking.order {
		if len(all) > 0 && n >= rankingLast {
			break
		}
		if may(int(h)) {
			all = append(all, r.rate(&r.pairs[p], r.source(p), int(h)))
		}
	}
	if len(all) == 0 {
		return -1
	}
	if !r.hasPriorities {
		return slices.MinFunc(all, byFill).host
	}
	slices.SortStableFunc(all, byFill)
	best, lowest := -1, math.MaxInt
	for _, x := range all[:min(len(all), rankingCandidates)] {
		if priority := r.priorityHarmed(p, x.host); priority < lowest {
			best, lowest = x.host, priority
		}
	}
	return best
}

// priorityHarmed returns the highest priority among the guests that a secondary of pair p on host h would newly keep from
// starting, including its own guest.
func (r *reserves) priorityHarmed(p, h int) int {
	host, highest := &r.Hosts[h], math.MinInt
	before := host.Shortages()
	host.Add(&r.pairs[p], r.source(p))
	for _, s := range host.Shortages() {
		if !slices.ContainsFunc(before, func(o reserve.Shortage) bool { return o.Pair == s.Pair }) {
			highest = max(highest, s.Priority)
		}
	}
	host.Remove(&r.pairs[p])
	return highest
}

// bestHostWithReserve is bestHostFor for hosts whose replicas share a reserve. suitable reports whether a host may take the
// secondary, apart from its capacity and its closeness to the guest's other copies.
func (c *scene) bestHostWithReserve(p int, x *load, suitable func(h int) bool, tight bool) int {
	r := c.reserves
	holds := func(h int) bool { return x.need.fits(&c.free[h]) && suitable(h) }
	may := c.farthestOf(p, func(h int) bool { return holds(h) && r.fits(p, h) }, holds)
	var best int
	if tight {
		best = c.fullest(x, func(h int) bool { return may(h) && r.fits(p, h) })
	} else {
		best = c.firstByCPU(p, may, func(may func(h int) bool) int { return r.bestFitting(&r.pairs[p], r.source(p), may) })
	}
	if best >= 0 || r.mustFit(p) {
		return best
	}
	return c.firstByCPU(p, c.farthestOf(p, holds, holds), func(may func(h int) bool) int { return r.leastShort(p, may) })
}

// farthestOf restricts may to the hosts that are as far from the other copies of pair p as the farthest host that among accepts.
func (c *scene) farthestOf(p int, among, may func(h int) bool) func(h int) bool {
	if len(c.others[p]) == 0 || c.primaryHost[p] < 0 {
		return may
	}
	copies := c.copiesOf(p)
	limit := copies.lowestCloseness(among)
	return func(h int) bool { return may(h) && copies.closeness(h) <= limit }
}

// needOf returns the demand that the hosts' capacityFor must cover for a new secondary of pair p.
func (c *scene) needOf(p int) ft.Resources {
	if c.reserves.mustFit(p) {
		return c.reserves.pairs[p].Demand
	}
	return c.world.need[p]
}

// capacityFor returns the capacity of host h that a new secondary of pair p may use.
func (c *scene) capacityFor(p, h int) ft.Resources {
	if c.reserves.mustFit(p) {
		return c.reserves.leftFor(p, h, c.free[h].resources())
	}
	return c.free[h].resources()
}
