package leader

import (
	"slices"

	"ftagent/internal/ft"
)

// ftctl maintain works through the hosts in batches. Meanwhile a guest with several replicas stays protected by its other
// replicas. Its replica on a host under maintenance is therefore neither moved away nor replaced, and only needs a resync
// afterwards.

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

// awaitedMaintenanceHost returns a host under maintenance if the guest still has a replica, and all its missing replicas are on such hosts.
// Otherwise it returns an empty string. A guest does not wait for a maintenance round that has stopped or stalled, because the
// host may never return.
func (d *decision) awaitedMaintenanceHost(p *ft.Pair) ft.HostID {
	maintenance := d.state.Ledger.Controls.Maintenance
	if maintenance.Over() || maintenance.Phase == ft.MaintenanceStopped || maintenance.Silent(d.now) {
		return ""
	}
	if len(p.Secondaries) == 0 {
		return ""
	}
	// Of the hosts that used to have a replica of the guest, keep those that are under maintenance.
	underMaintenance := slices.DeleteFunc(p.Formers(), func(host ft.HostID) bool {
		h := hostByName(d.view, host)
		return !slices.Contains(maintenance.Batch(), host) || h != nil && !h.Draining
	})
	if len(underMaintenance) < max(1, missingSecondaries(p)) {
		return ""
	}
	return underMaintenance[0]
}
