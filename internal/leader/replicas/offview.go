package replicas

import (
	"ftagent/internal/ft"
	"ftagent/internal/leader"
)

// LastCompleteReplica returns the host of the outdated replica that is a shut-off guest's only complete replica, or an empty string.
// Copying into that replica's images would leave the guest without any complete replica until the copy ends. So it is
// overwritten only if an operator names that host.
func (r *Repairer) LastCompleteReplica(pair string) ft.HostID {
	if p := r.PairNow(pair); p == nil || p.Off == nil || len(p.Secondaries) > 0 {
		return ""
	}
	complete, desired := r.Assess(pair).NewestOutdated(), r.requestedSpec(pair)
	// desired.Insist means that the operator allows no other host.
	if complete == nil || desired.HostRequired && desired.Host == complete.Host.Host {
		return ""
	}
	if complete.Guest.Earlier.IsKept() { // a resync has already begun there
		return ""
	}
	return complete.Host.Host
}

// mayHaveJustStarted reports whether the replica of a guest that seems to be off was outdated so recently that a start may be the
// cause. A start outdates the replica before the host reports that the guest runs. A plan made in between would spare that replica
// (see LastCompleteReplica), and copy the whole guest to another host.
func (r *Repairer) mayHaveJustStarted(pair string) bool {
	if r.LastCompleteReplica(pair) == "" {
		return false
	}
	outdatedAt := r.State.Ledger.FailoverRecord(pair).OutdatedAt(r.Assess(pair).NewestOutdated().Generation())
	return r.Ago(outdatedAt).Abs() < leader.ReportLagMax
}
