package inventory

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/driver"

	"github.com/digitalocean/go-libvirt"
)

// libvirt gives the same reason for a guest that has powered itself off, and for one whose QEMU has got a signal. This file tells
// them apart by libvirt's events.

// promptExit is the longest time from a signal to the exit after which the signal cannot have come from virsh destroy. libvirt gives
// up a graceful destroy after 15 s, and then reports the late exit like that after any other signal.
const promptExit = 10 * time.Second

// observedExit is what the events have said about the end of a guest's process.
type observedExit struct {
	kind        ft.Exit
	signalledAt time.Time // zero unless the process has got a signal, and has not been seen to exit
}

// ended returns the exit once the process is known to be gone.
func (e observedExit) ended() observedExit {
	if !e.signalledAt.IsZero() && time.Since(e.signalledAt) > promptExit {
		return observedExit{kind: ft.ExitUnobserved}
	}
	return observedExit{kind: e.kind}
}

// recordExit remembers who has made a guest's process exit. An empty UUID means that events may have been missed.
func (c *Cache) recordExit(uuid string, what driver.Change) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch exit, isObserved := c.exits[uuid]; {
	case uuid == "":
		clear(c.exits)
	case what == driver.ChangeStarted, what == driver.ChangeUndefined:
		delete(c.exits, uuid)
	case what == driver.ChangePoweredOff:
		c.exits[uuid] = observedExit{kind: ft.ExitExplained}
	case what == driver.ChangeSignalled:
		c.exits[uuid] = observedExit{kind: ft.ExitBySignal, signalledAt: time.Now()}
	case what == driver.ChangeEnded && isObserved:
		c.exits[uuid] = exit.ended()
	}
}

// exitOf returns how the last process of a guest has ended. libvirt also sends a signal for virsh destroy or a save, but then gives
// that as the reason.
func (c *Cache) exitOf(s listedDomain) ft.Exit {
	if libvirtState(s.state) != stateShutOff || libvirt.DomainShutoffReason(s.reason) != libvirt.DomainShutoffShutdown {
		return ft.ExitExplained
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if exit, isObserved := c.exits[s.uuid()]; isObserved {
		return exit.ended().kind // The list can be ahead of the event about the exit.
	}
	return ft.ExitUnobserved
}
