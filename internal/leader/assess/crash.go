package assess

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader/reported"
)

const (
	// RestartsBeforeFailover is the number of restarts on the same host after which the guest is failed over instead.
	RestartsBeforeFailover = 2
	// RestartsMax is the number of restarts after which the leader gives up on a guest that has no replica to fail over to.
	RestartsMax = 4
	// RemedyTimeout is how long a restart may take to appear in a report, or a failover to begin, before the remedy counts as
	// failed.
	RemedyTimeout = 10 * time.Second
	// CrashResetDelay is how long a guest must run until its crashes are forgotten.
	CrashResetDelay = 10 * time.Minute
)

// SurvivesInSecondary reports whether a COLO guest still has its memory on a live host. A failover keeps that, whereas a restart
// would lose it.
func (a *Assessment) SurvivesInSecondary() bool {
	if a.target == nil || a.targetIsDiskReplica() {
		return false
	}
	return a.target.HostIsAlive() && a.target.Guest.State.Active()
}

// HasCrashedEverywhere reports whether a guest, which is now on the given host, was restarted repeatedly and then failed over. The
// leader gives up on such a guest at its next crash.
func HasCrashedEverywhere(crashes ft.Crashes, host ft.HostID) bool {
	return crashes.Restarts >= RestartsBeforeFailover && crashes.Host != host
}

// staysOnHostAfterCrash reports whether the leader leaves a crashed guest on its host instead of failing it over automatically. An operator
// could still fail it over.
func (a *Assessment) staysOnHostAfterCrash() bool {
	return a.crashedWithCurrentReplica() && (a.record.LastKnown.Crashes.Remedy != ft.RemedyFailover || !a.ReplicaCanStart())
}

// ReplicaCanStart reports whether a failover of a crashed guest would lose nothing, and needs no operator.
func (a *Assessment) ReplicaCanStart() bool {
	if !a.crashedWithCurrentReplica() || a.checkMemory() != nil {
		return false
	}
	return a.target.IsReady() && reported.HasReported(a.target.Host) && a.riskOfRestart().IsZero()
}

// crashedWithCurrentReplica reports whether the guest's host says that the guest has crashed, and a replica with all of its writes can take over.
// A failover from the live host is safe because that host lets no new process write until the ledger has outdated the replica,
// and the ledger accepts either that or the failover.
func (a *Assessment) crashedWithCurrentReplica() bool {
	if a.primary == nil || a.PrimaryActive() || !reported.IsReporting(a.primary.Host) {
		return false
	}
	if !a.TargetIsRequired() || a.record.Diskless {
		return false
	}
	target := a.target
	stop, _ := a.lastStop()
	if stop != ft.StopCrashed || a.primary.StaysForSharedDisks(target.Guest) {
		return false
	}
	return target.Guest.State.Active() && target.State(a.record).CanTakeOver()
}
