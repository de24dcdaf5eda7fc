package leader

import (
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/ft"
)

// This file has helpers for the status. They report data that exists on only one host, and so does not move with a guest: kept
// images, libvirt snapshots and checkpoints, and media in CD drives. None of this concerns the restore points on an archive.

// keptImagesAlarms returns an alarm for the images that a host kept when it removed their replicas, or nil if there are none.
// The host accepts no new replica of such a guest until the operator has renamed or deleted the images.
func keptImagesAlarms(host ft.HostID, images []string) []ft.Alarm {
	if len(images) == 0 {
		return nil
	}
	text := fmt.Sprintf("%s has kept images of removed replicas, because they have snapshots or were not mirrored: %s; rename them, or delete them and lose that data", host, strings.Join(images, ", "))
	return []ft.Alarm{{Code: ft.AlarmKeptImage, Host: host, Text: text}}
}

// libvirtSnapshotsOf collects the libvirt snapshots and checkpoints of a guest from all hosts. own has those on the guest's own
// host. others has those on each other host that has a copy of the guest, such as a replica. primary is nil if the guest is not
// running. Its own host is then the one whose metadata has the primary role.
func libvirtSnapshotsOf(all []reportedInstance, primary *reportedInstance) (own *ft.LibvirtSnapshots, others map[ft.HostID]*ft.LibvirtSnapshots) {
	for _, s := range all {
		switch points := s.guest.LibvirtSnapshots; {
		case points == nil:
		case isOnOwnHost(s, primary):
			own = points
		default:
			if others == nil {
				others = map[ft.HostID]*ft.LibvirtSnapshots{}
			}
			elsewhere := *points
			elsewhere.OldGuest = s.storedState() == ft.FormerPrimary
			others[s.host.Host] = &elsewhere
		}
	}
	return own, others
}

// isOnOwnHost reports whether an instance is on the guest's own host. primary is nil if the guest is not running.
func isOnOwnHost(instance reportedInstance, primary *reportedInstance) bool {
	if primary != nil {
		return instance.host.Host == primary.host.Host
	}
	return instance.guest.Pair.Role == ft.RolePrimary
}

// emptyDrives returns the guest's drives that have a medium on the primary but none on the secondary.
func emptyDrives(primary, secondary *reportedInstance) (empty []string) {
	if primary == nil || secondary == nil {
		return nil
	}
	// Loaded names the CD and floppy drives that have a medium.
	for _, drive := range primary.guest.LoadedDrives {
		if !slices.Contains(secondary.guest.LoadedDrives, drive) {
			empty = append(empty, drive)
		}
	}
	return empty
}
