package virt

import (
	"github.com/digitalocean/go-libvirt"

	"ftagent/internal/ft"
)

// stopped translates libvirt's reason why a guest does not run. A pause by QEMU's monitor or by a disk error has none.
func (s seen) stopped() ft.Stop {
	state, off := libvirtState(s.state), libvirt.DomainShutoffReason(s.reason)
	switch {
	case state == statePaused && libvirt.DomainPausedReason(s.reason) == libvirt.DomainPausedUser:
		return ft.StopPaused
	case state == statePMSuspended:
		return ft.StopSuspended
	case state == stateCrashed:
		return ft.StopCrashed
	case state != stateShutOff:
		return ft.StopNone
	case off == libvirt.DomainShutoffCrashed, off == libvirt.DomainShutoffDaemon:
		return ft.StopCrashed
	case off == libvirt.DomainShutoffDestroyed:
		return ft.StopDestroyed
	case off == libvirt.DomainShutoffSaved:
		return ft.StopSaved
	}
	return ft.StopShutOff
}

// stopUnknown reports whether a guest is shut off, and libvirt does not know what has ended its last run. It keeps the reason only
// in memory, and only until the next attempt to start the guest.
func (s seen) stopUnknown() bool {
	off := libvirt.DomainShutoffReason(s.reason)
	return libvirtState(s.state) == stateShutOff && (off == libvirt.DomainShutoffUnknown || off == libvirt.DomainShutoffFailed)
}

// saving reports whether libvirt has paused a guest to save its memory. That is no stop: after a snapshot it runs on.
func (s seen) saving() bool {
	return libvirtState(s.state) == statePaused && libvirt.DomainPausedReason(s.reason) == libvirt.DomainPausedSave
}
