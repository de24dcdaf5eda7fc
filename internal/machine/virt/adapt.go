package virt

import (
	"context"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virtxml/hostparts"

	"github.com/digitalocean/go-libvirt"
)

// Adapted returns a guest's definition as it must be to boot on this host. It assumes that the guest's current QEMU process on
// this host has exited by then.
func (c *Client) Adapted(ctx context.Context, uuid, doc string) (ft.Adaptation, error) {
	a, _, err := hostparts.Adapt(doc, c.ThisHost(ctx, uuid), ft.UseBoot, 0)
	return a, err
}

// Adapt adapts a guest's persistent definition to this host, for its next start. It does nothing if the guest is active.
// failedStarts counts the attempts to start the guest that have failed so far.
func (c *Client) Adapt(ctx context.Context, uuid string, use ft.Use, failedStarts int) (a ft.Adaptation, err error) {
	var doc string
	err = c.daemon.OnGuest(ctx, uuid, "xml of guest", c.daemon.CallTimeout(), func(lv driver.Link, dom libvirt.Domain) (err error) {
		// Only an inactive guest, which has a negative ID, is adapted.
		if dom.ID < 0 {
			doc, err = lv.DomainGetXMLDesc(dom, libvirt.DomainXMLInactive|libvirt.DomainXMLSecure)
		}
		return err
	})
	if err != nil || doc == "" {
		return a, err
	}
	h := c.ThisHost(ctx, uuid)
	h.Process = nil // The cached guest list may still show a process that has exited.
	if a, _, err = hostparts.Adapt(doc, h, use, failedStarts); err == nil && a.Changed {
		err = c.Define(ctx, a.Definition)
	}
	return a, err
}

// RestartReason returns the reason why a replica's QEMU process must be restarted for the given use. It returns an empty string if the
// process is suitable as it is.
func (c *Client) RestartReason(ctx context.Context, uuid string, use ft.Use) (string, error) {
	running, err := c.guestXML(ctx, uuid, libvirt.DomainXMLSecure)
	if err != nil {
		return "", err
	}
	next, err := c.DomainXML(ctx, uuid)
	if err != nil {
		return "", err
	}
	return hostparts.RestartReason(running, next, c.ThisHost(ctx, uuid), use)
}
