package inventory

import (
	"context"
	"fmt"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virtxml/xmltree"
)

const (
	// bridgeTTL is how long the bridge of a libvirt network is cached. Every report needs it for a guest that is shut off.
	bridgeTTL = time.Minute
	// bridgeTimeout limits the query for a network's bridge, so that a virtnetworkd that hangs cannot hold up the reports.
	bridgeTimeout = 500 * time.Millisecond
)

// knownBridge is a result of bridgeOf.
type knownBridge struct {
	name       string
	validUntil time.Time
}

// Attachments returns the networks of a guest that may end at this host, according to the last guest list. It queries libvirt
// only for a guest that is shut off.
func (c *Cache) Attachments(ctx context.Context, uuid string) (all []ft.Attachment) {
	c.mu.Lock()
	cached := c.cache[uuid]
	c.mu.Unlock()
	if cached == nil {
		return nil
	}
	for _, a := range cached.Summary.Attachments {
		if a.Network != "" {
			a.Bridge = c.bridgeOf(ctx, a.Network)
		}
		all = append(all, a.Attachment)
	}
	return all
}

// bridgeOf returns the bridge of a libvirt network, or an empty string if it has none. If libvirt does not answer, bridgeOf
// returns the last known bridge.
func (c *Cache) bridgeOf(ctx context.Context, network string) string {
	stored, _ := c.bridges.Load(network)
	known, _ := stored.(knownBridge) // A network that was never queried has the zero value.
	if time.Now().Before(known.validUntil) {
		return known.name
	}
	if name, err := c.ReadBridge(ctx, network); err == nil {
		known.name = name
	}
	known.validUntil = time.Now().Add(bridgeTTL)
	c.bridges.Store(network, known)
	return known.name
}

// ReadBridge asks libvirt for the bridge of a network (virNetworkLookupByName, virNetworkGetXMLDesc).
func (c *Cache) ReadBridge(ctx context.Context, network string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, bridgeTimeout)
	defer cancel()
	var doc string
	err := c.daemon.Query(ctx, func(k *daemon.Conn) (err error) {
		doc, err = daemon.Call(ctx, k, "xml of network "+network, func(lv driver.Link) (string, error) {
			found, err := lv.NetworkLookupByName(network)
			if err != nil {
				return "", err
			}
			return lv.NetworkGetXMLDesc(found, 0)
		})
		return err
	})
	if err != nil {
		return "", err
	}
	root, err := xmltree.Parse(doc)
	if err != nil {
		return "", fmt.Errorf("xml of network %s: %w", network, err)
	}
	return root.Get("bridge/@name"), nil
}
