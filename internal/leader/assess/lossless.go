package assess

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ownership"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/reported"
)

// The status recommends an action that may lose data only as the last option. This file determines whether a failover may lose
// data, and what to recommend instead. The target is the replica that would take over. It is "required" if the guest's writes
// must wait for it, and "outdated" if it is known to be missing writes.

// isClean reports whether the failover target is known to have every write that the guest has acknowledged. A replica whose
// process has exited does not qualify, because it has only the flushed writes. The result decides only whether the copy that the
// guest leaves behind is safe to delete, so it is also false if the guest could lose those writes later without notice.
func (a *Assessment) isClean(verdict Verdict) bool {
	if !a.TargetIsRequired() || !a.target.Guest.State.Active() {
		return false
	}
	if verdict.Alive || len(verdict.Failover.Without) > 0 || a.hasReplicaWithSnapshots() {
		return false
	}
	return a.isLossless(verdict)
}

// isLossless reports whether a failover needs no --force, or needs it for another reason than lost data. A new replica may then
// overwrite the copy that the guest leaves behind.
func (a *Assessment) isLossless(verdict Verdict) bool {
	return verdict.ForceReason.IsZero() || !a.mayLoseData() && a.riskOfLostWrites().IsZero()
}

// hasReplicaWithSnapshots reports whether a replica has libvirt snapshots from a time when the guest ran on its images. Once the
// guest runs there again, virsh snapshot-revert discards writes that only the stale copy then has. libvirt reverts a guest that
// is shut off without calling any hook, so the revert itself cannot be relied on to be noticed.
func (a *Assessment) hasReplicaWithSnapshots() bool {
	return slices.ContainsFunc(a.replicas, func(r Replica) bool { return r.HasSnapshots() })
}

// mayLoseData reports whether a mirrored guest may have data that its current replica does not, either on its disks or in saved
// or paused memory.
func (a *Assessment) mayLoseData() bool {
	if !a.targetIsDiskReplica() {
		return false
	}
	if stop, _ := a.lastStop(); stop == ft.StopSaved || stop == ft.StopPaused || stop == ft.StopSuspended {
		return true
	}
	if a.TargetIsRequired() && !a.riskOfRestart().IsZero() {
		return true
	}
	return !ft.FirstReason(a.riskOfChangedDisks(), a.riskOfLostWrites(), a.riskOfUnseenGuest()).IsZero()
}

// losslessAdvice advises how to recover a mirrored guest that is down with all of its data, instead of failing it over now. It
// returns no reason if there is no such option.
func (a *Assessment) losslessAdvice() ft.Reason {
	primaryHost := a.view.Host(a.primaryHost)
	primaryIsCurrent := a.primaryHost != "" && !a.record.Diskless && !a.isGoneFromPrimaryHost()
	switch {
	case !primaryIsCurrent:
	case !reported.IsReporting(primaryHost) || a.hostIsUnreachable():
		return reasons.LosslessNeedsHost.With(a.primaryHost)
	case reported.StartFailureOn(primaryHost, a.record.UUID) != nil:
		return reasons.LosslessByRepair.With(a.primaryHost)
	case a.primary != nil:
		return reasons.LosslessByStart.With(a.primaryHost)
	}
	for _, replica := range a.record.Ownership.HostsWith(ownership.Current, ownership.MaybePrimary) {
		if !reported.IsReporting(a.view.Host(replica)) {
			return reasons.LosslessNeedsHost.With(replica)
		}
	}
	return ft.Reason{}
}

// missingWrites describes which writes an outdated replica is missing. Unlike dataLoss, this text does not change as time
// passes.
func (a *Assessment) missingWrites() ft.Reason {
	host := a.target.Host.Host
	if a.hasEveryWrite() {
		return reasons.LastResortUncompared.With(host)
	}
	since := a.missingWritesSince(a.record.CopyOutdatedAt(*a.target))
	if since.IsZero() {
		return reasons.LastResortOfUnknownAge.With(host)
	}
	return reasons.LastResortOutdated.With(host, a.formatDate(since))
}
