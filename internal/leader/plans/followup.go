package plans

import (
	"slices"
	"time"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/leader"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/retry"
	"ftagent/internal/planner"
)

// A run is a plan that is being executed, or was executed last. If some of its moves have failed, the leader makes a follow-up
// plan for them from the current state of the cluster, up to Settings.Replan times. The planner needs no special case for this:
// in a copy of the snapshot, all other pairs are pinned so that they stay where they are, and hosts that have refused a move
// are cordoned so that they receive nothing.

const (
	// followUpTimeout is how long after a run has ended another one may continue its unfinished moves. A
	// leader that takes over much later must not start moves that nobody expects any more.
	followUpTimeout = 10 * time.Minute
	// followUpInterval is how often the leader tries to plan a follow-up, because an unavailable host may have returned.
	followUpInterval = 30 * time.Second
)

// MayFollow reports whether a plan may still be started for a run's unfinished moves.
func MayFollow(run *ft.Run, s leader.Settings, now time.Time) bool {
	if run == nil || run.Outcome != ft.RunPartly {
		return false
	}
	if run.Cancel != nil {
		return false
	}
	return run.Round < s.Replan && now.Sub(run.Ended).Abs() <= followUpTimeout
}

// RepairedUntil returns the time until which the leader may start a follow-up plan for a run's unfinished moves. It returns the
// zero time if no follow-up is allowed or nothing is left to do.
func RepairedUntil(run *ft.Run, s leader.Settings, view ft.Snapshot, now time.Time) time.Time {
	if !MayFollow(run, s, now) {
		return time.Time{}
	}
	_, wanted := followUpSnapshot(run, fdmatrix.Build(view))
	pending := unfinishedPairs(run) // reduced below to the pairs that are missing a secondary, and members of groups
	for i := range view.Pairs {
		if reported.MissingSecondaries(&view.Pairs[i]) <= 0 {
			delete(pending, view.Pairs[i].Name)
		}
	}
	if len(wanted)+len(pending) == 0 {
		return time.Time{}
	}
	return run.Ended.Add(followUpTimeout)
}

// FollowUp starts a plan for a run's unfinished moves.
func (pl *Planner) FollowUp() {
	run := pl.State.Ledger.Run
	if !MayFollow(run, pl.State.Settings, pl.Now) || pl.Now.Before(pl.State.FollowNext) {
		return
	}
	if pl.HasUrgentWork() || !pl.State.HoldReason.IsZero() || pl.State.Brake != nil {
		return
	}
	if run.By == ft.AutoBy && (!pl.State.Settings.Auto.On || !pl.whyNoAutomaticPlan().IsZero()) {
		return // the automatic mode may not start a plan now, so it may not start a follow-up either
	}
	pl.State.FollowNext = pl.Now.Add(followUpInterval)
	snapshot, wanted := followUpSnapshot(run, pl.PlacementTable())
	unprotected := pl.needs.PairsLackingSecondary(unfinishedPairs(run))
	for _, name := range unprotected {
		snapshot = pl.State.Avoiding(snapshot, name)
		wanted[name] = true
	}
	if run.By == ft.AutoBy {
		snapshot = pl.withAddressesPinned(snapshot)
	}
	groups := pl.unrepairedGroups(run)
	if len(wanted)+len(groups) == 0 {
		return
	}
	approach := run.Plan.Approach
	if run.Plan.Reason != "" {
		approach = ft.ApproachAuto // the original approach was chosen automatically, so choose automatically again
	}
	plan, err := planner.Plan(snapshot, planner.Options{Approach: approach, Groups: groups, Protect: planner.ProtectOptions{Pairs: unprotected, Restart: allowsRestarts(run.Plan)}})
	if err != nil || len(plan.Moves) == 0 {
		return // the view is valid, and the run's result already tells the operator what is unfinished
	}
	if run.By == ft.AutoBy && len(plan.Moves) > pl.remainingMoveBudget() {
		return
	}
	pl.BeginRun(plan, wanted, ft.Run{By: run.By, Follows: run.Name(), Round: run.Round + 1, Drain: run.Drain})
}

// unfinishedPairs returns the pairs and group members whose moves in a run did not succeed, but might in another plan. It omits
// automatic repairs, and migrations of single guests that an operator has requested.
func unfinishedPairs(run *ft.Run) map[string]bool {
	out := map[string]bool{}
	for i, m := range run.Plan.Moves {
		isSingleMigration := m.Unpaired && m.Group == ""
		if m.To == "" || m.Auto || isSingleMigration {
			continue
		}
		if run.Moves[i].Phase != ft.MoveDone && retry.OptionsOf(run.Moves[i].Code).CanReplan {
			out[m.Pair] = true
		}
	}
	return out
}

// allowsRestarts reports whether a plan was allowed to restart guests.
func allowsRestarts(p ft.Plan) bool {
	return slices.ContainsFunc(p.Moves, func(m ft.Move) bool { return m.Restart })
}

// followUpSnapshot returns the snapshot for a follow-up plan, and the pairs that should move. A pair of the run may move if it is
// still in violation, or is on a host that the run was asked to drain and that is still being drained. All other pairs are
// pinned. Destinations that have refused a move are cordoned.
func followUpSnapshot(run *ft.Run, table *fdmatrix.Table) (ft.Snapshot, map[string]bool) {
	snapshot := table.Snapshot
	refused := map[ft.HostID]bool{}
	hopeless := map[string]bool{}
	wanted := map[string]bool{}
	moved := map[string]bool{}
	for i, m := range run.Plan.Moves {
		moved[m.Pair] = true
		if progress := run.Moves[i]; progress.Phase != ft.MoveDone {
			options := retry.OptionsOf(progress.Code)
			refused[m.To] = refused[m.To] || options.CanGoElsewhere
			hopeless[m.Pair] = hopeless[m.Pair] || !options.CanReplan
		}
	}
	drain := map[ft.HostID]bool{}
	for _, selector := range run.Drain {
		hosts, err := planner.Select(snapshot, selector)
		if err != nil {
			continue // the drained host does not exist any more
		}
		for _, h := range hosts {
			drain[snapshot.Hosts[h].Name] = snapshot.Hosts[h].Draining
		}
	}
	snapshot.Hosts, snapshot.Pairs = slices.Clone(snapshot.Hosts), slices.Clone(snapshot.Pairs)
	for i := range snapshot.Hosts {
		snapshot.Hosts[i].Cordoned = snapshot.Hosts[i].Cordoned || refused[snapshot.Hosts[i].Name]
	}
	misplaced := func(p int) bool {
		return table.Rows[p].Placed == ft.PairNonCompliant || planner.Crowded(table, p) || hasSecondaryAmong(&snapshot.Pairs[p], drain)
	}
	for p := range snapshot.Pairs {
		name := snapshot.Pairs[p].Name
		mayMoveAgain := moved[name] && !hopeless[name] && !snapshot.Pairs[p].Pinned
		if mayMoveAgain && misplaced(p) {
			wanted[name] = true
			continue
		}
		snapshot.Pairs[p].Pinned = true
	}
	return snapshot, wanted
}
