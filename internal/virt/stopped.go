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
