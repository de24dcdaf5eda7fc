package inventory

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/metadata"

	"github.com/digitalocean/go-libvirt"
)

// A checkpoint does not count as a pause: it must not cause an event five times a second.
func TestStateOfACOLOInstance(t *testing.T) {
	c := cacheOf(nil)
	for _, tt := range []struct {
		role   ft.Role
		reason libvirt.DomainPausedReason
		want   ft.GuestState
	}{
		{ft.RoleSecondary, libvirt.DomainPausedUnknown, ft.GuestRunning},
		{ft.RoleSecondary, libvirt.DomainPausedMigration, ft.GuestRunning},
		{ft.RoleSecondary, libvirt.DomainPausedStartingUp, ft.GuestIncoming},
		{ft.RoleSecondary, libvirt.DomainPausedUser, ft.GuestIncoming}, // it was started in this state
		{ft.RoleSecondary, libvirt.DomainPausedIoerror, ft.GuestPaused},
		{ft.RolePrimary, libvirt.DomainPausedUnknown, ft.GuestRunning},
		{ft.RolePrimary, libvirt.DomainPausedUser, ft.GuestPaused},
	} {
		instance := domainxml.Summary{Name: "web", Pair: metadata.Pair{Metadata: &ft.PairMetadata{Name: "web", Role: tt.role, Mechanism: ft.MechanismCOLO, Replication: &ft.Replication{DiskGiB: 3}}}}
		s := listedDomain{dom: libvirt.Domain{ID: 1}, state: int32(libvirt.DomainPaused), reason: int32(tt.reason)}
		g := c.guest(t.Context(), s, &Entry{Summary: instance})
		if g.State != tt.want {
			t.Errorf("%v paused, reason %d: %v, want %v", tt.role, tt.reason, g.State, tt.want)
		}
		if g.Demand.DiskGiB != 3 || g.CopyGiB != 3 {
			t.Errorf("disk %d GiB, to copy %d: want 3 and 3, from the mark", g.Demand.DiskGiB, g.CopyGiB)
		}
	}
}

// The process that a switchover has left is a replica like any other. If it counted as running, it would be stopped once it is outdated.
func TestStateOfAProcessThatItsGuestHasLeft(t *testing.T) {
	for state, want := range map[ft.Protection]ft.GuestState{ft.ProtectionProtected: ft.GuestPaused, ft.ProtectionUnprotected: ft.GuestIncoming} {
		for _, reason := range []libvirt.DomainPausedReason{libvirt.DomainPausedUser, libvirt.DomainPausedUnknown, libvirt.DomainPausedMigration} {
			m := &ft.PairMetadata{Role: ft.RoleSecondary, Mechanism: ft.MechanismMirror, Replication: &ft.Replication{State: state}}
			if got := pausedInstanceState(int32(reason), m); got != want {
				t.Errorf("%v, reason %d: %v, want %v", state, reason, got, want)
			}
		}
	}
}
