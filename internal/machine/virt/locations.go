package virt

import (
	"context"
	"errors"
	"path"
	"slices"

	"libvirt.org/go/libvirtxml"

	"ftagent/internal/ft"
)

// The images of a guest may have other paths on the host of its replica. This file describes where a definition has its
// images and where this host could have them, and gives a definition other paths. Package imagepath chooses those paths.

// ImagePools returns this host's active storage pools, sorted by name. If one pool hangs, it returns the last known pools.
func (c *Client) ImagePools(ctx context.Context) ([]ft.ImagePool, error) {
	_, err := c.readPools(ctx)
	c.mu.Lock()
	storage := c.pools
	c.mu.Unlock()
	if storage.poolDirs == nil {
		return nil, errors.Join(errors.New("the storage pools are not known. Is virtstoraged running?"), err)
	}
	pools := slices.Clone(storage.imagePools)
	for i, pool := range pools {
		anyFile := path.Join(pool.Dir, "image")
		// A pool of the type "dir" may be on NFS, or below the directory of a shared pool.
		isDeclared := pool.Shared || storage.isSharedPath(anyFile)
		pools[i].Shared = isDeclared || c.onClusterFS(ctx, anyFile) || c.isNetworkMount(ctx, pool.Dir)
	}
	return pools, nil
}

// poolKind returns the kind of a storage pool of one of libvirt's types.
func poolKind(poolType string) ft.PoolKind {
	switch poolType {
	case "dir", "fs":
		return ft.PoolOfFiles
	case "logical":
		return ft.PoolOfVolumes
	}
	return ft.PoolOfOther
}

// Locations returns where the writable disks of a definition are on this host. It omits disks that have no path.
func (c *Client) Locations(doc string) ([]ft.DiskLocation, error) {
	d, err := readDomain(doc)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	storage := c.pools
	c.mu.Unlock()
	origins := originsIn(d)
	var all []ft.DiskLocation
	for _, disk := range hardDisks(d) {
		if image := storage.file(disk); image != "" && !isMedium(disk) {
			pool := ft.PoolContaining(storage.imagePools, image)
			all = append(all, ft.DiskLocation{Target: disk.Target.Dev, Path: image, Pool: pool, Format: formatOf(disk), Origin: origins[image]})
		}
	}
	return all, nil
}

// WithLocations returns a definition in which the given disks have the paths, formats and origins of their locations. It
// returns doc unchanged if they already do.
func (c *Client) WithLocations(doc string, disks []ft.DiskLocation) (string, error) {
	if len(disks) == 0 {
		return doc, nil
	}
	doc, err := c.eachDisk(doc, func(s storageInfo, x *libvirtxml.DomainDisk) (bool, error) {
		if x.Target == nil || x.Source == nil || isMedium(x) {
			return false, nil
		}
		location, found := ft.LocationOf(disks, x.Target.Dev)
		if !found {
			return false, nil
		}
		isMoved := s.file(x) != location.Path
		if isMoved {
			x.Source = sourceAt(x.Source, location.Path)
		}
		isConverted := location.Format != "" && setFormat(x, location.Format)
		return isMoved || isConverted, nil
	})
	if err != nil {
		return "", err
	}
	return c.withOrigins(doc, disks)
}

// sourceAt returns a disk's source with another path. The encryption and the security labels stay.
func sourceAt(old *libvirtxml.DomainDiskSource, image string) *libvirtxml.DomainDiskSource {
	var labels []libvirtxml.DomainDeviceSecLabel
	switch {
	case old.File != nil:
		labels = old.File.SecLabel
	case old.Block != nil:
		labels = old.Block.SecLabel
	case old.Volume != nil:
		labels = old.Volume.SecLabel
	}
	source := &libvirtxml.DomainDiskSource{Encryption: old.Encryption}
	if ft.IsDevicePath(image) {
		source.Block = &libvirtxml.DomainDiskSourceBlock{Dev: image, SecLabel: labels}
	} else {
		source.File = &libvirtxml.DomainDiskSourceFile{File: image, SecLabel: labels}
	}
	return source
}

// setFormat sets the format of a disk's image, and reports whether it has changed.
func setFormat(x *libvirtxml.DomainDisk, format string) bool {
	if formatOf(x) == format {
		return false
	}
	if x.Driver == nil {
		x.Driver = &libvirtxml.DomainDiskDriver{Name: "qemu"}
	}
	x.Driver.Type = format
	return true
}

// otherGuests returns all guests except uuid, including those that were defined a moment ago.
func (c *Client) otherGuests(ctx context.Context, uuid string) (others []*cachedGuest, err error) {
	k, all, err := c.list(ctx)
	if err != nil {
		return nil, err
	}
	if _, err := c.describe(ctx, k, all, func(*cachedGuest) bool { return false }); err != nil { // This updates the cache.
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for other, cached := range c.cache {
		if other != uuid {
			others = append(others, cached)
		}
	}
	return others, nil
}

// mirroredImages returns the images of an instance of a protected guest, without those on shared storage.
func (s storageInfo) mirroredImages(dom domain) (all []ft.DiskImage) {
	for _, disk := range dom.disks {
		if image := s.fileOf(disk); image != "" && !slices.Contains(dom.pairXML.pair.Replication.Shared, disk.target) {
			all = append(all, ft.DiskImage{Disk: disk.target, Path: image})
		}
	}
	return all
}

// locationsToCopy returns the locations, with their sizes, of those of a guest's disks that a replica would have.
func (c *Client) locationsToCopy(cached *cachedGuest, needs []ft.DiskNeed) (copied []ft.DiskLocation, err error) {
	all, err := c.Locations(cached.xml)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, need := range needs {
		if location, found := ft.LocationOf(all, need.Target); found && need.Copy && need.Inode == 0 {
			location.Bytes = cached.sizes[need.Target].size
			copied = append(copied, location)
		}
	}
	return copied, err
}
