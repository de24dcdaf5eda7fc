package planner

import (
	"fmt"
	"slices"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
)

// This file drives the optimal approach; world.optimal is the entry point. It moves secondaries (replicas) that are in their
// primary's fault domain, are on a draining host, or break a placement rule. It has three stages: atOnce for clusters with
// spare capacity, exact for small ones, and tight for the rest. A step is a move that a search proposes, and a hop is one that
// the plan has accepted. p is the index of a pair, and h that of a host. See "Optimal" in DESIGN.md.

// fasterAlternative tries to replace moves that were chosen without regard to time. If they wait for each other so much that the plan
// takes more than 1/16 longer than its lower bound, it searches for a plan with the same number of moves that takes at least
// 1/16 less time. It returns the original moves if it finds none.
func (w *world) fasterAlternative(moves []step, items []int, g goal) []step {
	x, seq := newTiming(w, moves)
	x.findDeps(seq)
	if !slices.ContainsFunc(x.deps, func(wait []int) bool { return len(wait) > 0 }) {
		return moves
	}
	makespan, _ := x.simulate(seq)
	if bound := w.spanBound(moves); makespan <= bound+bound/16 {
		return moves
	}
	other := w.tight(items, g)
	if len(other) != len(moves) || w.span(other) > makespan-makespan/16 {
		return moves
	}
	for _, m := range other {
		w.put(int(m.pair), int(m.to))
	}
	done := len(w.pairsToMove()) == 0
	w.takeBack(other)
	if !done {
		return moves
	}
	return other
}

// pairsToMove lists the pairs whose secondary may be moved and must leave its host.
func (w *world) pairsToMove() []int {
	var out []int
	for p := range w.secondaryHost {
		if w.movable[p] && w.shouldMove(p) {
			out = append(out, p)
		}
	}
	return out
}

// immovableBreaksRule reports whether a rule has to be repaired for a pair whose own secondary may not be moved. Other
// members of the rule could move to it or away from it.
func (w *world) immovableBreaksRule() bool {
	if !w.repairRules {
		return false
	}
	for p := range w.secondaryHost {
		immovable := w.secondaryHost[p] >= 0 && !w.movable[p]
		if immovable && !w.unfixable(p) && w.rules.brokenRule(p) != "" {
			return true
		}
	}
	return false
}

// shouldMove reports whether a pair's secondary should leave its host.
func (w *world) shouldMove(p int) bool { return w.severity(p) > 0 }

// misplaced reports whether a secondary must leave its host regardless of rules: it is in its primary's fault
// domain, or on a host that all secondaries must leave.
func (w *world) misplaced(p int) bool { return w.nonCompliant(p) || w.evacuate[w.secondaryHost[p]] }

// severity says how bad it is for a pair's secondary to stay. One misplaced secondary weighs more than all
// pairs that only break rules, so in a sum the misplaced ones always come first.
func (w *world) severity(p int) int {
	switch {
	case w.misplaced(p):
		return 1 + len(w.secondaryHost)
	case w.repairRules && w.rules.brokenRule(p) != "":
		return 1
	}
	return 0
}

// mayGo reports whether a secondary may go to a host now: the host has enough capacity, no rule becomes worse, and the host
// suits the pair or is at least no worse for it than its current one.
func (w *world) mayGo(p, h int) bool {
	if !w.fits(p, h) || !w.suits(p, h) && !w.mayWaitOn(p, h) {
		return false
	}
	return w.rules.forbids(p, h) == ""
}

// mayWaitOn reports whether a non-compliant pair's secondary may wait on a host in its primary's fault domain.
func (w *world) mayWaitOn(p, h int) bool {
	row := w.table.Rows[p]
	if !w.mayStopBesideGuest(p) || !w.open[h] || h == row.Primary {
		return false
	}
	return w.nonCompliant(p) && w.domainOf[p][h] == w.domainOf[p][row.Primary]
}

// optimal looks for the plan with the fewest violations left, then the fewest moves, then the least data,
// then the load that best meets the goal.
func (w *world) optimal(g goal) {
	items := w.pairsToMove()
	if len(items) == 0 && !w.immovableBreaksRule() {
		return
	}
	var moves []step
	done := false
	if w.repairRules { // which pairs to move for a rule is a choice that only exact considers
		moves, done = w.exact(g)
	}
	if done {
		w.accept(moves)
		return
	}
	if w.repairRules {
		w.findTied(items)
		items = slices.DeleteFunc(items, func(p int) bool { return w.tied[p] })
	}
	moves, done, _ = w.atOnce(items, g)
	if done {
		moves = w.fasterAlternative(moves, items, g)
	}
	if !done && !w.repairRules {
		moves, done = w.exact(g)
	}
	if !done {
		moves = w.tight(items, g)
	}
	if w.repairRules {
		for _, m := range moves {
			w.put(int(m.pair), int(m.to))
		}
		moves = append(moves, w.moveTogether(g)...)
		w.takeBack(moves)
		moves = w.prune(moves)
	}
	w.accept(moves)
}

// continueRepairs plans again from the result of the plan so far, and adds those moves, until there are none. It does nothing
// unless rules are being repaired. Such a plan can stop early, because secondaries that affinity keeps together move last,
// which may free capacity for others. If a secondary is misplaced, breaks a rule and would break it elsewhere too, the search
// continues without repairing rules.
func (w *world) continueRepairs(g goal, o Options) {
	plain := o
	plain.RepairRules = false
	for w.repairRules && len(w.pairsToMove()) > 0 {
		if len(w.hops) > 0 && w.extend(g, o) {
			continue
		}
		if !slices.ContainsFunc(w.pairsToMove(), w.misplacedAndBreaksRule) || !w.extend(g, plain) {
			return
		}
	}
}

// misplacedAndBreaksRule reports whether a secondary is misplaced and also breaks a rule.
func (w *world) misplacedAndBreaksRule(p int) bool {
	return w.misplaced(p) && w.rules.brokenRule(p) != ""
}

// extend plans from the result of the plan so far and adds those moves. It reports whether there were any.
func (w *world) extend(g goal, o Options) bool {
	then := newWorld(fdmatrix.Build(w.snapshot()), o)
	then.optimal(g)
	first := len(w.hops)
	for _, h := range then.hops {
		w.addHop(h.pair, h.to, h.kind, h.with, h.reason)
	}
	w.mergeRepeatedHops(first)
	w.setKinds(w.hops)
	return len(then.hops) > 0
}

// replanWithNew plans again with the new secondaries in place, if rules are to be repaired. A new secondary may allow moves
// that a rule prevented before, and may then have to move itself. The moves of the existing secondaries are added to this plan,
// and the final hosts of the new ones become their preferred hosts. It reports whether it changed anything.
func (w *world) replanWithNew(g goal, o Options) bool {
	if !w.repairRules {
		return false
	}
	added := w.protect(o.Protect)
	if len(added.newHost) == 0 {
		return false
	}
	then := newWorld(fdmatrix.Build(w.snapshotWith(added)), o)
	then.optimal(g)
	first, changed := len(w.hops), false
	for _, h := range then.hops {
		if _, isNew := added.newHost[h.pair]; isNew {
			if to, ok := w.preferredHost[h.pair]; !ok || to != h.to {
				w.preferredHost[h.pair], changed = h.to, true
			}
		} else if w.mayGo(h.pair, h.to) {
			w.round = max(w.round, 1)
			w.addHop(h.pair, h.to, h.kind, -1, h.reason)
			changed = true
		}
	}
	w.mergeRepeatedHops(first)
	w.setKinds(w.hops)
	return changed
}

// snapshotWith returns the cluster after the hops so far, with the new secondaries in place.
func (w *world) snapshotWith(added *protection) ft.Snapshot {
	s := w.snapshot()
	for p, h := range added.newHost {
		instance := *s.Pairs[p].Primary
		instance.Host = s.Hosts[h].Name
		s.Pairs[p].SetFirstSecondary(instance)
		s.Hosts[h].Free = s.Hosts[h].Free.Sub(w.need[p])
	}
	return s
}

// accept records the moves as hops. It gives a reason to each move that fixes a problem of its own pair. The other moves only
// free capacity, and explainMoves describes them later.
func (w *world) accept(moves []step) {
	w.round++
	end := map[int]int{}
	last := map[int]int{}
	broke := map[int]string{}
	for i, m := range moves {
		p := int(m.pair)
		end[p], last[p] = int(m.to), i
		if w.repairRules {
			broke[p] = w.rules.brokenRule(p)
		}
	}
	for i, m := range moves {
		p, why := int(m.pair), reason{}
		switch {
		case !w.suits(p, int(m.to)): // it only makes way for others
		case w.nonCompliant(p):
			why = w.violation(p)
		case w.evacuate[w.secondaryHost[p]]:
			why = reason{fmt.Sprintf("%s leaves %s, which is draining", w.snap.Pairs[p].Name, w.snap.Hosts[w.secondaryHost[p]].Name), leavesDrained}
		case broke[p] != "" && w.rules.brokenRule(p) != "":
			why = because(w.snap.Pairs[p].Name, "breaks rule %s on %s", w.rules.brokenRule(p), w.snap.Hosts[w.secondaryHost[p]].Name)
		case w.repairRules && last[p] == i:
			why = w.affinityReason(p, end)
		}
		w.addHop(p, int(m.to), ft.KindMove, -1, why)
	}
	w.setKinds(w.hops)
}

// copyMiB returns the amount that moving a secondary copies, in MiB.
func (w *world) copyMiB(p int) int64 { return w.snap.Pairs[p].MoveMiB() }
