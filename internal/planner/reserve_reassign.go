package planner

import (
	"cmp"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reserve"
)

// This file finds repairs of the reserve in which several secondaries (replicas) must change places before any guest gains from
// it. p and q are indices of pairs, and h and g those of hosts. See "The reserve for one failure" in DESIGN.md.

const (
	// reassignChecks limits the work of the search for all short hosts together. The searches for single hosts share the same amount.
	reassignChecks = 200_000
	// shortenChecks is the limit if the repair is complete already, so that the search can only save moves.
	shortenChecks = 40_000
	// reassignMovesMax limits the moves that one search finds. A set of them must fit into a moveSet.
	reassignMovesMax = 24
)

// moveSet has one bit for each element of reassignment.moves.
type moveSet uint32

// reassignment is a depth-first search for a placement in which the affected hosts keep their whole reserve. While one of them
// is overloaded, one of its secondaries must leave. The search tries each of them on each other host, which is then affected too.
// A secondary moves at most once, and hosts may be overloaded on the way, because the moves are ordered only at the end.
type reassignment struct {
	*repair
	affected []int // the hosts to repair, and the destinations of the moves
	moves    []hop
	// decided holds the pairs whose secondary has moved, or has to stay because all placements in which it moves were examined.
	decided map[int]bool
	// settled holds a host's reserve for only those secondaries that can no longer leave it. See settledOn.
	settled    map[int]*reserve.Host
	checksLeft int
	wasCutOff  bool  // whether the limit on the moves has kept the search from examining a placement
	ordered    []hop // the result
}

// reassign ends the shortages of all given hosts with the fewest moves, and reports whether it has. It changes nothing if that
// takes more than movesMax moves, or if it finds no such moves within the given number of checks.
func (x *repair) reassign(hosts []int, movesMax, checks int) bool {
	s := &reassignment{repair: x, affected: slices.Clone(hosts), decided: map[int]bool{}, settled: map[int]*reserve.Host{}, checksLeft: checks}
	for limit := len(hosts); limit <= min(movesMax, reassignMovesMax); limit++ {
		s.wasCutOff = false
		if s.search(limit) {
			s.commit()
			return true
		}
		if !s.wasCutOff || s.checksLeft <= 0 {
			break
		}
	}
	return false
}

// search reports whether at most movesLeft further moves complete the repair. It leaves the placement as it was.
func (s *reassignment) search(movesLeft int) bool {
	overloaded, needed := -1, 0
	for _, h := range s.affected {
		if n := s.departuresNeeded(h); n > 0 {
			overloaded = h
			needed += n
		}
	}
	switch {
	case overloaded < 0:
		return s.findOrder()
	case needed > movesLeft:
		s.wasCutOff = true
		return false
	}
	return s.unload(overloaded, movesLeft)
}

// departuresNeeded returns a lower bound for the number of secondaries that must leave host h. It is 0 only if the host keeps
// its whole reserve and is within its other limits.
func (s *reassignment) departuresNeeded(h int) int {
	host := &s.reserves.Hosts[h]
	if host.Overflow().IsZero() {
		return boolToInt(!(ft.Resources{}).Fits(s.world.free[h]))
	}
	largest := int64(1)
	for _, p := range s.pairsOn[h] {
		largest = max(largest, reserve.Booted(&s.reserves.pairs[p]).MemoryMiB)
	}
	missing := -host.Usage().Free.MemoryMiB
	return max(1, min(len(s.pairsOn[h]), int((missing+largest-1)/largest)))
}

// unload continues the search with each secondary that could leave host h. One that has been tried stays for the remaining
// attempts, so no placement is examined twice.
func (s *reassignment) unload(h, movesLeft int) (found bool) {
	settled := s.settledOn(h)
	var staying []int
	for _, p := range s.leavers(h) {
		s.decided[p] = true
		found = s.sendAway(p, h, movesLeft)
		if found || s.checksLeft <= 0 || !s.mayEndOn(p, h) {
			delete(s.decided, p)
			break
		}
		settled.Add(&s.reserves.pairs[p], s.reserves.source(p))
		staying = append(staying, p)
	}
	for _, p := range staying {
		settled.Remove(&s.reserves.pairs[p])
		delete(s.decided, p)
	}
	return found
}

// leavers returns the undecided pairs on host h. Those that contribute to its shortage come first, and among them the largest.
// The others free only the overhead of a waiting replica, or other resources such as disk space.
func (s *reassignment) leavers(h int) []int {
	r := s.reserves
	var burdens, others []int
	for _, p := range s.pairsOn[h] {
		s.checksLeft--
		switch {
		case s.decided[p]:
		case r.Hosts[h].IsBurdenedBy(&r.pairs[p]):
			burdens = append(burdens, p)
		default:
			others = append(others, p)
		}
	}
	slices.SortStableFunc(burdens, func(p, q int) int {
		larger := compareCompute(r.pairs[q].Demand.Compute(), r.pairs[p].Demand.Compute())
		return cmp.Or(larger, cmp.Compare(s.world.copyMiB(p), s.world.copyMiB(q)))
	})
	return append(burdens, others...)
}

// sendAway continues the search with the secondary of pair p on each host other than from, the least loaded first.
func (s *reassignment) sendAway(p, from, movesLeft int) bool {
	for _, host := range s.reserves.ranking.order {
		to := int(host)
		if s.checksLeft <= 0 {
			break
		}
		if to == from || !s.world.suits(p, to) {
			continue
		}
		s.checksLeft--
		if s.mayEndOn(p, to) && s.world.rules.forbids(p, to) == "" && s.searchAfter(hop{pair: p, from: from, to: to}, movesLeft-1) {
			return true
		}
	}
	return false
}

// searchAfter continues the search after one more move, and then undoes the move.
func (s *reassignment) searchAfter(m hop, movesLeft int) bool {
	pair, affected := &s.reserves.pairs[m.pair], len(s.affected)
	if !slices.Contains(s.affected, m.to) {
		s.affected = append(s.affected, m.to)
	}
	s.settledOn(m.to).Add(pair, s.reserves.source(m.pair))
	s.shift(m.pair, m.to)
	s.moves = append(s.moves, m)

	found := s.search(movesLeft)

	s.moves = s.moves[:len(s.moves)-1]
	s.shift(m.pair, m.from)
	s.settledOn(m.to).Remove(pair)
	s.affected = s.affected[:affected]
	return found
}

// mayEndOn reports whether host h could keep its reserve with the secondary of pair p, if all undecided secondaries left it.
func (s *reassignment) mayEndOn(p, h int) bool {
	return s.settledOn(h).MissingToAdd(&s.reserves.pairs[p], s.reserves.source(p)).IsZero()
}

// settledOn returns the reserve of host h without its undecided secondaries. The first call for a host must come before the
// search moves a secondary to or from it.
func (s *reassignment) settledOn(h int) *reserve.Host {
	if s.settled[h] == nil {
		s.settled[h] = s.reserves.Hosts[h].Clone()
		for _, p := range s.pairsOn[h] {
			s.checksLeft--
			s.settled[h].Remove(&s.reserves.pairs[p])
		}
	}
	return s.settled[h]
}

// shift moves a secondary for the duration of the search. Unlike repair.put, it leaves the ranking of the hosts and pairsOn as
// they were at the start.
func (s *reassignment) shift(p, to int) {
	r := s.reserves
	r.Hosts[s.world.secondaryHost[p]].Remove(&r.pairs[p])
	r.Hosts[to].Add(&r.pairs[p], r.source(p))
	s.world.put(p, to)
}

// findOrder reports whether the moves have an order in which each is valid, and stores that order in s.ordered.
func (s *reassignment) findOrder() bool {
	for _, m := range s.moves {
		s.shift(m.pair, m.from)
	}
	found := s.orderRest(0, map[moveSet]bool{})
	for _, m := range s.moves {
		s.shift(m.pair, m.to)
	}
	return found
}

// orderRest orders the moves that are not done. It prefers a move whose destination keeps its reserve, so that a guest is
// degraded temporarily only if the remaining moves wait for each other. tried holds the sets that have been examined.
func (s *reassignment) orderRest(done moveSet, tried map[moveSet]bool) bool {
	if len(s.ordered) == len(s.moves) {
		return true
	}
	if tried[done] || s.checksLeft <= 0 {
		return false
	}
	tried[done] = true
	var harmless, degrading []int
	for i, m := range s.moves {
		s.checksLeft--
		switch {
		case done&(1<<i) != 0, !s.world.mayGo(m.pair, m.to):
		case s.reserves.fits(m.pair, m.to):
			harmless = append(harmless, i)
		case !s.reserves.mustFit(m.pair):
			degrading = append(degrading, i)
		}
	}
	for _, i := range append(harmless, degrading...) {
		m := s.moves[i]
		s.ordered = append(s.ordered, m)
		s.shift(m.pair, m.to)
		found := s.orderRest(done|1<<i, tried)
		s.shift(m.pair, m.from)
		if found {
			return true
		}
		s.ordered = s.ordered[:len(s.ordered)-1]
	}
	return false
}

// commit adds the ordered moves to the repair.
func (s *reassignment) commit() {
	for i, m := range s.ordered {
		s.ordered[i].reason = s.leavesShortHost(m.pair)
		arrival := slices.IndexFunc(s.ordered, func(o hop) bool { return o.to == m.from })
		if arrival >= 0 && !s.reserves.Hosts[m.from].IsBurdenedBy(&s.reserves.pairs[m.pair]) {
			s.ordered[i].reason = s.makesWay(m.pair, s.ordered[arrival].pair)
		}
	}
	s.replay(s.ordered)
}
