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

// TryStart asks libvirt to start a paused temporary guest without devices, and destroys it at once. It returns the message of a
// libvirt hook that has refused the start, or an empty string if the guest has started. Any other failure is an error.
func (c *Client) TryStart(ctx context.Context, name, uuid string) (refusal string, err error) {
	if !temporary.IsUUID(uuid) {
		return "", fmt.Errorf("%s is not the UUID of a throw-away guest", uuid)
	}
	capabilities, err := c.Capabilities(ctx)
	if err != nil {
		return "", err
	}
	doc, err := temporary.Empty(capabilities, name, uuid)
	if err != nil {
		return "", err
	}
	if err := c.Destroy(ctx, uuid); err != nil { // A crash of libvirt may have left the previous guest behind.
		return "", err
	}
	err = c.startAndDestroy(ctx, "start "+name, doc)
	if refused, ok := errors.AsType[*daemon.Error](err); ok && daemon.IsCode(err, libvirt.ErrHookScriptFailed) {
		return refused.Message, nil
	}
	return "", err
}

// startAndDestroy starts a paused transient guest and destroys it. If this agent dies meanwhile, libvirt destroys the guest.
func (c *Client) startAndDestroy(ctx context.Context, what, doc string) error {
	return c.daemon.WithTaskConn(ctx, func(k *daemon.Conn) error {
		_, err := daemon.CallWithTimeout(ctx, k, daemon.StartTimeout, what, func(lv driver.Link) (libvirt.Domain, error) {
			dom, err := lv.DomainCreateXML(doc, libvirt.DomainStartPaused|libvirt.DomainStartAutodestroy)
			if err != nil {
				return dom, err
			}
			return dom, lv.DomainDestroyFlags(dom, 0)
		})
		return err
	})
}
