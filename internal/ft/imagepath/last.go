package imagepath

import (
	"path"
	"slices"

	"ftagent/internal/ft"
)

// A guest that returns to a host gets the images that it last had there. An administrator may have moved a disk to a pool that only
// this host has, so the disk's path on the guest's current host says nothing about that place.

// lastPath returns the path from which a disk last ran on this host, if its pool can still hold the disk.
func (c *chooser) lastPath(disk ft.DiskLocation) (image string, found bool) {
	last, found := c.lastImage(disk)
	if !found {
		return "", false
	}
	pool := c.poolAt(path.Dir(last.Path))
	if pool == nil || pool.Shared {
		return "", false
	}
	becomesVolume := ft.IsDevicePath(last.Path) && !ft.IsDevicePath(disk.Path)
	if becomesVolume && !fitsExtents(disk) {
		return "", false
	}
	return last.Path, true
}

// lastImage returns the entry of Request.Last for a disk. The origin identifies a disk even if it has got another target name. But
// virsh blockcopy gives a disk a new origin on one host only, and then the target name has to do.
func (c *chooser) lastImage(disk ft.DiskLocation) (ft.LastImage, bool) {
	i := slices.IndexFunc(c.Last, func(last ft.LastImage) bool { return last.OriginalPath() == disk.OriginalPath() })
	if i < 0 {
		i = slices.IndexFunc(c.Last, func(last ft.LastImage) bool { return last.Target == disk.Target && !c.hasDiskFrom(last.OriginalPath()) })
	}
	if i < 0 {
		return ft.LastImage{}, false
	}
	return c.Last[i], true
}

// hasDiskFrom reports whether one of the guest's disks has the given original path.
func (c *chooser) hasDiskFrom(original string) bool {
	return slices.ContainsFunc(c.Disks, func(disk ft.DiskLocation) bool { return disk.OriginalPath() == original })
}

// formatAt returns the format of a disk's image at a path. An image that an administrator has converted on this host gets its
// format back together with its path.
func (c *chooser) formatAt(image string, disk ft.DiskLocation) string {
	last, found := c.lastImage(disk)
	switch {
	case !found, image == disk.Path:
	case image == last.Path, ft.IsDevicePath(image) && ft.IsDevicePath(last.Path):
		return last.Format
	}
	return disk.Format
}
