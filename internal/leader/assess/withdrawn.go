package assess

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/reported"
)

// A host that cannot start a guest "withdraws" the start: it gives up without having the replica marked as outdated, and
// reports libvirt's reason. The leader commits the withdrawal to the guest's last known state in the ledger (the replicated
// cluster state), and can then fail the guest over although its host is alive. The target is the replica that would take over.
// DESIGN.md lists the rules under "A guest that its host cannot start".

// changeReportDelay is how long a host may take to report that an administrator has changed a shut-off guest. The start may
// have failed because of that very change, and an automatic failover must not undo it.
const changeReportDelay = 5 * time.Second

// startWasWithdrawn reports whether the guest's host has withdrawn its start, so that a replica may take over. This is safe because the
// host lets no new process run until the replica is outdated, and the ledger accepts either that or the failover. A guest with
// shared disks does not qualify, because virsh start would open those disks without asking the leader.
func (a *Assessment) startWasWithdrawn() bool {
	if a.primary == nil || a.primary.Guest.StartFailure == nil || !reported.IsReporting(a.primary.Host) {
		return false
	}
	return a.TargetIsRequired() && !a.record.Diskless && !reported.OnSharedStorage(a.target.Guest)
}

// judgeWithdrawn completes the verdict on a guest whose start was withdrawn.
func (a *Assessment) judgeWithdrawn(verdict Verdict) Verdict {
	verdict.Alive = false
	verdict.StartFailure = a.primary.Guest.StartFailure
	verdict.ForceReason = ft.JoinReasons("; ", verdict.Changes, a.riskOfRestart())
	verdict.StaysOnHost = !a.target.IsReady() || a.now.Sub(a.record.LastKnown.Since).Abs() < changeReportDelay
	verdict.Safety = SafetyBy(a.checkCluster(), a.checkWithdrawn())
	return verdict
}

// checkWithdrawn returns nil if the guest's host, the ledger and the target all agree that the attempt to start the guest is
// over.
func (a *Assessment) checkWithdrawn() error {
	switch {
	case a.PrimaryActive():
		return reasons.StartBeingRetried.With(a.primaryHost)
	case !a.WithdrawalCommitted():
		return reasons.StartFailureNotRecorded.With(a.primaryHost)
	case a.CheckTarget() != nil:
		return reasons.StopNotDetectedYet.With(a.target.Host.Host)
	}
	return nil
}

// WithdrawalCommitted reports whether the guest's last known state in the ledger contains everything that its host reports
// about the failed start.
func (a *Assessment) WithdrawalCommitted() bool {
	lastKnown := a.record.LastKnown
	if lastKnown.Host != a.primaryHost || lastKnown.Stopped != lastKnown.StopOf(*a.primary.Guest) {
		return false
	}
	return lastKnown.Unwatched == UnwatchedAfter(lastKnown, *a.primary)
}

// UnwatchedAfter returns the next value of LastKnownGuest.Unwatched, which says whether the guest may have written without its
// replicas. After each boot a host is up without its agent for a while, and only that host can tell whether the guest ran in
// that time. The host reports this together with a failed start.
func UnwatchedAfter(lastKnown ft.LastKnownGuest, guest reported.Instance) bool {
	failure := reported.StartFailureOn(guest.Host, guest.Guest.UUID)
	switch {
	case failure == nil:
		return lastKnown.Unwatched
	case !guest.StoredState().HasReplica(): // the ledger may not know that the guest has dropped its replicas, for example after ftctl standalone
		return true
	case failure.OwnWrites == ft.OwnWritesUnknown:
		return lastKnown.Unwatched
	}
	return failure.OwnWrites != ft.OwnWritesNone
}

// StartFailureReason says that a host cannot start the guest, with libvirt's error.
func StartFailureReason(failure ft.StartFailure, host ft.HostID) ft.Reason {
	return reasons.HostCannotStart.With(failure.Text(host))
}

// WhyNeitherCanStart returns both reasons if neither the source nor the target of a failover can start the guest, and otherwise no
// reason. Such a failover stays open, because failing it would outdate the target, which may have the only remaining
// images.
func WhyNeitherCanStart(v *ft.View, f ft.Failover) ft.Reason {
	source, target := reported.StartFailureOn(v.Host(f.From), f.UUID), reported.StartFailureOn(v.Host(f.To), f.UUID)
	if source == nil || target == nil {
		return ft.Reason{}
	}
	return ft.JoinReasons(", and ", StartFailureReason(*source, f.From), StartFailureReason(*target, f.To))
}

// WhyOnlyOnPrimaryHost returns why no replica can take over a mirrored guest that its host cannot start. It returns no
// reason if a replica can.
func (a *Assessment) WhyOnlyOnPrimaryHost() ft.Reason {
	switch {
	case a.target == nil:
		return reasons.NoCurrentReplica.With()
	case reported.OnSharedStorage(a.target.Guest):
		return reasons.SharedDisksOnLiveHost.With()
	case !a.startWasWithdrawn():
		return reasons.NoTakeoverFromLiveHost.With()
	case a.checkCluster() != nil:
		return reasonOf(a.checkCluster())
	case a.checkMemory() != nil:
		return reasonOf(a.checkMemory())
	}
	return a.target.WhyUnready()
}
