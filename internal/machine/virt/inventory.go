package virt

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/digitalocean/go-libvirt"

	"ftagent/internal/ft"
)

// Lists rely on a guest's XML for some time, unless libvirt reports an event about it, or this client changes it.
const (
	// ordinaryFor is that time in Inventory for a guest that is not protected.
	ordinaryFor = 30 * time.Second
	// crowdedFor is that time otherwise, on a host with a crowd of guests. A smaller host reads them each time.
	crowdedFor = 5 * time.Second
	crowd      = 16
)

// Inventory is Guests for whoever looks after the protected guests every second. It measures no disks and lists no snapshots, and no guest
// holds it up: one that cannot be described at once is withheld.
func (c *Client) Inventory(ctx context.Context) (guests []ft.Guest, withheld []string, err error) {
	k, all, err := c.list(ctx)
	if err == nil {
		err = c.listAutostarts(ctx, k)
	}
	if err != nil {
		return nil, nil, err
	}
	unread := slices.DeleteFunc(all, func(s seen) bool {
		f := c.unchanged(s, ordinaryFor)
		if f != nil {
			guests = append(guests, c.guest(ctx, s, f))
		}
		return f != nil
	})
	type answer struct {
		*cached
		err error
	}
	answers, err := pipeline(unread, func(s seen) (a answer, _ error) {
		a.cached, a.err = c.read(ctx, k, s, xmlWithin)
		if k.over() || k.reader.over() { // that says nothing about this guest
			return a, a.err
		}
		return a, context.Cause(ctx)
	})
	if err != nil {
		return nil, nil, err
	}
	for i, a := range answers {
		if a.err == nil {
			guests = append(guests, c.guest(ctx, unread[i], a.cached))
		} else if !errors.Is(a.err, ErrNoGuest) {
			withheld = append(withheld, unread[i].uuid())
		}
	}
	slices.SortFunc(guests, byName)
	return guests, withheld, nil
}

// listAutostarts finds the guests that libvirt would start with this host (virConnectListAllDomains). No event tells of that.
func (c *Client) listAutostarts(ctx context.Context, k *conn) error {
	doms, err := call(ctx, k, "list guests with autostart", func(lv link) ([]libvirt.Domain, error) {
		doms, _, err := lv.ConnectListAllDomains(1, libvirt.ConnectListDomainsAutostart)
		return doms, err
	})
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.starting = make(map[libvirt.UUID]bool, len(doms))
	for _, d := range doms {
		c.starting[d.UUID] = true
	}
	return nil
}

// noteChange makes the next list read a guest, or all without a UUID. libvirt's event for a change comes only after the call has returned.
func (c *Client) noteChange(uuid string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.events++
	c.changed[uuid] = c.events
}

// unchanged returns what is known of a guest, if a list may rely on that; otherwise nil. ordinary is the time for one that is not protected.
func (c *Client) unchanged(s seen, ordinary time.Duration) *cached {
	c.mu.Lock()
	defer c.mu.Unlock()
	f := c.cache[s.uuid()]
	if f == nil || f.held || f.events < max(c.changed[""], c.changed[s.uuid()]) || f.id != s.dom.ID || f.state != s.state {
		return nil
	}
	if age := time.Since(f.readAt); age < ordinary && !f.protected() || age < crowdedFor && len(c.cache) >= crowd {
		return f
	}
	return nil
}

func (c *Client) read(ctx context.Context, k *conn, s seen, first time.Duration) (*cached, error) {
	c.mu.Lock()
	events := c.events
	c.mu.Unlock()
	doc, err := c.document(ctx, k, s.dom, first)
	if err != nil {
		return nil, err
	}
	f, err := c.parsed(s, doc)
	if err == nil {
		c.mu.Lock()
		f.readAt, f.events = time.Now(), events
		c.mu.Unlock()
	}
	return f, err
}
