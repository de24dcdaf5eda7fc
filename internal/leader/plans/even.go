package plans

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/planner"
)

// balanceMemory starts a plan that evens out memory use across the hosts, if the automatic mode is configured to do so
// (Auto.Even). The imbalance must have lasted for Auto.After, and the plan may have at most budget moves. Pairs that are in
// their cooldown after a move stay where they are. Nothing is done while a host is being drained, because the drain would
// change the balance again.
func (pl *Planner) balanceMemory(budget int, inCooldown map[string]bool) {
	auto := pl.State.Settings.Auto
	if auto.Even <= 0 || len(pl.State.Ledger.Controls.Drains) > 0 {
		pl.State.UnevenSince = time.Time{}
		return
	}
	if pl.Now.Before(pl.State.EvenNext) {
		return
	}
	pl.State.EvenNext = pl.Now.Add(AutoPlanInterval)
	snapshot, _ := pl.PinnedSnapshot(nil, inCooldown)
	snapshot = pl.withAddressesPinned(snapshot)
	// The empty lists keep the plan from also repairing groups or creating secondaries.
	plan, err := planner.Plan(snapshot, planner.Options{Even: auto.Even, Groups: []string{}, Protect: planner.ProtectOptions{Pairs: []string{}}})
	switch {
	case err != nil || len(plan.Moves) == 0:
		pl.State.UnevenSince = time.Time{}
	case pl.State.UnevenSince.IsZero(): // the imbalance is new, so start its timer
		pl.State.UnevenSince = pl.Now
	case pl.Now.Sub(pl.State.UnevenSince) >= auto.After && len(plan.Moves) <= budget:
		pl.State.UnevenSince = time.Time{}
		pl.BeginRun(plan, nil, ft.Run{By: ft.AutoBy})
	}
}
