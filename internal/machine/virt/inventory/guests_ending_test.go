package inventory

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/metadata"

	"github.com/digitalocean/go-libvirt"
)

// While the QEMU of a replica ends, libvirt reports it as shutting down. If that counted as running, the guard would take an
// outdated replica for a guest that somebody has started, and end it and write its metadata while the next one is made.
func TestAReplicaThatEndsDoesNotRun(t *testing.T) {
	for role, want := range map[ft.Role]ft.GuestState{ft.RolePrimary: ft.GuestRunning, ft.RoleSecondary: ft.GuestPaused} {
		pair := &ft.PairMetadata{Role: role, Mechanism: ft.MechanismMirror, Replication: &ft.Replication{State: ft.ProtectionProtected, Outdated: true}}
		g := cacheOf(nil).guest(t.Context(), listedDomain{state: int32(libvirt.DomainShutdown)}, &Entry{Summary: domainxml.Summary{Pair: metadata.Pair{Metadata: pair}}})
		if g.State != want {
			t.Errorf("%v: %v, want %v", role, g.State, want)
		}
	}
}
