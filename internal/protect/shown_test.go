package protect

import (
	"testing"
	"time"

	"ftagent/internal/ft"
)

// libvirt shows a guest that was halted through QEMU's monitor as one at a checkpoint.
func TestAHaltedGuestIsSeenToStand(t *testing.T) {
	start := time.Now()
	for _, tt := range []struct {
		qemu State
		want ft.GuestState
	}{
		{State{Mode: "none", Run: "paused"}, ft.GuestPaused},
		{State{Mode: "none", Run: "running", Running: true}, ft.GuestRunning},
		{State{Mode: "primary", Run: "paused"}, ft.GuestRunning},
	} {
		v := &Health{Role: ft.RolePrimary}
		v.Poll(start, tt.qemu)
		if got := v.Judge(start, time.Second).Shown(ft.Guest{State: ft.GuestRunning}); got.State != tt.want || got.Health == nil {
			t.Errorf("%+v: %v, want %v", tt.qemu, got.State, tt.want)
		}
	}
}
