package livemigrate

import (
	"slices"

	"ftagent/internal/ft"
)

// A file on NFS or the like is usually the same on all hosts, and a migration would copy it onto itself. But each host may also have an
// export of its own there. So the destination says which files it has, too, and the others are copied.

// sharedWith returns the disks of a guest as they are for a destination, and the names of those that have turned out to be shared.
func sharedWith(disks []ft.DiskNeed, has ft.HostOffer) (all []ft.DiskNeed, shared []string) {
	all = slices.Clone(disks)
	for i, d := range all {
		if d.Inode != 0 && has.Inodes[d.Path] == d.Inode {
			all[i].Copy, shared = false, append(shared, d.Target)
		}
	}
	return all, shared
}

// notShared returns how much is copied although the guest's host has counted it as shared.
func notShared(disks []ft.DiskNeed, shared []string) (gib int64) {
	for _, d := range disks {
		if d.Inode != 0 && !slices.Contains(shared, d.Target) {
			gib += max(d.GiB, 1) // its size may not be known
		}
	}
	return gib
}
