package livemigrate

import (
	"context"
	"errors"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// The destination chooses the paths of a replica's images, which may differ from the guest's. The checks for existing files
// and for free space must use the destination's paths, so this file replaces the source's paths in what a guest needs.

// ImagePlanner returns where this host would put the images of an order's new secondary. disks says where the guest has its own.
type ImagePlanner func(ctx context.Context, order ft.Order, disks []ft.DiskLocation) ([]ft.DiskLocation, error)

// withLocalPaths returns the needs of a request with the paths that the disks would have on this host, and a check that reports
// each path. The source's paths stay if the request has no locations. Disks whose paths are unknown are left out.
func (d *Destination) withLocalPaths(ctx context.Context, r wire.ReservationRequest) (ft.GuestNeeds, []ft.Check) {
	needs := *r.Needs
	if len(needs.Locations) == 0 || d.o.PlanImages == nil {
		return needs, nil
	}
	c := &checks{host: d.o.Host}
	placed, err := d.o.PlanImages(ctx, r.Order, needs.Locations)
	refusal, isRefused := errors.AsType[*ft.Refusal](err)
	switch {
	case isRefused:
		c.fail(refusal.Code, "%s", refusal.Detail)
	case err != nil:
		c.warn(ft.RefusedDisk, "the paths of the replica's images are not known: %v", err)
	}
	needs.Disks = slices.Clone(needs.Disks)
	for i, disk := range needs.Locations {
		var local ft.DiskLocation
		if err == nil {
			local = placed[i]
			image := ft.NewReplicaImage(d.o.Host, ft.DiskImage{Disk: disk.Target, Path: local.Path}, disk.Path)
			image.Unused = local.Unused
			c.list = append(c.list, ft.Check{Code: ft.RefusedDisk, Result: ft.CheckOK, Host: d.o.Host, Text: image.Planned(), Image: &image})
		}
		needs.Disks = withDiskAt(needs.Disks, disk, local.Path)
	}
	return needs, c.list
}

// withDiskAt returns the list of needed disks in which one disk has the given path. The disk is left out if the path is empty,
// or is that of a block device, which the agent cannot see.
func withDiskAt(needs []ft.DiskNeed, disk ft.DiskLocation, image string) []ft.DiskNeed {
	i := slices.IndexFunc(needs, func(need ft.DiskNeed) bool { return need.Target == disk.Target })
	isFile := image != "" && !ft.IsDevicePath(image)
	switch {
	case i >= 0 && isFile:
		needs[i].Path = image
		needs[i].Pool = ""
	case i >= 0:
		return slices.Delete(needs, i, i+1)
	case isFile && ft.IsDevicePath(disk.Path): // The source does not list its block devices.
		return append(needs, ft.DiskNeed{Target: disk.Target, Path: image, Copy: true, GiB: ft.MiB(disk.Bytes >> 20).WholeGiB()})
	}
	return needs
}
