package leader

import (
	"testing"

	"ftagent/internal/ft"
)

// Without its metadata the guest asks for no lease, so its agent would never resume it.
func TestAGuestThatItsAgentHasPausedIsStillToBeProtected(t *testing.T) {
	w := newWorld(t)
	w.behind("web", false)
	outdated := reportedInstance{guest: w.newest("host-e")}
	for stop, want := range map[ft.Stop]bool{ft.StopNone: true, ft.StopPaused: false} {
		guest := reportedInstance{guest: &ft.Guest{State: ft.GuestPaused, Stopped: stop}}
		if got := provesProtection(&pairOwnership{FailoverRecord: &ft.FailoverRecord{}}, guest, outdated); got != want {
			t.Errorf("paused by its owner: %t; got %t, want %t", stop == ft.StopPaused, got, want)
		}
	}
}
