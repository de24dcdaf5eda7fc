package virt

import (
	"context"

	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virtxml/domainxml"

	"github.com/digitalocean/go-libvirt"
)

// Rename gives a guest that is shut off another name (virDomainRename). The guest keeps its UEFI variables.
func (c *Client) Rename(ctx context.Context, uuid, name string) error {
	doc, err := c.DomainXML(ctx, uuid)
	if err != nil {
		return err
	}
	d, err := domainxml.Read(doc)
	if err == nil && domainxml.NameNVRAM(d) {
		if doc, err = domainxml.Marshal(d, doc); err == nil {
			err = c.Define(ctx, doc)
		}
	}
	if err != nil {
		return err
	}
	defer c.RecordChange(uuid)
	return c.daemon.OnGuest(ctx, uuid, "rename", c.daemon.CallTimeout(), func(lv driver.Link, dom libvirt.Domain) error {
		_, err := lv.DomainRename(dom, libvirt.OptString{name}, 0)
		return err
	})
}
