package decide

import (
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/ownership"
	"ftagent/internal/leader"
	"ftagent/internal/leader/pause"
)

// withDefaultPause returns a world whose pause has just become due.
func withDefaultPause(t *testing.T) *world {
	t.Helper()
	w := newWorld(t)
	w.with.Failover.Mode = leader.FailoverAuto
	w.commit(ledger.Entry{Kind: ledger.EntryPause, EndsAfter: w.now.Add(ft.DefaultPause)})
	w.now = w.now.Add(ft.DefaultPause - time.Second)
	w.want()
	w.now = w.now.Add(time.Second)
	return w
}

func (w *world) pauseAlarms() []ft.Alarm {
	v := w.view()
	return pause.Alarms(w.now, leader.State{Ledger: w.ledger}, &v)
}

// changeGuest changes a guest on its host, and returns a function that undoes the change.
func (w *world) changeGuest(name string, change func(*ft.Guest)) (undo func()) {
	for _, h := range w.hosts {
		if i := slices.IndexFunc(h.guests, func(g ft.Guest) bool { return g.Name == name }); i >= 0 {
			before := h.guests[i]
			change(&h.guests[i])
			return func() { h.guests[i] = before }
		}
	}
	w.t.Fatalf("there is no guest %s", name)
	return nil
}

func TestTheDefaultPauseEndsWithASettledView(t *testing.T) {
	w := withDefaultPause(t)
	w.majority = false
	if got := w.step(); slices.Contains(got, "resume") {
		t.Errorf("got %q without a majority", got)
	}
	w.majority = true
	w.want("resume")
	if w.ledger.Controls.Pause != nil {
		t.Errorf("the cluster is still %v", w.ledger.Controls.Pause)
	}
}

func TestTheDefaultPauseContinuesDuringTheWork(t *testing.T) {
	shutOff := func(g *ft.Guest) { g.State = ft.GuestShutOff }
	tests := []struct {
		name, want string
		begin      func(w *world) (end func())
	}{
		{"a host is offline", "in service (host-d)", func(w *world) func() {
			w.hosts["host-d"].state = ft.StateDead
			return func() { w.hosts["host-d"].state = ft.StateAlive }
		}},
		{"libvirt is stopped", "in service (host-d)", func(w *world) func() {
			w.hosts["host-d"].broken = "libvirt does not answer"
			return func() { w.hosts["host-d"].broken = "" }
		}},
		{"a replica's host has not booted since the leader has", "in service (host-x)", func(w *world) func() {
			w.ledger.Ownership = []ownership.Guest{{
				UUID: "u-1", Pair: "web", Spec: ownership.Spec{Protected: true}, PrimaryHost: "host-a", Copies: []ownership.Copy{{Host: "host-x", State: ownership.Current}},
			}}
			return func() { w.commit(ledger.Entry{Kind: ledger.EntryForgetHost, Target: "host-x"}) }
		}},
		{"a QEMU hangs", "does not respond", func(w *world) func() {
			return w.changeGuest("vm-1p", func(g *ft.Guest) { g.Breakdown = ft.BreakdownHang })
		}},
		{"a QEMU has begun to hang", "does not respond", func(w *world) func() {
			return w.changeGuest("vm-1p", func(g *ft.Guest) { g.Health = &ft.ReplicationHealth{Hangs: true} })
		}},
		{"a primary is off", "the primary of the replicated pair vm-1 is off", func(w *world) func() { return w.changeGuest("vm-1p", shutOff) }},
		{"a whole pair is off", "the primary of the replicated pair vm-1 is off", func(w *world) func() {
			w.changeGuest("vm-1s", shutOff)
			return w.changeGuest("vm-1p", shutOff)
		}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			w := withDefaultPause(t)
			end := tt.begin(w)
			for range 3 {
				w.step()
				w.now = w.now.Add(24 * time.Hour)
			}
			alarms := w.pauseAlarms()
			if w.ledger.Controls.Pause == nil || len(alarms) != 1 {
				t.Fatalf("got the pause %v and the alarms %+v, want one of each", w.ledger.Controls.Pause, alarms)
			}
			if alarms[0].Severity() != ft.SeverityCritical || !strings.Contains(alarms[0].Text, tt.want) {
				t.Errorf("got the %v alarm %q, want a critical one with %q", alarms[0].Severity(), alarms[0].Text, tt.want)
			}
			end()
			if got := w.step(); w.ledger.Controls.Pause != nil {
				t.Errorf("got %q and the alarms %+v, want the end of the pause", got, w.pauseAlarms())
			}
		})
	}
}

func TestTheEndOfAPauseDoesNotEndTheNextOne(t *testing.T) {
	w := withDefaultPause(t)
	end := ledger.Entry{Kind: ledger.EntryResume, EndsAfter: w.ledger.Controls.Pause.EndsAfter}
	w.commit(ledger.Entry{Kind: ledger.EntryPause})
	w.commit(end)
	if w.ledger.Controls.Pause == nil || end.Needs() != ft.LedgerServing {
		t.Errorf("got the pause %v and the version %d, want the second pause and %d", w.ledger.Controls.Pause, end.Needs(), ft.LedgerServing)
	}
}
