package leader

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/planner"
)

// balanceMemory starts a plan that evens out memory use across the hosts, if the automatic mode is configured to do so
// (Auto.Even). The imbalance must have lasted for Auto.After, and the plan may have at most budget moves. Pairs that are in
// their cooldown after a move stay where they are. Nothing is done while a host is being drained, because the drain would
// change the balance again.
func (d *decision) balanceMemory(budget int, inCooldown map[string]bool) {
	auto := d.state.Settings.Auto
	if auto.Even <= 0 || len(d.state.Ledger.Controls.Drains) > 0 {
		d.state.UnevenSince = time.Time{}
		return
	}
	if d.now.Before(d.state.EvenNext) {
		return
	}
	d.state.EvenNext = d.now.Add(autoPlanInterval)
	snapshot, _ := d.pinnedSnapshot(nil, inCooldown)
	snapshot = d.withAddressesPinned(snapshot)
	// The empty lists keep the plan from also repairing groups or creating secondaries.
	plan, err := planner.Plan(snapshot, planner.Options{Even: auto.Even, Groups: []string{}, Protect: planner.ProtectOptions{Pairs: []string{}}})
	switch {
	case err != nil || len(plan.Moves) == 0:
		d.state.UnevenSince = time.Time{}
	case d.state.UnevenSince.IsZero(): // the imbalance is new, so start its timer
		d.state.UnevenSince = d.now
	case d.now.Sub(d.state.UnevenSince) >= auto.After && len(plan.Moves) <= budget:
		d.state.UnevenSince = time.Time{}
		d.beginRun(plan, nil, ft.Run{By: ft.AutoBy})
	}
}
