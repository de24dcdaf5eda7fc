package mirror_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/sim/protecttest"
)

// leaves returns a world in which the guest has moved from p to x. The agent of p was stopped at that moment.
func leaves(t *testing.T) *protecttest.World {
	t.Helper()
	w := mirroredOnShared(t)
	p := w.Hosts["p"]
	p.Answers = func(context.Context) error {
		if w.Hosts["x"].Metadata().Role == ft.RolePrimary {
			return context.Canceled
		}
		return nil
	}
	defer func() { p.Answers = nil }()
	if err := switchOver(t.Context(), t, w, "p", "x"); err == nil || w.Hosts["x"].QEMU().Run != "running" {
		t.Fatalf("%v, it is %s on x: want the agent of p stopped after the guest has moved", err, w.Hosts["x"].QEMU().Run)
	}
	return w
}

// The leader asks nobody again once the guest serves on its new host. Even if the agent of the old one was stopped before it had
// finished, the guest's disks there are a replica like any other.
func TestWhatAGuestHasLeftIsAReplica(t *testing.T) {
	request := func(w *protecttest.World) wire.SecondaryRef {
		return wire.SecondaryRef{Term: 3, By: "lead", Pair: "web", UUID: protecttest.GuestUUID, Generation: w.Hosts["p"].Metadata().Replication.Generation}
	}
	for name, before := range map[string]func(*testing.T, *protecttest.World) error{
		"at once": func(*testing.T, *protecttest.World) error { return nil },
		"after its guest's host told it": func(t *testing.T, w *protecttest.World) error {
			return w.Engine(t, "x").Update(t.Context(), protecttest.Lease(), protecttest.GuestUUID)
		},
		"after a late request, twice": func(t *testing.T, w *protecttest.World) error {
			if err := switchOver(t.Context(), t, w, "p", "x"); err != nil {
				return err
			}
			return switchOver(t.Context(), t, w, "p", "x")
		},
		"after the way back and forth": func(t *testing.T, w *protecttest.World) error {
			if err := switchOver(t.Context(), t, w, "x", "p"); err != nil {
				return err
			}
			return switchOver(t.Context(), t, w, "p", "x")
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d, w := onShared(1), leaves(t)
				if err := before(t, w); err != nil {
					t.Fatal(err)
				}
				w.Hosts["x"].End(protecttest.GuestUUID) // its host loses power
				if err := w.Hosts["p"].Secondaries.Promote(t.Context(), request(w), protecttest.Lease()); err != nil {
					t.Fatal(err)
				}
				def := *w.Hosts["p"].Dom().Live
				if def.Pair = nil; w.Primary().Run != "running" || def.Doc() != withErrorPolicy(d).Doc() {
					t.Errorf("it is %s as %s, want it running as %s", w.Primary().Run, def.Doc(), withErrorPolicy(d).Doc())
				}
			})
		})
	}
}

// Someone redefines the domain on the old host at the moment when the guest continues on the new one.
func TestWhatAGuestHasLeftIsDisconnectedWithoutItsMetadata(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := mirroredOnShared(t)
		p := w.Hosts["p"]
		p.Answers = func(context.Context) error {
			if w.Hosts["x"].Metadata().Role == ft.RolePrimary {
				p.Dom().Config.Pair, p.Dom().Live.Pair = nil, nil
			}
			return nil
		}
		if err := switchOver(t.Context(), t, w, "p", "x"); err != nil {
			t.Fatal(err)
		}
		if got := w.Hosts["x"].QEMU().Run; got != "running" {
			t.Errorf("it is %s on x, want it running", got)
		}
		if !p.QEMU().Unplugged {
			t.Error("the old process on p still has its network interfaces")
		}
	})
}

// The process that a guest has left is ended only when the guest keeps its files on shared storage. The world checks that.
func TestWhatAGuestHasLeftIsEnded(t *testing.T) {
	order := func(from, to ft.HostID) func(*testing.T, *protecttest.World) error {
		return func(t *testing.T, w *protecttest.World) error {
			o := protecttest.MirrorOrder(from, to)
			o.Pair.Primary = &ft.Instance{Domain: "web", Host: "x", UUID: protecttest.GuestUUID}
			_, err := w.Execute(t.Context(), t, o, false)
			return err
		}
	}
	for name, ends := range map[string]func(*testing.T, *protecttest.World) error{
		"the guest comes back": func(t *testing.T, w *protecttest.World) error { return switchOver(t.Context(), t, w, "x", "p") },
		"the replica moves":    order("p", "y"),
		"the pair ends":        order("p", ""),
		"the replica is made again": func(t *testing.T, w *protecttest.World) error {
			r := wire.SecondaryRef{Term: 3, By: "lead", Pair: "web", UUID: protecttest.GuestUUID, Generation: 1}
			for _, s := range []ft.Suspension{{By: "ann@x", Until: time.Now().Add(time.Hour)}, {By: "ann@x"}} {
				if err := w.Engine(t, "x").Suspend(t.Context(), protecttest.Lease(), r, s); err != nil {
					return err
				}
			}
			return order("", "p")(t, w)
		},
	} {
		for _, refused := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, libvirt refuses: %v", name, refused), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := leaves(t)
					p, left := w.Hosts["p"], w.Primary()
					if refused {
						p.Fail["disown"] = errors.New("no space left on device")
					}
					err := ends(t, w)
					if stays := p.Dom() != nil && p.QEMU() == left; stays != refused || err != nil && !refused {
						t.Errorf("%v, the process stays: %v", err, stays)
					}
				})
			})
		}
	}
}

// A process that hangs is ended all the same if it has no such files.
func TestWhatAGuestHasLeftHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := leaves(t)
		p := w.Hosts["p"]
		if err := p.Secondaries.FinishSwitchover(t.Context(), protecttest.GuestUUID); err != nil {
			t.Fatal(err)
		}
		w.Primary().Fail["query-status"] = "no answer"
		err := p.Secondaries.Drop(t.Context(), wire.SecondaryRef{Term: 3, By: "x", Pair: "web", UUID: protecttest.GuestUUID, Generation: p.Metadata().Replication.Generation})
		if err != nil || p.Dom() != nil {
			t.Errorf("%v, %+v: want it ended", err, p.Dom())
		}
	})
}
