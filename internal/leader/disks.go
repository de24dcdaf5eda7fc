package leader

import (
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
)

// Disks can be attached and detached while a guest runs, and the replica's host learns of this late or never. So the guest's
// host reports the difference at once, the ledger (the replicated cluster state) records it, and a failover names the disks
// that the guest will start without. A record of changes belongs to one generation, the number that identifies a replica.

// diskChanges returns the differences between a guest's disks and its replicas that the ledger should store, or nil if there
// are none. recorded is what the ledger stores now. primary may be nil.
func diskChanges(recorded *ft.DiskChanges, primary *reportedInstance, instances []reportedInstance) *ft.DiskChanges {
	if primary != nil && primary.guest.Off != nil && primary.guest.Off.Updated { // the guest is shut off, and its replicas have its current definition
		return nil
	}
	if primary == nil || !primary.reportsDisks() {
		return recorded
	}
	if recorded != nil && recorded.Generation > primary.generation() {
		return recorded
	}
	changes := ft.DiskChanges{Generation: primary.generation(), Drops: primary.metadata().Drops}
	switch reported := primary.guest.Health.Disks; {
	case reported != nil:
		changes = *reported
	case !primary.storedState().HasReplica(): // keep the changes for the outdated replica, which is the guest's last resort
		return recorded
	}
	if recorded != nil && recorded.Generation == changes.Generation && recorded.Drops == changes.Drops { // an agent may forget that a disk was exchanged
		changes.Detached = ft.AllDisks(changes.Detached, recorded.Detached)
	}
	kept := slices.DeleteFunc(slices.Clone(primary.metadata().CopiedDisks()), func(disk string) bool {
		// a replica drops a detached disk before the guest's metadata do
		return slices.Contains(changes.Detached, disk) && !slices.Contains(primary.guest.Disks, disk)
	})
	for _, s := range instances {
		// A replica's metadata list a new disk later than the guest's, so check what each replica really has.
		if s.storedState().CanTakeOver() && (s.generation() == changes.Generation || primary.listsInSet(s)) {
			changes.Added = ft.AllDisks(changes.Added, s.metadata().NotCopied(kept))
		}
	}
	return changes.OrNil()
}

// reportsDisks reports whether a primary's host knows how its disks have changed.
func (s reportedInstance) reportsDisks() bool {
	health := s.guest.Health
	required := s.guest.Pair != nil && s.metadata().ReplicaRequired
	qemuAnswered := health != nil && health.Mode != ""
	return required && s.guest.State.Active() && qemuAnswered
}

// targetDiskChanges returns how the guest's disks differ from those of the failover target.
func (a *Assessment) targetDiskChanges() ft.DiskChanges {
	return diskChanges(a.record.LastKnown.Disks, a.primary, a.instances).For(*a.target.metadata())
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
	if a.target.getsHeartbeats() {
		return ft.Unsent{}
	}
	return a.record.LastKnown.Unsent.With(a.target.health().Unsent)
}

// riskOfChangedDisks returns why changed disks, a changed TPM or a changed definition may break the guest after a failover, or an
// empty string. For example, a volume group may span a new disk that the replica does not have. Nobody can know that the guest has
// not written to such a disk just before its host was lost.
func (a *Assessment) riskOfChangedDisks() (why string) {
	changes, unsent := a.targetDiskChanges(), a.targetUnsent()
	if len(changes.Added) > 0 {
		why = fmt.Sprintf("its replica on %s is missing the new %s, which the guest may have written to, and a failover would start the guest without that data", a.target.host.Host, ft.NameDisks(changes.Added))
	} else if unsent.Disk {
		why = fmt.Sprintf("its replica on %s may be missing a disk that was attached to the guest, and a failover would start the guest without that data", a.target.host.Host)
	}
	if unsent.TPM {
		why = joinReasons(why, fmt.Sprintf("its replica on %s may be missing the last change of the guest's TPM, and a failover would lose any key stored with it", a.target.host.Host))
	}
	if changes.Moved {
		why = joinReasons(why, "a disk on shared storage was detached or has a different image, and a failover would start the guest with the old one")
	}
	return joinReasons(why, offlineChangesText(a.record, a.instances))
}

// checkDisks degrades the protection of a pair whose replica is missing a disk. It compares the disks itself, because the
// health that the guest's host reports can be older than the guest's definition.
func (c *pairMaker) checkDisks(protection ft.PairProtection, primary, secondary *reportedInstance) ft.PairProtection {
	if protection.State != ft.ProtectionProtected && protection.State != ft.ProtectionDegraded {
		return protection
	}
	reference, replicaHost := *primary, primary.metadata().Peer.Host // while no host confirms the replica, the guest's metadata say what it has
	if secondary != nil {
		reference, replicaHost = *secondary, secondary.host.Host
	}
	changes := diskChanges(c.record.LastKnown.Disks, primary, []reportedInstance{reference}).For(*reference.metadata())
	switch {
	case protection.State == ft.ProtectionDegraded:
	case len(changes.Added) > 0:
		protection = asDegraded(protection, fmt.Sprintf("its replica on %s is missing the new %s", replicaHost, ft.NameDisks(changes.Added)))
	case changes.Moved:
		protection = asDegraded(protection, "a disk on shared storage was detached, or has a different image")
	}
	protection.NeedsForce = len(changes.Added) > 0 || changes.Moved
	if protection.NeedsForce {
		protection.Reason = joinReasons(protection.Reason, fmt.Sprintf("a failover to %s would need --force", replicaHost))
	}
	return protection
}

// asDegraded returns the protection with its state set to degraded for the given reason.
func asDegraded(protection ft.PairProtection, why string) ft.PairProtection {
	protection.State = ft.ProtectionDegraded
	protection.Reason = why
	protection.Since = time.Time{}
	return protection
}
