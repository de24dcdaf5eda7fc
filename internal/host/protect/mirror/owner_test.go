package mirror_test

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/sim/protecttest"
	"ftagent/internal/sim/qemusim"
)

// withReplica returns a world whose guest has its replica on x.
func withReplica(t *testing.T, d qemusim.Definition) *protecttest.World {
	t.Helper()
	w := protecttest.NewWorld(t, d)
	if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
		t.Fatal(err)
	}
	return w
}

// Nothing that is done to a guest's replica resumes a guest that its owner has paused.
func TestAPausedGuestStaysPaused(t *testing.T) {
	tier.Check(t)
	order := func(from, to ft.HostID) func(*testing.T, *protecttest.World) error {
		return func(t *testing.T, w *protecttest.World) error {
			_, err := w.Execute(t.Context(), t, protecttest.MirrorOrder(from, to), false)
			return err
		}
	}
	tests := []struct {
		name    string
		refuses string // a command
		do      func(*testing.T, *protecttest.World) error
	}{
		{name: "the replica moves", do: order("x", "y")},
		{name: "a move is rolled back", refuses: "transaction", do: order("x", "y")},
		{name: "unprotect", do: order("x", "")},
		{name: "unprotect is rolled back", refuses: "qom-set", do: order("x", "")},
		{name: "backup, then a resync", do: func(t *testing.T, w *protecttest.World) error {
			return errors.Join(suspendFor(t.Context(), t, w, time.Hour), suspendFor(t.Context(), t, w, 0), order("", "x")(t, w))
		}},
		{name: "the replica is lost, then a resync", do: func(t *testing.T, w *protecttest.World) error {
			loseCopy(t, w)
			return order("", "x")(t, w)
		}},
		{name: "its host loses the leader for a while", do: func(t *testing.T, w *protecttest.World) error {
			e := w.Engine(t, "p")
			return errors.Join(e.PausePrimary(t.Context(), protecttest.GuestUUID), e.UndoAgentPause(t.Context(), protecttest.GuestUUID))
		}},
	}
	for shape, d := range protecttest.MirrorShapes {
		for _, tt := range tests {
			t.Run(shape+"/"+tt.name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := withReplica(t, d)
					q := w.Primary()
					q.Pause()
					if q.Said = nil; tt.refuses != "" {
						q.Fail[tt.refuses] = "no"
					}
					if err := tt.do(t, w); err != nil && tt.refuses == "" {
						t.Error(err)
					}
					if q.Run != "paused" || slices.Contains(q.Said, "cont") {
						t.Errorf("the guest is %s after %q", q.Run, q.Said)
					}
					if tt.refuses != "qom-set" { // qemusim fails the test if the guest lacks a disk
						_ = q.QMP(t.Context(), "cont", nil, nil)
					}
				})
			})
		}
	}
}

// A switchover of a guest that its owner pauses, before or while its memory is sent, is refused. It works once the guest runs.
func TestAPausedGuestIsNotSwitched(t *testing.T) {
	for _, at := range []string{"query-status", "migrate"} {
		t.Run(at, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := withReplica(t, qemusim.Ordinary(protecttest.GuestUUID, "web", 1, 1))
				q := w.Primary()
				q.Before = func(command string) {
					if command == at {
						q.Pause()
						q.Before = nil
					}
				}
				no, _ := errors.AsType[*ft.Refusal](switchOver(t.Context(), t, w, "p", "x"))
				if no == nil || no.Code != ft.RefusedBlocked || q.Run != "paused" || !q.ByOwner {
					t.Fatalf("got %v, and the guest is %s: want a refusal, and a paused guest", no, q.Run)
				}
				if err := errors.Join(q.QMP(t.Context(), "cont", nil, nil), switchOver(t.Context(), t, w, "p", "x")); err != nil {
					t.Fatal(err)
				}
				wantSwapped(t, w, "x", "p", 1, "resumed")
				if !q.Unplugged || w.Hosts["x"].QEMU().Unplugged {
					t.Errorf("off the network: the process that it has left %v, the guest %v", q.Unplugged, w.Hosts["x"].QEMU().Unplugged)
				}
			})
		})
	}
}
