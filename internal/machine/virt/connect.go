package virt

import (
	"context"

	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virtxml/editor"

	"github.com/digitalocean/go-libvirt"
)

// ConnectInterfaces attaches the network interfaces of a running guest to the bridges or networks that they have in the definition doc
// (virDomainUpdateDeviceFlags). Interfaces are matched by MAC address.
func (c *Client) ConnectInterfaces(ctx context.Context, uuid, doc string) error {
	return c.daemon.OnGuest(ctx, uuid, "connect", c.daemon.CallTimeout(), func(lv driver.Link, dom libvirt.Domain) error {
		running, err := lv.DomainGetXMLDesc(dom, 0)
		if err != nil {
			return err
		}
		devices, err := editor.ChangedInterfaces(running, doc)
		if err != nil {
			return err
		}
		for _, device := range devices {
			if err := lv.DomainUpdateDeviceFlags(dom, device, libvirt.DomainDeviceModifyLive); err != nil {
				return err
			}
		}
		return nil
	})
}
