package protect

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/ft"
	"ftagent/internal/sim/qemusim"
)

// Somebody resumes the replica before or during a switch. The guest arrives. It keeps its replica unless it has written
// without it: then that is outdated, and the next order makes another.
func TestAReplicaIsResumed(t *testing.T) {
	for shape, d := range mirrorShapes {
		for _, tt := range []struct {
			name   string
			during bool
			wrote  int64 // if it runs
		}{{"before a switch", false, 1}, {"during a switch", true, 0}, {"during a switch, and the guest writes", true, 1}} {
			t.Run(shape+"/"+tt.name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := withReplica(t, d)
					q, o := w.primary(), w.hosts["x"].qemu()
					o.Resume()
					q.Before = func(command string) {
						if command == "migrate" && tt.during {
							o.Resume()
						}
						if o.Run == "running" && !o.Replicated(q) {
							o.Wrote = tt.wrote
						}
					}
					if err := w.swap(t.Context(), t, "p", "x"); err != nil {
						t.Fatal(err)
					}
					if !tt.during || tt.wrote == 0 {
						w.wantSwapped(t, "x", "p", len(d.Disks), "switched")
						return
					}
					if m, c := w.hosts["x"].mark().Replication, w.hosts["p"].mark().Replication; o.Run != "running" || m.State != ft.ProtectionUnprotected || !c.Outdated {
						t.Fatalf("the guest is %s with %+v, its old disks have %+v", o.Run, m, c)
					}
					again := mirrorOrder("", "p")
					again.Pair.Primary.Host = "x"
					if _, err := w.carry(t.Context(), t, again, false); err != nil {
						t.Fatal(err)
					}
					w.wantSwapped(t, "x", "p", len(d.Disks), "protected again")
				})
			})
		}
	}
}

// The interfaces of a replica that was resumed go down again. The process that a guest has left is ended if it is resumed.
func TestAReplicaIsCalmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := withReplica(t, qemusim.Ordinary(guestUUID, "web", 1, 1))
		q, o := w.primary(), w.hosts["x"].qemu()
		o.Resume()
		if err := w.engine(t, "x").Update(t.Context(), guestUUID); err != nil || o.Plugged || o.Ended() {
			t.Errorf("the waiting process: %v; interfaces up: %v, ended: %v", err, o.Plugged, o.Ended())
		}
		if err := errors.Join(w.swap(t.Context(), t, "p", "x"), w.engine(t, "p").Update(t.Context(), guestUUID)); err != nil || q.Ended() {
			t.Fatalf("the process that the guest has left: %v; ended: %v", err, q.Ended())
		}
		q.Resume()
		if err := w.engine(t, "p").Update(t.Context(), guestUUID); err != nil || !q.Ended() || o.Run != "running" {
			t.Errorf("after it was resumed: %v; ended: %v; the guest is %s", err, q.Ended(), o.Run)
		}
	})
}

// The host of a replica whose process is just ending gives no verdict, and is asked again.
func TestAReplicaIsAskedForAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		answers := []error{errors.New("domain is not running"), refuse(ft.RefusedFenced, "it has ended"), nil}
		w := &Watch{o: WatchOptions{Renew: func(context.Context, string) (err error) {
			err, answers = answers[0], answers[1:]
			return err
		}}}
		v := &Health{Role: ft.RolePrimary, Mirror: true, qemu: State{Mode: "primary"}, closed: time.Now().Add(-time.Second)}
		for range 3 {
			w.renew(t.Context(), guestUUID, v, zerolog.Nop())
		}
		if len(answers) != 1 {
			t.Errorf("it was asked %d times, want 2", 3-len(answers))
		}
	})
}

// A replica that was killed is not trusted because somebody has started it again before the agent looked.
func TestAReplicaIsStartedByHand(t *testing.T) {
	for name, ask := range map[string]func(*testing.T, *world) error{
		"the guest misses it": func(t *testing.T, w *world) error { return w.engine(t, "p").Renew(t.Context(), guestUUID) },
		"a switch":            func(t *testing.T, w *world) error { return w.swap(t.Context(), t, "p", "x") },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := withReplica(t, qemusim.Ordinary(guestUUID, "web", 1, 1))
				x := w.hosts["x"]
				x.End(guestUUID)
				if err := x.Start(t.Context(), guestUUID); err != nil {
					t.Fatal(err)
				}
				if no, _ := errors.AsType[*ft.Refusal](ask(t, w)); no == nil || no.Code != ft.RefusedFenced || !x.mark().Replication.Outdated {
					t.Errorf("got %v, with %+v: want a replica that is outdated", no, x.mark().Replication)
				}
			})
		})
	}
}
