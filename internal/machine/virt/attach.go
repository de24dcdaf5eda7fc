package virt

import (
	"context"

	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virtxml/secondary"

	"github.com/digitalocean/go-libvirt"
)

// startWithDisks starts a defined guest in the paused state, with additional disks (virDomainCreateXML). The persistent definition
// does not change.
func (c *Client) startWithDisks(ctx context.Context, uuid string, disks []string) error {
	doc, err := c.DomainXML(ctx, uuid)
	if err == nil {
		doc, err = secondary.WithDisks(doc, disks)
	}
	if err != nil {
		return err
	}
	return c.daemon.OnGuest(ctx, uuid, "start", daemon.StartTimeout, func(lv driver.Link, _ libvirt.Domain) error {
		_, err := lv.DomainCreateXML(doc, libvirt.DomainStartPaused)
		return err
	})
}
