package planner

import (
	"fmt"

	"ftagent/internal/base/text"
	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
)

// This file writes the last part of a plan: the problems that it does not solve, each with its reason and a remedy. It runs after
// the search, so the world already contains all moves. p is the index of a pair (a protected guest with its secondary, or
// replica), and h that of a host. A host's shortfall is how much of a secondary's demand does not fit there.

// unresolved lists the pairs that still have a problem after the plan, by name, each with the reason and what an operator can
// do about it. A pair has a problem if it is not compliant, if its secondary is on a draining host, or if it breaks a placement
// rule. added holds the new secondaries of the plan, and may be nil. afterPlan is the cluster after the plan.
func (w *world) unresolved(approach ft.Approach, added *protection, afterPlan *fdmatrix.Table) []ft.Problem {
	out := []ft.Problem{}
	for p := range w.secondaryHost {
		if added != nil && added.o.Only && !added.requested(p) {
			continue
		}
		if w.drainOnly && !w.isPartOfDrain(p) {
			continue // a drain-only plan reports only secondaries on draining hosts
		}
		placedWell := !w.unfixable(p) && !w.nonCompliant(p) && !w.onDrainingHost(p)
		if placedWell && w.table.Rows[p].Lost == overview.LostNothing {
			problem, broken := w.explainRule(p)
			if !broken {
				problem, broken = ruleProblem(afterPlan, p)
			}
			if broken {
				problem.Pair = w.snap.Pairs[p].Name
				out = append(out, problem)
			}
			continue
		}
		problem := w.explain(p, w.whyImmovable(p), approach)
		if added != nil {
			if _, assigned := added.newHost[p]; assigned {
				if problem, broken := ruleProblem(afterPlan, p); broken && !added.o.Only {
					problem.Pair = w.snap.Pairs[p].Name
					out = append(out, problem)
				}
				continue
			}
			if why, known := added.whyNot[p]; known {
				problem = why
			}
		}
		problem.Pair = w.snap.Pairs[p].Name
		out = append(out, problem)
	}
	return out
}

// requested reports whether a plan that only adds secondaries is concerned with pair p. It is not if the pair was not named,
// or if it has an explicit number of replicas, needs no further one in this turn, and is compliant.
func (x *protection) requested(p int) bool {
	w := x.world
	complete := w.snap.Pairs[p].Replicas > 0 && w.secondaryHost[p] >= 0 && w.table.Rows[p].Placed == ft.PairCompliant
	return x.o.wants(w.snap.Pairs[p].Name) && !complete
}

// ruleProblem returns the rule that pair p breaks or may break in the cluster after the plan, including the new secondaries. It
// returns false if there is none.
func ruleProblem(afterPlan *fdmatrix.Table, p int) (ft.Problem, bool) {
	if rule, h, label := afterPlan.UncheckableRule(p); rule != "" {
		return ft.Problem{Code: ft.ProblemUnlabelled, Rule: rule, Reason: afterPlan.Why(p), Remedy: adviseLabel(label.String(), afterPlan.Snapshot.Hosts[h].Name)}, true
	}
	rule, why := afterPlan.Breach(p)
	return ft.Problem{Code: ft.ProblemRule, Rule: rule, Reason: why, Remedy: fmt.Sprintf("make capacity available where it breaks no rule, or relax rule %s", rule)}, rule != ""
}

// unfixable reports whether a pair has a problem that no move can fix.
func (w *world) unfixable(p int) bool {
	code, row := w.whyImmovable(p), w.table.Rows[p]
	if code == ft.ProblemUnset {
		return false
	}
	// A pair with both instances known may recover when its host is online again.
	return code != ft.ProblemHostDown || row.Primary < 0 || row.Secondary < 0
}

// onDrainingHost reports whether a pair's secondary is on a host that all secondaries must leave.
func (w *world) onDrainingHost(p int) bool {
	return w.secondaryHost[p] >= 0 && w.evacuate[w.secondaryHost[p]]
}

// explainRule says which rule a pair breaks with its secondary's current host.
func (w *world) explainRule(p int) (ft.Problem, bool) {
	if w.secondaryHost[p] < 0 {
		return ft.Problem{}, false
	}
	name := w.rules.brokenRule(p)
	if name == "" {
		name = w.rules.brokenByPrimary[p]
		if name == "" {
			return ft.Problem{}, false
		}
		return ft.Problem{
			Code: ft.ProblemRule, Rule: name, Reason: fmt.Sprintf("%s on %s breaks rule %s", phrase.Primary(w.snap.Pairs[p].Mechanism), w.snap.Hosts[w.table.Rows[p].Primary].Name, name),
			Remedy: "move the running guest manually, or relax the rule; plans do not move it",
		}, true
	}
	problem := ft.Problem{Code: ft.ProblemRule, Rule: name, Remedy: "run ftctl rebalance --repair-rules to search for moves that solve this"}
	problem.Reason = fmt.Sprintf("its %s on %s breaks rule %s: %s", w.noun(p), w.snap.Hosts[w.secondaryHost[p]].Name, name, w.describeBreach(p, name))
	switch {
	case w.snap.Pairs[p].Pinned:
		problem.Reason += ", and it is pinned"
		problem.Remedy = "unpin it, move another member, or relax the rule"
	case w.whyImmovable(p) == ft.ProblemHostDown:
		down := w.explainDown(p)
		problem.Reason, problem.Remedy = joinClauses(problem.Reason, down.Obstacle), down.Remedy
	case w.repairRules:
		problem.Reason += ", and no moves were found that solve it"
		problem.Remedy = fmt.Sprintf("relax rule %s, or %s", name, w.capacityUnderRules(p))
	}
	return problem, true
}

// explain describes the problem of pair p, what prevents fixing it, and the remedy. code is the result of world.whyImmovable.
func (w *world) explain(p int, code ft.ProblemCode, a ft.Approach) ft.Problem {
	reason := w.table.Reason(p)
	if len(w.table.Rows[p].Others) > 0 && w.nonCompliant(p) && !w.onDisallowedHost(p) {
		reason = "it " + w.describeCrowding(p)
	}
	if w.onDrainingHost(p) {
		reason = joinClauses(reason, fmt.Sprintf("its %s is on %s, which is draining", w.noun(p), w.snap.Hosts[w.secondaryHost[p]].Name))
	}
	problem := w.explainObstacle(p, code, a)
	problem.Reason = joinClauses(reason, problem.Obstacle)
	if !w.onDrainingHost(p) {
		problem.Obstacle = ""
	}
	return problem
}

// joinClauses joins two clauses, either of which may be empty.
func joinClauses(first, second string) string {
	if first == "" || second == "" {
		return first + second
	}
	return first + ", and " + second
}

// explainObstacle says why no move fixes a pair. Like the functions that it calls, it sets Obstacle and leaves Reason to its
// caller.
func (w *world) explainObstacle(p int, code ft.ProblemCode, a ft.Approach) ft.Problem {
	switch code {
	case ft.ProblemConflict:
		return ft.Problem{Code: code, Remedy: "decide which guest to keep, then remove the other or its ftagent metadata"}
	case ft.ProblemUnprotected:
		if w.snap.Pairs[p].Mechanism.IsMirroredOrCOLO() {
			return ft.Problem{Code: code, Remedy: fmt.Sprintf("run %s to create one", text.Command("ftctl protect", w.snap.Pairs[p].Called()))}
		}
		return ft.Problem{Code: code, Remedy: "create a secondary and register it with ftctl pair set"}
	case ft.ProblemUnlabelled:
		return ft.Problem{Code: code, Remedy: adviseMissingLabel(w.table, w.table.Rows[p].Need, w.table.Rows[p].Primary, w.table.Rows[p].Secondary)}
	case ft.ProblemHostDown:
		return w.explainDown(p)
	case ft.ProblemImmovable:
		return ft.Problem{Code: code, Obstacle: w.snap.Pairs[p].Waits, Remedy: finishUpgrade}
	case ft.ProblemUnset, ft.ProblemNoCapacity, ft.ProblemNoFaultDomain, ft.ProblemPinned, ft.ProblemRule:
	}
	if w.snap.Pairs[p].Pinned {
		return ft.Problem{Code: ft.ProblemPinned, Obstacle: "the " + w.noun(p) + " is pinned", Remedy: "unpin it, or move " + phrase.Primary(w.snap.Pairs[p].Mechanism)}
	}
	if len(w.table.Rows[p].Others) > 0 {
		problem := w.whyNoHost(p, func(h int) (ft.Exclusion, string) { return w.obstacle(p, h) }, func(h int) ft.Resources { return w.free[h] })
		problem.Obstacle = problem.Reason
		return problem
	}
	return w.explainDestinations(p, a)
}

// explainDown describes a pair whose instance is missing, or is on a host that is not alive.
func (w *world) explainDown(p int) ft.Problem {
	row := w.table.Rows[p]
	if row.Primary < 0 {
		return ft.Problem{Code: ft.ProblemHostDown, Remedy: "start the guest, or bring back the host that runs it"}
	}
	if row.Secondary < 0 {
		return ft.Problem{Code: ft.ProblemHostDown, Remedy: "bring back the host that may have it, or remove that host with ftctl forget"}
	}
	instance := w.noun(p)
	host := w.snap.Hosts[row.Secondary]
	remedy := "; nothing is moved while it is not responding"
	if host.State == ft.StateAlive {
		instance, host = phrase.ByKind(w.snap.Pairs[p].Mechanism, "guest", "primary"), w.snap.Hosts[row.Primary]
		remedy = ", or check whether ftctl status offers a failover"
	}
	return ft.Problem{
		Code:     ft.ProblemHostDown,
		Obstacle: fmt.Sprintf("the %s's host %s is %v", instance, host.Name, host.State),
		Remedy:   fmt.Sprintf("bring %s back%s", host.Name, remedy),
	}
}

// explainDestinations says why no host can take a secondary that may be moved.
func (w *world) explainDestinations(p int, a ft.Approach) ft.Problem {
	nearest, nearestShortfall := -1, 0.0     // among the hosts that no rule forbids: the one with the smallest shortfall
	forbidden, forbiddenShortfall := -1, 0.0 // among the hosts that a rule forbids: the one with the smallest shortfall
	rule := ""
	for h := range w.snap.Hosts {
		if !w.suits(p, h) {
			continue
		}
		l := shortfallShare(w.need[p], w.free[h])
		if name := w.rules.forbids(p, h); name != "" {
			if forbidden < 0 || l < forbiddenShortfall {
				forbidden = h
				rule = name
				forbiddenShortfall = l
			}
			continue
		}
		if l == 0 {
			return ft.Problem{
				Code:     ft.ProblemNoCapacity,
				Obstacle: fmt.Sprintf("no %s elsewhere can trade places with it", w.noun(p)),
				Remedy:   fmt.Sprintf("host %s has enough capacity: use approach move or auto", w.snap.Hosts[h].Name),
			}
		}
		if nearest < 0 || l < nearestShortfall {
			nearest, nearestShortfall = h, l
		}
	}
	row := w.table.Rows[p]
	domain := w.table.DescribeDomains(row.Need, row.Primary)
	switch cannot, remedy := explainUnableHost(w.table, p, row.Primary); {
	case nearest < 0 && forbidden < 0 && cannot != "":
		return ft.Problem{Code: ft.ProblemNoFaultDomain, Obstacle: cannot, Remedy: remedy}
	case nearest < 0 && forbidden < 0:
		return ft.Problem{
			Code:     ft.ProblemNoFaultDomain,
			Obstacle: noOpenHost(w.table, row.Need, row.Primary),
			Remedy:   adviseOpeningHost(w.table, row.Need, row.Primary, func(h int) bool { return w.wouldFitIfOpen(p, h) }),
		}
	case nearest < 0 || forbidden >= 0 && forbiddenShortfall == 0:
		return w.explainForbidden(p, rule, forbidden, nearest, a)
	case a == ft.ApproachSwap || a == ft.ApproachMove:
		name := w.snap.Hosts[nearest].Name
		return ft.Problem{
			Code:     ft.ProblemNoCapacity,
			Obstacle: fmt.Sprintf("no open host outside %s has enough capacity; nearest is %s (%s)", domain, name, w.need[p].Short(w.free[nearest])),
			Remedy:   fmt.Sprintf("make capacity available on %s, or add a host outside %s", name, domain),
		}
	}
	return ft.Problem{Code: ft.ProblemNoCapacity, Obstacle: w.whyNoCapacity(p, nearest, domain), Remedy: w.smallestRemedy(p, nearest)}
}

// explainForbidden says how a rule keeps a secondary off the host forbidden. nearest is the host with the smallest shortfall
// among those that no rule forbids, or -1.
func (w *world) explainForbidden(p int, rule string, forbidden, nearest int, a ft.Approach) ft.Problem {
	problem := ft.Problem{Code: ft.ProblemRule, Rule: rule}
	row := w.table.Rows[p]
	if members := w.affinityMembers(p, rule); len(members) > 0 {
		problem.Obstacle = fmt.Sprintf("affinity rule %s keeps it with %s: moving them one at a time would temporarily break the rule", rule, someOf(members))
		switch {
		case a == ft.ApproachSwap || a == ft.ApproachMove:
			problem.Remedy = fmt.Sprintf("run ftctl rebalance --approach optimal --repair-rules to move the members together, if they all fit in one place; or relax rule %s", rule)
		case !w.repairRules:
			problem.Remedy = fmt.Sprintf("run ftctl rebalance --repair-rules to move the members together, if they all fit in one place; or relax rule %s", rule)
		default:
			problem.Obstacle = fmt.Sprintf("no place was found for it and %s together, as affinity rule %s requires", someOf(members), rule)
			problem.Remedy = fmt.Sprintf("make capacity available for all of them in one %v outside %v %s, or relax rule %s", w.rules.levelOf(rule), row.Level, w.table.Layer(row.Level).Name(row.Primary), rule)
		}
		return problem
	}
	domain := w.table.DescribeDomains(row.Need, row.Primary)
	which := "every host with enough capacity"
	if !w.fits(p, forbidden) {
		which = "every open host outside " + domain
	}
	problem.Obstacle = fmt.Sprintf("rule %s forbids %s, such as %s, beside %s", rule, which, w.snap.Hosts[forbidden].Name, someOf(w.membersInDomain(p, rule, w.rules.named(p, rule).domainOf[forbidden])))
	problem.Remedy = fmt.Sprintf("relax rule %s, or %s", rule, w.adviseCapacity(p, nearest))
	return problem
}

// adviseCapacity returns the remedy of freeing capacity on host h. If h is -1, no host would do, and the remedy is to open or add
// another one.
func (w *world) adviseCapacity(p, h int) string {
	if h < 0 {
		row := w.table.Rows[p]
		return adviseOpeningHost(w.table, row.Need, row.Primary, func(h int) bool { return w.wouldFitIfOpen(p, h) && w.rules.brokenRuleOn(p, h) == "" })
	}
	return fmt.Sprintf("make capacity available on %s (%s)", w.snap.Hosts[h].Name, shortfall(w.need[p], w.free[h]))
}

// wouldFitIfOpen reports whether a secondary could go to a host if that were open. It could not stay on, or go to, a host that
// is being drained together with its own.
func (w *world) wouldFitIfOpen(p, h int) bool {
	from := w.secondaryHost[p]
	bothDraining := from >= 0 && w.evacuate[from] && w.evacuate[h]
	if bothDraining && (h == from || w.table.Compare(w.table.Rows[p].Need, h, from) == ft.StandingTogether) {
		return false
	}
	return w.fits(p, h)
}

// capacityUnderRules returns the remedy of freeing capacity on a host where the secondary would break no rule.
func (w *world) capacityUnderRules(p int) string {
	may := func(h int) bool { return !w.fits(p, h) && w.suits(p, h) && w.rules.brokenRuleOn(p, h) == "" }
	return w.adviseCapacity(p, nearestOf(len(w.free), w.need[p], may, func(h int) ft.Resources { return w.free[h] }))
}

// affinityMembers returns the pairs that an affinity rule keeps together with a pair's secondary; none if the rule is
// of another type.
func (w *world) affinityMembers(p int, rule string) []string {
	if r := w.rules.named(p, rule); r != nil && !r.anti {
		return w.membersInDomain(p, rule, r.domainOf[w.secondaryHost[p]])
	}
	return nil
}

// describeBreach names the members whose place makes a secondary break a rule.
func (w *world) describeBreach(p int, rule string) string {
	r := w.rules.named(p, rule)
	if r.anti {
		return "it shares a fault domain with " + someOf(w.membersInDomain(p, rule, r.domainOf[w.secondaryHost[p]]))
	}
	return areOf(w.membersInDomain(p, rule, w.rules.majorityDomain(r, p, r.domainOf[w.secondaryHost[p]]))) + " elsewhere"
}

// nearestOf returns the host with the smallest shortfall for a demand, among those for which allowed returns true, or -1 if
// there is none.
func nearestOf(hosts int, demand ft.Resources, allowed func(h int) bool, free func(h int) ft.Resources) int {
	nearest, lack := -1, 0.0
	for h := range hosts {
		if !allowed(h) {
			continue
		}
		if l := shortfallShare(demand, free(h)); nearest < 0 || l < lack {
			nearest, lack = h, l
		}
	}
	return nearest
}

// shortfallShare returns the largest share of a demand that does not fit, over all resources.
func shortfallShare(demand, free ft.Resources) float64 {
	worst := 0.0
	left := amountsOf(free)
	for r, d := range amountsOf(demand) {
		if d > left[r] {
			worst = max(worst, float64(d-left[r])/float64(d))
		}
	}
	return worst
}

// noun returns the word that messages use for the secondary of pair p: "replica" or "secondary".
func (w *world) noun(p int) string { return phrase.Secondary(w.snap.Pairs[p].Mechanism) }
