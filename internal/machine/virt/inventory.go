package virt

import (
	"context"
	"errors"
	"slices"
	"time"

	"ftagent/internal/ft"
)

// ordinaryFor is how long Inventory relies on the XML of a guest that is not protected, unless libvirt reports an event.
const ordinaryFor = 30 * time.Second

// Inventory is Guests for whoever looks after the protected guests every second. It measures no disks and lists no snapshots, and no guest
// holds it up: one that cannot be described at once is withheld.
func (c *Client) Inventory(ctx context.Context) (guests []ft.Guest, withheld []string, err error) {
	k, all, err := c.list(ctx)
	if err != nil {
		return nil, nil, err
	}
	unread := slices.DeleteFunc(all, func(s seen) bool {
		f := c.stillOrdinary(s)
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
		a.cached, a.err = c.read(ctx, k, s)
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

// stillOrdinary returns what is known of a guest that was not protected, if nothing says that it has changed; otherwise nil.
func (c *Client) stillOrdinary(s seen) *cached {
	c.mu.Lock()
	defer c.mu.Unlock()
	f := c.cache[s.uuid()]
	if f == nil || f.protected() || f.events != c.events || f.id != s.dom.ID || time.Since(f.readAt) >= ordinaryFor {
		return nil
	}
	return f
}

func (c *Client) read(ctx context.Context, k *conn, s seen) (*cached, error) {
	c.mu.Lock()
	events := c.events
	c.mu.Unlock()
	doc, err := c.document(ctx, k, s.dom, xmlWithin)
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
