package assess

import (
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ownership"
	"ftagent/internal/leader"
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
	return verdict.ForceReason == "" || !a.mayLoseData() && a.riskOfLostWrites() == ""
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
	if a.TargetIsRequired() && a.riskOfRestart() != "" {
		return true
	}
	return leader.JoinReasons(a.riskOfChangedDisks(), a.riskOfLostWrites(), a.riskOfUnseenGuest()) != ""
}

// losslessAdvice advises how to recover a mirrored guest that is down with all of its data, instead of failing it over now. It
// returns an empty string if there is no such option.
func (a *Assessment) losslessAdvice() string {
	const aim = "to lose no data, "
	primaryHost := a.view.Host(a.primaryHost)
	primaryIsCurrent := a.primaryHost != "" && !a.record.Diskless && !a.isGoneFromPrimaryHost()
	switch {
	case !primaryIsCurrent:
	case !reported.IsReporting(primaryHost) || a.hostIsUnreachable():
		return fmt.Sprintf(aim+"bring %s back online", a.primaryHost)
	case reported.StartFailureOn(primaryHost, a.record.UUID) != nil:
		return fmt.Sprintf(aim+"repair %s and start the guest there", a.primaryHost)
	case a.primary != nil:
		return fmt.Sprintf(aim+"run the guest on %s", a.primaryHost)
	}
	for _, replica := range a.record.Ownership.HostsWith(ownership.Current, ownership.MaybePrimary) {
		if !reported.IsReporting(a.view.Host(replica)) {
			return fmt.Sprintf(aim+"bring %s back online", replica)
		}
	}
	return ""
}

// missingWritesText describes which writes an outdated replica is missing. Unlike dataLossText, this text does not change as time
// passes.
func (a *Assessment) missingWritesText() string {
	host := a.target.Host.Host
	if a.hasEveryWrite() {
		return fmt.Sprintf("its replica on %s has every acknowledged write, but has not been compared yet", host)
	}
	since := a.missingWritesSince(a.record.CopyOutdatedAt(*a.target))
	if since.IsZero() {
		return fmt.Sprintf("its replica on %s is outdated, and is missing writes since an unknown time", host)
	}
	return fmt.Sprintf("the replica on %s is outdated, and is missing all writes since %s at the latest", host, a.formatDate(since))
}
