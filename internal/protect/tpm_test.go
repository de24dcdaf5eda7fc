package protect

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/sim/qemusim"
	"ftagent/internal/wire"
)

// withTPM returns a world with a mirrored guest that has a TPM with this state. Its copy is on x.
func withTPM(t *testing.T, state string) *world {
	t.Helper()
	d := qemusim.Ordinary(guestUUID, "web", 1, 1)
	d.TPM = "2.0"
	w := newWorld(t, d)
	w.hosts["p"].TPMs[guestUUID] = state
	w.told = func() error {
		if kept := w.hosts["x"].KeptTPMs[guestUUID]; kept != state {
			t.Errorf("the copy is complete, with the TPM %q", kept)
		}
		return nil
	}
	if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
		t.Fatal(err)
	}
	w.told = nil
	return w
}

// run runs KeepTPMs of a host until the test has ended.
func (w *world) keepTPMs(t *testing.T, at ft.HostID) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- w.engine(t, at).KeepTPMs(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// keeps checks that a host has this state for a takeover.
func (w *world) keeps(t *testing.T, at ft.HostID, want string) {
	t.Helper()
	time.Sleep(2 * tpmEvery)
	synctest.Wait()
	w.Lock()
	defer w.Unlock()
	if kept := w.hosts[at].KeptTPMs[guestUUID]; kept != want {
		t.Errorf("%s keeps the TPM %q, want %q", at, kept, want)
	}
}

func (w *world) stores(at ft.HostID, state string) {
	w.Lock()
	defer w.Unlock()
	w.hosts[at].TPMs[guestUUID] = state
}

func (w *world) isolate(at ft.HostID, on bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cut[at] = on
}

// The host of a copy has the state of the guest's TPM before the copy is complete, and after each change. The guest
// starts with it, wherever it has been.
func TestTheTPMComesAlong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := withTPM(t, "keys")
		for _, at := range []ft.HostID{"p", "x"} {
			w.keepTPMs(t, at)
		}
		w.stores("p", "more keys")
		w.keeps(t, "x", "more keys")
		w.isolate("x", true)
		w.stores("p", "all keys")
		w.keeps(t, "x", "more keys")
		w.isolate("x", false)
		w.keeps(t, "x", "all keys")

		if err := w.swap(t.Context(), t, "p", "x"); err != nil {
			t.Fatal(err)
		}
		w.keeps(t, "p", "all keys")
		w.keeps(t, "x", "")
		w.stores("x", "keys of x")
		w.keeps(t, "p", "keys of x")

		w.hosts["x"].End(guestUUID) // its host loses power
		p := w.hosts["p"]
		r := wire.SecondaryRef{Term: 3, By: "lead", Pair: "web", UUID: guestUUID, Generation: p.mark().Replication.Generation}
		p.Fail["define"] = errors.New("no, for once") // after the state was put in place
		if err := p.halves.Promote(t.Context(), r); err == nil {
			t.Fatal("it was promoted without a definition")
		}
		delete(p.Fail, "define")
		if err := p.halves.Promote(t.Context(), r); err != nil {
			t.Fatal(err)
		}
		if is := p.TPMs[guestUUID]; is != "keys of x" || p.qemu().Run != "running" {
			t.Errorf("the guest is %s with the TPM %q", p.qemu().Run, is)
		}
	})
}

// A copy without the state of the guest's TPM is none.
func TestNoCopyWithoutTheTPM(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := qemusim.Ordinary(guestUUID, "web", 1, 1)
		d.TPM = "2.0"
		w := newWorld(t, d)
		w.hosts["x"].Fail["keep-tpm"] = errors.New("no space left on device")
		if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err == nil {
			t.Error("it is protected")
		}
		if x := w.hosts["x"].dom(); x != nil || w.primary().Run != "running" {
			t.Errorf("on x: %+v; the guest is %s", x, w.primary().Run)
		}
	})
}
