package planner

import (
	"slices"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
)

// The searches produce hops, which are moves of secondaries (replicas) that are valid when executed one after another. The
// leader runs moves in parallel, however. This file finds which earlier moves each move must wait for (ft.Move.After), so that
// no host is overfilled and no placement rule gets worse. A wave is a batch of moves that may run at the same time.

// schedule converts hops that are valid one after another to moves. It finds what each move must wait for,
// and assigns waves that respect this and the limits.
//
// A hop into a host takes its demand, resource by resource, from the capacity that was free at the start or from the capacity
// that specific earlier hops leave. Nothing is taken twice. The hops that it took capacity from are its `after`. So the
// capacity of every move that has started was free at the start or was left by moves that have finished. This holds in every
// order that respects `after`, with any durations.
func schedule(t *fdmatrix.Table, hops []hop) []ft.Move {
	finder, batches := newDependencyFinder(t, hops), newWaves(t)
	moves := make([]ft.Move, len(hops))
	for i, h := range hops {
		after := finder.next(h, batches.waveOf)
		batches.add(h, after)
		moves[i] = moveOf(t, h, i+1, after, batches.waveOf[i])
	}
	return moves
}

// moveOf converts a hop to a move; after holds indices into the list of moves.
func moveOf(t *fdmatrix.Table, h hop, id int, after []int, wave int) ft.Move {
	pair := &t.Snapshot.Pairs[h.pair]
	m := ft.Move{
		ID: id, Pair: pair.Name, Domain: pair.FirstSecondary().Domain,
		From: t.Snapshot.Hosts[h.from].Name, To: t.Snapshot.Hosts[h.to].Name,
		Kind: h.kind, After: make([]int, len(after)), Wave: wave, Reason: h.reason.full, Brief: h.reason.brief,
	}
	if h.with >= 0 {
		m.With = t.Snapshot.Pairs[h.with].Name
	}
	for k, j := range after {
		m.After[k] = j + 1
	}
	return m
}

// dependencyFinder finds what each hop must wait for: hops that free capacity for it, the previous hop of its pair, and hops that
// placement rules put before it.
type dependencyFinder struct {
	table        *fdmatrix.Table
	freeCapacity freeCapacity
	rules        *ruleOrder
	last         map[int]int   // by pair: its previous hop
	departures   map[int][]int // by host: the hops so far that leave it
	hopCount     int           // number of hops so far
}

func newDependencyFinder(t *fdmatrix.Table, hops []hop) *dependencyFinder {
	x := &dependencyFinder{table: t, rules: newRuleOrder(t, hops), last: map[int]int{}, departures: map[int][]int{}}
	x.freeCapacity.freed = make([][]credit, len(t.Snapshot.Hosts))
	for h := range t.Snapshot.Hosts {
		x.freeCapacity.initial = append(x.freeCapacity.initial, amountsOf(t.Snapshot.Hosts[h].Free))
	}
	return x
}

// next adds a hop, and returns the sorted indices of the hops that it waits for. endOf holds the time or the wave in which each
// earlier hop ends.
func (x *dependencyFinder) next(h hop, endOf []int) []int {
	demand := amountsOf(x.table.Snapshot.Pairs[h.pair].Demand)
	after, ok := x.freeCapacity.take(h.to, demand, endOf, nil)
	if !ok {
		panic("planner: a hop goes to a host without enough capacity")
	}
	if j, ok := x.last[h.pair]; ok {
		after = append(after, j)
	}
	if h.repairsReserve {
		after = append(after, x.departures[h.to]...)
	}
	x.departures[h.from] = append(x.departures[h.from], x.hopCount)
	after = append(after, x.rules.after(h)...)
	slices.Sort(after)
	x.freeCapacity.release(h.from, x.hopCount, demand)
	x.rules.add(h, x.hopCount)
	x.last[h.pair] = x.hopCount
	x.hopCount++
	return slices.Compact(after)
}

// freeCapacity keeps the capacity of each host that no hop has taken yet.
type freeCapacity struct {
	initial    []amounts  // capacity that was free at the start
	freed      [][]credit // capacity that earlier hops leave, in order
	candidates []int      // scratch space of take
}

// credit is capacity that a hop frees on a host, and that no later hop has taken yet.
type credit struct {
	hop      int
	capacity amounts
}

// release records that a hop frees capacity on the host that it leaves.
func (b *freeCapacity) release(host, hop int, capacity amounts) {
	b.freed[host] = append(b.freed[host], credit{hop, capacity})
}

// take reserves a demand on a host, and appends to after the hops that must finish first. If the capacity that was free at the
// start is enough, there are none. Otherwise take prefers a single hop that frees the rest, and chooses the one that ends
// first. If no single hop is enough, it uses as many as needed, in the order in which they end. It returns false if the host
// does not have enough capacity.
func (b *freeCapacity) take(host int, need amounts, endOf, after []int) ([]int, bool) {
	capacity := &b.initial[host]
	if need.fits(capacity) {
		capacity.sub(&need)
		return after, true
	}
	left, best := b.freed[host], -1
	for i := range left {
		if sum := capacity.plus(&left[i].capacity); need.fits(&sum) && (best < 0 || endOf[left[i].hop] < endOf[left[best].hop]) {
			best = i
		}
	}
	b.candidates = b.candidates[:0]
	if best >= 0 {
		b.candidates = append(b.candidates, best)
	} else {
		for i := range left {
			b.candidates = append(b.candidates, i)
		}
		slices.SortStableFunc(b.candidates, func(i, j int) int { return endOf[left[i].hop] - endOf[left[j].hop] })
	}
	spent := false
	for _, i := range b.candidates {
		if need.fits(capacity) {
			break
		}
		useful := false // it leaves some of what is missing
		for r := range need {
			useful = useful || need[r] > capacity[r] && left[i].capacity[r] > 0
		}
		if !useful {
			continue
		}
		for r := range need {
			part := min(need[r], left[i].capacity[r]) // use the credit first, and save the initially free capacity for hops that then need not wait
			left[i].capacity[r] -= part
			need[r] -= part
		}
		spent = spent || left[i].capacity == amounts{}
		after = append(after, left[i].hop)
	}
	if !need.fits(capacity) {
		return after, false
	}
	capacity.sub(&need)
	if spent {
		b.freed[host] = slices.DeleteFunc(left, func(c credit) bool { return c.capacity == amounts{} })
	}
	return after, true
}

// ruleOrder finds the moves that a move must wait for so that no placement rule becomes worse in any order.
// If members of an anti-affinity rule only move to domains without other members, it is enough to wait for
// the members that leave there. A move between two domains that both have other members happens only if the
// rule is already broken; it keeps its position among all moves of the rule's members. So do all moves of the
// members of an affinity rule, unless these moves break the rule temporarily in any order (see moveTogether).
type ruleOrder struct {
	counts            *ruleCounts
	departures        []map[int][]int // per anti-affinity rule and domain: the members' hops out of it
	sinceBarrier      [][]int         // per anti-affinity rule: the hops since the last barrier
	lastBarrier       []int           // per rule: the last hop that keeps its position among all (a barrier), or -1 if there is none
	brokenTemporarily []bool          // per affinity rule: whether the moves break it temporarily
}

func newRuleOrder(t *fdmatrix.Table, hops []hop) *ruleOrder {
	o := &ruleOrder{counts: newRuleCounts(t)}
	n := len(o.counts.rules)
	o.departures = make([]map[int][]int, n)
	o.sinceBarrier = make([][]int, n)
	o.lastBarrier = make([]int, n)
	for r := range o.lastBarrier {
		o.departures[r], o.lastBarrier[r] = map[int][]int{}, -1
	}
	if n == 0 {
		return o
	}
	o.brokenTemporarily = make([]bool, n)
	for _, h := range hops {
		for _, i := range o.counts.rulesOf[h.pair] {
			r := &o.counts.rules[i]
			o.brokenTemporarily[i] = o.brokenTemporarily[i] || !r.anti && o.counts.worsens(r, h.pair, h.to)
		}
		o.counts.put(h.pair, h.from, h.to)
	}
	for i := len(hops) - 1; i >= 0; i-- {
		o.counts.put(hops[i].pair, hops[i].to, hops[i].from)
	}
	return o
}

// after returns the earlier hops that h must wait for because of placement rules.
func (o *ruleOrder) after(h hop) []int {
	var after []int
	for _, i := range o.counts.rulesOf[h.pair] {
		r := &o.counts.rules[i]
		if r.domainOf[h.from] == r.domainOf[h.to] || o.brokenTemporarily[i] {
			continue // the rule is not affected, or is broken temporarily anyway
		}
		if o.lastBarrier[i] >= 0 {
			after = append(after, o.lastBarrier[i])
		}
		if r.anti {
			after = append(after, o.departures[i][r.domainOf[h.to]]...)
			if o.counts.others(r, h.pair, r.domainOf[h.to]) > 0 {
				after = append(after, o.sinceBarrier[i]...)
			}
		}
	}
	return after
}

// add records h as the hop with index n.
func (o *ruleOrder) add(h hop, n int) {
	for _, i := range o.counts.rulesOf[h.pair] {
		r := &o.counts.rules[i]
		from, to := r.domainOf[h.from], r.domainOf[h.to]
		switch {
		case from == to, o.brokenTemporarily[i]:
		case !r.anti || o.counts.others(r, h.pair, to) > 0:
			o.lastBarrier[i], o.sinceBarrier[i] = n, nil
		default:
			o.departures[i][from] = append(o.departures[i][from], n)
			o.sinceBarrier[i] = append(o.sinceBarrier[i], n)
		}
	}
	o.counts.put(h.pair, h.from, h.to)
}
