package plans

import (
	"cmp"
	"slices"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/replicas"
	"ftagent/internal/leader/round"
	"ftagent/internal/planner"
)

// In automatic mode the leader itself starts plans that fix violations, such as a replica in the same fault domain as its
// guest. It does so cautiously: a violation must have lasted for Auto.After, a pair that was just moved is left alone for
// Auto.Cooldown, and the number of moves per hour is limited. A pair is a protected guest together with its secondaries. The
// planner never moves a "pinned" pair, so pinning limits a plan to the pairs that are due.

// AutoPlanInterval is the minimum time between two automatic plans, so that a problem without a solution is
// not planned for again and again.
const AutoPlanInterval = time.Minute

// Planner begins the plans that need no operator.
type Planner struct {
	*round.Round
	needs *replicas.Needs
}

// NewPlanner returns a Planner for one Step.
func NewPlanner(r *round.Round) *Planner {
	return &Planner{Round: r, needs: replicas.NewNeeds(r.Cluster)}
}

// StartAutomaticPlan starts a plan for violations that have lasted long enough, unless something prevents it. Step calls it
// every time.
func (pl *Planner) StartAutomaticPlan() {
	auto := pl.State.Settings.Auto
	pl.State.Auto = overview.AutoStatus{Mode: "manual"}
	if !auto.On {
		return
	}
	budget := pl.remainingMoveBudget()
	pl.State.Auto = overview.AutoStatus{Mode: "auto", Held: pl.whyNoAutomaticPlan().String()}
	if pl.State.Auto.Held != "" {
		return
	}
	if pl.Run != nil || pl.HasBegunRun || pl.HasUrgentWork() {
		return
	}
	if pl.Now.Before(pl.State.AutoNext) {
		pl.State.Auto.Held = pl.State.AutoNote.String()
		return
	}
	pl.State.AutoNote = ft.Reason{}
	due, inCooldown := pl.pairsDueForMove(), pl.pairsInCooldown()
	due = slices.DeleteFunc(due, func(name string) bool { return inCooldown[name] })
	groups := pl.groupsDueForRepair(inCooldown)
	if len(due)+len(groups) == 0 {
		pl.balanceMemory(budget, inCooldown)
		return
	}
	pl.State.AutoNext = pl.Now.Add(AutoPlanInterval)
	o := pl.planOptions(groups)
	// A plan is executed as a whole, so if it exceeds the budget, plan again for fewer pairs.
	for n := min(max(len(due), 1), budget); n > 0; n /= 2 {
		snapshot, wanted := pl.PinnedSnapshot(due[:min(n, len(due))], inCooldown)
		plan, err := planner.Plan(pl.withAddressesPinned(snapshot), o)
		switch {
		case err != nil || len(plan.Moves) == 0:
			return
		case len(plan.Moves) <= budget:
			pl.BeginRun(plan, wanted, ft.Run{By: ft.AutoBy, Drain: drainTargetsOf(pl.State.Ledger.Controls)})
			return
		case n == 1:
			pl.State.AutoNote = reasons.PlanOverHourlyLimit.With(slices.Concat(due, groups)[0], phrase.Count(len(plan.Moves), "move"), auto.MovesPerHour, budget)
			pl.State.Auto.Held = pl.State.AutoNote.String()
		}
	}
}

// remainingMoveBudget returns how many more moves the automatic mode may start in this hour.
func (pl *Planner) remainingMoveBudget() int {
	return pl.State.Settings.Auto.MovesPerHour - pl.movesWithin(time.Hour)
}

// whyNoAutomaticPlan returns why the automatic mode must not start a plan now, or no reason if it may.
func (pl *Planner) whyNoAutomaticPlan() ft.Reason {
	auto, last := pl.State.Settings.Auto, pl.State.Ledger.Run
	inside := func(w ft.Window) bool { return w.Contains(pl.Now) }
	switch {
	case !pl.PauseText().IsZero():
		return pl.PauseText()
	case pl.State.Brake != nil:
		return pl.State.Brake.Text
	case !pl.View.Unsettled.IsZero():
		return pl.View.Unsettled
	case len(auto.Windows) > 0 && !slices.ContainsFunc(auto.Windows, inside):
		return reasons.OutsideWindows.With()
	case last != nil && last.Outcome == ft.RunCancelled && pl.Ago(last.Ended) < auto.Cooldown:
		return reasons.PlanCooldown.With(last.Plan.ID, round.CancellationText(last.Cancel), (auto.Cooldown - pl.Ago(last.Ended)).Round(time.Second))
	case pl.remainingMoveBudget() <= 0:
		return reasons.HourlyMovesUsedUp.With(phrase.CountOf(auto.MovesPerHour-pl.remainingMoveBudget(), "move was", "moves were"), auto.MovesPerHour)
	}
	return ft.Reason{}
}

// pairsDueForMove returns the pairs that the automatic mode should move, most urgent first. Pairs on hosts that are being drained come
// first. Next are pairs whose violation has lasted for Auto.After, oldest first. Last are pairs whose replicas have been too
// close together for that long.
func (pl *Planner) pairsDueForMove() []string {
	table, auto := pl.PlacementTable(), pl.State.Settings.Auto
	type duePair struct {
		pair string
		at   time.Time
	}
	var all []duePair
	violations := map[string]ft.PairExposure{}
	for _, x := range pl.State.Ledger.Compliance.Pairs {
		if x.Status == ft.PairNonCompliant {
			violations[x.Pair] = x
		}
	}
	draining := hostsWhere(table.Snapshot, isDraining)
	for p, row := range table.Rows {
		name := table.Snapshot.Pairs[p].Name
		violation, known := violations[name]
		crowdedSince := pl.State.CrowdedSince[name]
		isMisplaced := row.Placed == ft.PairNonCompliant || table.HasDisallowedReplica(p)
		switch {
		case pl.secondaryMustKeepAddress(&table.Snapshot.Pairs[p], draining):
		case isMisplaced && known && pl.Ago(violation.Since) >= auto.After:
			all = append(all, duePair{name, violation.Since})
		case hasSecondaryAmong(&table.Snapshot.Pairs[p], draining):
			all = append(all, duePair{pair: name})
		case row.Placed == ft.PairCompliant && !crowdedSince.IsZero() && pl.Ago(crowdedSince) >= auto.After:
			all = append(all, duePair{name, pl.Now})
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
func (pl *Planner) pairsInCooldown() map[string]bool {
	inCooldown := map[string]bool{}
	for _, e := range pl.State.Ledger.Events {
		if e.Kind == ft.EventMove && pl.Ago(e.At) < pl.State.Settings.Auto.Cooldown {
			inCooldown[e.Pair] = true
		}
	}
	return inCooldown
}

// PinnedSnapshot returns the snapshot for an automatic plan, and the chosen pairs as a set. In the snapshot, a pair is pinned if it is
// in its cooldown, or if it is in violation but was not chosen. Compliant pairs may move to free up capacity.
func (pl *Planner) PinnedSnapshot(chosen []string, inCooldown map[string]bool) (ft.Snapshot, map[string]bool) {
	table := pl.PlacementTable()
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
func (pl *Planner) movesWithin(period time.Duration) int {
	l, n := &pl.State.Ledger, 0
	if r := l.Run; r != nil && (r.Outcome == ft.RunRunning || pl.Ago(r.Ended) < period) {
		for _, m := range r.Moves {
			n += leader.OneIf(m.Attempt > 0)
		}
	}
	for _, s := range l.History {
		if pl.Ago(s.Ended) < period {
			n += s.Done + s.Failed
		}
	}
	return n
}
