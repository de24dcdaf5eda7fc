package assess

import (
	"fmt"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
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

// riskOfChangedDisks returns why changed disks, a changed TPM or a changed definition may break the guest after a failover, or an
// empty string. For example, a volume group may span a new disk that the replica does not have. Nobody can know that the guest has
// not written to such a disk just before its host was lost.
func (a *Assessment) riskOfChangedDisks() (why string) {
	changes, unsent := a.targetDiskChanges(), a.targetUnsent()
	if len(changes.Added) > 0 {
		why = fmt.Sprintf("its replica on %s is missing the new %s, which the guest may have written to, and a failover would start the guest without that data", a.target.Host.Host, ft.NameDisks(changes.Added))
	} else if unsent.Disk {
		why = fmt.Sprintf("its replica on %s may be missing a disk that was attached to the guest, and a failover would start the guest without that data", a.target.Host.Host)
	}
	if unsent.TPM {
		why = leader.JoinReasons(why, fmt.Sprintf("its replica on %s may be missing the last change of the guest's TPM, and a failover would lose any key stored with it", a.target.Host.Host))
	}
	if changes.Moved {
		why = leader.JoinReasons(why, "a disk on shared storage was detached or has a different image, and a failover would start the guest with the old one")
	}
	return leader.JoinReasons(why, reported.OfflineChangesText(a.record, a.instances))
}
