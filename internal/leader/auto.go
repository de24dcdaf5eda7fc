package leader

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/planner"
)

// In automatic mode the leader itself starts plans that fix violations, such as a replica in the same fault domain as its
// guest. It does so cautiously: a violation must have lasted for Auto.After, a pair that was just moved is left alone for
// Auto.Cooldown, and the number of moves per hour is limited. A pair is a protected guest together with its secondaries. The
// planner never moves a "pinned" pair, so pinning limits a plan to the pairs that are due.

// autoPlanInterval is the minimum time between two automatic plans, so that a problem without a solution is
// not planned for again and again.
const autoPlanInterval = time.Minute

// startAutomaticPlan starts a plan for violations that have lasted long enough, unless something prevents it. Step calls it
// every time.
func (d *decision) startAutomaticPlan() {
	auto := d.state.Settings.Auto
	d.state.Auto = ft.AutoStatus{Mode: "manual"}
	if !auto.On {
		return
	}
	budget := d.remainingMoveBudget()
	d.state.Auto = ft.AutoStatus{Mode: "auto", Held: d.whyNoAutomaticPlan()}
	if d.state.Auto.Held != "" {
		return
	}
	if d.run != nil || d.hasBegunRun || d.hasUrgentWork() {
		return
	}
	if d.now.Before(d.state.AutoNext) {
		d.state.Auto.Held = d.state.AutoNote
		return
	}
	d.state.AutoNote = ""
	due, inCooldown := d.pairsDueForMove(), d.pairsInCooldown()
	due = slices.DeleteFunc(due, func(name string) bool { return inCooldown[name] })
	groups := d.groupsDueForRepair(inCooldown)
	if len(due)+len(groups) == 0 {
		d.balanceMemory(budget, inCooldown)
		return
	}
	d.state.AutoNext = d.now.Add(autoPlanInterval)
	o := d.planOptions(groups)
	// A plan is executed as a whole, so if it exceeds the budget, plan again for fewer pairs.
	for n := min(max(len(due), 1), budget); n > 0; n /= 2 {
		snapshot, wanted := d.pinnedSnapshot(due[:min(n, len(due))], inCooldown)
		plan, err := planner.Plan(d.withAddressesPinned(snapshot), o)
		switch {
		case err != nil || len(plan.Moves) == 0:
			return
		case len(plan.Moves) <= budget:
			d.beginRun(plan, wanted, ft.Run{By: ft.AutoBy, Drain: drainTargetsOf(d.state.Ledger.Controls)})
			return
		case n == 1:
			d.state.AutoNote = fmt.Sprintf("the plan for %s needs %s, but the hourly limit is %d, with %d left", slices.Concat(due, groups)[0], phrase.Count(len(plan.Moves), "move"), auto.MovesPerHour, budget)
			d.state.Auto.Held = d.state.AutoNote
		}
	}
}

// remainingMoveBudget returns how many more moves the automatic mode may start in this hour.
func (d *decision) remainingMoveBudget() int {
	return d.state.Settings.Auto.MovesPerHour - d.movesWithin(time.Hour)
}

// whyNoAutomaticPlan returns why the automatic mode must not start a plan now, or an empty string if it may.
func (d *decision) whyNoAutomaticPlan() string {
	auto, last := d.state.Settings.Auto, d.state.Ledger.Run
	inside := func(w ft.Window) bool { return w.Contains(d.now) }
	switch {
	case d.pauseText() != "":
		return d.pauseText()
	case d.state.Brake != nil:
		return d.state.Brake.Text
	case d.view.Unsettled != "":
		return d.view.Unsettled
	case len(auto.Windows) > 0 && !slices.ContainsFunc(auto.Windows, inside):
		return "outside the maintenance windows"
	case last != nil && last.Outcome == ft.RunCancelled && d.ago(last.Ended) < auto.Cooldown:
		return fmt.Sprintf("plan %s was %s; automatic plans resume in %v", last.Plan.ID, cancellationText(last.Cancel), (auto.Cooldown - d.ago(last.Ended)).Round(time.Second))
	case d.remainingMoveBudget() <= 0:
		return fmt.Sprintf("%s made in the last hour, and the limit is %d", phrase.CountOf(auto.MovesPerHour-d.remainingMoveBudget(), "move was", "moves were"), auto.MovesPerHour)
	}
	return ""
}

// pairsDueForMove returns the pairs that the automatic mode should move, most urgent first. Pairs on hosts that are being drained come
// first. Next are pairs whose violation has lasted for Auto.After, oldest first. Last are pairs whose replicas have been too
// close together for that long.
func (d *decision) pairsDueForMove() []string {
	table, auto := d.placementTable(), d.state.Settings.Auto
	type duePair struct {
		pair string
		at   time.Time
	}
	var all []duePair
	violations := map[string]ft.PairExposure{}
	for _, x := range d.state.Ledger.Compliance.Pairs {
		if x.Status == ft.PairNonCompliant {
			violations[x.Pair] = x
		}
	}
	draining := hostsWhere(table.Snapshot, isDraining)
	for p, row := range table.Rows {
		name := table.Snapshot.Pairs[p].Name
		violation, known := violations[name]
		crowdedSince := d.state.CrowdedSince[name]
		isMisplaced := row.Placed == ft.PairNonCompliant || table.HasDisallowedReplica(p)
		switch {
		case d.secondaryMustKeepAddress(&table.Snapshot.Pairs[p], draining):
		case isMisplaced && known && d.ago(violation.Since) >= auto.After:
			all = append(all, duePair{name, violation.Since})
		case hasSecondaryAmong(&table.Snapshot.Pairs[p], draining):
			all = append(all, duePair{pair: name})
		case row.Placed == ft.PairCompliant && !crowdedSince.IsZero() && d.ago(crowdedSince) >= auto.After:
			all = append(all, duePair{name, d.now})
		}
	}
	slices.SortFunc(all, func(a, b duePair) int { return cmp.Or(a.at.Compare(b.at), text.CompareNatural(a.pair, b.pair)) })
	var out []string
	for _, s := range all {
		out = append(out, s.pair)
	}
	return out
}

// pairsInCooldown returns the pairs with a recent move, successful or not.
func (d *decision) pairsInCooldown() map[string]bool {
	inCooldown := map[string]bool{}
	for _, e := range d.state.Ledger.Events {
		if e.Kind == ft.EventMove && d.ago(e.At) < d.state.Settings.Auto.Cooldown {
			inCooldown[e.Pair] = true
		}
	}
	return inCooldown
}

// pinnedSnapshot returns the snapshot for an automatic plan, and the chosen pairs as a set. In the snapshot, a pair is pinned if it is
// in its cooldown, or if it is in violation but was not chosen. Compliant pairs may move to free up capacity.
func (d *decision) pinnedSnapshot(chosen []string, inCooldown map[string]bool) (ft.Snapshot, map[string]bool) {
	table := d.placementTable()
	snapshot, wanted := table.Snapshot, map[string]bool{}
	for _, name := range chosen {
		wanted[name] = true
	}
	snapshot.Pairs = slices.Clone(snapshot.Pairs)
	draining := hostsWhere(snapshot, isDraining)
	for p := range snapshot.Pairs {
		leaves := hasSecondaryAmong(&snapshot.Pairs[p], draining) || table.HasDisallowedReplica(p)
		name := snapshot.Pairs[p].Name
		inViolation := leaves || table.Rows[p].Placed != ft.PairCompliant || planner.Crowded(table, p)
		if inCooldown[name] || inViolation && !wanted[name] {
			snapshot.Pairs[p].Pinned = true
		}
	}
	return snapshot, wanted
}

func drainTargetsOf(s ft.Controls) []string {
	var out []string
	for _, d := range s.Drains {
		out = append(out, d.Target)
	}
	return out
}

// movesWithin counts the moves of the running plan and of all plans that ended within the given period, whoever started them.
// Skipped moves do not count.
func (d *decision) movesWithin(period time.Duration) int {
	l, n := &d.state.Ledger, 0
	if r := l.Run; r != nil && (r.Outcome == ft.RunRunning || d.ago(r.Ended) < period) {
		for _, m := range r.Moves {
			n += oneIf(m.Attempt > 0)
		}
	}
	for _, s := range l.History {
		if d.ago(s.Ended) < period {
			n += s.Done + s.Failed
		}
	}
	return n
}
