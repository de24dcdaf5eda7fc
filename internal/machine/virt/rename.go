package virt

import (
	"context"

	"github.com/digitalocean/go-libvirt"
)

// Rename gives a guest that is shut off another name (virDomainRename).
func (c *Client) Rename(ctx context.Context, uuid, name string) error {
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
	d.Name = named.Name
	return marshal(d, doc)
}
