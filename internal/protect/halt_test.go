package protect

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/ft"
	"ftagent/internal/lease"
)

// A halted primary stays paused, although the end of COLO resumes guests, and continues only when it is allowed to.
func TestHaltAndGoOn(t *testing.T) {
	f := newFake(t)
	seed(t, NewPrimary(f), nil, link(1))
	f.Said = nil
	for range 2 { // the second call finds the guest paused
		if err := Halt(t.Context(), f); err != nil {
			t.Fatal(err)
		}
		if f.Run != "paused" || f.Mode != "none" {
			t.Fatalf("it is %s, in COLO as %s: want it to stand, alone", f.Run, f.Mode)
		}
	}
	if f.Said[0] != "stop" || !slices.Contains(f.Said, "x-colo-lost-heartbeat") {
		t.Errorf("%q: want it stopped before anything else, and COLO left", f.Said)
	}
	f.Before = func(command string) {
		if command == "cont" && f.Objects()[link(1).id("m")] == "on" {
			t.Error("it goes on, and its packets are held back still")
		}
	}
	if _, err := goOn(t.Context(), f, link(1)); err != nil || f.Run != "running" {
		t.Errorf("%v, and it is %s", err, f.Run)
	}
	wantGenerations(t, f, 1, 1)
	f.Said = nil
	if _, err := goOn(t.Context(), f, link(1)); err != nil || len(f.Said) > 0 {
		t.Errorf("%v, said %q to a guest that runs", err, f.Said)
	}
}

// If a secondary does not let go, its connections are closed.
func TestHaltBreaksConnections(t *testing.T) {
	synctest.Test(t, haltBreaksConnections)
}

func haltBreaksConnections(t *testing.T) {
	f := newFake(t)
	seed(t, NewPrimary(f), nil, link(1))
	stuck := true
	f.Before = func(command string) {
		switch {
		case command == "yank":
			stuck = false
		case command == "x-colo-lost-heartbeat" && stuck:
			f.Fail[command] = "busy"
		default:
			delete(f.Fail, "x-colo-lost-heartbeat")
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if err := Halt(ctx, f); err != nil || f.Run != "paused" || f.Mode != "none" {
		t.Errorf("%v: it is %s, in COLO as %s", err, f.Run, f.Mode)
	}
}

// An order was stopped when its copy had just been declared complete, and the metadata still name the old one. Whoever makes the guest
// go on without any copy must first have the leader rule out the new one, too.
func TestAGuestLeavesACopyThatItsMetadataDoNotName(t *testing.T) {
	between := func(t *testing.T) *world {
		w := newWorld(t, mirrorShapes["one disk"])
		if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		w.told = func() error {
			cancel()
			return ctx.Err()
		}
		if _, err := w.carry(ctx, t, mirrorOrder("x", "y"), false); err == nil {
			t.Fatal("the order was not stopped")
		}
		if all := written(w.primary(), 1); !slices.Equal(all, []int{1, 2}) || w.hosts["p"].mark().Replication.Generation != 1 {
			t.Fatalf("it writes to %v, and its metadata say %+v", all, w.hosts["p"].mark().Replication)
		}
		return w
	}
	synctest.Test(t, func(t *testing.T) {
		w := between(t)
		p, e := w.hosts["p"], w.engine(t, "p")
		if err := e.Halt(t.Context(), guestUUID); err != nil {
			t.Fatal(err)
		}
		mark, m := *p.mark(), *p.mark().Replication
		m.State, mark.Replication = ft.ProtectionUnprotected, &m // by whoever has the leader's permission to leave generation 1
		if err := p.SetPair(t.Context(), guestUUID, &mark); err != nil {
			t.Fatal(err)
		}
		if err := e.GoOn(t.Context(), guestUUID); !errors.Is(err, errNewerCopy) || w.primary().Run != "paused" || p.mark().Replication.Generation != 2 {
			t.Errorf("%v, it is %s, and its metadata say %+v: want it halted, and the new copy named", err, w.primary().Run, p.mark().Replication)
		}
		if !new(lease.Lease).MustRelease(p.guest(t)) {
			t.Error("the leader is not asked about the new copy")
		}
		if err := e.GoOn(t.Context(), guestUUID); err != nil || w.primary().Run != "running" || len(written(w.primary(), 1)) > 0 {
			t.Errorf("asked again: %v, it is %s, and writes to %v", err, w.primary().Run, written(w.primary(), 1))
		}
	})
	synctest.Test(t, func(t *testing.T) { // the next order finds that the mirroring was suspended before
		w := between(t)
		p := w.hosts["p"]
		mark, m := *p.mark(), *p.mark().Replication
		m.Suspended, mark.Replication = &ft.Suspension{}, &m
		if err := p.SetPair(t.Context(), guestUUID, &mark); err != nil {
			t.Fatal(err)
		}
		w.told = nil
		if _, err := w.carry(t.Context(), t, mirrorOrder("x", "y"), true); err != nil || w.over != 2 {
			t.Errorf("%v, and the leader knows that generation %d is over: want 2", err, w.over)
		}
		w.wantMirror(t, "y", 1, "made again")
	})
	synctest.Test(t, func(t *testing.T) { // the pair is ended, and the leader answers only the second time
		w := between(t)
		w.told, w.freed = nil, errors.New("no leader")
		w.primary().Before = func(command string) {
			if s := w.stale(1); s != "" {
				t.Errorf("before %s a stale copy could be started: %s", command, s)
			}
		}
		for range 2 {
			_, err := w.carry(t.Context(), t, mirrorOrder("x", ""), true)
			if !errors.Is(err, w.freed) {
				t.Errorf("%v, want %v", err, w.freed)
			}
			w.freed = nil
		}
		if x, y := w.hosts["x"].dom(), w.hosts["y"].dom(); x != nil || y != nil {
			t.Errorf("copies are left behind: %+v, %+v", x, y)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		w := between(t)
		over := 0
		watch, err := NewWatch(WatchOptions{
			Hypervisor: w.hosts["p"], Settings: Settings{CheckpointDelay: 5 * time.Second, HangAfter: 3 * time.Second, FenceAfter: 10 * time.Second},
			Vouches: func(context.Context, ft.HostID, string) bool { return true },
			Free: func(_ context.Context, _ string, m ft.PairMark) error {
				over = m.Replication.Generation
				return nil
			},
			Log: zerolog.Nop(),
		})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if err := watch.Run(ctx); err != nil || over != 2 || len(written(w.primary(), 1)) > 0 {
			t.Errorf("%v, it writes to %v, and the leader knows that generation %d is over: want 2", err, written(w.primary(), 1), over)
		}
	})
}
