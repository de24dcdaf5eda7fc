package virt

import (
	"context"
	"fmt"
	"slices"
	"time"

	"libvirt.org/go/libvirtxml"

	"ftagent/internal/ft"
)

const (
	// bridgeTTL is how long the bridge of a libvirt network is cached. Every report needs it for a guest that is shut off.
	bridgeTTL = time.Minute
	// bridgeTimeout limits the query for a network's bridge, so that a virtnetworkd that hangs cannot hold up the reports.
	bridgeTimeout = 500 * time.Millisecond
)

// attachment is an ft.Attachment as a domain's XML describes it.
type attachment struct {
	ft.Attachment
	// network is the libvirt network whose bridge must be looked up, because only the XML of a running guest names the bridge.
	network string
}

// knownBridge is a result of bridgeOf.
type knownBridge struct {
	name       string
	validUntil time.Time
}

// attachmentsOf returns the distinct networks of a guest's interfaces that may end at the host. It omits the interfaces that
// lead directly to a LAN, such as macvtap, and those whose link the user has set down.
func attachmentsOf(interfaces []libvirtxml.DomainInterface) (all []attachment) {
	for i := range interfaces {
		a := attachmentOf(&interfaces[i])
		if a.Name != "" && !slices.Contains(all, a) {
			all = append(all, a)
		}
	}
	return all
}

func attachmentOf(x *libvirtxml.DomainInterface) (a attachment) {
	switch s := x.Source; {
	case s == nil, x.Link != nil && x.Link.State == "down":
	case s.Network != nil:
		a.Name = "the network " + s.Network.Network
		a.Source = s.Network.Network
		a.Bridge = s.Network.Bridge
		if a.Bridge == "" {
			a.network = s.Network.Network
		}
	case s.Bridge != nil:
		a.Name = "the bridge " + s.Bridge.Bridge
		a.Source = s.Bridge.Bridge
		a.Bridge = s.Bridge.Bridge
	case s.User != nil:
		a.Name = "the user-mode network"
		a.IsLocal = true
	case s.Ethernet != nil && len(s.Ethernet.IP)+len(s.Ethernet.Route) > 0:
		a.Name = "the routed tap device"
		a.IsLocal = true
	}
	return a
}

// Attachments returns the networks of a guest that may end at this host, according to the last guest list. It queries libvirt
// only for a guest that is shut off.
func (c *Client) Attachments(ctx context.Context, uuid string) (all []ft.Attachment) {
	c.mu.Lock()
	cached := c.cache[uuid]
	c.mu.Unlock()
	if cached == nil {
		return nil
	}
	for _, a := range cached.dom.attachments {
		if a.network != "" {
			a.Bridge = c.bridgeOf(ctx, a.network)
		}
		all = append(all, a.Attachment)
	}
	return all
}

// bridgeOf returns the bridge of a libvirt network, or an empty string if it has none. If libvirt does not answer, bridgeOf
// returns the last known bridge.
func (c *Client) bridgeOf(ctx context.Context, network string) string {
	stored, _ := c.bridges.Load(network)
	known, _ := stored.(knownBridge) // A network that was never queried has the zero value.
	if time.Now().Before(known.validUntil) {
		return known.name
	}
	if name, err := c.readBridge(ctx, network); err == nil {
		known.name = name
	}
	known.validUntil = time.Now().Add(bridgeTTL)
	c.bridges.Store(network, known)
	return known.name
}

// readBridge asks libvirt for the bridge of a network (virNetworkLookupByName, virNetworkGetXMLDesc).
func (c *Client) readBridge(ctx context.Context, network string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, bridgeTimeout)
	defer cancel()
	var doc string
	err := c.query(ctx, func(k *conn) (err error) {
		doc, err = call(ctx, k, "xml of network "+network, func(lv link) (string, error) {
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
	root, err := parseTag(doc)
	if err != nil {
		return "", fmt.Errorf("xml of network %s: %w", network, err)
	}
	return root.get("bridge/@name"), nil
}
