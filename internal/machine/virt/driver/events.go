package driver

import (
	"time"

	"github.com/digitalocean/go-libvirt"
)

// Change classifies a libvirt event about a guest.
type Change uint8

// These are the kinds of changes.
const (
	ChangeOther Change = iota
	ChangeDevices
	ChangeDefined
	ChangeUndefined
	ChangeEnded // The guest has stopped for a reason other than virsh destroy.
	ChangeStarted
	ChangePoweredOff // The guest has powered itself off, and its process is about to exit.
	ChangeSignalled  // The process has got a signal, from libvirt or from anyone else, and is about to exit.
)

// Edits reports whether the event has changed the guest's devices or definition.
func (c Change) Edits() bool { return c == ChangeDevices || c == ChangeDefined }

// LifecycleChange translates the type and the detail of a lifecycle event.
func LifecycleChange(event, detail int32) Change {
	switch kind, why := libvirt.DomainEventType(event), libvirt.DomainEventStoppedDetailType(detail); {
	case kind == libvirt.DomainEventDefined:
		return ChangeDefined
	case kind == libvirt.DomainEventUndefined:
		return ChangeUndefined
	case kind == libvirt.DomainEventStopped && why != libvirt.DomainEventStoppedDestroyed:
		return ChangeEnded
	case kind == libvirt.DomainEventStarted:
		return ChangeStarted
	case kind == libvirt.DomainEventShutdown && libvirt.DomainEventShutdownDetailType(detail) == libvirt.DomainEventShutdownHost:
		return ChangeSignalled
	case kind == libvirt.DomainEventShutdown:
		return ChangePoweredOff
	}
	return ChangeOther
}

// EventHandler receives an event about a guest.
type EventHandler func(uuid string, what Change)

// EventIDs are the events that may change what we report about a guest. The event for a completed job is missing,
// because the rpc driver cannot decode it.
var EventIDs = []libvirt.DomainEventID{
	libvirt.DomainEventIDLifecycle,
	libvirt.DomainEventIDMetadataChange,
	libvirt.DomainEventIDDeviceAdded,
	libvirt.DomainEventIDDeviceRemoved,
}

// EventTime converts the time of one of QEMU's events.
func EventTime(seconds int64, micros int64) time.Time {
	return time.Unix(seconds, micros*int64(time.Microsecond))
}
