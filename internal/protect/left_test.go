package protect

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// leaves returns a world in which the guest has moved from p to x. The agent of p was stopped at that moment.
func leaves(t *testing.T) *world {
	t.Helper()
	w := mirroredOnShared(t)
	p := w.hosts["p"]
	p.Answers = func(context.Context) error {
		if w.hosts["x"].mark().Role == ft.RolePrimary {
			return context.Canceled
		}
		return nil
	}
	defer func() { p.Answers = nil }()
	if err := w.swap(t.Context(), t, "p", "x"); err == nil || w.hosts["x"].qemu().Run != "running" {
		t.Fatalf("%v, it is %s on x: want the agent of p stopped after the guest has moved", err, w.hosts["x"].qemu().Run)
	}
	return w
}

// The leader asks nobody again once the guest serves on its new host. Even if the agent of the old one was stopped before it had
// finished, the guest's disks there are a copy like any other.
func TestWhatAGuestHasLeftIsACopy(t *testing.T) {
	request := func(w *world) wire.SecondaryRef {
		return wire.SecondaryRef{Term: 3, By: "lead", Pair: "web", UUID: guestUUID, Generation: w.hosts["p"].mark().Replication.Generation}
	}
	for name, before := range map[string]func(*testing.T, *world) error{
		"at once":                        func(*testing.T, *world) error { return nil },
		"after its guest's host told it": func(t *testing.T, w *world) error { return w.engine(t, "x").Update(t.Context(), guestUUID) },
		"after a late request, twice": func(t *testing.T, w *world) error {
			if err := w.swap(t.Context(), t, "p", "x"); err != nil {
				return err
			}
			return w.swap(t.Context(), t, "p", "x")
		},
		"after the way back and forth": func(t *testing.T, w *world) error {
			if err := w.swap(t.Context(), t, "x", "p"); err != nil {
				return err
			}
			return w.swap(t.Context(), t, "p", "x")
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d, w := onShared(1), leaves(t)
				if err := before(t, w); err != nil {
					t.Fatal(err)
				}
				w.hosts["x"].End(guestUUID) // its host loses power
				if err := w.hosts["p"].halves.Promote(t.Context(), request(w)); err != nil {
					t.Fatal(err)
				}
				def := *w.hosts["p"].dom().Live
				if def.Pair = nil; w.primary().Run != "running" || def.Doc() != d.Doc() {
					t.Errorf("it is %s as %s, want it running as %s", w.primary().Run, def.Doc(), d.Doc())
				}
			})
		})
	}
}

// The process that a guest has left is ended only when the guest keeps its files on shared storage. The world checks that.
func TestWhatAGuestHasLeftIsEnded(t *testing.T) {
	order := func(from, to ft.HostID) func(*testing.T, *world) error {
		return func(t *testing.T, w *world) error {
			o := mirrorOrder(from, to)
			o.Pair.Primary = &ft.Half{Domain: "web", Host: "x", UUID: guestUUID}
			_, err := w.carry(t.Context(), t, o, false)
			return err
		}
	}
	for name, ends := range map[string]func(*testing.T, *world) error{
		"the guest comes back": func(t *testing.T, w *world) error { return w.swap(t.Context(), t, "x", "p") },
		"the copy moves":       order("p", "y"),
		"the pair ends":        order("p", ""),
		"the copy is made again": func(t *testing.T, w *world) error {
			r := wire.SecondaryRef{Term: 3, By: "lead", Pair: "web", UUID: guestUUID, Generation: 1}
			for _, s := range []ft.Suspension{{By: "ann@x", Until: time.Now().Add(time.Hour)}, {By: "ann@x"}} {
				if err := w.engine(t, "x").Suspend(t.Context(), r, s); err != nil {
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
					p, left := w.hosts["p"], w.primary()
					if refused {
						p.Fail["disown"] = errors.New("no space left on device")
					}
					err := ends(t, w)
					if stays := p.dom() != nil && p.qemu() == left; stays != refused || err != nil && !refused {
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
		p := w.hosts["p"]
		if err := p.halves.Settle(t.Context(), guestUUID); err != nil {
			t.Fatal(err)
		}
		w.primary().Fail["query-status"] = "no answer"
		err := p.halves.Drop(t.Context(), wire.SecondaryRef{Term: 3, By: "x", Pair: "web", UUID: guestUUID, Generation: p.mark().Replication.Generation})
		if err != nil || p.dom() != nil {
			t.Errorf("%v, %+v: want it ended", err, p.dom())
		}
	})
}
