package mirror_test

import (
	"errors"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/sim/protecttest"
)

// mirroredOnShared returns a world in which a guest with a disk on shared storage has its replica on x.
func mirroredOnShared(t *testing.T) *protecttest.World {
	t.Helper()
	w := protecttest.NewWorld(t, onShared(1))
	w.Shared = map[string]bool{lunImage: true}
	if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
		t.Fatal(err)
	}
	return w
}

// The replica's process takes longer to restart than the guest's host waits for an answer. It is restarted once, and the guest moves.
func TestSwitchoverToAHostThatIsSlow(t *testing.T) {
	for name, listens := range map[string]string{"QEMU 7.2": "", "QEMU 10.0": "setup"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := mirroredOnShared(t)
				x, restarts := w.Hosts["x"], 0
				last := x.QEMU()
				w.Slow = func(wire.SwitchoverRequest) bool {
					if x.QEMU() == last {
						return false
					}
					last, restarts = x.QEMU(), restarts+1
					last.Migrate = listens
					return true
				}
				e := w.Engine(t, "p")
				if err := e.Switch(t.Context(), protecttest.Lease(), wire.SecondaryRef{Term: 3, By: "lead", Pair: "web", UUID: protecttest.GuestUUID, Generation: 1, To: "x"}); err != nil || restarts != 1 {
					t.Fatalf("%v, after %d restarts: want one", err, restarts)
				}
				wantSwapped(t, w, "x", "p", 1, "in the end")
			})
		})
	}
}

// The replica's host is alive, but never answers in time. When the guest has lost its replica, the switchover is refused.
// Otherwise the leader would request it again and again, and the guest would stay paused.
func TestSwitchoverToAHostThatIsTooSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := mirroredOnShared(t)
		w.Slow = func(wire.SwitchoverRequest) bool { w.Hosts["x"].QEMU().DiskError = "Input/output error"; return true }
		err := switchOver(t.Context(), t, w, "p", "x")
		if no := new(ft.Refusal); !errors.As(err, &no) || w.Primary().Run != "running" || w.Hosts["p"].Metadata().Role != ft.RolePrimary {
			t.Errorf("%v, the guest is %s: want it refused", err, w.Primary().Run)
		}
	})
}

// The old host's QEMU completes the migration when its last bytes are in the socket. The target may need longer to read them, or never get them.
func TestSwitchoverWaitsForTheTargetToLoad(t *testing.T) {
	for name, tt := range map[string]struct {
		queries        int
		guest, replica ft.HostID
	}{
		"for a moment": {queries: 1, guest: "x", replica: "p"},
		"for a second": {queries: 20, guest: "x", replica: "p"},
		"without end":  {queries: math.MaxInt, guest: "p", replica: "x"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, d := owned(t, plainGuest)
				w.Primary().Unread = tt.queries
				err := switchOver(t.Context(), t, w, "p", "x")
				if _, refused := errors.AsType[*ft.Refusal](err); refused != (tt.guest == "p") || !refused && err != nil {
					t.Fatalf("got %v, want the guest on %s", err, tt.guest)
				}
				wantSwapped(t, w, tt.guest, tt.replica, len(d.Disks), "in the end")
			})
		})
	}
}

// A guest that changes too much of its memory for the shortest pause gets a longer one.
func TestSwitchoverOfABusyGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d := owned(t, plainGuest)
		w.Primary().Rest = 80 * time.Millisecond
		if err := switchOver(t.Context(), t, w, "p", "x"); err != nil {
			t.Fatal(err)
		}
		wantSwapped(t, w, "x", "p", len(d.Disks), "switched")
	})
}

// To break the copy of memory off would end the replica, which is the only good copy by then.
func TestNoCancelAfterADiskHasFailedInASwitchover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := owned(t, plainGuest)
		q, e := w.Primary(), w.Engine(t, "p")
		r := wire.SecondaryRef{Term: 3, By: "lead", Order: "s1", Pair: "web", UUID: protecttest.GuestUUID, Generation: 1, To: "x"}
		q.Rest = time.Minute
		time.AfterFunc(2*time.Second, func() {
			failDisks(w)
			e.CancelSwitch(r)
		})
		time.AfterFunc(3*time.Second, func() {
			w.Lock()
			defer w.Unlock()
			q.Rest = time.Millisecond
		})
		if err := e.Switch(t.Context(), protecttest.Lease(), r); err != nil {
			t.Errorf("got %v, want the guest on x", err)
		}
	})
}

// A busy guest whose disk has failed is allowed any pause, in which its QEMU does not answer. It must not count as hung meanwhile.
func TestOnlyTheAllowedPauseExplainsASilentQEMU(t *testing.T) {
	for name, diskFails := range map[string]bool{"an ordinary guest": false, "its disk has failed": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, _ := owned(t, plainGuest)
				e := w.Engine(t, "p")
				e.Settings.MigrationLimits.Timeout = 5 * time.Second
				q := w.Primary()
				q.Rest = 10 * time.Minute
				if diskFails {
					time.AfterFunc(2*time.Second, func() { failDisks(w) })
				}
				explainsSilence := func() bool { return e.MayBeSendingMemory(time.Now().Add(q.Rest), protecttest.GuestUUID) }
				hasExplained := false
				q.Before = func(string) { hasExplained = hasExplained || explainsSilence() }
				err := e.Switch(t.Context(), protecttest.Lease(), wire.SecondaryRef{Term: 3, By: "lead", Pair: "web", UUID: protecttest.GuestUUID, Generation: 1, To: "x"})
				if hasExplained != diskFails {
					t.Errorf("a silence of %v was explained: %v, want %v; the result is %v", q.Rest, hasExplained, diskFails, err)
				}
				if explainsSilence() {
					t.Errorf("a silence is still explained after the result %v", err)
				}
			})
		})
	}
}
