package replicas

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/leader/reported"
)

// ftctl maintain works through the hosts in batches. Meanwhile a guest with several replicas stays protected by its other
// replicas. Its replica on a host under maintenance is therefore neither moved away nor replaced, and only needs a resync
// afterwards.

// awaitedMaintenanceHost returns a host under maintenance if the guest still has a replica, and all its missing replicas are on such hosts.
// Otherwise it returns an empty string. A guest does not wait for a maintenance round that has stopped or stalled, because the
// host may never return.
func (n *Needs) awaitedMaintenanceHost(p *ft.Pair) ft.HostID {
	maintenance := n.State.Ledger.Controls.Maintenance
	if maintenance.Over() || maintenance.Phase == ft.MaintenanceStopped || maintenance.Silent(n.Now) {
		return ""
	}
	if len(p.Secondaries) == 0 {
		return ""
	}
	// Of the hosts that used to have a replica of the guest, keep those that are under maintenance.
	underMaintenance := slices.DeleteFunc(p.Formers(), func(host ft.HostID) bool {
		h := reported.HostByName(n.View, host)
		return !slices.Contains(maintenance.Batch(), host) || h != nil && !h.Draining
	})
	if len(underMaintenance) < max(1, reported.MissingSecondaries(p)) {
		return ""
	}
	return underMaintenance[0]
}
