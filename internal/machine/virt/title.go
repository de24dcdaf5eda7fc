package virt

import (
	"context"

	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virtxml/domainxml"

	"github.com/digitalocean/go-libvirt"
)

// Retitle sets the live title of a running guest to the title in the definition doc.
func (c *Client) Retitle(ctx context.Context, uuid, doc string) error {
	d, err := domainxml.Read(doc)
	if err != nil {
		return err
	}
	// Errors describe this request as "title of" followed by the guest.
	return c.daemon.OnGuest(ctx, uuid, "title of", c.daemon.CallTimeout(), func(lv driver.Link, dom libvirt.Domain) error {
		if active, err := lv.DomainIsActive(dom); err != nil || active == 0 {
			return err
		}
		return lv.DomainSetMetadata(dom, int32(libvirt.DomainMetadataTitle), driver.Optional(d.Title), nil, nil, libvirt.DomainAffectLive)
	})
}
