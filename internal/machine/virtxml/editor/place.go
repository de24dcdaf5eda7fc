package editor

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virtxml/diskxml"
	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/metadata"

	"libvirt.org/go/libvirtxml"
)

// A replica is the copy of a guest's disks on another host, where the images may have other paths. This file puts these paths
// into the guest's definition when the guest is to run on the replica's images.

// WithImagesOf changes the definition doc so that it boots from the images in localDoc, which is another definition of the same
// guest, normally that of its replica. It takes over the images' paths, formats and origins, and the file with the UEFI variables.
//
// The result names no backing chain for these images, unless the chain is encrypted. libvirt would impose a named chain
// whatever the image's header says, and a flat image would then show the base's data where it has zeros.
func (ed Editor) WithImagesOf(doc, localDoc string) (string, error) {
	local, err := domainxml.Read(localDoc)
	if err != nil {
		return "", err
	}
	shared, localIsSecondary := sharedDisksIn(local)
	localDisks := map[string]*libvirtxml.DomainDisk{}
	for i := range local.Devices.Disks {
		if x := &local.Devices.Disks[i]; x.Target != nil && x.Source != nil {
			localDisks[x.Target.Dev] = x
		}
	}
	doc, err = ed.EachDisk(doc, func(s diskxml.Storage, x *libvirtxml.DomainDisk) (bool, error) {
		if x.Target == nil || x.Source == nil || localDisks[x.Target.Dev] == nil {
			return false, nil
		}
		localDisk := localDisks[x.Target.Dev]
		switch {
		case diskxml.IsMedium(x):
			// Use the local medium only if it is ftagent's renamed copy of the guest's medium.
			return diskxml.IsCopyOf(s.File(localDisk), s.File(x)) && s.UseImage(x, localDisk), nil
		case slices.Contains(shared, x.Target.Dev): // A shared disk may have a backing chain, and only the running guest knows its current top image.
			return !localIsSecondary && !s.SameImage(x, localDisk) && s.UseImage(x, localDisk), nil
		}
		return s.UseImage(x, localDisk), nil
	})
	if err == nil && !isDiskless(local) {
		doc, err = withoutDiskless(doc)
	}
	if err != nil {
		return "", err
	}
	locations, err := ed.Locations(localDoc)
	if err != nil {
		return "", err
	}
	if doc, err = ed.withOrigins(doc, locations); err != nil {
		return "", err
	}
	return domainxml.WithNVRAM(doc, domainxml.NVRAMOf(local))
}

// isDiskless reports whether a definition's metadata says that its images are stale, because a local disk has failed.
func isDiskless(d *libvirtxml.Domain) bool {
	if d.Metadata == nil {
		return false
	}
	m, err := metadata.ParsePair(d.Metadata.XML)
	if err != nil || m.Metadata == nil {
		return false
	}
	return m.Metadata.Replication != nil && m.Metadata.Replication.LocalDiskFailure != ""
}

// withoutDiskless clears the Diskless flag in a definition's metadata. If the flag stayed, and the host failed between defining
// the guest and writing its own metadata, the guest would never be started from its new images.
func withoutDiskless(doc string) (string, error) {
	d, err := domainxml.Read(doc)
	if err != nil || !isDiskless(d) {
		return doc, err
	}
	m, _ := metadata.ParsePair(d.Metadata.XML) // isDiskless has already parsed it.
	m.Metadata.Replication.LocalDiskFailure = ""
	element, err := metadata.FormatPairOf(d.UUID, *m.Metadata, m.Newer)
	if err != nil {
		return "", err
	}
	if d.Metadata.XML, err = metadata.WithPair(d.Metadata, element); err != nil {
		return "", err
	}
	return domainxml.Marshal(d, doc)
}

// sharedDisksIn returns the disks that a definition's metadata says are on shared storage, and whether it is a secondary's.
func sharedDisksIn(d *libvirtxml.Domain) (shared []string, secondary bool) {
	if d.Metadata == nil {
		return nil, false
	}
	m, err := metadata.ParsePair(d.Metadata.XML)
	if err != nil || m.Metadata == nil || m.Metadata.Replication == nil {
		return nil, false
	}
	return m.Metadata.Replication.Shared, m.Metadata.Role == ft.RoleSecondary
}

// EachDisk calls change for each disk of a definition, and returns the resulting XML. change reports whether it has modified
// the disk. If no disk was modified, doc is returned unchanged.
func (ed Editor) EachDisk(doc string, change func(diskxml.Storage, *libvirtxml.DomainDisk) (bool, error)) (string, error) {
	d, err := domainxml.Read(doc)
	if err != nil {
		return "", err
	}
	s := ed.storage()
	changed := false
	for i := range d.Devices.Disks {
		diskChanged, err := change(s, &d.Devices.Disks[i])
		if err != nil {
			return "", err
		}
		changed = changed || diskChanged
	}
	if !changed {
		return doc, nil
	}
	return domainxml.Marshal(d, doc)
}
