package protect

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/ft"
	"ftagent/internal/qmp"
)

func TestVitals(t *testing.T) {
	const late = 8 * time.Second
	start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	primary, none := State{Run: "running", Running: true, Mode: "primary"}, State{Run: "running", Running: true, Mode: "none"}
	type happening struct {
		at     time.Duration
		event  string
		data   string
		poll   *State
		silent bool
	}
	checkpoint := func(at time.Duration) []happening {
		return []happening{{at: at, event: "STOP"}, {at: at + 20*time.Millisecond, event: "RESUME"}}
	}
	poll := func(at time.Duration, s State) happening { return happening{at: at, poll: &s} }
	for _, tt := range []struct {
		name   string
		role   ft.Role
		state  ft.Protection
		seen   []happening
		at     time.Duration
		want   ft.Protection
		reason string
		lost   string
	}{
		{name: "nothing was asked", role: ft.RolePrimary, want: ft.ProtectionUnknown, reason: "not answered yet"},
		{name: "in COLO, no checkpoint yet", role: ft.RolePrimary, seen: []happening{poll(0, primary)}, at: time.Second, want: ft.ProtectionSeeding, reason: "before its first"},
		{name: "checkpoints", role: ft.RolePrimary, seen: append(checkpoint(time.Second), poll(2*time.Second, primary)), at: 2 * time.Second, want: ft.ProtectionProtected},
		{name: "a stop alone is not a checkpoint", role: ft.RolePrimary, seen: []happening{poll(0, primary), {at: time.Second, event: "STOP"}}, at: 2 * time.Second, want: ft.ProtectionSeeding, reason: "before its first"},
		{
			name: "checkpoints that have ceased", role: ft.RolePrimary, at: 10 * time.Second, want: ft.ProtectionDegraded, reason: "no checkpoint for 9", lost: "hangs",
			seen: append(append([]happening{poll(0, primary)}, checkpoint(time.Second)...), poll(10*time.Second, primary)),
		},
		{
			name: "a secondary is never left by itself", role: ft.RoleSecondary, at: 10 * time.Second, want: ft.ProtectionDegraded, reason: "no checkpoint",
			seen: []happening{poll(0, State{Mode: "secondary"}), poll(10*time.Second, State{Mode: "secondary"})},
		},
		{
			name: "COLO has broken", role: ft.RolePrimary, at: 2 * time.Second, want: ft.ProtectionDegraded, reason: "ended with an error", lost: "ended with an error",
			seen: append(checkpoint(0), poll(time.Second, primary), happening{at: time.Second, event: "COLO_EXIT", data: `{"mode":"primary","reason":"error"}`}),
		},
		{
			name: "the guest was reset", role: ft.RolePrimary, at: 2 * time.Second, want: ft.ProtectionDegraded, reason: "was reset", lost: "was reset",
			seen: append(checkpoint(0), poll(time.Second, primary), happening{at: time.Second, event: "RESET", data: `{"guest":true,"reason":"guest-reset"}`}, poll(2*time.Second, primary)),
		},
		{
			name: "it was reset before this secondary", role: ft.RolePrimary, at: 3 * time.Second, want: ft.ProtectionProtected,
			seen: append(append([]happening{poll(0, primary), {at: time.Second, event: "RESET"}, poll(time.Second, none), {at: time.Second, event: "RESET"}}, poll(2*time.Second, primary)), checkpoint(2500*time.Millisecond)...),
		},
		{
			name: "COLO was ended", role: ft.RolePrimary, at: 2 * time.Second, want: ft.ProtectionUnprotected, reason: "alone",
			seen: append(checkpoint(0), poll(time.Second, primary), happening{at: time.Second, event: "COLO_EXIT", data: `{"mode":"primary","reason":"request"}`}, poll(2*time.Second, none)),
		},
		{
			name: "a bad disk", role: ft.RolePrimary, at: 2 * time.Second, want: ft.ProtectionDegraded, reason: "nbd1",
			seen: append(checkpoint(0), poll(time.Second, primary), happening{at: time.Second, event: "QUORUM_REPORT_BAD", data: `{"node-name":"nbd1","error":"Input/output error"}`}),
		},
		{
			name: "the disk of an earlier secondary", role: ft.RolePrimary, at: 4 * time.Second, want: ft.ProtectionProtected,
			seen: append([]happening{poll(0, primary), {at: time.Second, event: "QUORUM_REPORT_BAD", data: `{"node-name":"nbd1"}`}, poll(2*time.Second, none), poll(3*time.Second, primary)}, checkpoint(3500*time.Millisecond)...),
		},
		{
			name: "a bad disk of its own is another matter", role: ft.RolePrimary, at: 2 * time.Second, want: ft.ProtectionProtected,
			seen: append(checkpoint(0), poll(time.Second, primary), happening{at: time.Second, event: "QUORUM_REPORT_BAD", data: `{"node-name":"parent0"}`}),
		},
		{name: "a move", role: ft.RolePrimary, state: ft.ProtectionMoving, seen: append(checkpoint(0), poll(time.Second, primary)), at: time.Second, want: ft.ProtectionMoving},
		{name: "alone in a move", role: ft.RolePrimary, state: ft.ProtectionMoving, seen: []happening{poll(0, none)}, want: ft.ProtectionUnprotected, reason: "memory"},
		{name: "a secondary that waits", role: ft.RoleSecondary, seen: []happening{poll(0, State{Run: "inmigrate", Mode: "none"})}, want: ft.ProtectionSeeding, reason: "waits"},
		{name: "the primary's host answers to nobody", role: ft.RoleSecondary, seen: append(checkpoint(0), poll(0, State{Run: "running", Mode: "secondary"}), happening{at: 2 * time.Second, silent: true}), at: 3 * time.Second, want: ft.ProtectionDegraded, reason: "answers to nobody"},
		{name: "but makes checkpoints", role: ft.RoleSecondary, seen: append(append(checkpoint(0), poll(0, State{Run: "running", Mode: "secondary"}), happening{at: 2 * time.Second, silent: true}), checkpoint(3*time.Second)...), at: 4 * time.Second, want: ft.ProtectionProtected},
		{
			name: "halted for a drill", role: ft.RolePrimary, state: ft.ProtectionProtected, at: 2 * time.Second, want: ft.ProtectionUnprotected, reason: "stands",
			seen: append(checkpoint(0), poll(time.Second, primary), poll(2*time.Second, State{Run: "paused", Mode: "none", Migrate: "completed"})),
		},
		{name: "silence", role: ft.RolePrimary, seen: append(checkpoint(0), poll(0, primary)), at: 6 * time.Second, want: ft.ProtectionDegraded, reason: "does not answer"},
	} {
		v := &Health{Role: tt.role, State: tt.state}
		for _, h := range tt.seen {
			if h.silent {
				v.Silence(start.Add(h.at), true)
			} else if h.poll != nil {
				v.Poll(start.Add(h.at), *h.poll)
			} else {
				v.Event(start.Add(h.at), qmp.Event{Event: h.event, Data: []byte(h.data)})
			}
		}
		got := v.Judge(start.Add(tt.at), late)
		if got.Protection != tt.want || !strings.Contains(got.Reason, tt.reason) || tt.reason == "" && got.Reason != "" {
			t.Errorf("%s: %v (%s), want %v (%s)", tt.name, got.Protection, got.Reason, tt.want, tt.reason)
		}
		if got.Stands != (got.Reason == "its guest stands") {
			t.Errorf("%s: %+v", tt.name, got)
		}
		if lost := v.Lost(start.Add(tt.at), late); (lost != "") != (tt.lost != "") || !strings.Contains(lost, tt.lost) {
			t.Errorf("%s: lost %q, want %q", tt.name, lost, tt.lost)
		}
	}
}

// rescueWorld returns a pair under a watch, some time after its checkpoints have stopped.
func rescueWorld(t *testing.T, change func(*Watch, *WatchOptions)) *world {
	t.Helper()
	w := protected(t)
	o := WatchOptions{
		Hypervisor: w.hosts["p"], Settings: Settings{CheckpointDelay: 5 * time.Second, HangAfter: 3 * time.Second},
		Vouches: func(context.Context, ft.HostID, string) bool { return false },
		Free:    func(context.Context, string, ft.PairMark) error { return nil }, Log: zerolog.Nop(),
	}
	if change != nil {
		change(nil, &o)
	}
	watch, err := NewWatch(o)
	if err != nil {
		t.Fatal(err)
	}
	if change != nil {
		change(watch, &o)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- watch.Run(ctx) }()
	time.Sleep(20 * time.Second) // in the bubble's time
	synctest.Wait()
	cancel()
	<-done
	return w
}

func TestAPrimaryWhoseSecondaryHangsGoesOnAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := rescueWorld(t, nil)
		p := w.hosts["p"].dom()
		if p.QEMU.Mode != "none" || p.QEMU.Run != "running" || p.Mark().Replication.State != ft.ProtectionUnprotected {
			t.Errorf("%s, %s, %v: want a guest that serves alone", p.QEMU.Mode, p.QEMU.Run, p.Mark().Replication.State)
		}
		wantGenerations(t, p.QEMU, 1, 1)
		if p.Mark().Replication.Generation != 1 || p.Mark().Replication.Peer.Host != "x" {
			t.Errorf("metadata %+v: want to know still whom it has left", p.Mark().Replication)
		}
		// Then it is protected again.
		if _, err := w.carry(t.Context(), t, coloOrder("x", "y"), false); err != nil {
			t.Fatal(err)
		}
		w.wantProtectedOn(t, "y")
		if w.hosts["x"].dom() != nil {
			t.Error("the secondary that hung is left")
		}

		// The same, on the host where the secondary that hung still claims to be in COLO.
		w = rescueWorld(t, nil)
		if _, err := w.carry(t.Context(), t, coloOrder("", "x"), false); err != nil {
			t.Fatal(err)
		}
		w.wantProtectedOn(t, "x")
	})
}

// A guest that was reset is no longer protected, however healthy its secondary is.
func TestAPrimaryThatWasResetGoesOnAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var asked []string
		var seen *Watch
		w := rescueWorld(t, func(watch *Watch, o *WatchOptions) {
			seen = watch
			o.Vouches = func(context.Context, ft.HostID, string) bool { return true }
			o.Free = func(_ context.Context, uuid string, _ ft.PairMark) error { asked = append(asked, uuid); return nil }
			if watch == nil {
				h := o.Hypervisor.(*host)
				time.AfterFunc(3*time.Second, func() {
					h.world.Lock()
					defer h.world.Unlock()
					h.qemu().Emit("RESET", `{"guest":true,"reason":"guest-reset"}`)
				})
			}
		})
		p := w.hosts["p"].dom()
		if p.QEMU.Mode != "none" || p.QEMU.Run != "running" || p.Mark().Replication.State != ft.ProtectionUnprotected || len(asked) != 1 {
			t.Errorf("%s, %s, %v, asked %v: want a guest that serves alone, by the leader's word", p.QEMU.Mode, p.QEMU.Run, p.Mark().Replication.State, asked)
		}
		if h, _ := seen.Health(guestUUID); !strings.HasPrefix(h.Reason, "it runs alone: the guest was reset") {
			t.Errorf("%+v: want to know why", h)
		}
	})
}

func TestAPrimaryIsNotTornFromItsSecondary(t *testing.T) {
	for name, change := range map[string]func(*Watch, *WatchOptions){
		"the other host vouches for it": func(_ *Watch, o *WatchOptions) {
			o.Vouches = func(_ context.Context, at ft.HostID, _ string) bool { return at == "x" }
		},
		"the leader does not say that it may": func(_ *Watch, o *WatchOptions) {
			o.Free = func(context.Context, string, ft.PairMark) error { return errors.New("no leader") }
		},
		"an order has it": func(w *Watch, _ *WatchOptions) {
			if w != nil {
				w.Hold(guestUUID)
			}
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			var watch *Watch
			w := rescueWorld(t, func(w *Watch, o *WatchOptions) { watch = w; change(w, o) })
			if lost := watch.Lost(guestUUID); (lost != "") != (name != "the other host vouches for it") {
				t.Errorf("%s: an order hears %q", name, lost)
			}
			if q := w.primary(); q.Mode != "primary" {
				t.Errorf("%s: it was torn from it", name)
			}
			w.wantProtectedOn(t, "x")
		})
	}
}

// Metadata left by a failed order do not count as a move in progress.
func TestAMoveIsOneWhileAnOrderHasTheGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protected(t)
		w.hosts["p"].mark().Replication.State = ft.ProtectionMoving
		watch, err := NewWatch(WatchOptions{
			Hypervisor: w.hosts["p"], Settings: Settings{CheckpointDelay: 5 * time.Second, HangAfter: 3 * time.Second},
			Vouches: func(context.Context, ft.HostID, string) bool { return false },
			Free:    func(context.Context, string, ft.PairMark) error { return errors.New("no") }, Log: zerolog.Nop(),
		})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- watch.Run(ctx) }()
		release := watch.Hold(guestUUID)
		for _, want := range []ft.Protection{ft.ProtectionMoving, ft.ProtectionProtected} {
			time.Sleep(2 * time.Second)
			w.Lock()
			w.primary().Emit("STOP", "{}")
			w.primary().Emit("RESUME", "{}")
			w.Unlock()
			time.Sleep(2 * time.Second)
			if h, ok := watch.Health(guestUUID); !ok || h.Protection != want {
				t.Errorf("%v %+v, want %v", ok, h, want)
			}
			release()
		}
		cancel()
		<-done
	})
}

// While the watch was busy with one secondary, an order gave the guest another. What was seen of the old one no longer
// counts.
func TestANewSecondaryIsNotTakenForTheOldOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protected(t)
		p := w.hosts["p"]
		watch, err := NewWatch(WatchOptions{
			Hypervisor: p, Settings: Settings{CheckpointDelay: 5 * time.Second, HangAfter: 3 * time.Second},
			Vouches: func(context.Context, ft.HostID, string) bool { return true },
			Free: func(_ context.Context, _ string, m ft.PairMark) error {
				t.Errorf("it is to leave generation %d, of which nothing was heard", m.Replication.Generation)
				return nil
			}, Log: zerolog.Nop(),
		})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- watch.Run(ctx) }()
		release := watch.Hold(guestUUID)
		time.Sleep(2500 * time.Millisecond)
		broken := func() {
			w.Lock()
			p.qemu().Emit("COLO_EXIT", `{"mode":"primary","reason":"error"}`)
			w.Unlock()
			synctest.Wait()
		}
		broken()
		mark, m := *p.mark(), *p.mark().Replication
		m.Generation, mark.Replication = 2, &m
		if err := p.SetPair(ctx, guestUUID, &mark); err != nil {
			t.Fatal(err)
		}
		release()
		broken()
		time.Sleep(2 * time.Second)
		if q := w.primary(); q.Mode != "primary" || p.mark().Replication.Generation != 2 {
			t.Errorf("mode %s, generation %d: it was torn from its new secondary", q.Mode, p.mark().Replication.Generation)
		}
		cancel()
		<-done
	})
}

// A guest is protected again right after the end of its pair, before the watch has seen that end. The ledger counts the new
// pair's secondaries from the beginning, and has ruled out those of the old one.
func TestANewPairIsNotTakenForTheOldOne(t *testing.T) {
	mark := ft.PairMark{Role: ft.RolePrimary, Mechanism: ft.MechanismMirror, Replication: &ft.Replication{Generation: 1, State: ft.ProtectionProtected}}
	for _, anew := range []bool{false, true} {
		w, v := &Watch{halves: map[string]*half{guestUUID: {mark: mark}}, over: map[string]int{}}, &Health{}
		w.o.OnChange = func() {}
		w.Obsolete(guestUUID, 4)
		if anew {
			w.Anew(guestUUID)
		}
		w.note(t.Context(), guestUUID, v)
		if left := v.bad != ""; left == anew {
			t.Errorf("a new pair: %v; the guest leaves its secondary: %v", anew, left)
		}
	}
}
