package decide

import (
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
)

func (w *world) lose(hosts ...ft.HostID) {
	for _, h := range hosts {
		w.hosts[h].state = ft.StateDead
	}
}

func (w *world) back(hosts ...ft.HostID) {
	for _, h := range hosts {
		w.hosts[h].state = ft.StateAlive
	}
}

// automatic returns a world in automatic mode, in which the violations have not lasted long enough
// yet.
func automatic(t *testing.T) *world {
	t.Helper()
	w := newWorld(t)
	w.with.Auto = leader.Auto{On: true, After: time.Hour, MovesPerHour: 20, Cooldown: time.Hour}
	w.want()
	return w
}

func (w *world) wantHeld(held string) {
	w.t.Helper()
	w.want()
	if got := w.state.Auto; got.Mode != "auto" || got.Held != held {
		w.t.Errorf("auto %+v, want it held by %q", got, held)
	}
}

func TestBrake(t *testing.T) {
	for _, tt := range []struct {
		name string
		set  func(*world)
		want string
	}{
		{"one host", func(w *world) { w.lose("host-e") }, ""},
		{"one host that is a rack of its own", func(w *world) { w.hosts["host-f"].rack = "fd4"; w.want(); w.lose("host-f") }, ""},
		{"a rack at once", func(w *world) { w.lose("host-e", "host-f") }, "2 of 6 hosts lost in 1s (rack fd3)"},
		{"a rack one by one", func(w *world) { w.lose("host-e"); w.want(); w.after(20 * time.Second); w.lose("host-f") }, "2 of 6 hosts lost in 20s (rack fd3)"},
		{"a rack slowly", func(w *world) { w.lose("host-e"); w.want(); w.after(31 * time.Second); w.lose("host-f") }, ""},
		{"a share", func(w *world) { w.lose("host-c", "host-f") }, "2 of 6 hosts lost in 1s"},
		{"less than the share", func(w *world) { w.with.Brake.Share = 0.34; w.lose("host-c", "host-f") }, ""},
		{"suspect is silent", func(w *world) {
			w.hosts["host-c"].state, w.hosts["host-f"].state = ft.StateSuspect, ft.StateSuspect
		}, "2 of 6 hosts lost in 1s"},
		{"with goodbye", func(w *world) {
			w.lose("host-e", "host-f")
			w.hosts["host-e"].left, w.hosts["host-f"].left = true, true
		}, ""},
		{"all of one domain", func(w *world) {
			w.with.Brake.Share = 0.9
			for _, h := range w.hosts {
				h.rack = "fd1"
			}
			w.lose("host-e", "host-f")
		}, ""},
		{"two racks", func(w *world) { w.lose("host-c", "host-d", "host-e", "host-f") }, "4 of 6 hosts lost in 1s (rack fd2, fd3)"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := automatic(t)
			tt.set(w)
			w.wantHeld(tt.want)
		})
	}
}

// A new leader cannot tell when hosts were lost, so those that it finds lost count as lost together.
func TestBrakeOfANewLeader(t *testing.T) {
	w := automatic(t)
	w.lose("host-e", "host-f")
	w.after(time.Hour)
	w.term, w.state = 4, leader.State{}
	w.wantHeld("2 of 6 hosts already down when this leader was elected (rack fd3)")
}

// If more hosts are lost for a while, the brake still holds for those that were lost before.
func TestBrakeRemembersEarlierLosses(t *testing.T) {
	w := automatic(t)
	w.lose("host-e", "host-f")
	w.want()
	w.after(time.Minute)
	w.lose("host-c", "host-d")
	w.want()
	w.back("host-c", "host-d")
	w.wantHeld("2 of 6 hosts lost in 1s (rack fd2)")
	w.back("host-e", "host-f")
	w.wantHeld("")
}

func TestBrakeIsLifted(t *testing.T) {
	const text = "2 of 6 hosts lost in 1s (rack fd3)"
	tests := []struct {
		name string
		set  func(*world)
		held string
	}{
		{"not by time", func(*world) {}, text},
		{"not by one that is back", func(w *world) { w.back("host-e") }, text},
		{"not by being forgotten", func(w *world) { delete(w.hosts, "host-e"); delete(w.hosts, "host-f") }, text},
		{"they are back", func(w *world) { w.back("host-e", "host-f") }, ""},
		{"they said goodbye", func(w *world) { w.hosts["host-e"].left, w.hosts["host-f"].left = true, true }, ""},
		{"an operator says so", func(w *world) { w.state = w.state.Confirmed() }, ""},
		{"an operator applies a plan", func(w *world) {
			w.run(&ft.Run{Plan: ft.Plan{ID: "p-2"}, By: "ann@host-a"})
			w.want("end done")
		}, ""},
		{"not by a plan of its own", func(w *world) {
			w.run(&ft.Run{Plan: ft.Plan{ID: "p-2"}, By: ft.AutoBy})
			w.want("end done")
		}, text},
	}
	for _, tt := range tests {
		for _, later := range []time.Duration{time.Second, time.Hour} {
			t.Run(tt.name+" "+later.String(), func(t *testing.T) {
				w := automatic(t)
				w.lose("host-e", "host-f")
				w.wantHeld(text)
				w.after(later)
				w.with.Auto.After = 10 * time.Hour
				tt.set(w)
				w.wantHeld(tt.held)
				if tt.held == "" { // the next loss sets the brake again
					w.lose("host-c", "host-d")
					w.want()
					if b := w.state.Brake; b == nil || !strings.HasSuffix(b.Text.String(), "hosts lost in 1s (rack fd2)") {
						t.Errorf("after another loss: %+v", b)
					}
				}
			})
		}
	}
}

// Guarantee 7: a running plan starts no moves while many hosts are being lost. It continues when no
// more are lost, or when an operator says so.
func TestBrakeHoldsTheRunningPlan(t *testing.T) {
	start := func() *world {
		w := newWorld(t)
		w.apply(move(1, "vm-1", "host-b", "host-c"), move(2, "vm-2", "host-d", "host-a", 1))
		w.want("intent 1")
		w.want("order p-1#3.1/1.1")
		w.lose("host-e", "host-f")
		w.put("vm-1s", "host-c")
		w.report("host-b", ft.OrderStatus{ID: "p-1#3.1/1.1", Phase: ft.OrderDone})
		w.want("result 1 done ") // moves under way are still settled
		if want := "2 of 6 hosts lost in 1s (rack fd3): moves resume after 30s without another loss"; w.state.HoldReason.String() != want {
			t.Errorf("held %q, want %q", w.state.HoldReason, want)
		}
		return w
	}
	w := start()
	w.after(29 * time.Second)
	w.want()
	w.lose("host-c")
	w.want()
	w.after(29 * time.Second)
	w.want()
	w.after(time.Second)
	w.want("result 2 skipped fault-domain", "end partly") // vm-2 would move into its primary's rack; the usual check prevents it

	w = start()
	w.state = w.state.Confirmed()
	w.want("result 2 skipped fault-domain", "end partly")
}
