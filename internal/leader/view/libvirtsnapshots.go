package view

import (
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/reported"
)

// This file deals with data that exists on only one host, and so does not move with a guest: kept images,
// libvirt snapshots and checkpoints, and media in CD drives. None of this concerns the restore points on an archive.

// keptImagesAlarms returns an alarm for the unused images that a host has kept, or nil if there are none.
func keptImagesAlarms(host ft.HostID, images []string) []ft.Alarm {
	if len(images) == 0 {
		return nil
	}
	message := reasons.UnusedImages.With(host, strings.Join(images, ", ")).String()
	return []ft.Alarm{{Code: ft.AlarmKeptImage, Host: host, Text: message}}
}

// libvirtSnapshotsOf collects the libvirt snapshots and checkpoints of a guest from all hosts. own has those on the guest's own
// host. others has those on each other host that has a copy of the guest, such as a replica. primary is nil if the guest is not
// running. Its own host is then the one whose metadata has the primary role.
func libvirtSnapshotsOf(all []reported.Instance, primary *reported.Instance) (own *ft.LibvirtSnapshots, others map[ft.HostID]*ft.LibvirtSnapshots) {
	for _, s := range all {
		switch points := s.Guest.LibvirtSnapshots; {
		case points == nil:
		case isOnOwnHost(s, primary):
			own = points
		default:
			if others == nil {
				others = map[ft.HostID]*ft.LibvirtSnapshots{}
			}
			elsewhere := *points
			elsewhere.OldGuest = s.StoredState() == ft.FormerPrimary
			others[s.Host.Host] = &elsewhere
		}
	}
	return own, others
}

// hasFailingDisk returns the value of ft.PairProtection.DiskFails. primary is nil if the guest is not running.
func hasFailingDisk(record ft.FailoverRecord, primary *reported.Instance) bool {
	if primary != nil && primary.Guest.Health != nil && primary.Guest.Health.LocalDiskError != "" {
		return true
	}
	return record.Diskless
}

// isOnOwnHost reports whether an instance is on the guest's own host. primary is nil if the guest is not running.
func isOnOwnHost(instance reported.Instance, primary *reported.Instance) bool {
	if primary != nil {
		return instance.Host.Host == primary.Host.Host
	}
	return instance.Guest.Pair.Role == ft.RolePrimary
}

// emptyDrives returns the guest's drives that have a medium on the primary but none on the secondary.
func emptyDrives(primary, secondary *reported.Instance) (empty []string) {
	if primary == nil || secondary == nil {
		return nil
	}
	// Loaded names the CD and floppy drives that have a medium.
	for _, drive := range primary.Guest.LoadedDrives {
		if !slices.Contains(secondary.Guest.LoadedDrives, drive) {
			empty = append(empty, drive)
		}
	}
	return empty
}
