//go:build libvirt_native

package native

import (
	"github.com/digitalocean/go-libvirt"
	lib "libvirt.org/go/libvirt"
)

// This file implements the native driver's calls that are needed only for guests that are shut off.

func (l *nativeLink) DomainHasManagedSaveImage(dom libvirt.Domain, flags uint32) (has int32, err error) {
	err = l.domain(dom, func(d *lib.Domain) error {
		saved, err := d.HasManagedSaveImage(flags)
		if saved {
			has = 1
		}
		return err
	})
	return has, err
}

func (l *nativeLink) DomainManagedSaveGetXMLDesc(dom libvirt.Domain, flags libvirt.DomainXMLFlags) (doc string, err error) {
	err = l.domain(dom, func(d *lib.Domain) (err error) {
		doc, err = d.ManagedSaveGetXMLDesc(lib.DomainSaveImageXMLFlags(flags))
		return err
	})
	return doc, err
}

func (l *nativeLink) DomainManagedSaveDefineXML(dom libvirt.Domain, doc libvirt.OptString, flags libvirt.DomainSaveRestoreFlags) error {
	return l.domain(dom, func(d *lib.Domain) error { return d.ManagedSaveDefineXML(doc[0], uint32(flags)) })
}

func (l *nativeLink) StorageVolGetInfoFlags(v libvirt.StorageVol, flags uint32) (kind int8, capacity, allocation uint64, err error) {
	err = l.volume(v, func(h *lib.StorageVol) error {
		info, err := h.GetInfoFlags(lib.StorageVolInfoFlags(flags))
		if err == nil {
			kind = int8(info.Type)
			capacity = info.Capacity
			allocation = info.Allocation
		}
		return err
	})
	return kind, capacity, allocation, err
}
