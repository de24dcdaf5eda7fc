package mirror_test

import (
	"slices"
	"testing"
	"testing/synctest"

	"ftagent/internal/protect/protecttest"
	"ftagent/internal/sim/qemusim"
)

// While the guest is paused to be mirrored, QEMU is asked nothing that could be known before.
func TestNothingIsAskedInAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protecttest.NewWorld(t, qemusim.Ordinary(protecttest.GuestUUID, "web", 1, 1))
		var pauses [][]string
		w.Primary().Before = func(command string) {
			switch n := len(pauses); {
			case command == "stop":
				pauses = append(pauses, []string{command})
			case n > 0 && !slices.Contains(pauses[n-1], "cont"):
				pauses[n-1] = append(pauses[n-1], command)
			}
		}
		if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
			t.Fatal(err)
		}
		if len(pauses) != 2 {
			t.Errorf("%d pauses, want 2", len(pauses))
		}
		for _, commands := range pauses {
			t.Log(len(commands), commands)
			for _, query := range []string{"query-iothreads", "query-block", "x-debug-query-block-graph"} {
				if slices.Contains(commands, query) {
					t.Errorf("in a pause, QEMU gets %v", commands)
				}
			}
		}
	})
}
