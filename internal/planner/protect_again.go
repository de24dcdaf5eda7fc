package planner

import (
	"cmp"
	"slices"
)

// This file places many new secondaries (replicas) at once and estimates how long copying them takes. Drills use it after a
// simulated failure, and SecondaryHosts uses it to protect many guests. It works on a scene, which is a model of the cluster. p
// and q are indices of pairs (protected guests), h is that of a host, and -1 stands for no host.

// protect gives pairs new secondaries, in batches of equal urgency, the most urgent first.
func (d *drill) protect(pairs []int) {
	for remaining := slices.SortedStableFunc(slices.Values(pairs), d.scene.byUrgency); len(remaining) > 0; {
		n := slices.IndexFunc(remaining, func(p int) bool { return d.scene.byUrgency(remaining[0], p) != 0 })
		if n < 0 {
			n = len(remaining)
		}
		d.protectBatch(remaining[:n])
		remaining = remaining[n:]
	}
}

// protectBatch gives pairs of equal urgency new secondaries. It begins with the largest, and puts each on the host where it
// adds least to the unevenness of load. If some get no host, it tries two other orders: the pairs with the fewest possible
// hosts first, and the smallest first. In these, each secondary goes to the host with the least capacity left afterwards. The
// attempt with the fewest unprotected pairs wins. Finally, makeWay moves new secondaries aside for the pairs that still have
// none.
func (d *drill) protectBatch(pairs []int) {
	c := d.scene
	order := slices.Clone(pairs)
	slices.SortFunc(order, func(p, q int) int { return cmp.Or(cmp.Compare(d.size[q], d.size[p]), cmp.Compare(p, q)) })
	// not tight, so the load is kept even
	unplaced := d.assignAll(order, false)
	if unplaced == 0 {
		return
	}
	best := d.unassignAll(order)
	choiceCount := d.countChoices(order)
	fewestChoicesFirst, smallestFirst := slices.Clone(order), slices.Clone(order)
	slices.SortStableFunc(fewestChoicesFirst, func(p, q int) int { return choiceCount[p] - choiceCount[q] })
	slices.Reverse(smallestFirst)
	for _, other := range [][]int{fewestChoicesFirst, smallestFirst} {
		n := d.assignAll(other, true)
		if slots := d.unassignAll(order); n < unplaced {
			unplaced, best = n, slots
		}
	}
	for i, p := range order {
		if best[i] >= 0 {
			d.assign(p, best[i])
		}
	}
	budget := displaceChecks
	for _, p := range order {
		if c.secondaryHost[p] < 0 && budget > 0 {
			d.makeWay(p, order, displaceDepth, &budget)
		}
	}
}

const (
	// displaceDepth limits the length of a chain in which each new secondary is displaced by the previous one.
	displaceDepth = 4
	// displaceChecks limits the hosts and pairs that all calls of makeWay examine together.
	displaceChecks = 100_000
)

// makeWay gives pair p a new secondary by moving another pair's new secondary to a different host. It moves only secondaries
// that no placement rule applies to. budget is the remaining work. If it fails, it returns false and changes nothing.
func (d *drill) makeWay(p int, all []int, depth int, budget *int) bool {
	c := d.scene
	on := map[int][]int{} // per host: new secondaries that can go elsewhere
	for _, q := range all {
		if h := c.secondaryHost[q]; h >= 0 && len(c.world.rules.rulesOf[q]) == 0 {
			on[h] = append(on[h], q)
		}
	}
	*budget -= len(all) + len(c.free)
	constraints := c.constraints(p)
	for h := range c.free {
		if len(on[h]) == 0 || !c.suits(p, h) || !rulesAllow(constraints, h) {
			continue
		}
		for _, q := range on[h] {
			*budget--
			if *budget < 0 {
				return false
			}
			if !c.world.need[p].Fits(c.free[h].resources().Add(c.world.need[q])) {
				continue
			}
			d.unassign(q)
			if c.reserves.mustFit(p) && !c.reserves.fits(p, h) {
				d.assign(q, h)
				continue
			}
			d.assign(p, h)
			if to := c.chooseHost(q, true, all); to >= 0 {
				d.assign(q, to)
				return true
			}
			if depth > 1 && d.makeWay(q, all, depth-1, budget) {
				return true
			}
			d.unassign(p)
			d.assign(q, h)
		}
	}
	return false
}

// assign puts a pair's new secondary on a host, and counts it in the reserves. unassign removes it.
func (d *drill) assign(p, h int) {
	d.scene.assign(p, h)
	if r := d.scene.reserves; r != nil {
		r.add(p, h)
	}
}

func (d *drill) unassign(p int) {
	if r := d.scene.reserves; r != nil {
		r.remove(p, d.scene.secondaryHost[p])
	}
	d.scene.unassign(p)
}

// countChoices counts the open hosts in another fault domain than each pair's primary.
func (d *drill) countChoices(pairs []int) map[int]int {
	c := d.scene
	type view struct{ level, viewID, domain int }
	seen := map[view]int{}
	out := make(map[int]int, len(pairs))
	for _, p := range pairs {
		of, viewID := c.forPair(p, c.primaryHost[p], -1)
		at := of[c.primaryHost[p]]
		if at < 0 {
			continue
		}
		v := view{int(c.table.Rows[p].Level), viewID, at}
		n, ok := seen[v]
		if !ok {
			for h, domain := range of {
				apart := domain >= 0 && domain != at
				if apart && c.open[h] && !c.down[h] {
					n++
				}
			}
			seen[v] = n
		}
		out[p] = n
	}
	return out
}

// assignAll gives the pairs new secondaries in the given order, and returns how many got none.
func (d *drill) assignAll(order []int, tight bool) (unplaced int) {
	for _, p := range order {
		if h := d.scene.chooseHost(p, tight, order); h >= 0 {
			d.assign(p, h)
		} else {
			unplaced++
		}
	}
	return unplaced
}

// unassignAll removes the new secondaries of the pairs. It returns the host that each had, or -1.
func (d *drill) unassignAll(order []int) []int {
	hosts := make([]int, len(order))
	for i, p := range order {
		hosts[i] = d.scene.secondaryHost[p]
		if hosts[i] >= 0 {
			d.unassign(p)
		}
	}
	return hosts
}

// chooseHost returns the host for a new secondary, or -1. It takes the host where the secondary adds least to the unevenness or, if
// tight is set, the host with the least capacity left afterwards. It prefers hosts that can also take the other members of the
// pair's affinity rules.
func (c *scene) chooseHost(p int, tight bool, all []int) int {
	constraints, need := c.constraints(p), amountsOf(c.world.need[p])
	if peers := c.affinityPeers(p, constraints, all); len(peers) > 0 {
		total := need
		for _, q := range peers {
			more := amountsOf(c.world.need[q])
			total.add(&more)
		}
		if h := c.bestHostFor(p, &total, constraints, peers, tight); h >= 0 {
			return h
		}
	}
	return c.bestHostFor(p, &need, constraints, nil, tight)
}

// bestHostFor returns the best host that has the capacity need and suits both p and its peers, or -1. Unless tight is set, it
// prefers hosts with a compatible CPU.
func (c *scene) bestHostFor(p int, need *amounts, constraints []constraint, peers []int, tight bool) int {
	x := loadOfAmounts(*need)
	suitable := func(h int) bool {
		return c.suits(p, h) && rulesAllow(constraints, h) && !slices.ContainsFunc(peers, func(q int) bool { return !c.suits(q, h) })
	}
	if c.reserves != nil {
		return c.bestHostWithReserve(p, &x, suitable, tight)
	}
	limit := c.lowestCloseness(p, constraints)
	may := func(h int) bool { return suitable(h) && (limit == anywhere || c.copiesOf(p).closeness(h) <= limit) }
	if tight {
		return c.fullest(&x, may)
	}
	return c.firstByCPU(p, may, func(may func(h int) bool) int { return c.preferNewPartner(p, c.best(&x, -1, may), &x, may) })
}

// firstByCPU calls choose with the hosts that may accepts, at first only with those whose CPU suits the guest of pair p best. It
// returns the first host that choose finds, or -1.
func (c *scene) firstByCPU(p int, may func(h int) bool, choose func(may func(h int) bool) int) int {
	for _, fits := range c.preferredCPUs(p) {
		if h := choose(func(h int) bool { return may(h) && fits(h) }); h >= 0 {
			return h
		}
	}
	return choose(may)
}

// lowestCloseness returns the lowest closeness (see otherCopies.closeness) among the hosts that can take an additional replica of pair
// p. It returns anywhere, meaning no limit, if the pair has no other replica or no primary.
func (c *scene) lowestCloseness(p int, constraints []constraint) int {
	if len(c.others[p]) == 0 || c.primaryHost[p] < 0 {
		return anywhere
	}
	need := amountsOf(c.world.need[p])
	return c.copiesOf(p).lowestCloseness(func(h int) bool { return !c.down[h] && need.fits(&c.free[h]) && rulesAllow(constraints, h) })
}

// byUrgency orders two pairs: the one with fewer replicas first, then the one with the higher priority. If replicas share a
// reserve, the replacement of a lost replica gets it before a newly requested one.
func (c *scene) byUrgency(p, q int) int {
	replacementFirst := boolToInt(c.reserves.mustFit(p)) - boolToInt(c.reserves.mustFit(q))
	return cmp.Or(replacementFirst, cmp.Compare(len(c.others[p]), len(c.others[q])), cmp.Compare(c.world.snap.Pairs[q].Priority, c.world.snap.Pairs[p].Priority))
}

// rulesAllow reports whether a new secondary on host h satisfies all rule constraints.
func rulesAllow(constraints []constraint, h int) bool {
	for i := range constraints {
		if constraints[i].forbids(h) {
			return false
		}
	}
	return true
}

// affinityPeers returns the pairs without a secondary that an affinity rule keeps together with p's secondary, if
// no member of that rule has a secondary yet.
func (c *scene) affinityPeers(p int, constraints []constraint, all []int) []int {
	var out []int
	for i := range constraints {
		if constraints[i].rule.anti || constraints[i].requiredDomain >= 0 {
			continue
		}
		counts := c.world.rules
		for _, k := range counts.rulesOf[p] {
			if &counts.rules[k] != constraints[i].rule {
				continue
			}
			for _, q := range counts.membersOf[k] {
				needsSecondary := q != p && c.secondaryHost[q] < 0 && slices.Contains(all, q)
				if needsSecondary && !slices.Contains(out, q) {
					out = append(out, q)
				}
			}
		}
	}
	return out
}

// copyEndTimes returns the time at which each pair's copy ends, in ms. It is a list schedule: the longest copies
// come first, and each starts as soon as the limits allow.
func (d *drill) copyEndTimes(pairs []int) map[int]int64 {
	c := d.scene
	type job struct {
		pair, from, to int
		ms             int64
	}
	var todo []job
	for _, p := range pairs {
		if c.secondaryHost[p] >= 0 {
			todo = append(todo, job{p, c.primaryHost[p], c.secondaryHost[p], (c.world.copyMiB(p)*1000 + d.bandwidth - 1) / d.bandwidth})
		}
	}
	slices.SortStableFunc(todo, func(a, b job) int { return cmp.Compare(b.ms, a.ms) })
	limits, of := c.table.Snapshot.Policy.Limits, c.table.Policy().Of
	// the kinds of limits: per source host, destination host, source domain and destination domain
	const out, in, outOf, into = 0, 1, 2, 3
	used := [4]map[int]int{{}, {}, {}, {}}
	places := func(j job) [4]int { return [4]int{out: j.from, in: j.to, outOf: of[j.from], into: of[j.to]} }
	limitOf := [4]*int{out: &limits.HostOut, in: &limits.HostIn, outOf: limits.DomainOut, into: limits.DomainIn}
	withinLimits := func(j job) bool {
		for what, at := range places(j) {
			if limitOf[what] != nil && used[what][at] >= *limitOf[what] {
				return false
			}
		}
		return true
	}
	ends := make(map[int]int64, len(todo))
	var running []job
	for now := int64(0); len(todo) > 0; {
		waiting := todo[:0]
		for _, j := range todo {
			if len(running) >= limits.Cluster || !withinLimits(j) {
				waiting = append(waiting, j)
				continue
			}
			for what, at := range places(j) {
				used[what][at]++
			}
			ends[j.pair] = now + j.ms
			running = append(running, j)
		}
		todo = waiting
		if len(todo) == 0 {
			break
		}
		now = ends[running[0].pair]
		for _, j := range running {
			now = min(now, ends[j.pair])
		}
		running = slices.DeleteFunc(running, func(j job) bool {
			if ends[j.pair] > now {
				return false
			}
			for what, at := range places(j) {
				used[what][at]--
			}
			return true
		})
	}
	return ends
}
