package inventory

import (
	"maps"
	"slices"
	"time"

	"ftagent/internal/machine/virt/driver"
)

// Changes returns a channel that signals when a guest's state, metadata or devices, or the connection itself, may have changed.
// Several changes are merged into one signal. The channel is meant for one reader, and is never closed.
func (c *Cache) Changes() <-chan struct{} { return c.changes }

// OnEvent registers a listener that is called for each change. edited is the UUID of a guest that was defined, or that gained
// or lost a device, and is empty for other changes. The listener must not block. The caller must also poll, because libvirt 9.0
// has no event for virsh attach-disk --config.
func (c *Cache) OnEvent(listener func(edited string)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.listener = listener
}

// HandleEvent records a change, and notifies the listener and the Changes channel. An empty UUID stands for all guests.
func (c *Cache) HandleEvent(uuid string, what driver.Change) {
	c.recordExit(uuid, what)
	c.RecordChange(uuid)
	c.recordDeletion(uuid, what)
	c.mu.Lock()
	listener := c.listener
	c.mu.Unlock()
	if !what.Edits() {
		uuid = ""
	}
	if listener != nil {
		listener(uuid)
	}
	select {
	case c.changes <- struct{}{}:
	default: // A signal is already pending.
	}
}

// deletionTTL is how long a deletion is reported, so that the leader has time to learn of it.
const deletionTTL = time.Hour

// Deleted returns the sorted UUIDs of the guests that another libvirt client has undefined within the last hour. Such a guest
// may still be running. Only libvirt's event distinguishes a deliberate deletion from a definition that libvirt has lost or can
// no longer read.
func (c *Cache) Deleted() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.deletedAt, func(_ string, at time.Time) bool { return time.Since(at) > deletionTTL })
	return slices.Sorted(maps.Keys(c.deletedAt))
}

// recordDeletion updates the list that Deleted returns. An empty UUID means that events may have been missed, and clears the
// list.
func (c *Cache) recordDeletion(uuid string, what driver.Change) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case uuid == "":
		clear(c.deletedAt)
	case what == driver.ChangeUndefined:
		if _, causedByThisClient := c.undefining.LoadAndDelete(uuid); !causedByThisClient {
			c.deletedAt[uuid] = time.Now()
		}
	case what == driver.ChangeDefined, what == driver.ChangeEnded: // The guest was only made transient, and not deleted.
		delete(c.deletedAt, uuid)
	}
}

// ExpectUndefine announces that this client is about to undefine a guest, which then does not count as deleted.
func (c *Cache) ExpectUndefine(uuid string) { c.undefining.Store(uuid, true) }
