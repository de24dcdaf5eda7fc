package colo

import (
	"context"
	"testing"
	"testing/synctest"

	"ftagent/internal/ft"
	"ftagent/internal/qemusim"
)

// leaves returns a world in which the guest has moved from p to x. The agent of p was stopped at that moment.
func leaves(t *testing.T, d qemusim.Definition) *world {
	t.Helper()
	w := newWorld(t, d)
	w.Shared = map[string]bool{lunImage: true}
	if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
		t.Fatal(err)
	}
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
	request := func(w *world) ft.COLORequest {
		return ft.COLORequest{Term: 3, By: "lead", Pair: "web", UUID: guestUUID, Generation: w.hosts["p"].mark().COLO.Generation}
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
				d := onShared(1)
				w := leaves(t, d)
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
