package protect

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// mirroredOnShared returns a world in which a guest with a disk on shared storage has its copy on x.
func mirroredOnShared(t *testing.T) *world {
	t.Helper()
	w := newWorld(t, onShared(1))
	w.Shared = map[string]bool{lunImage: true}
	if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
		t.Fatal(err)
	}
	return w
}

// The copy's process takes longer to restart than the guest's host waits for an answer. It is restarted once, and the guest moves.
func TestSwitchToAHostThatIsSlow(t *testing.T) {
	for name, listens := range map[string]string{"QEMU 7.2": "", "QEMU 10.0": "setup"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := mirroredOnShared(t)
				x, restarts := w.hosts["x"], 0
				last := x.qemu()
				w.slow = func(wire.SwitchoverRequest) bool {
					if x.qemu() == last {
						if w.lost != "" { // the watch looks once a second
							time.AfterFunc(watchEvery, func() { w.mu.Lock(); defer w.mu.Unlock(); w.lost = "" })
						}
						return false
					}
					last, restarts = x.qemu(), restarts+1
					last.Migrate, w.lost = listens, "the connection between the guest and its copy is closed"
					return true
				}
				e := w.engine(t, "p")
				e.o.Settings.HoldWrites = time.Minute
				if err := e.Switch(t.Context(), wire.SecondaryRef{Term: 3, By: "lead", Pair: "web", UUID: guestUUID, Generation: 1, To: "x"}); err != nil || restarts != 1 {
					t.Fatalf("%v, after %d restarts: want one", err, restarts)
				}
				w.wantSwapped(t, "x", "p", 1, "in the end")
			})
		})
	}
}

// The copy's host lives, but never answers in time. When the guest has lost its copy, the switch is refused. Otherwise the leader would ask
// for it again and again, and the guest would stay paused.
func TestSwitchToAHostThatIsTooSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := mirroredOnShared(t)
		w.slow = func(wire.SwitchoverRequest) bool { w.lost = "writes to the secondary's disk fail"; return true }
		_ = w.swap(t.Context(), t, "p", "x") // how far it got is not known yet
		err := w.swap(t.Context(), t, "p", "x")
		if no := new(ft.Refusal); !errors.As(err, &no) || w.primary().Run != "running" || w.hosts["p"].mark().Role != ft.RolePrimary {
			t.Errorf("%v, the guest is %s: want it refused", err, w.primary().Run)
		}
	})
}
