package virt

import (
	"context"

	"ftagent/internal/machine/qmp"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virtxml/domainxml"

	"github.com/digitalocean/go-libvirt"
)

// Reset resets a guest as its reset button would. The QEMU process keeps running.
func (c *Client) Reset(ctx context.Context, uuid string) error {
	doc, err := c.RunningXML(ctx, uuid)
	if err == nil {
		err = domainxml.CheckResettable(doc)
	}
	if err != nil {
		return err
	}
	m, err := c.OpenMonitor(ctx, uuid)
	if err != nil {
		return err
	}
	defer m.Close()
	return qmp.On(m).SystemReset(ctx)
}

// Reboot asks a running guest to reboot, through its guest agent or ACPI (virDomainReboot). The QEMU process keeps running.
func (c *Client) Reboot(ctx context.Context, uuid string) error {
	doc, err := c.RunningXML(ctx, uuid)
	if err == nil {
		err = domainxml.CheckResettable(doc)
	}
	if err != nil {
		return err
	}
	return c.daemon.OnGuest(ctx, uuid, "reboot", shutdownTimeout, func(lv driver.Link, dom libvirt.Domain) error { return lv.DomainReboot(dom, 0) })
}
