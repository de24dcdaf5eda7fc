package virt

import (
	"context"

	"ftagent/internal/ft/wire"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virtxml/temporary"

	"github.com/digitalocean/go-libvirt"
)

// StartTestGuest starts a test guest as a paused, transient domain (virDomainCreateXML). It reports whether the guest has a
// channel for a guest agent.
func (c *Client) StartTestGuest(ctx context.Context, g wire.TestGuest) (hasAgent bool, err error) {
	d, err := temporary.TestGuest(g)
	if err != nil {
		return false, err
	}
	doc, err := d.Marshal()
	if err != nil {
		return false, err
	}
	return len(d.Devices.Channels) > 0, c.daemon.WithTaskConn(ctx, func(k *daemon.Conn) error {
		_, err := daemon.CallWithTimeout(ctx, k, daemon.StartTimeout, "start "+g.Name, func(lv driver.Link) (libvirt.Domain, error) {
			return lv.DomainCreateXML(doc, libvirt.DomainStartPaused)
		})
		return err
	})
}
