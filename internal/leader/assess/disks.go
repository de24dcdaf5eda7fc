package assess

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/reported"
)

// Disks can be attached and detached while a guest runs, and the replica's host learns of this late or never. So the guest's
// host reports the difference at once, the ledger (the replicated cluster state) records it, and a failover names the disks
// that the guest will start without. A record of changes belongs to one generation, the number that identifies a replica.

// targetDiskChanges returns how the guest's disks differ from those of the failover target.
func (a *Assessment) targetDiskChanges() ft.DiskChanges {
	return reported.DiskChanges(a.record.LastKnown.Disks, a.primary, a.instances).For(*a.target.Metadata())
}

// disksLeftOut returns the disks that the guest must start without on the target, because they were detached or the replica does not
// have them.
func (a *Assessment) disksLeftOut() []string {
	changes := a.targetDiskChanges()
	return ft.AllDisks(changes.Detached, changes.Added)
}

// targetUnsent returns what the failover target was missing when its heartbeats stopped. The ledger remembers that, because the
// target forgets it with its process.
func (a *Assessment) targetUnsent() ft.Unsent {
	if a.target.GetsHeartbeats() {
		return ft.Unsent{}
	}
	return a.record.LastKnown.Unsent.With(a.target.Health().Unsent)
}

// riskOfChangedDisks returns why changed disks, a changed TPM or a changed definition may break the guest after a failover, or no
// reason. For example, a volume group may span a new disk that the replica does not have. Nobody can know that the guest has
// not written to such a disk just before its host was lost.
func (a *Assessment) riskOfChangedDisks() (why ft.Reason) {
	changes, unsent := a.targetDiskChanges(), a.targetUnsent()
	if len(changes.Added) > 0 {
		why = reasons.FailoverWithoutNewDisks.With(a.target.Host.Host, ft.NameDisks(changes.Added))
	} else if unsent.Disk {
		why = reasons.MayMissNewDisk.With(a.target.Host.Host)
	}
	if unsent.TPM {
		why = ft.JoinReasons("; ", why, reasons.MayMissTPMChange.With(a.target.Host.Host))
	}
	if changes.Moved {
		why = ft.JoinReasons("; ", why, reasons.FailoverWithOldSharedDisk.With())
	}
	return ft.JoinReasons("; ", why, reported.OfflineChangesReason(a.record, a.instances))
}
