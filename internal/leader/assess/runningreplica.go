package assess

import (
	"ftagent/internal/ft"
	"ftagent/internal/leader/reported"
)

// RunningReplica returns the replica in which a mirrored guest runs although no live host has its primary, or the zero value.
// It ignores stale and outdated copies, whose data must not be kept.
func (a *Assessment) RunningReplica() reported.Instance {
	if a.record.FailoverInProgress() || a.activeOnLiveHost() {
		return reported.None
	}
	for _, r := range a.replicas {
		runs := reported.IsReporting(r.Host) && r.Guest.State.Active() && r.Health().Runs
		if !runs || !r.Has(ft.DiskReplica) || a.ofAnotherGuest(r.Instance) {
			continue
		}
		if r.StoredState().CanTakeOver() && !r.StaleIn(a.record.Ownership) {
			return r.Instance
		}
	}
	return reported.None
}
