package editor

import (
	"ftagent/internal/ft"
	"ftagent/internal/machine/virtxml/diskxml"
	"ftagent/internal/machine/virtxml/domainxml"

	"libvirt.org/go/libvirtxml"
)

// The images of a guest may have other paths on the host of its replica. This file describes where a definition has its
// images, and gives a definition other paths. Package imagepath chooses those paths.

// Locations returns where the writable disks of a definition are on this host. It omits disks that have no path.
func (ed Editor) Locations(doc string) ([]ft.DiskLocation, error) {
	d, err := domainxml.Read(doc)
	if err != nil {
		return nil, err
	}
	storage := ed.storage()
	origins := OriginsIn(d)
	var all []ft.DiskLocation
	for _, disk := range diskxml.HardDisks(d) {
		if image := storage.File(disk); image != "" && !diskxml.IsMedium(disk) {
			pool := ft.PoolContaining(storage.ImagePools, image)
			all = append(all, ft.DiskLocation{Target: disk.Target.Dev, Path: image, Pool: pool, Format: diskxml.Format(disk), Origin: origins[image]})
		}
	}
	return all, nil
}

// WithLocations returns a definition in which the given disks have the paths, formats and origins of their locations. It
// returns doc unchanged if they already do.
func (ed Editor) WithLocations(doc string, disks []ft.DiskLocation) (string, error) {
	if len(disks) == 0 {
		return doc, nil
	}
	doc, err := ed.EachDisk(doc, func(s diskxml.Storage, x *libvirtxml.DomainDisk) (bool, error) {
		if x.Target == nil || x.Source == nil || diskxml.IsMedium(x) {
			return false, nil
		}
		location, found := ft.LocationOf(disks, x.Target.Dev)
		if !found {
			return false, nil
		}
		isMoved := s.File(x) != location.Path
		if isMoved {
			x.Source = diskxml.SourceAt(x.Source, location.Path)
		}
		isConverted := location.Format != "" && diskxml.SetFormat(x, location.Format)
		return isMoved || isConverted, nil
	})
	if err != nil {
		return "", err
	}
	return ed.withOrigins(doc, disks)
}
