package inventory

import (
	"context"
	"errors"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"

	"github.com/digitalocean/go-libvirt"
)

// Guest lists reuse a guest's cached XML for some time, unless libvirt reports an event about the guest or this client changes
// it.
const (
	// xmlTTL is how long cached XML is reused for an active replica, and in Inventory for an unprotected guest.
	xmlTTL = 30 * time.Second
	// manyGuestsTTL is the minimum time for which cached XML is reused on a host with at least manyGuests guests.
	manyGuestsTTL = 5 * time.Second
	manyGuests    = 16
)

// Inventory is a cheaper variant of Guests, for the loop that checks the protected guests every second. It neither measures
// disks nor lists snapshots, and no guest can delay it. The second result holds the UUIDs of the guests that cannot be
// described at once.
func (c *Cache) Inventory(ctx context.Context) (guests []ft.Guest, undescribed []string, err error) {
	k, all, err := c.list(ctx)
	if err == nil {
		err = c.listFlags(ctx, k)
	}
	if err != nil {
		return nil, nil, err
	}
	// Describe the guests whose cached data is valid. The others remain in unread.
	unread := slices.DeleteFunc(all, func(s listedDomain) bool {
		f := c.cachedIfValid(s, xmlTTL)
		if f != nil {
			guests = append(guests, c.guest(ctx, s, f))
		}
		return f != nil
	})
	type answer struct {
		*Entry
		err error
	}
	answers, err := pipeline(unread, func(s listedDomain) (a answer, _ error) {
		a.Entry, a.err = c.fetchGuest(ctx, k, s, xmlTimeout)
		if k.IsClosed() || k.Reader().IsClosed() { // A broken connection fails the entire list, and not only this guest.
			return a, a.err
		}
		return a, context.Cause(ctx)
	})
	if err != nil {
		return nil, nil, err
	}
	for i, a := range answers {
		if a.err == nil {
			guests = append(guests, c.guest(ctx, unread[i], a.Entry))
		} else if !errors.Is(a.err, daemon.ErrNoGuest) {
			undescribed = append(undescribed, unread[i].uuid())
		}
	}
	slices.SortFunc(guests, byName)
	return guests, undescribed, nil
}

// listFlags records which guests have autostart and which are transient, because their XML does not show this.
func (c *Cache) listFlags(ctx context.Context, k *daemon.Conn) error {
	starting, err := listWith(ctx, k, "list guests with autostart", libvirt.ConnectListDomainsAutostart)
	if err != nil {
		return err
	}
	transient, err := listWith(ctx, k, "list transient guests", libvirt.ConnectListDomainsTransient)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.autostart, c.transient = starting, transient
	return nil
}

// listWith returns the guests that have a flag (virConnectListAllDomains).
func listWith(ctx context.Context, k *daemon.Conn, what string, flag libvirt.ConnectListAllDomainsFlags) (map[libvirt.UUID]bool, error) {
	doms, err := daemon.Call(ctx, k, what, func(lv driver.Link) ([]libvirt.Domain, error) {
		doms, _, err := lv.ConnectListAllDomains(1, flag)
		return doms, err
	})
	all := make(map[libvirt.UUID]bool, len(doms))
	for _, d := range doms {
		all[d.UUID] = true
	}
	return all, err
}

// RecordChange invalidates the cached XML of a guest, or of all guests if uuid is empty. Methods that change a guest call it
// directly, because libvirt's event arrives only after their call has returned.
func (c *Cache) RecordChange(uuid string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.changeCount++
	c.lastChangeOf[uuid] = c.changeCount
}

// cachedIfValid returns the cached data of a guest if it is still valid, and otherwise nil. unprotectedTTL is the maximum age
// for a guest that ftagent does not protect.
func (c *Cache) cachedIfValid(s listedDomain, unprotectedTTL time.Duration) *Entry {
	c.mu.Lock()
	defer c.mu.Unlock()
	f := c.cache[s.uuid()]
	if f == nil || f.Stale {
		return nil
	}
	lastChange := max(c.lastChangeOf[""], c.lastChangeOf[s.uuid()])
	if f.changeCount < lastChange || f.ID != s.dom.ID || f.state != s.state {
		return nil
	}
	maxAge := unprotectedTTL
	switch {
	case f.IsReplica() && s.active():
		maxAge = xmlTTL
	case f.isProtected(): // No event reports an external snapshot.
		maxAge = 0
	}
	if len(c.cache) >= manyGuests {
		maxAge = max(maxAge, manyGuestsTTL)
	}
	if time.Since(f.readAt) < maxAge {
		return f
	}
	return nil
}

// fetchGuest fetches and parses a guest's XML, and updates the cache. firstWait limits the wait if no earlier XML is known.
func (c *Cache) fetchGuest(ctx context.Context, k *daemon.Conn, s listedDomain, firstWait time.Duration) (*Entry, error) {
	c.mu.Lock()
	changeCount := c.changeCount
	c.mu.Unlock()
	doc, err := c.CurrentDocument(ctx, k, s.dom, firstWait)
	if err != nil {
		return nil, err
	}
	f, err := c.parseAndCache(s, doc)
	if err == nil {
		c.mu.Lock()
		f.readAt, f.changeCount = time.Now(), changeCount
		c.mu.Unlock()
	}
	return f, err
}
