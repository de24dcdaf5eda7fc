package worker

import (
	"testing"

	"ftagent/internal/ft"
)

func TestASignalIsACrashUnlessTheHostShutsDown(t *testing.T) {
	g := ft.Guest{UUID: "u", State: ft.GuestShutOff, Stopped: ft.StopShutOff, Exit: ft.ExitBySignal}
	for shutsDown, want := range map[bool]ft.Stop{false: ft.StopCrashed, true: ft.StopShutOff} {
		p := NewPool(nil)
		p.ShutsDown = func() bool { return shutsDown }
		if got := p.WithCrash(g).Stopped; got != want {
			t.Errorf("the host shuts down: %v; got %q, want %q", shutsDown, got, want)
		}
	}
}
