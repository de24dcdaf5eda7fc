package virt

import (
	"context"
	"errors"
	"fmt"

	"github.com/digitalocean/go-libvirt"
)

// StartTemporary starts one of the agent's own temporary guests, unless it is running. The guest outlives the agent, and
// disappears when it is destroyed. uuid must be the UUID in the definition doc.
func (c *Client) StartTemporary(ctx context.Context, uuid, doc string) error {
	if !isTemporaryGuest(uuid) {
		return fmt.Errorf("%s is not the UUID of a temporary guest", uuid)
	}
	if _, err := c.DomainXML(ctx, uuid); !errors.Is(err, ErrNoGuest) {
		return err
	}
	return c.withTaskConn(ctx, func(k *conn) error {
		_, err := callWithTimeout(ctx, k, startTimeout, "start a temporary guest", func(lv link) (libvirt.Domain, error) {
			return lv.DomainCreateXML(doc, 0)
		})
		return err
	})
}
