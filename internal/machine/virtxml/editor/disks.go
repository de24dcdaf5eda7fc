package editor

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virtxml/diskxml"
	"ftagent/internal/machine/virtxml/domainxml"

	"libvirt.org/go/libvirtxml"
)

// Disks returns the target names and images of the disks in a definition, except for drives and read-only disks (see Media).
func (ed Editor) Disks(doc string) (all []ft.DiskSpec, err error) {
	_, err = ed.EachDisk(doc, func(s diskxml.Storage, x *libvirtxml.DomainDisk) (bool, error) {
		if x.Target != nil && !diskxml.IsMedium(x) {
			all = append(all, ft.DiskSpec{Target: x.Target.Dev, Image: s.File(x)})
		}
		return false, nil
	})
	return all, err
}

// WithoutDisks returns a definition without the disks that have the given target names, and the disks that it has removed.
// Disks on shared storage are never removed.
func (ed Editor) WithoutDisks(doc string, targets []string) (result string, removed []ft.DiskSpec, err error) {
	if len(targets) == 0 {
		return doc, nil, nil
	}
	d, err := domainxml.Read(doc)
	if err != nil {
		return "", nil, err
	}
	storage := ed.storage()
	d.Devices.Disks = slices.DeleteFunc(d.Devices.Disks, func(x libvirtxml.DomainDisk) bool {
		if x.Target == nil || !slices.Contains(targets, x.Target.Dev) || storage.IsShared(&x) {
			return false
		}
		removed = append(removed, ft.DiskSpec{Target: x.Target.Dev, Image: storage.File(&x)})
		return true
	})
	if len(removed) == 0 {
		return doc, nil, nil
	}
	result, err = domainxml.Marshal(d, doc)
	return result, removed, err
}

// Flattened returns a definition in which each disk with an encrypted backing file is one encrypted image.
func (ed Editor) Flattened(doc string) (string, error) {
	return ed.EachDisk(doc, func(_ diskxml.Storage, x *libvirtxml.DomainDisk) (bool, error) {
		if diskxml.IsMedium(x) || x.Source == nil || diskxml.EncryptedChain(x) == nil {
			return false, nil
		}
		diskxml.SetEncryption(x, diskxml.EncryptionOf(x))
		x.BackingStore = nil
		return true, nil
	})
}
