//go:build libvirt_native

package native

import (
	"errors"

	"github.com/digitalocean/go-libvirt"
	lib "libvirt.org/go/libvirt"
)

func (l *nativeLink) DomainListAllSnapshots(dom libvirt.Domain, _ int32, flags uint32) (all []libvirt.DomainSnapshot, n int32, err error) {
	err = l.domain(dom, func(d *lib.Domain) error {
		list, err := d.ListAllSnapshots(lib.DomainSnapshotListFlags(flags))
		for i := range list {
			name, e := list[i].GetName()
			all, err = append(all, libvirt.DomainSnapshot{Name: name, Dom: dom}), errors.Join(err, e)
			_ = list[i].Free() // only frees memory
		}
		return err
	})
	return all, int32(len(all)), err
}

func (l *nativeLink) DomainListAllCheckpoints(dom libvirt.Domain, _ int32, flags uint32) (all []libvirt.DomainCheckpoint, n int32, err error) {
	err = l.domain(dom, func(d *lib.Domain) error {
		list, err := d.ListAllCheckpoints(lib.DomainCheckpointListFlags(flags))
		for i := range list {
			name, e := list[i].GetName()
			all, err = append(all, libvirt.DomainCheckpoint{Name: name, Dom: dom}), errors.Join(err, e)
			_ = list[i].Free() // only frees memory
		}
		return err
	})
	return all, int32(len(all)), err
}

func (l *nativeLink) DomainSnapshotGetXMLDesc(snapshot libvirt.DomainSnapshot, flags uint32) (doc string, err error) {
	err = l.domain(snapshot.Dom, func(d *lib.Domain) error {
		s, err := d.SnapshotLookupByName(snapshot.Name, 0)
		if err != nil {
			return err
		}
		defer func() { _ = s.Free() }() // only frees memory
		doc, err = s.GetXMLDesc(lib.DomainSnapshotXMLFlags(flags))
		return err
	})
	return doc, err
}
