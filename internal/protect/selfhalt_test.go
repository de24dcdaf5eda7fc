package protect

import (
	"testing"
	"time"

	"ftagent/internal/ft"
)

// A primary in COLO is bound to its secondary once. It is bound again after the ledger has released it, and for a new
// generation.
func TestAPrimaryIsBound(t *testing.T) {
	guest := func(generation int, p ft.Protection, mode string) ft.Guest {
		return ft.Guest{UUID: "u", State: ft.GuestRunning, Health: &ft.ReplicationHealth{Protection: p, Mode: mode}, Pair: &ft.PairMark{
			Name: "web", Role: ft.RolePrimary, Mechanism: ft.MechanismCOLO, Replication: &ft.Replication{Generation: generation, State: p},
		}}
	}
	in := guest(3, ft.ProtectionProtected, "primary")
	bound := func(w *SelfHalt) { w.Serve(w.Ask("a", "u", *in.Pair, DutyBind), ft.ServeRecord{Count: 2, Bound: 3}) }
	for _, tt := range []struct {
		name   string
		before func(*SelfHalt)
		guest  ft.Guest
		set    func(*Sighting)
		want   Duty
	}{
		{name: "first", guest: in, want: DutyBind},
		{name: "once", before: bound, guest: in, want: DutyNone},
		{name: "the next one", before: bound, guest: guest(4, ft.ProtectionProtected, "primary"), want: DutyBind},
		{name: "freed", before: func(w *SelfHalt) {
			bound(w)
			w.Serve(w.Ask("a", "u", *in.Pair, DutyAsk), ft.ServeRecord{Count: 3})
		}, guest: in, want: DutyBind},
		{name: "an answer that comes late", before: func(w *SelfHalt) {
			q := w.Ask("a", "u", *in.Pair, DutyBind)
			w.Serve(w.Ask("a", "u", *in.Pair, DutyAsk), ft.ServeRecord{Count: 3})
			w.Serve(q, ft.ServeRecord{Count: 2, Bound: 3})
		}, guest: in, want: DutyBind},
		{name: "over by the ledger", before: func(w *SelfHalt) {
			w.Serve(w.Ask("a", "u", *in.Pair, DutyBind), ft.ServeRecord{Count: 2, Generation: 3})
		}, guest: in, want: DutyNone},
		{name: "an order has it", guest: in, set: func(s *Sighting) { s.Carried = true }, want: DutyNone},
		{name: "being moved", guest: guest(3, ft.ProtectionMoving, "primary"), want: DutyNone},
		{name: "its secondary is lost", guest: guest(3, ft.ProtectionDegraded, "primary"), want: DutyNone},
		{name: "alone", guest: guest(3, ft.ProtectionUnprotected, "none"), want: DutyAlone},
		{name: "cut off", guest: in, set: func(s *Sighting) { s.Silence = 10 * time.Second }, want: DutyHalt},
	} {
		var w SelfHalt
		w.Serve(w.Ask("a", "u", *in.Pair, DutyAsk), ft.ServeRecord{Count: 1})
		if tt.before != nil {
			tt.before(&w)
		}
		s := Sighting{Guest: tt.guest, FenceAfter: 10 * time.Second}
		if tt.set != nil {
			tt.set(&s)
		}
		if got := w.Duty(s); got != tt.want {
			t.Errorf("%s: duty %d, want %d", tt.name, got, tt.want)
		}
	}
	var w SelfHalt
	w.Serve(w.Ask("a", "u", *in.Pair, DutyAsk), ft.ServeRecord{Count: 7})
	if q := w.Ask("a", "u", *in.Pair, DutyBind); !q.Half.Bound || q.Half.Count != 7 || q.Half.Generation != 3 {
		t.Errorf("asks %+v: want the word's count", q)
	}
}

// If an agent finds a guest paused when it starts, the previous agent halted it, and the guest continues only when the
// leader allows it. A guest that does not run asks whether it is obsolete. If somebody starts it, it must ask again
// whether it may serve.
func TestAPrimaryThatStandsOrIsDown(t *testing.T) {
	guest := func(st ft.GuestState, h *ft.ReplicationHealth) ft.Guest {
		return ft.Guest{UUID: "u", State: st, Health: h, Pair: &ft.PairMark{
			Name: "web", Role: ft.RolePrimary, Mechanism: ft.MechanismCOLO, Replication: &ft.Replication{Generation: 3, State: ft.ProtectionMoving},
		}}
	}
	look := func(w *SelfHalt, g ft.Guest, silence time.Duration) Duty {
		return w.Duty(Sighting{Guest: g, Silence: silence, FenceAfter: 10 * time.Second})
	}
	none, in := &ft.ReplicationHealth{Mode: "none"}, &ft.ReplicationHealth{Mode: "primary"}
	for _, tt := range []struct {
		name   string
		guest  ft.Guest
		want   Duty
		halted bool
	}{
		{"it stands", guest(ft.GuestPaused, none), DutyAsk, true},
		{"at a checkpoint", guest(ft.GuestPaused, in), DutyAsk, false},
		{"QEMU has not answered yet", guest(ft.GuestPaused, nil), DutyNone, false},
		{"nor where libvirt says that it runs", guest(ft.GuestRunning, nil), DutyNone, false},
		{"it is being asked", guest(ft.GuestRunning, &ft.ReplicationHealth{}), DutyNone, false},
		{"it runs", guest(ft.GuestRunning, none), DutyAsk, false},
	} {
		var w SelfHalt
		if got := look(&w, tt.guest, 0); got != tt.want || w.Halted() != tt.halted {
			t.Errorf("%s: duty %d, halted %v, want %d, %v", tt.name, got, w.Halted(), tt.want, tt.halted)
		}
	}
	var w SelfHalt
	serve := func() { w.Serve(w.Ask("a", "u", *guest(0, nil).Pair, DutyAsk), ft.ServeRecord{Count: 1}) }
	serve()
	down := guest(ft.GuestShutOff, nil)
	if got := look(&w, down, 0); got != DutyDown || !w.Ask("a", "u", *down.Pair, got).Down {
		t.Errorf("down: duty %d, want %d", got, DutyDown)
	}
	w.Halt()
	if look(&w, down, 0); w.Halted() {
		t.Error("down: it counts as halted, and its order waits for ever")
	}
	if got := look(&w, down, time.Minute); got != DutyNone {
		t.Errorf("down and cut off: duty %d, want %d", got, DutyNone)
	}
	if got := look(&w, guest(ft.GuestRunning, none), 0); got != DutyAsk {
		t.Errorf("somebody has started it: duty %d, want %d", got, DutyAsk)
	}
}

// libvirt shows a guest that was halted through QEMU's monitor as one at a checkpoint.
func TestAHaltedGuestIsSeenToStand(t *testing.T) {
	start := time.Now()
	for _, tt := range []struct {
		qemu State
		want ft.GuestState
	}{
		{State{Mode: "none", Run: "paused"}, ft.GuestPaused},
		{State{Mode: "none", Run: "running", Running: true}, ft.GuestRunning},
		{State{Mode: "primary", Run: "paused"}, ft.GuestRunning},
	} {
		v := &Health{Role: ft.RolePrimary}
		v.Poll(start, tt.qemu)
		if got := v.Judge(start, time.Second).Shown(ft.Guest{State: ft.GuestRunning}); got.State != tt.want || got.Health == nil {
			t.Errorf("%+v: %v, want %v", tt.qemu, got.State, tt.want)
		}
	}
}
