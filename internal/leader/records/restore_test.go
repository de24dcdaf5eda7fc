package records

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/leader/reported"
)

// Without its metadata the guest asks for no lease, so its agent would never resume it.
func TestAGuestThatItsAgentHasPausedIsStillToBeProtected(t *testing.T) {
	replication := &ft.Replication{ReplicaRequired: true, Generation: 3, Outdated: true}
	metadata := &ft.PairMetadata{Name: "web", Role: ft.RoleSecondary, Mechanism: ft.MechanismMirror, Replication: replication}
	outdated := reported.Instance{Guest: &ft.Guest{State: ft.GuestPaused, Pair: metadata}}
	for stop, want := range map[ft.Stop]bool{ft.StopNone: true, ft.StopPaused: false} {
		guest := reported.Instance{Guest: &ft.Guest{State: ft.GuestPaused, Stopped: stop}}
		if got := provesProtection(&reported.Record{FailoverRecord: &ft.FailoverRecord{}}, guest, outdated); got != want {
			t.Errorf("paused by its owner: %t; got %t, want %t", stop == ft.StopPaused, got, want)
		}
	}
}
