package view

import (
	"slices"

	"ftagent/internal/ft"
)

// pinSets pins each guest with several replicas that has one on a host in the current batch, so that the planner does not move
// its replicas. While the maintenance rebalances the load at its end, pinSets pins all guests with several replicas.
// maintenance may be nil.
func pinSets(pairs []ft.Pair, maintenance *ft.Maintenance) {
	if maintenance.Over() {
		return
	}
	for i := range pairs {
		if p := &pairs[i]; p.Replicas > 1 && (maintenance.Phase == ft.MaintenanceReturning || slices.ContainsFunc(maintenance.Batch(), p.HasSecondaryOn)) {
			p.Pinned = true
		}
	}
}
