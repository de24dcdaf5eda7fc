package hardware

import (
	"cmp"
	"maps"
	"path"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virtxml/diskxml"
	"ftagent/internal/machine/virtxml/editor"

	"libvirt.org/go/libvirtxml"
)

// useLocalPaths gives the disks in a restore point the paths that they have, or had, on the host of the guest. A restore point
// is read from a replica, so it names the paths on that replica's host. With those, a rollback would not notice that a disk was
// renamed or replaced, and could overwrite an unrelated image.
func useLocalPaths(s diskxml.Storage, point, guest *libvirtxml.Domain) {
	pointOrigins := editor.OriginsIn(point)
	guestOrigins := editor.OriginsIn(guest)
	for _, disk := range diskxml.HardDisks(point) {
		image := s.File(disk)
		original := cmp.Or(pointOrigins[image].Path, image)
		if disk.Source != nil && disk.Source.Volume != nil {
			original = cmp.Or(originOfVolume(disk.Source.Volume, pointOrigins, guestOrigins), original)
		}
		if original == "" {
			continue
		}
		if local := localPath(s, original, guest, guestOrigins); local != image {
			disk.Source = diskxml.SourceAt(disk.Source, local)
		}
	}
}

// originOfVolume returns the original path of a disk that a restore point names by its pool and volume. This host may have that
// pool in another directory, or not at all. The result is empty unless exactly one record fits.
func originOfVolume(volume *libvirtxml.DomainDiskSourceVolume, pointOrigins, guestOrigins map[string]ft.DiskOrigin) string {
	var candidates []string
	for image, origin := range pointOrigins { // The restore point was taken on a host where the disk had another path.
		if path.Base(image) == volume.Volume && origin.Pool == volume.Pool {
			candidates = append(candidates, origin.Path)
		}
	}
	for _, origin := range guestOrigins { // The disk has another path on this host.
		if path.Base(origin.Path) == volume.Volume && origin.Pool == volume.Pool {
			candidates = append(candidates, origin.Path)
		}
	}
	slices.Sort(candidates)
	if candidates = slices.Compact(candidates); len(candidates) != 1 {
		return ""
	}
	return candidates[0]
}

// localPath returns the path that a disk with the given original path has on a guest's host. For a disk that the guest no
// longer has, it assumes the directory in which the host keeps other disks of the same origin. It never returns the path of
// another of the guest's disks, which the rollback would then overwrite, and returns an empty string if no other path is left.
func localPath(s diskxml.Storage, original string, guest *libvirtxml.Domain, origins map[string]ft.DiskOrigin) string {
	isInUse := map[string]bool{}
	for _, disk := range diskxml.HardDisks(guest) {
		image := s.File(disk)
		if cmp.Or(origins[image].Path, image) == original {
			return image
		}
		isInUse[image] = true
	}
	images := slices.Sorted(maps.Keys(origins))
	for _, image := range images {
		if origins[image].Path == original { // A snapshot has turned the image into a backing file.
			return image
		}
	}
	for _, image := range images {
		guess := path.Join(path.Dir(image), path.Base(original))
		if path.Dir(origins[image].Path) == path.Dir(original) && !isInUse[guess] {
			return guess
		}
	}
	if isInUse[original] {
		return ""
	}
	return original
}
