package virt

import (
	"context"
	"errors"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/temporary"

	"github.com/digitalocean/go-libvirt"
)

// The agent has no permission to open guests' images, and knows no secrets. An image server is a temporary, paused guest whose
// QEMU opens images for the agent. Unlike a decoder (see decoder.go), it locks and relabels the image files.

// WithImageServer starts an image server with the given images, calls work with the server's UUID, and then terminates the
// server. An image with a Target refers to that disk in the definition doc, including its backing files. writable says whether
// image n is opened for writing. If the agent dies meanwhile, libvirt destroys the server.
func (c *Client) WithImageServer(ctx context.Context, doc string, images []ft.DiskSpec, writable func(n int) bool, work func(uuid string) error) error {
	guest, err := domainxml.Read(doc)
	if err != nil {
		return err
	}
	server := temporary.ImageServer(guest, images, writable)
	domainXML, err := server.Marshal()
	if err != nil {
		return err
	}
	if err := c.EndImageServer(ctx, guest.UUID); err != nil {
		return err
	}
	return c.daemon.WithTaskConn(ctx, func(k *daemon.Conn) error {
		defer k.Close() // Closing the connection destroys the server.
		_, err := daemon.CallWithTimeout(ctx, k, daemon.StartTimeout, "open the images of "+guest.Name, func(lv driver.Link) (libvirt.Domain, error) {
			return lv.DomainCreateXML(domainXML, libvirt.DomainStartPaused|libvirt.DomainStartAutodestroy)
		})
		if err != nil {
			return err
		}
		return errors.Join(work(server.UUID), c.Quit(context.WithoutCancel(ctx), server.UUID))
	})
}

// EndImageServer destroys the image server of a guest, if there is one. libvirt forgets to do so after it has crashed, and the server's
// locks would then keep both the guest and the next server from opening the images.
func (c *Client) EndImageServer(ctx context.Context, guestUUID string) error {
	return c.Destroy(ctx, temporary.ImageServerUUID(guestUUID))
}
