package reported

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
)

// DiskChanges returns the differences between a guest's disks and its replicas that the ledger should store, or nil if there
// are none. recorded is what the ledger stores now. primary may be nil.
func DiskChanges(recorded *ft.DiskChanges, primary *Instance, instances []Instance) *ft.DiskChanges {
	if primary != nil && primary.Guest.Off != nil && primary.Guest.Off.Updated { // the guest is shut off, and its replicas have its current definition
		return nil
	}
	if primary == nil || !primary.reportsDisks() {
		return recorded
	}
	if recorded != nil && recorded.Generation > primary.Generation() {
		return recorded
	}
	changes := ft.DiskChanges{Generation: primary.Generation(), Drops: primary.Metadata().Drops}
	switch reported := primary.Guest.Health.Disks; {
	case reported != nil:
		changes = *reported
	case !primary.StoredState().HasReplica(): // keep the changes for the outdated replica, which is the guest's last resort
		return recorded
	}
	if recorded != nil && recorded.Generation == changes.Generation && recorded.Drops == changes.Drops { // an agent may forget that a disk was exchanged
		changes.Detached = ft.AllDisks(changes.Detached, recorded.Detached)
	}
	kept := slices.DeleteFunc(slices.Clone(primary.Metadata().CopiedDisks()), func(disk string) bool {
		// a replica drops a detached disk before the guest's metadata do
		return slices.Contains(changes.Detached, disk) && !slices.Contains(primary.Guest.Disks, disk)
	})
	for _, s := range instances {
		// A replica's metadata list a new disk later than the guest's, so check what each replica really has.
		if s.StoredState().CanTakeOver() && (s.Generation() == changes.Generation || primary.ListsInSet(s)) {
			changes.Added = ft.AllDisks(changes.Added, s.Metadata().NotCopied(kept))
		}
	}
	return changes.OrNil()
}

// reportsDisks reports whether a primary's host knows how its disks have changed.
func (s Instance) reportsDisks() bool {
	health := s.Guest.Health
	required := s.Guest.Pair != nil && s.Metadata().ReplicaRequired
	qemuAnswered := health != nil && health.Mode != ""
	return required && s.Guest.State.Active() && qemuAnswered
}

// OfflineChanges describes the changes to a shut-off guest's definition that its replicas do not have, or returns an empty
// string. It uses the host's last report if that has the answer, and otherwise the last known state from the ledger.
func OfflineChanges(lastKnown ft.LastKnownGuest, primary Instance) string {
	switch off := primary.Guest.Off; {
	case !primary.IsReported():
	case primary.Guest.State.HasProcess() || !primary.StoredState().HasReplica() || lastKnown.Host != primary.Host.Host:
		return ""
	case off != nil && (off.Updated || off.DefinitionChanges != ""):
		return off.DefinitionChanges
	}
	return lastKnown.DefinitionChanges
}

// OfflineChangesReason describes the changes to a shut-off guest that its replica does not have, if there are any.
func OfflineChangesReason(record *Record, instances []Instance) ft.Reason {
	changes := OfflineChanges(record.LastKnown, Find(instances, ft.Instance{Host: record.Host, UUID: record.UUID}))
	if changes == "" || record.LastKnown.Host != record.Host {
		return ft.Reason{}
	}
	return reasons.ReplicaMissingOfflineChanges.With(changes)
}
