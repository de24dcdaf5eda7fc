package virt

import (
	"maps"
	"slices"
	"time"

	"github.com/digitalocean/go-libvirt"
)

// change classifies a libvirt event about a guest.
type change uint8

const (
	changeOther change = iota
	changeDevices
	changeDefined
	changeUndefined
	changeEnded // The guest has stopped for a reason other than virsh destroy.
	changeStarted
	changePoweredOff // The guest has powered itself off, and its process is about to exit.
	changeSignalled  // The process has got a signal, from libvirt or from anyone else, and is about to exit.
)

// edits reports whether the event has changed the guest's devices or definition.
func (c change) edits() bool { return c == changeDevices || c == changeDefined }

// lifecycleChange translates the type and the detail of a lifecycle event.
func lifecycleChange(event, detail int32) change {
	switch kind, why := libvirt.DomainEventType(event), libvirt.DomainEventStoppedDetailType(detail); {
	case kind == libvirt.DomainEventDefined:
		return changeDefined
	case kind == libvirt.DomainEventUndefined:
		return changeUndefined
	case kind == libvirt.DomainEventStopped && why != libvirt.DomainEventStoppedDestroyed:
		return changeEnded
	case kind == libvirt.DomainEventStarted:
		return changeStarted
	case kind == libvirt.DomainEventShutdown && libvirt.DomainEventShutdownDetailType(detail) == libvirt.DomainEventShutdownHost:
		return changeSignalled
	case kind == libvirt.DomainEventShutdown:
		return changePoweredOff
	}
	return changeOther
}

// deletionTTL is how long a deletion is reported, so that the leader has time to learn of it.
const deletionTTL = time.Hour

// Deleted returns the sorted UUIDs of the guests that another libvirt client has undefined within the last hour. Such a guest
// may still be running. Only libvirt's event distinguishes a deliberate deletion from a definition that libvirt has lost or can
// no longer read.
func (c *Client) Deleted() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.deletedAt, func(_ string, at time.Time) bool { return time.Since(at) > deletionTTL })
	return slices.Sorted(maps.Keys(c.deletedAt))
}

// recordDeletion updates the list that Deleted returns. An empty UUID means that events may have been missed, and clears the
// list.
func (c *Client) recordDeletion(uuid string, what change) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case uuid == "":
		clear(c.deletedAt)
	case what == changeUndefined:
		if _, causedByThisClient := c.undefining.LoadAndDelete(uuid); !causedByThisClient {
			c.deletedAt[uuid] = time.Now()
		}
	case what == changeDefined, what == changeEnded: // The guest was only made transient, and not deleted.
		delete(c.deletedAt, uuid)
	}
}
