package inventory

import (
	"slices"

	"ftagent/internal/ft"

	"github.com/digitalocean/go-libvirt"
)

// stopReason translates libvirt's reason why a guest is not running. It returns ft.StopNone for a running guest, and for one that
// was paused by QEMU's monitor or by a disk error.
func (s listedDomain) stopReason() ft.Stop {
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

// isStopReasonUnknown reports whether a guest is shut off and libvirt does not know why. libvirt keeps the reason only in memory, and
// only until the next attempt to start the guest.
func (s listedDomain) isStopReasonUnknown() bool {
	off := libvirt.DomainShutoffReason(s.reason)
	return libvirtState(s.state) == stateShutOff && (off == libvirt.DomainShutoffUnknown || off == libvirt.DomainShutoffFailed)
}

// isSaving reports whether libvirt has paused a guest to write its memory to a file. This does not count as a stop, because the
// guest continues after a dump or a snapshot.
func (s listedDomain) isSaving() bool {
	reasons := []libvirt.DomainPausedReason{libvirt.DomainPausedSave, libvirt.DomainPausedDump, libvirt.DomainPausedSnapshot}
	return libvirtState(s.state) == statePaused && slices.Contains(reasons, libvirt.DomainPausedReason(s.reason))
}
