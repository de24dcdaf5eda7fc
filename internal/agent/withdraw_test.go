package agent

import (
	"testing"

	"ftagent/internal/ft"
)

func TestAShutdownWithdrawsOnlyReplicasThatNameAPrimary(t *testing.T) {
	for primary, want := range map[ft.HostID]bool{"host-a": true, "": false} {
		replication := &ft.Replication{State: ft.ProtectionProtected, ReplicaRequired: true, Peer: ft.Peer{Host: primary}}
		metadata := &ft.PairMetadata{Role: ft.RoleSecondary, Mechanism: ft.MechanismMirror, Replication: replication}
		if got := isRequiredReplica(ft.Guest{State: ft.GuestPaused, Pair: metadata}); got != want {
			t.Errorf("primary %q: got %v, want %v", primary, got, want)
		}
	}
}
