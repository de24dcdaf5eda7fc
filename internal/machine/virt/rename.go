package virt

import (
	"cmp"
	"context"

	"github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"
)

// Rename gives a guest that is shut off another name (virDomainRename). The guest keeps its UEFI variables.
func (c *Client) Rename(ctx context.Context, uuid, name string) error {
	doc, err := c.DomainXML(ctx, uuid)
	if err != nil {
		return err
	}
	d, err := readDomain(doc)
	if err == nil && nameNVRAM(d) {
		if doc, err = marshal(d, doc); err == nil {
			err = c.Define(ctx, doc)
		}
	}
	if err != nil {
		return err
	}
	defer c.recordChange(uuid)
	return c.onGuest(ctx, uuid, "rename", c.o.CallTimeout, func(lv link, dom libvirt.Domain) error {
		_, err := lv.DomainRename(dom, libvirt.OptString{name}, 0)
		return err
	})
}

// withNameOf returns doc with the name in another definition of the same guest. libvirt refuses to define a guest under a name that
// it had before a rename.
func withNameOf(doc, current string) (string, error) {
	named, err := readDomain(current)
	if err != nil {
		return "", err
	}
	d, err := readDomain(doc)
	if err != nil || d.Name == named.Name {
		return doc, err
	}
	nameNVRAM(d)
	d.Name = named.Name
	return marshal(d, doc)
}

// nameNVRAM puts the path of a guest's UEFI variables into a definition that leaves it to libvirt, and reports whether it has done
// so. libvirt derives such a path from the guest's name at each start, so a renamed guest would get empty variables.
func nameNVRAM(d *libvirtxml.Domain) bool {
	if !leavesNVRAMToLibvirt(d) {
		return false
	}
	file := nvramOf(d)
	d.OS.NVRam = cmp.Or(d.OS.NVRam, &libvirtxml.DomainNVRam{})
	d.OS.NVRam.NVRam = file
	return true
}
