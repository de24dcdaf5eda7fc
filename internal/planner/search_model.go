package planner

import (
	"cmp"
	"slices"
	"sync/atomic"
)

// This file has the data structures of the search for tight clusters. These are so full that misplaced secondaries (replicas)
// can move only after others have made space. model holds what never changes, and search holds one state, in which moves are
// made and undone. search_solve.go has the main loop; see also "Tight clusters" in DESIGN.md.
//
// In all search files, p and q are indices of pairs (protected guests), h of hosts, c and k of classes, g of groups, and r of
// resources. A host is open if it accepts guests.

// model is the constant part of the search for tight clusters, in which moves must free capacity for each other. Pairs with the
// same demand form a class. Pairs whose secondaries must avoid the same hosts share a zone. Pairs with the same class and zone
// form a group, and are interchangeable. A pair with a placement rule has a group of its own. These groups are unrelated to
// ft.Group.
type model struct {
	world      *world
	hosts      int
	demand     []amounts              // per class
	largeFirst []int                  // classes, largest first
	smallFirst []int                  // classes, smallest first
	unit       amounts                // the greatest common divisor of all demands, per resource
	floor      amounts                // per resource: the smallest demand of any class
	mean       [resourceKinds]float64 // per resource: the mean capacity of a host, at least 1
	group      []int32                // per pair: its group, or -1 if it may not be moved
	class      []int                  // per group
	zone       []int                  // per group
	ruled      []bool                 // per group: whether its pair has a placement rule
	groups     [][]int                // per class
	unsuitable []hostSet              // per zone: the hosts that are in the primary's domain or unlabelled
	waitHosts  []hostSet              // per zone: the hosts in the primary's domain, where a non-compliant pair may wait
	stuck      []bool                 // per group: no host can ever take one of its secondaries, see infeasible_stuck.go
	weight     []float64              // per pair: the additional cost of moving it, below 1/1000 of a move
}

// zoneKey identifies a zone by the pair's level, its view of the fault domains, and the primary's domain in that view.
type zoneKey struct{ level, viewID, domain int }

// groupKey identifies a group. pair is -1, except for a pair with a placement rule, which has a group of its own.
type groupKey struct{ class, zone, pair int }

// newModel sorts the movable pairs into classes, zones and groups. It also records in the world the proofs that classes cannot move.
func newModel(w *world) *model {
	m := &model{world: w, hosts: len(w.free), group: make([]int32, len(w.secondaryHost)), weight: make([]float64, len(w.secondaryHost))}
	for h := range w.snap.Hosts {
		c := amountsOf(w.snap.Hosts[h].Capacity)
		for r := range c {
			m.mean[r] += float64(c[r]) / float64(m.hosts)
		}
	}
	for r := range m.mean {
		m.mean[r] = max(m.mean[r], 1)
	}
	classes := map[amounts]int{}
	zones := map[zoneKey]int{}
	groups := map[groupKey]int{}
	for p := range w.secondaryHost {
		m.group[p] = -1
		if !w.movable[p] {
			continue
		}
		need := amountsOf(w.need[p])
		c, ok := classes[need]
		if !ok {
			c = len(m.demand)
			classes[need] = c
			m.demand = append(m.demand, need)
			m.groups = append(m.groups, nil)
		}
		row := w.table.Rows[p]
		zk := zoneKey{int(row.Level), w.viewID[p], w.domainOf[p][row.Primary]}
		z, ok := zones[zk]
		if !ok {
			z = len(m.unsuitable)
			zones[zk] = z
			// Only a guest with a single replica may stop inside its primary's domain.
			m.addZone(w.domainOf[p], zk.domain, w.mayStopBesideGuest(p))
		}
		gk := groupKey{c, z, -1}
		if len(w.rules.rulesOf[p]) > 0 {
			gk.pair = p
		}
		g, ok := groups[gk]
		if !ok {
			g = len(m.class)
			groups[gk] = g
			m.class = append(m.class, c)
			m.zone = append(m.zone, z)
			m.ruled = append(m.ruled, gk.pair >= 0)
			m.groups[c] = append(m.groups[c], g)
		}
		m.group[p] = int32(g)
		m.weight[p] = float64(w.copyMiB(p)) / (1 << 50)
	}
	m.sortClasses()
	m.findStuck()
	return m
}

// addZone adds the zone of pairs whose primary is in the given domain. domainOf holds the domain of each host. mayWait says
// whether their secondaries may stop inside that domain.
func (m *model) addZone(domainOf []int, domain int, mayWait bool) {
	out, in := newHostSet(m.hosts), newHostSet(m.hosts)
	for h, d := range domainOf {
		if d == domain || d < 0 {
			out.put(h)
		}
		if d == domain && mayWait {
			in.put(h)
		}
	}
	m.unsuitable, m.waitHosts = append(m.unsuitable, out), append(m.waitHosts, in)
}

// sortClasses sorts the classes by size and finds the unit and the floor of each resource.
func (m *model) sortClasses() {
	// Per class: the largest share of the mean capacity, and the sum of the shares.
	size, sum := make([]float64, len(m.demand)), make([]float64, len(m.demand))
	m.unit = m.world.facts().unit
	for c, d := range m.demand {
		m.largeFirst = append(m.largeFirst, c)
		if c == 0 {
			m.floor = d
		}
		for r, v := range d {
			m.floor[r] = min(m.floor[r], v)
			x := float64(v) / m.mean[r]
			size[c] = max(size[c], x)
			sum[c] += x
		}
	}
	slices.SortFunc(m.largeFirst, func(a, b int) int {
		return cmp.Or(cmp.Compare(size[b], size[a]), cmp.Compare(sum[b], sum[a]), cmp.Compare(a, b))
	})
	m.smallFirst = slices.Clone(m.largeFirst)
	slices.Reverse(m.smallFirst)
}

// search is a state of the search for tight clusters: the places of the secondaries after the moves so far,
// one after another. Moves can be undone.
type search struct {
	*model
	chance
	free             []amounts // per host: its free capacity
	secondaryHost    []int32   // per pair: the host of its secondary
	pairsOn          [][]int32 // per host: the pairs on it that may be moved
	pos              []int32   // per pair: its index in pairsOn
	fit              []hostSet // per class: the open hosts on which it fits; updated lazily by hostsFitting
	fitSeen          []int     // per class: how many entries of changed its fit reflects; -1 if fit is invalid
	changed          []int32   // hosts whose free capacity has changed, in order
	pending          [][]int32 // per group: the pairs that must move
	pendingPos       []int32   // per pair: its index in pending, or -1 if it need not move
	pendingCount     []int     // per class: the number of its pairs that must move
	unsolved         int       // number of pairs that must move
	spare            amounts   // free capacity of the open hosts, in whole units
	moves            []step
	readyAt          []float64     // per host: the time from which its current capacity is free, without limits on migrations
	holdingBack      bool          // whether secondaries on closed hosts wait, see search_scarce.go
	noise            float64       // how strongly random numbers change the scores
	weighed          int64         // number of calls of weigh so far
	work             int64         // everything examined so far, in steps of about 0.1 µs
	limit            int64         // the search ends when work reaches it
	cancelled        *atomic.Bool  // set when the result is no longer needed, so that the search can stop; may be nil
	minUnsolved      int           // number of pairs that every plan leaves
	patient          bool          // whether a walk continues as long as fewer pairs are left, see workFor
	moveLimit        int           // limit on the moves made plus the pairs left, or 0 for no limit; see solve
	holesOpened      []bool        // per class: whether capacity for it was freed on several hosts; see openHoles
	failedAt         []int         // per class: 1 + the number of pairs left when it last failed to move; 0 if it never did
	assembleFailures []int         // per class: failed calls of assemble before the first move; nil if they are not counted
	beams            int           // number of beam searches so far
	coins            []cachedScore // cache of beamSearch.score
	reps             [][]int32     // per host: cached result of representatives
	repsValid        []bool        // per host: whether reps is up to date
	stamp            []int         // per group, twice (must move or not): the last scan that saw it; see representatives
	scan             int           // number of scans by representatives so far

	failedBeams int  // number of beam searches that failed before the first move
	scattered   bool // whether the capacity is in so many pieces that it must be swept together, see search_sweep.go
}

// step is a move of the search.
type step struct {
	pair, from, to int32
	ready          float64 // the previous value of search.readyAt for from
}

func newSearch(m *model, seed uint64, noise float64) *search {
	w := m.world
	s := &search{
		model: m, chance: chance(seed*0x9E3779B97F4A7C15 + 0x1234567), noise: noise,
		free:          make([]amounts, m.hosts),
		secondaryHost: make([]int32, len(w.secondaryHost)),
		pairsOn:       make([][]int32, m.hosts),
		pos:           make([]int32, len(w.secondaryHost)),
		fit:           make([]hostSet, len(m.demand)),
		fitSeen:       make([]int, len(m.demand)),
		pending:       make([][]int32, len(m.class)),
		pendingPos:    make([]int32, len(w.secondaryHost)),
		pendingCount:  make([]int, len(m.demand)),
		readyAt:       make([]float64, m.hosts),
		reps:          make([][]int32, m.hosts),
		repsValid:     make([]bool, m.hosts),
		stamp:         make([]int, 2*len(m.class)),
		coins:         make([]cachedScore, scoreCacheSize),
	}
	for h := range s.free {
		s.free[h] = amountsOf(w.free[h])
	}
	s.spare = w.facts().spare
	s.resetAttempts()
	for c := range s.fitSeen {
		s.fitSeen[c] = -1
	}
	for p := range w.secondaryHost {
		s.secondaryHost[p], s.pendingPos[p] = int32(w.secondaryHost[p]), -1
		if m.group[p] < 0 {
			continue
		}
		h := w.secondaryHost[p]
		s.pos[p] = int32(len(s.pairsOn[h]))
		s.pairsOn[h] = append(s.pairsOn[h], int32(p))
		if s.mustMove(p) {
			s.addPending(p)
		}
	}
	return s
}

// mustMove reports whether a pair's secondary should leave its host, and is neither stuck nor held back.
func (s *search) mustMove(p int) bool {
	g := s.group[p]
	if s.stuck[g] || s.heldBack(p) {
		return false
	}
	if s.misplaced(p) {
		return true
	}
	return s.world.repairRules && s.ruled[g] && s.world.rules.brokenRule(p) != ""
}

// misplaced reports whether a pair's secondary is in the wrong fault domain, or on a host that all
// secondaries must leave.
func (s *search) misplaced(p int) bool {
	h := int(s.secondaryHost[p])
	return s.world.evacuate[h] || s.unsuitable[s.zone[s.group[p]]].has(h)
}

// allows reports whether the placement rules allow a secondary on a host: no rule becomes worse, and a
// secondary that moves because of a rule breaks none there.
func (s *search) allows(p, h int) bool {
	if s.world.rules.forbids(p, h) != "" {
		return false
	}
	return s.pendingPos[p] < 0 || s.misplaced(p) || s.world.rules.brokenRuleOn(p, h) == ""
}

// rulesForbid reports whether a placement rule keeps pair p, of group g, off host h. It is cheap for pairs without rules.
func (s *search) rulesForbid(g, p, h int) bool { return s.ruled[g] && !s.allows(p, h) }

// nonCompliant reports whether a pair's secondary is in its primary's fault domain.
func (s *search) nonCompliant(p int) bool {
	return s.waitHosts[s.zone[s.group[p]]].has(int(s.secondaryHost[p]))
}

// addPending adds pair p to the pairs that must move.
func (s *search) addPending(p int) {
	g := s.group[p]
	s.pendingPos[p] = int32(len(s.pending[g]))
	s.pending[g] = append(s.pending[g], int32(p))
	s.pendingCount[s.class[g]]++
	s.unsolved++
}

// removePending removes pair p from the pairs that must move.
func (s *search) removePending(p int) {
	g := s.group[p]
	l, k := s.pending[g], s.pendingPos[p]
	l[k] = l[len(l)-1]
	s.pendingPos[l[k]] = k
	s.pending[g] = l[:len(l)-1]
	s.pendingPos[p] = -1
	s.pendingCount[s.class[g]]--
	s.unsolved--
}

// hostsFitting returns the open hosts that have enough capacity for a class. It updates the set for the hosts that have changed
// since the last call.
func (s *search) hostsFitting(c int) hostSet {
	d := &s.demand[c]
	if s.fitSeen[c] < 0 || len(s.changed)-s.fitSeen[c] > s.hosts {
		if s.fit[c] == nil {
			s.fit[c] = newHostSet(s.hosts)
		}
		clear(s.fit[c])
		for h := range s.free {
			if s.world.open[h] && d.fits(&s.free[h]) {
				s.fit[c].put(h)
			}
		}
		s.fitSeen[c] = len(s.changed)
	}
	for _, h := range s.changed[s.fitSeen[c]:] {
		if s.world.open[h] && d.fits(&s.free[h]) {
			s.fit[c].put(int(h))
		} else {
			s.fit[c].drop(int(h))
		}
	}
	s.fitSeen[c] = len(s.changed)
	return s.fit[c]
}

// hostsWithCapacity appends the open hosts on which the floor (the smallest demand of each resource) fits. No class fits on any
// other host. It also returns the largest free amount of each resource on these hosts. A class that needs more fits nowhere.
func (s *search) hostsWithCapacity(hosts []int) ([]int, amounts) {
	var most amounts
	for h := range s.free {
		if s.world.open[h] && s.floor.fits(&s.free[h]) {
			hosts = append(hosts, h)
			for r, v := range s.free[h] {
				most[r] = max(most[r], v)
			}
		}
	}
	return hosts, most
}

// shift puts a secondary on another host and updates all derived state. It does not record a move.
func (s *search) shift(p, to int) {
	from := int(s.secondaryHost[p])
	d := &s.demand[s.class[s.group[p]]]
	s.free[from].add(d)
	s.free[to].sub(d)
	if s.world.open[from] != s.world.open[to] {
		if s.world.open[to] {
			s.spare.sub(d)
		} else {
			s.spare.add(d)
		}
	}
	s.repsValid[from], s.repsValid[to] = false, false
	l, k := s.pairsOn[from], s.pos[p]
	l[k] = l[len(l)-1]
	s.pos[l[k]] = k
	s.pairsOn[from] = l[:len(l)-1]
	s.pos[p] = int32(len(s.pairsOn[to]))
	s.pairsOn[to] = append(s.pairsOn[to], int32(p))
	s.secondaryHost[p] = int32(to)
	if s.ruled[s.group[p]] {
		s.world.rules.put(p, from, to)
		if s.world.repairRules { // p's move affects the rules of the other members
			for _, r := range s.world.rules.rulesOf[p] {
				for _, q := range s.world.rules.membersOf[r] {
					if s.group[q] >= 0 {
						s.updatePending(q)
					}
				}
			}
		}
	}
	s.updatePending(p)
	if len(s.changed) > 1<<16 {
		s.changed = s.changed[:0]
		for c := range s.fitSeen {
			s.fitSeen[c] = -1
		}
	}
	s.changed = append(s.changed, int32(from), int32(to))
}

// updatePending updates whether a pair is in the list of those that must move.
func (s *search) updatePending(p int) {
	if must := s.mustMove(p); must != (s.pendingPos[p] >= 0) {
		if must {
			s.addPending(p)
		} else {
			s.removePending(p)
		}
	}
}

// move moves a secondary to an open host that has enough capacity for it.
func (s *search) move(p, to int) {
	d := &s.demand[s.class[s.group[p]]]
	if !d.fits(&s.free[to]) {
		panic("planner: a move goes to a host without enough capacity")
	}
	from := s.secondaryHost[p]
	s.moves = append(s.moves, step{int32(p), from, int32(to), s.readyAt[from]})
	s.readyAt[from] = max(s.readyAt[from], s.readyAt[to]+float64(float64(d[memory])/1024))
	s.shift(p, to)
}

// undo takes back all moves except the first n.
func (s *search) undo(n int) {
	for len(s.moves) > n {
		m := s.moves[len(s.moves)-1]
		s.moves = s.moves[:len(s.moves)-1]
		s.readyAt[m.from] = m.ready
		s.shift(int(m.pair), int(m.from))
	}
}

// replay makes moves that were found in this state.
func (s *search) replay(moves []step) {
	for _, m := range moves {
		s.move(int(m.pair), int(m.to))
	}
}

// jitter increases a score by a random fraction of up to noise × by. Without noise, it returns the score unchanged.
func (s *search) jitter(v, by float64) float64 {
	if s.noise == 0 {
		return v
	}
	return v + float64(v*float64(s.noise*by)*s.random())
}

// leftAfter returns the capacity that a host has left after taking a class, in shares of the mean capacity.
func (s *search) leftAfter(h, c int) float64 {
	v := 0.0
	for r, d := range s.demand[c] {
		v += float64(s.free[h][r]-d) / s.mean[r]
	}
	return v
}

// shortfall returns a host's shortfall for a class, in shares of the mean capacity.
func (s *search) shortfall(h, c int) float64 {
	v := 0.0
	for r, d := range s.demand[c] {
		if d > s.free[h][r] {
			v += float64(d-s.free[h][r]) / s.mean[r]
		}
	}
	return v
}

// representatives returns one secondary of each kind on a host, ordered by pair. Secondaries of one group are of the
// same kind if all must move, or none. The caller must not change the list. The list stays valid until a
// secondary arrives or leaves: if updatePending changes its verdict on a secondary that has not moved, it does so for
// all of that group on the host.
func (s *search) representatives(h int) []int32 {
	if s.repsValid[h] {
		return s.reps[h]
	}
	s.scan++
	out := s.reps[h][:0]
	for _, p := range s.pairsOn[h] {
		k := 2 * int(s.group[p])
		if s.pendingPos[p] >= 0 {
			k++
		}
		if s.stamp[k] != s.scan {
			s.stamp[k] = s.scan
			out = append(out, p)
		}
	}
	slices.Sort(out)
	s.reps[h], s.repsValid[h] = out, true
	return out
}

// tightest returns the host that suits the secondary of pair p, can hold it, and has the least capacity left afterwards. It
// ignores the hosts in ban, and returns -1 if there is no such host.
func (s *search) tightest(p int, ban hostSet) int {
	g := s.group[p]
	c := s.class[g]
	fit, out := s.hostsFitting(c), s.unsuitable[s.zone[g]]
	best, low := -1, 0.0
	for h := fit.next(0, out, ban); h >= 0; h = fit.next(h+1, out, ban) {
		if h == int(s.secondaryHost[p]) || s.rulesForbid(int(g), p, h) {
			continue
		}
		s.work++
		if v := s.jitter(s.leftAfter(h, c), 1); best < 0 || v < low {
			best, low = h, v
		}
	}
	return best
}

// waitingHost returns a host in the primary's own fault domain on which the secondary of a non-compliant pair can stop temporarily,
// or -1. It takes the host with the least capacity left afterwards, and ignores the hosts in ban.
func (s *search) waitingHost(p int, ban hostSet) int {
	g := s.group[p]
	c, primary := s.class[g], s.world.table.Rows[p].Primary
	fit, in := s.hostsFitting(c), s.waitHosts[s.zone[g]]
	best, low := -1, 0.0
	for h := fit.next(0, nil, ban); h >= 0; h = fit.next(h+1, nil, ban) {
		if !in.has(h) || h == int(s.secondaryHost[p]) || h == primary {
			continue
		}
		if s.rulesForbid(int(g), p, h) {
			continue
		}
		if v := s.leftAfter(h, c); best < 0 || v < low {
			best, low = h, v
		}
	}
	return best
}

// canMove reports whether a secondary of a class that must move can do so now.
func (s *search) canMove(c int) bool {
	fit := s.hostsFitting(c)
	for _, g := range s.groups[c] {
		if len(s.pending[g]) == 0 {
			continue
		}
		out := s.unsuitable[s.zone[g]]
		for h := fit.next(0, out, nil); h >= 0; h = fit.next(h+1, out, nil) {
			if !s.ruled[g] || s.allows(int(s.pending[g][0]), h) {
				return true
			}
		}
	}
	return false
}

// wouldAccept reports whether a secondary of a class that must move could go to a host if that had enough free capacity.
func (s *search) wouldAccept(h, c int) bool {
	if !s.world.open[h] {
		return false
	}
	for _, g := range s.groups[c] {
		if len(s.pending[g]) > 0 && !s.unsuitable[s.zone[g]].has(h) && !s.rulesForbid(g, int(s.pending[g][0]), h) {
			return true
		}
	}
	return false
}
