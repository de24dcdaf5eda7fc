package view

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/reported"
)

// whySyncing describes a replica that is being synced on a host, and says if that resync does not keep the earlier state.
func (c *pairMaker) whySyncing(host ft.HostID, uuid string) ft.Reason {
	replica := reported.OrDead(c.host(host), host).Guest(uuid)
	if replica == nil || replica.Earlier == nil || replica.Earlier.IsKept() {
		return reasons.ReplicaSyncingOn.With(host)
	}
	return reasons.SyncingWithoutEarlierState.With(host, replica.Earlier.Loss.Text(host))
}
