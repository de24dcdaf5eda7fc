package virt

import (
	"context"
	"sync"

	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virtxml/domainxml"

	"github.com/digitalocean/go-libvirt"
)

// The relay uses the methods in this file to notice a new disk without the agent. Each opens its own connection, so they do not
// need Run. They work only with daemon.DriverRPC.

// WatchNewDevices calls added with the UUID of each guest that gets a device, until the connection or ctx ends. Once it has
// subscribed, it calls added with an empty UUID, because it has missed the earlier events.
func (c *Client) WatchNewDevices(ctx context.Context, added func(uuid string)) error {
	k, err := c.daemon.Open(ctx, driver.ForMain)
	if err != nil {
		return err
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	defer k.Close() // This must run before wg.Wait, because it ends the event stream.
	deliver, err := daemon.Call(ctx, k, "subscribe to events", func(lv driver.Link) (func(), error) {
		return lv.Watch(libvirt.DomainEventIDDeviceAdded, func(uuid string, _ driver.Change) { added(uuid) })
	})
	if err != nil {
		return err
	}
	wg.Go(deliver)
	added("")
	select {
	case <-ctx.Done():
		return nil
	case <-k.Done():
		return k.Err()
	}
}

// WritableDisks returns an ID for each writable disk of a running guest. A disk that is attached again gets a new ID.
func (c *Client) WritableDisks(ctx context.Context, uuid string) ([]string, error) {
	k, err := c.daemon.Open(ctx, driver.ForTask)
	if err != nil {
		return nil, err
	}
	defer k.Close()
	dom, err := daemon.Lookup(ctx, k, uuid)
	if err != nil {
		return nil, err
	}
	doc, err := daemon.Call(ctx, k, "xml of guest "+dom.Name, func(lv driver.Link) (string, error) { return lv.DomainGetXMLDesc(dom, 0) })
	if err != nil {
		return nil, err
	}
	return domainxml.WritableDiskIDs(doc)
}
