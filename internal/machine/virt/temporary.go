package virt

import (
	"context"
	"errors"
	"fmt"

	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virtxml/temporary"

	"github.com/digitalocean/go-libvirt"
)

// StartTemporary starts one of the agent's own temporary guests, unless it is running. The guest outlives the agent, and
// disappears when it is destroyed. uuid must be the UUID in the definition doc.
func (c *Client) StartTemporary(ctx context.Context, uuid, doc string) error {
	if !temporary.IsUUID(uuid) {
		return fmt.Errorf("%s is not the UUID of a temporary guest", uuid)
	}
	if _, err := c.DomainXML(ctx, uuid); !errors.Is(err, daemon.ErrNoGuest) {
		return err
	}
	return c.daemon.WithTaskConn(ctx, func(k *daemon.Conn) error {
		_, err := daemon.CallWithTimeout(ctx, k, daemon.StartTimeout, "start a temporary guest", func(lv driver.Link) (libvirt.Domain, error) {
			return lv.DomainCreateXML(doc, 0)
		})
		return err
	})
}
