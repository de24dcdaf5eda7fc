package voting

import (
	"testing"
	"time"

	"ftagent/internal/ft"
)

func TestWhoWaitsForThePartner(t *testing.T) {
	const mirror, colo, primary, secondary = ft.MechanismMirror, ft.MechanismCOLO, ft.RolePrimary, ft.RoleSecondary
	type health = ft.ReplicationHealth
	tests := []struct {
		name   string
		kind   ft.Mechanism
		role   ft.Role
		health health
		want   bool
	}{
		{"a guest that reaches its replica", mirror, primary, health{Protection: ft.ProtectionProtected}, false},
		{"one whose replica lacks its new definition", mirror, primary, health{Protection: ft.ProtectionDegraded}, false},
		{"one whose writes wait", mirror, primary, health{Protection: ft.ProtectionDegraded, DisconnectedFor: 3 * time.Second}, true},
		{"a standalone one", mirror, primary, health{Protection: ft.ProtectionUnprotected, DisconnectedFor: time.Hour}, false},
		{"a replica whose guest was shut down", mirror, secondary, health{Mode: "secondary", Protection: ft.ProtectionDegraded, DisconnectedFor: time.Hour}, false},
		{"one whose guest's host is silent", mirror, secondary, health{Mode: "secondary", Protection: ft.ProtectionDegraded, PeerSilent: true}, true},
		{"a secondary in lock-step", colo, secondary, health{Mode: "secondary", Protection: ft.ProtectionProtected}, false},
		{"one without checkpoints", colo, secondary, health{Mode: "secondary", Protection: ft.ProtectionDegraded}, true},
		{"the primary of a replicated pair", ft.MechanismReplicated, primary, health{}, false},
		{"its secondary", ft.MechanismReplicated, secondary, health{}, true},
	}
	for _, tt := range tests {
		r := &ft.Replication{Generation: 1, State: ft.ProtectionProtected}
		r.Peer.Host = "host-b"
		g := ft.Guest{State: ft.GuestRunning, Health: &tt.health, Pair: &ft.PairMetadata{Mechanism: tt.kind, Role: tt.role, Replication: r}}
		if got := waitsFor(g, "host-a", "host-b"); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}
