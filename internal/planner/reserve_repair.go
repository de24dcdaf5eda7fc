package planner

import (
	"cmp"
	"fmt"
	"slices"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/reserve"
)

// The searches ignore the reserve that the replicas of a host share. This file runs after them. It first chooses better
// destinations for the secondaries that move anyway, and then moves others away from the hosts on which some guests could not
// start. p and q are indices of pairs, and h and g those of hosts.

// fitReserves adapts the plan so far to the hosts' reserves. Its moves may free the capacity for a secondary that could not
// move before, so it then continues the search.
func (w *world) fitReserves(g goal, o Options) {
	if w.reserves == nil {
		return
	}
	for range replansMax {
		w.redirectHops()
		if !o.DrainOnly {
			w.repairShortages(o)
		}
		if len(w.hops) == 0 || len(w.pairsToMove()) == 0 || !w.extend(g, o) {
			return
		}
	}
}

// redirectHops chooses the destinations of the hops again, now with the reserve, for the guests with the highest priority first
// and then for the largest. A hop is redirected only if that cannot invalidate another: no rule applies to its pair, and the new
// destination has the capacity whichever moves have finished.
func (w *world) redirectHops() {
	r := w.reserves
	r.follow(w.secondaryHost)
	sure, hopCount := make([]ft.Resources, len(w.free)), make([]int, len(w.secondaryHost))
	for h := range sure {
		sure[h] = w.snap.Hosts[h].Free
	}
	for _, x := range w.hops {
		sure[x.to] = sure[x.to].Sub(w.need[x.pair])
		hopCount[x.pair]++
	}
	var open []*hop
	for i := range w.hops {
		x := &w.hops[i]
		isIndependent := hopCount[x.pair] == 1 && len(w.rules.rulesOf[x.pair]) == 0
		if isIndependent && !x.repairsReserve && w.suits(x.pair, x.to) {
			open = append(open, x)
			r.put(x.pair, -1)
		}
	}
	slices.SortFunc(open, func(a, b *hop) int { return r.placementOrder(a.pair, b.pair) })
	for _, x := range open {
		p := x.pair
		may := func(h int) bool {
			isAlternative := h != x.from && w.suits(p, h) && w.need[p].Fits(sure[h])
			return h == x.to || isAlternative
		}
		to := r.bestFitting(&r.pairs[p], r.source(p), may)
		if to < 0 {
			to = r.leastShort(p, may)
		}
		sure[x.to] = sure[x.to].Add(w.need[p])
		sure[to] = sure[to].Sub(w.need[p])
		x.to, x.with = to, -1
		w.put(p, to)
		r.put(p, to)
	}
	w.setKinds(w.hops)
}

// placementOrder orders pairs by priority, the highest first, and then by size, the largest first.
func (r *reserves) placementOrder(p, q int) int {
	a, b := &r.pairs[p], &r.pairs[q]
	return cmp.Or(cmp.Compare(b.Priority, a.Priority), bySize(b.Demand, a.Demand), cmp.Compare(p, q))
}

// repairShortages adds the hops that let more guests start after a failure. It works on the cluster after the plan, including
// its new secondaries, as the next plan would. So the next plan finds no such hop. A new secondary is not moved, but gets its
// final host as the preferred one.
func (w *world) repairShortages(o Options) {
	added := w.protect(o.Protect)
	for p, h := range added.newHost {
		w.preferredHost[p] = h
	}
	w.preferredByCaller = !w.repairRules // Later hops may make a rule forbid a preferred host.
	if !w.reserves.AnyShortage() {
		return
	}
	x := newRepair(newWorld(fdmatrix.Build(w.snapshotWith(added)), o))
	x.run()
	first := len(w.hops)
	for _, h := range x.hops {
		if _, isNew := added.newHost[h.pair]; isNew {
			w.preferredHost[h.pair] = h.to
		} else if w.mayGo(h.pair, h.to) {
			w.round = max(w.round, 1)
			w.addHop(h.pair, h.to, ft.KindMove, -1, h.reason)
			w.hops[len(w.hops)-1].repairsReserve = true
		}
	}
	w.mergeRepeatedHops(first)
	w.setKinds(w.hops)
}

const (
	// repairChecks limits the hosts that one pass over the cluster examines, and repairChecksMin is what each short host gets at
	// least.
	repairChecks    = 400_000
	repairChecksMin = 400
)

// repair searches for moves that reduce the number of guests that could not start. After them, no guest is short that was not
// before. Each pass depends only on the placement at its beginning, and the last pass changes nothing.
type repair struct {
	world      *world
	reserves   *reserves
	hops       []hop
	pairsOn    [][]int // per host: the pairs whose secondary may be moved
	targets    []int   // the open hosts that are not short at the beginning of the pass, the least loaded first
	checksLeft int     // for the current host
}

func newRepair(w *world) *repair {
	w.reserves.follow(w.secondaryHost)
	x := &repair{world: w, reserves: w.reserves, pairsOn: make([][]int, len(w.free))}
	for p, h := range w.secondaryHost {
		if w.movable[p] && !w.misplaced(p) && w.snap.Pairs[p].Off == nil {
			x.pairsOn[h] = append(x.pairsOn[h], p)
		}
	}
	return x
}

// run repairs as much as it can.
func (x *repair) run() {
	short := x.shortHosts()
	x.moveGreedily()
	x.replaceGreedyMoves(short)
	for x.reassignAny() {
		x.moveGreedily()
	}
}

// replaceGreedyMoves replaces the hops so far if it finds a better repair of the hosts that were short before them. Greedy moves
// may use up the capacity that a complete repair needs, or be more than necessary.
func (x *repair) replaceGreedyMoves(short []int) {
	if len(x.hops) == 0 || len(short) > reassignMovesMax {
		return
	}
	greedy := slices.Clone(x.hops)
	movesMax, checks := reassignMovesMax, reassignChecks
	if !x.reserves.AnyShortage() {
		movesMax, checks = len(greedy)-1, shortenChecks
	}
	x.takeBack(0)
	if !x.reassign(short, movesMax, checks) {
		x.replay(greedy)
	}
}

// reassignAny searches for a repair of all short hosts, or else of each one alone. It reports whether it has repaired any.
func (x *repair) reassignAny() (repaired bool) {
	short := x.shortHosts()
	if len(short) > 1 && x.reassign(short, reassignMovesMax, reassignChecks) {
		return true
	}
	for _, h := range short {
		if x.isShort(h) && x.reassign([]int{h}, reassignMovesMax, reassignChecks/len(short)) {
			repaired = true
		}
	}
	return repaired
}

func (x *repair) isShort(h int) bool { return len(x.reserves.Hosts[h].Shortages()) > 0 }

// shortHosts returns the hosts on which some guest could not start, in ascending order.
func (x *repair) shortHosts() (short []int) {
	for h := range x.reserves.Hosts {
		if x.isShort(h) {
			short = append(short, h)
		}
	}
	return short
}

// moveGreedily relieves one short host after another, until a pass over all of them changes nothing.
func (x *repair) moveGreedily() {
	for improved := true; improved; {
		short := x.shortHosts()
		x.targets = x.targets[:0]
		for _, h := range x.reserves.ranking.order {
			if _, isShort := slices.BinarySearch(short, int(h)); !isShort {
				x.targets = append(x.targets, int(h))
			}
		}
		improved = false
		for _, h := range short {
			x.checksLeft = max(repairChecksMin, repairChecks/len(short))
			improved = x.relieve(h) || improved
		}
	}
}

// relieve moves secondaries away from a short host, and reports whether fewer of its guests are short afterwards. It keeps only
// the moves that were needed for that, because each move copies disks.
func (x *repair) relieve(h int) bool {
	host := &x.reserves.Hosts[h]
	first, before := len(x.hops), host.Shortages()
	isNew := func(s reserve.Shortage) bool {
		return !slices.ContainsFunc(before, func(o reserve.Shortage) bool { return o.Pair == s.Pair })
	}
	needed, fewest := first, len(before)
	for fewest > 0 {
		burdens := x.burdens(h)
		if !slices.ContainsFunc(burdens, x.moveAway) && !slices.ContainsFunc(burdens, x.exchange) {
			break
		}
		if now := host.Shortages(); len(now) < fewest && !slices.ContainsFunc(now, isNew) {
			needed, fewest = len(x.hops), len(now)
		}
	}
	x.takeBack(needed)
	return needed > first
}

// burdens returns the pairs whose secondary contributes to the shortage of host h. First come those that leave the least
// shortage when they move, and among them those with the least data.
func (x *repair) burdens(h int) []int {
	r, host := x.reserves, &x.reserves.Hosts[h]
	var pairs []int
	left := map[int]ft.Compute{}
	for _, p := range x.pairsOn[h] {
		if host.IsBurdenedBy(&r.pairs[p]) {
			host.Remove(&r.pairs[p])
			pairs, left[p] = append(pairs, p), host.Overflow()
			host.Add(&r.pairs[p], r.source(p))
		}
	}
	slices.SortFunc(pairs, func(p, q int) int {
		return cmp.Or(compareCompute(left[p], left[q]), cmp.Compare(x.world.copyMiB(p), x.world.copyMiB(q)), cmp.Compare(p, q))
	})
	return pairs
}

// compareCompute orders amounts by memory, and then by vCPUs.
func compareCompute(a, b ft.Compute) int {
	return cmp.Or(cmp.Compare(a.MemoryMiB, b.MemoryMiB), cmp.Compare(a.CPU, b.CPU))
}

// mayTake reports whether the secondary of pair p may go to host g, apart from the reserve. It uses up one check.
func (x *repair) mayTake(p, g int) bool {
	w := x.world
	if x.checksLeft <= 0 || g == w.secondaryHost[p] || !w.suits(p, g) {
		return false
	}
	x.checksLeft--
	return w.fits(p, g) && w.rules.forbids(p, g) == ""
}

// moveAway moves the secondary of pair p to a host that keeps its whole reserve, and reports whether there is one.
func (x *repair) moveAway(p int) bool {
	to := x.bestHost(p)
	if to >= 0 {
		x.move(p, to, x.leavesShortHost(p))
	}
	return to >= 0
}

func (x *repair) bestHost(p int) int {
	if x.checksLeft <= 0 {
		return -1
	}
	return x.reserves.bestFitting(&x.reserves.pairs[p], x.reserves.source(p), func(g int) bool { return x.mayTake(p, g) })
}

func (x *repair) leavesShortHost(p int) reason {
	w := x.world
	return because(w.snap.Pairs[p].Name, "leaves %s, which could not start all of its guests after a failure", w.snap.Hosts[w.secondaryHost[p]].Name)
}

// makesWay returns the reason why the secondary of pair q leaves its host for that of pair p.
func (x *repair) makesWay(q, p int) reason {
	w := x.world
	return because(w.snap.Pairs[q].Name, "frees the reserve of %s for %s", w.snap.Hosts[w.secondaryHost[q]].Name, w.snap.Pairs[p].Name)
}

// exchange moves the secondary of pair p to a host on which another secondary makes way for it, and reports whether it has.
func (x *repair) exchange(p int) bool {
	for _, g := range x.targets {
		if x.checksLeft <= 0 {
			break
		}
		if !x.world.suits(p, g) {
			continue
		}
		for _, q := range slices.Clone(x.pairsOn[g]) {
			if x.fitsInsteadOf(p, q, g) && x.displace(p, q, g) {
				return true
			}
		}
	}
	return false
}

// fitsInsteadOf reports whether host g would keep its whole reserve with the secondary of pair p instead of that of pair q.
func (x *repair) fitsInsteadOf(p, q, g int) bool {
	r := x.reserves
	x.checksLeft--
	r.Hosts[g].Remove(&r.pairs[q])
	fits := r.fits(p, g)
	r.Hosts[g].Add(&r.pairs[q], r.source(q))
	return fits
}

// displace moves the secondary of pair q away from host g, and that of pair p there. The former goes to a third host or, if
// that still relieves it, to the host that the latter leaves. If neither works, displace changes nothing and returns false.
func (x *repair) displace(p, q, g int) bool {
	w, h := x.world, x.world.secondaryHost[p]
	to := x.bestHost(q)
	if to < 0 && x.mayTake(q, h) {
		to = h
	}
	if to < 0 {
		return false
	}
	first, before := len(x.hops), x.reserves.Hosts[h].Overflow()
	x.move(q, to, x.makesWay(q, p))
	if w.fits(p, g) && w.rules.forbids(p, g) == "" {
		x.move(p, g, x.leavesShortHost(p))
		if compareCompute(x.reserves.Hosts[h].Overflow(), before) < 0 {
			return true
		}
	}
	x.takeBack(first)
	return false
}

func (x *repair) move(p, to int, why reason) {
	x.hops = append(x.hops, hop{pair: p, from: x.world.secondaryHost[p], to: to, reason: why})
	x.put(p, to)
}

// replay makes the given hops.
func (x *repair) replay(hops []hop) {
	for _, h := range hops {
		x.move(h.pair, h.to, h.reason)
	}
}

// takeBack undoes all hops from index first on.
func (x *repair) takeBack(first int) {
	for _, h := range slices.Backward(x.hops[first:]) {
		x.put(h.pair, h.from)
	}
	x.hops = x.hops[:first]
}

func (x *repair) put(p, to int) {
	from := x.world.secondaryHost[p]
	x.world.put(p, to)
	x.reserves.put(p, to)
	x.pairsOn[from] = except(x.pairsOn[from], p)
	at, _ := slices.BinarySearch(x.pairsOn[to], p)
	x.pairsOn[to] = slices.Insert(x.pairsOn[to], at, p)
}

// withShortages adds a problem for each guest that could not start after the plan, unless it has another one. A plan that drains
// hosts does not list them, because a shortage of the reserve must not hold up the drain.
func (w *world) withShortages(problems []ft.Problem, added *protection, approach ft.Approach) []ft.Problem {
	if w.reserves == nil || anyDraining(w.snap.Hosts) {
		return problems
	}
	if added == nil {
		w.reserves.follow(w.secondaryHost)
	}
	listed := make(map[string]bool, len(problems))
	for _, p := range problems {
		listed[p.Pair] = true
	}
	for _, s := range w.reserves.Shortages() {
		if listed[s.Pair] {
			continue
		}
		listed[s.Pair] = true
		problem := shortageProblem(s)
		if approach == ft.ApproachOptimal { // The search is bounded, so the text must not say that no repair exists.
			problem.Remedy = "the search found no moves of replicas that help; " + problem.Remedy
		} else {
			problem.Remedy = "run ftctl rebalance --approach auto, which moves replicas to hosts with more reserve"
		}
		problems = append(problems, problem)
	}
	return problems
}

// shortageProblem describes a guest that could not start after a failure.
func shortageProblem(s reserve.Shortage) ft.Problem {
	return ft.Problem{
		Pair: s.Pair, Code: ft.ProblemNoCapacity, Reason: s.Reason(),
		Remedy: fmt.Sprintf("stop guests on %s or move them away, or add a host", s.Host),
	}
}
