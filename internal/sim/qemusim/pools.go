package qemusim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	"ftagent/internal/ft"
)

// This file simulates libvirt's storage pools, and the paths that a definition gives to its disks. As with libvirt, an image
// can be found, created or deleted only in the directory of an active pool.

// DefaultDir is the directory of the default pool on a host whose Pools have not been changed.
const DefaultDir = "/images"

// GuestDir returns the directory in which the host's administrator creates images, which is that of its first pool.
func (h *Host) GuestDir() string { return h.Pools[0].Dir }

// ImagePools returns the host's active pools.
func (h *Host) ImagePools(ctx context.Context) (pools []ft.ImagePool, err error) {
	err = h.files(ctx, func() { pools = slices.Clone(h.ActivePools()) })
	return pools, err
}

// ActivePools returns the pools that the host has not lost. The world must be locked.
func (h *Host) ActivePools() []ft.ImagePool {
	if h.lacks == Pool {
		return nil
	}
	return h.Pools
}

// poolOf returns the pool whose directory has an image. The world must be locked.
func (h *Host) poolOf(image string) (ft.ImagePool, error) {
	for _, pool := range h.ActivePools() {
		if pool.Dir == path.Dir(image) {
			return pool, nil
		}
	}
	return ft.ImagePool{}, fmt.Errorf("no storage pool of this host has the directory %s; define one there", path.Dir(image))
}

// checkCanCreate fails if an image of this format cannot be created at a path. The world must be locked.
func (h *Host) checkCanCreate(image, format string) error {
	pool, err := h.poolOf(image)
	switch {
	case err != nil:
		return err
	case pool.Shared:
		return fmt.Errorf("%s is on shared storage, where ftagent does not create images", image)
	case pool.Kind == ft.PoolOfVolumes && format != "raw":
		return fmt.Errorf("the volume %s cannot have the format %s", image, format)
	}
	return nil
}

// checkUnlocked fails if QEMU could not lock the images of a definition, because two of its disks have the same image or
// another process has one of them open. The world must be locked.
func (h *Host) checkUnlocked(def *Definition) error {
	var open []string
	for _, other := range h.domains {
		if other.Live != nil && other.Live.UUID != def.UUID {
			for _, disk := range other.Live.Disks {
				open = append(open, disk.Image)
			}
		}
	}
	for _, disk := range def.Disks {
		if slices.Contains(open, disk.Image) {
			return errors.New(`Failed to get "write" lock. Is another process using the image [` + disk.Image + "]?") // QEMU's message
		}
		open = append(open, disk.Image)
	}
	return nil
}

// Locations returns where the local disks of a definition are.
func (h *Host) Locations(doc string) ([]ft.DiskLocation, error) {
	d, err := Read(doc)
	return h.LocationsOf(&d), err
}

// LocationsOf is like Locations, for a parsed definition.
func (h *Host) LocationsOf(d *Definition) (all []ft.DiskLocation) {
	for _, disk := range d.Disks {
		pool := ft.PoolContaining(h.Pools, disk.Image)
		all = append(all, ft.DiskLocation{Target: disk.Target, Path: disk.Image, Pool: pool, Format: disk.Format, Origin: d.Origins[disk.Image]})
	}
	return all
}

// WithLocations returns a definition in which the given disks have other paths, formats and origins.
func (*Host) WithLocations(doc string, disks []ft.DiskLocation) (string, error) {
	if len(disks) == 0 {
		return doc, nil
	}
	d, err := Read(doc)
	for i, disk := range d.Disks {
		if location, found := ft.LocationOf(disks, disk.Target); found {
			d.Disks[i].Image = location.Path
			d.Disks[i].Format = cmp.Or(location.Format, disk.Format)
			d.setOrigin(location.Path, location.Origin)
		}
	}
	return d.Doc(), err
}

// setOrigin records the origin of an image, and drops the records of images that the definition no longer has.
func (d *Definition) setOrigin(image string, origin ft.DiskOrigin) {
	origins := map[string]ft.DiskOrigin{}
	maps.Copy(origins, d.Origins)
	origins[image] = origin
	maps.DeleteFunc(origins, func(image string, origin ft.DiskOrigin) bool {
		return origin.Path == "" || !slices.ContainsFunc(d.Disks, func(disk ft.DiskSpec) bool { return disk.Image == image })
	})
	d.Origins = origins
}

// In returns the guest with all of its local images in a directory.
func (d Definition) In(dir string) Definition {
	d.Disks = slices.Clone(d.Disks)
	for i, disk := range d.Disks {
		d.Disks[i].Image = path.Join(dir, path.Base(disk.Image))
	}
	return d
}

// images returns the images of the local disks, for ft.Guest.
func (d *Definition) images() (all []ft.DiskImage) {
	for _, disk := range d.Disks {
		all = append(all, ft.DiskImage{Disk: disk.Target, Path: disk.Image})
	}
	return all
}
