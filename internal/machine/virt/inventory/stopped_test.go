package inventory

import (
	"testing"

	"ftagent/internal/ft"

	"github.com/digitalocean/go-libvirt"
)

func TestWhyAGuestIsStopped(t *testing.T) {
	for _, tt := range []struct {
		state  libvirt.DomainState
		reason int32
		want   ft.Stop
	}{
		{libvirt.DomainRunning, 1, ft.StopNone},
		{libvirt.DomainPaused, int32(libvirt.DomainPausedUnknown), ft.StopNone},
		{libvirt.DomainPaused, int32(libvirt.DomainPausedIoerror), ft.StopNone},
		{libvirt.DomainPaused, int32(libvirt.DomainPausedUser), ft.StopPaused},
		{libvirt.DomainPmsuspended, 0, ft.StopSuspended},
		{libvirt.DomainShutoff, int32(libvirt.DomainShutoffUnknown), ft.StopShutOff},
		{libvirt.DomainShutoff, int32(libvirt.DomainShutoffShutdown), ft.StopShutOff},
		{libvirt.DomainShutoff, int32(libvirt.DomainShutoffDestroyed), ft.StopDestroyed},
		{libvirt.DomainShutoff, int32(libvirt.DomainShutoffSaved), ft.StopSaved},
		{libvirt.DomainShutoff, int32(libvirt.DomainShutoffCrashed), ft.StopCrashed},
	} {
		if got := (listedDomain{state: int32(tt.state), reason: tt.reason}).stopReason(); got != tt.want {
			t.Errorf("state %d, reason %d: %q, want %q", tt.state, tt.reason, got, tt.want)
		}
	}
}

func TestWhenLibvirtHasNoReason(t *testing.T) {
	for reason, want := range map[libvirt.DomainShutoffReason]bool{
		libvirt.DomainShutoffUnknown: true, libvirt.DomainShutoffFailed: true, libvirt.DomainShutoffShutdown: false, libvirt.DomainShutoffDestroyed: false,
	} {
		if got := (listedDomain{state: int32(libvirt.DomainShutoff), reason: int32(reason)}).isStopReasonUnknown(); got != want {
			t.Errorf("reason %d: %v, want %v", reason, got, want)
		}
	}
}

func TestPausesThatWriteTheGuestsMemory(t *testing.T) {
	for reason, want := range map[libvirt.DomainPausedReason]bool{
		libvirt.DomainPausedSave: true, libvirt.DomainPausedDump: true, libvirt.DomainPausedSnapshot: true,
		libvirt.DomainPausedUser: false, libvirt.DomainPausedUnknown: false,
	} {
		if got := (listedDomain{state: int32(statePaused), reason: int32(reason)}).isSaving(); got != want {
			t.Errorf("reason %d: got %v, want %v", reason, got, want)
		}
	}
}
