package reported

import (
	"cmp"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
)

// A stale copy may be the only one with some of its guest's writes, for example after ftctl failover --outdated. Such a "unique"
// copy is removed only by an ftctl discard that names it. libvirt allows one domain of a guest on each host, so the copy is set aside
// before its host gets a replica (stale/setaside.go). If it cannot be, the guest gets its replicas on other hosts.

// MayBeUnique reports whether a stale copy may hold flushed writes that its guest is missing. A copy from which the guest has run
// counts unless the ledger, or the ledger and its host together, know that the guest left it without a loss.
func (s Instance) MayBeUnique(l *ledger.Ledger) bool {
	uuid, generation := s.Guest.UUID, s.Generation()
	switch metadata := s.Metadata(); {
	case s.HoldsNoData():
		return false
	case l.WasRetired(uuid, generation):
		return true
	case len(metadata.Shared) > 0 && metadata.Copied() == 0: // It has no images of its own.
		return false
	case l.WasPassedOver(uuid, s.Guest.Pair.Name, generation):
		return true
	case !s.Guest.Pair.WasPrimary(), metadata.LocalDiskFailure != "": // The guest has written nothing to this copy alone.
		return false
	}
	isConfirmed := l.WasLeftUnconfirmed(uuid, s.Host.Host, generation) && s.isUnchanged()
	return s.WasChangedAlone() || !isConfirmed && !l.WasLeftLossless(uuid, s.Host.Host, generation)
}

// isUnchanged reports whether the host of an old primary has confirmed that the copy holds nothing that its last replica did not get.
func (s Instance) isUnchanged() bool {
	check := s.Guest.ImageCheck
	return s.Guest.NeverAlone && check != nil && check.IsUnchanged()
}

// WasChangedAlone reports whether the host of a copy has seen it run, or its images change, without a replica.
func (s Instance) WasChangedAlone() bool {
	wasModified := s.Guest.ImageCheck != nil && s.Guest.ImageCheck.Finding == ft.ImageModified
	return s.Guest.RanAlone || wasModified
}

// UniqueCopies returns the value for ft.View.UniqueCopies. v needs only its hosts.
func (c *Index) UniqueCopies(v *ft.View) (all map[string][]ft.UniqueCopy) {
	for _, s := range c.StaleCopies() {
		if !s.MayBeUnique(c.ledger) {
			continue
		}
		if all == nil {
			all = map[string][]ft.UniqueCopy{}
		}
		unique := ft.UniqueCopy{Host: s.Host.Host, Obstacle: s.whyNotSetAside(HostByName(v, s.Host.Host)), Name: s.Guest.Name}
		all[s.Guest.UUID] = append(all[s.Guest.UUID], unique)
	}
	return all
}

// HasUniqueCopy reports whether a host has a unique copy of a guest.
func HasUniqueCopy(v *ft.View, uuid string, host ft.HostID) bool {
	return slices.ContainsFunc(v.UniqueCopies[uuid], func(unique ft.UniqueCopy) bool { return unique.Host == host })
}

// RemedyFor tells an operator what to do about a copy that may hold unique writes.
func RemedyFor(unique ft.UniqueCopy) ft.Reason {
	return reasons.RescueAndDiscard.With(unique.Name, unique.Host)
}

// UndefineCommand returns the command that removes a domain from its host, and keeps its images. Without the flags, libvirt refuses a
// domain that has UEFI, saved memory, snapshots or checkpoints, and deletes the TPM state.
func UndefineCommand(g ft.Guest) string {
	command := reasons.UndefineCopy.With(g.Name).String()
	if g.State.Active() {
		return reasons.DestroyAndUndefineCopy.With(g.Name, command).String()
	}
	return command
}

// whyNotSetAside returns the value for ft.UniqueCopy.Obstacle. host is the host of the copy.
func (s Instance) whyNotSetAside(host *ft.Host) ft.Reason {
	check := s.Guest.ImageCheck
	switch {
	case check == nil, check.Finding == ft.ImagePending:
		return reasons.CopyUnchecked.With()
	case check.ForbidsRemoval():
		return reasons.CopyImagesMayBeInUse.With()
	case !check.OnlyImages:
		return reasons.CopyMayHaveMemory.With()
	case s.Metadata().TPM != "": // libvirt has one TPM state for each UUID, and the images may be sealed to this one.
		return reasons.CopyHasTPMState.With()
	case s.Metadata().LocalDiskFailure != "":
		return reasons.CopyDiskFailed.With()
	case host.Free.DiskGiB < s.Guest.Demand.DiskGiB:
		return reasons.NoSpaceBesideCopy.With()
	}
	return ft.Reason{}
}

// MayHaveOwnWrites reports whether a stale copy may have writes that no other copy has.
func (s Instance) MayHaveOwnWrites(l *ledger.Ledger) bool {
	if s.StoredState() == ft.FormerPrimary {
		return true
	}
	return l.WasPassedOver(s.Guest.UUID, s.Guest.Pair.Name, s.Generation())
}

// HasSnapshots reports whether a copy has libvirt snapshots.
func (s Instance) HasSnapshots() bool { return s.SnapshotNames() != "" }

// SnapshotNames lists the snapshots of an instance or, if libvirt does not know them, says how to list them. It returns an empty
// string if there are none.
func (s Instance) SnapshotNames() string {
	if points := s.Guest.LibvirtSnapshots; points != nil && points.Snapshots.Count > 0 {
		return points.Snapshots.String()
	}
	if check := s.Guest.ImageCheck; check != nil && check.WithSnapshots != "" {
		return reasons.ListCopySnapshots.With(check.WithSnapshots).String()
	}
	return ""
}

// DataGiB returns the amount of data in an instance's images. If the exact amount is unknown, it is rounded up to whole GiB.
func (s Instance) DataGiB() float64 { return cmp.Or(s.Guest.DataGiB, float64(s.Guest.CopyGiB)) }
