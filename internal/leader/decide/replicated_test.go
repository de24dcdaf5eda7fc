package decide

import (
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
)

const (
	vm3Begins = "failover vm-3 host-c -> host-e intent"
	vm3Offer  = "offer vm-3 host-c -> host-e intent"
	vm3Asked  = "promote vm-3 at host-e"
)

// vm3World returns a world in which vm-3 has its primary on host-c and can be promoted on host-e.
func vm3World(t *testing.T, mode leader.FailoverMode) *world {
	w := newWorld(t)
	w.with.Failover.Mode = mode
	w.guest("vm-3s").Promotion = "/etc/ftagent/promote.d/default"
	w.want()
	return w
}

func (w *world) guest(name string) *ft.Guest {
	for _, h := range w.hosts {
		for i := range h.guests {
			if h.guests[i].Name == name {
				return &h.guests[i]
			}
		}
	}
	w.t.Fatalf("no guest %s", name)
	return nil
}

// fenced makes a host lost, and records that it was switched off.
func (w *world) fenced(h ft.HostID) {
	seen := ft.ReportVersion{Epoch: 1, Seq: 1}
	w.hosts[h].state, w.hosts[h].silent = ft.StateDead, true
	w.commit(ledger.Entry{Kind: ledger.EntryFenceResult, Target: string(h), Detail: "fence_test", Seen: &seen})
}

// promoted makes host-e's agent report its instance of vm-3 as the primary.
func (w *world) promoted() {
	g := w.guest("vm-3s")
	meta := *g.Pair
	meta.Role = ft.RolePrimary
	g.Pair = &meta
}

func (w *world) judge3() assess.Verdict {
	v := w.view()
	w.state.Ledger, w.state.Settings = w.ledger.Clone(), w.with
	return assess.Judge(w.now, w.state, &v, "vm-3")
}

// A replicated pair is promoted once its primary's host is known to be off, under any leader. When the
// host is back, the old primary does not count as one.
func TestPromotionOfAReplicatedPair(t *testing.T) {
	w := vm3World(t, leader.FailoverAuto)
	w.hosts["host-c"].state, w.hosts["host-c"].silent = ft.StateDead, true
	w.want(vm3Offer) // a silent host is not known to be off
	w.after(time.Hour)
	w.want()
	if p := w.judge3(); !p.Safe() || !strings.Contains(p.ForceReason.String(), "ftctl fence host-c") {
		t.Errorf("%+v: want it for who insists, and what to look at", p)
	}
	w.fenced("host-c")
	w.want(vm3Begins)
	w.want(vm3Asked)
	id := w.ledger.FailoverRecord("vm-3").Failover.Promotion().ID
	w.want()
	w.after(leader.ResendInterval)
	w.want(vm3Asked)

	w.term, w.state = 4, leader.State{} // a new leader, which has never heard host-c
	w.hosts["host-c"].mute = true
	w.want(vm3Begins)
	w.want(vm3Asked)
	if f := w.ledger.FailoverRecord("vm-3").Failover; f.Promotion().ID != id || f.From != "host-c" {
		t.Errorf("%+v, %+v: want the same promotion, %s", f, f.Promotion(), id)
	}
	w.promoted()
	w.want("failover-result vm-3 host-c -> host-e done")
	w.want()

	w.hosts["host-c"].state, w.hosts["host-c"].silent, w.hosts["host-c"].mute = ft.StateAlive, false, false
	w.step()
	v := w.view()
	p := ft.PairByName(v.Snapshot.Pairs, "vm-3")
	if p.Conflict != "" || p.Primary == nil || p.Primary.Host != "host-e" || len(p.Secondaries) > 0 {
		t.Errorf("%+v: want its primary on host-e alone", p)
	}
	told := ""
	for _, a := range v.Alarms {
		if a.Pair == "vm-3" {
			told += a.Text
		}
	}
	if !strings.Contains(told, "vm-3p on host-c is the old primary") || !strings.Contains(told, "ftctl pair set vm-3 --primary host-e/vm-3s --secondary host-c/vm-3p") {
		t.Errorf("alarms of vm-3: %q", told)
	}
}

// A leader that has never heard the primary's host finds it in the ledger.
func TestPromotionUnderALeaderThatNeverHeardThePrimary(t *testing.T) {
	w := vm3World(t, leader.FailoverAuto)
	w.term, w.state = 4, leader.State{}
	w.hosts["host-c"].mute = true
	w.fenced("host-c")
	w.want(vm3Begins)
}

// The primary's guest has ended, and its host reports that.
func TestPromotionOfALostGuest(t *testing.T) {
	w := vm3World(t, leader.FailoverAuto)
	w.put("vm-3p", "")
	w.want()
	w.after(9 * time.Second)
	w.want()
	w.after(time.Second)
	w.want(vm3Begins)
}

// Each of these conditions is enough to prevent the promotion of a replicated pair.
func TestNoPromotion(t *testing.T) {
	fenced := func(w *world) { w.fenced("host-c") }
	gone := func(w *world) { w.put("vm-3p", "") }
	for _, tt := range []struct {
		name   string
		become func(*world)
		unsafe string
		insist string
	}{
		{"all is well", func(*world) {}, "its primary is running on host-c", ""},
		{"its host is only silent", func(w *world) { fenced(w); w.hosts["host-c"].state = ft.StateSuspect; w.ledger.Controls.Fenced = nil }, "not been declared dead yet", ""},
		{"its host's agent has said goodbye", func(w *world) { fenced(w); w.hosts["host-c"].left = true; w.ledger.Controls.Fenced = nil }, "", "was stopped"},
		{"its host's libvirt does not answer", func(w *world) { gone(w); w.hosts["host-c"].broken = "libvirt: no answer" }, "is not reporting", ""},
		{"the secondary is lost, too", func(w *world) { fenced(w); w.hosts["host-e"].state = ft.StateDead }, "is not responding", ""},
		{"the secondary is paused", func(w *world) { fenced(w); w.guest("vm-3s").State = ft.GuestPaused }, "is paused on host-e", ""},
		{"there is no promotion", func(w *world) { fenced(w); w.guest("vm-3s").Promotion = "" }, "no promotion program", ""},
		{"others may write it", func(w *world) { fenced(w); w.guest("vm-3s").PromotionError = "chmod go-w" }, "chmod go-w", ""},
		{"no majority", func(w *world) { fenced(w); w.majority = false }, "no majority", ""},
		{"the secondary is being moved", func(w *world) { w.apply(move(1, "vm-3", "host-e", "host-a")); w.want("intent 1"); fenced(w) }, "being moved", ""},
		{"it is not known where it was running", func(w *world) { gone(w); w.ledger.Compliance = ft.ComplianceHistory{} }, "", "is not known"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := vm3World(t, leader.FailoverAuto)
			tt.become(w)
			for range 6 {
				w.after(10 * time.Second)
				for _, s := range w.step() {
					if strings.HasPrefix(s, "failover vm-3") {
						t.Fatal(s)
					}
				}
				if tt.name == "it is not known where it was running" {
					w.ledger.Compliance = ft.ComplianceHistory{}
				}
			}
			if p := w.judge3(); !strings.Contains(p.WhyUnsafe().String(), tt.unsafe) || !strings.Contains(p.ForceReason.String(), tt.insist) || p.Safe() && p.ForceReason.IsZero() {
				t.Errorf("%+v: want unsafe %q, insist %q", p, tt.unsafe, tt.insist)
			}
		})
	}
}

// A failed promotion is not repeated automatically, unless the primary was back in the meantime.
func TestPromotionThatFails(t *testing.T) {
	w := vm3World(t, leader.FailoverAuto)
	w.fenced("host-c")
	w.want(vm3Begins)
	w.want(vm3Asked)
	w.refuses("vm-3", "exit status 1: no standby")
	w.want("failover-result vm-3 host-c -> host-e failed")
	w.want(vm3Offer)
	w.after(time.Hour)
	w.want()
	if p := w.judge3(); !p.Safe() || !strings.Contains(p.ForceReason.String(), "no standby") {
		t.Errorf("%+v: want it for who insists, and why", p)
	}
	w.hosts["host-c"].state, w.hosts["host-c"].silent = ft.StateAlive, false
	w.ledger.Controls.Fenced = nil
	w.want("serve")
	w.want()
	w.fenced("host-c")
	w.want(vm3Begins)
}

// A failover also ends if the secondary's host is lost, or never reports the outcome.
func TestPromotionWithoutAnAnswer(t *testing.T) {
	for want, become := range map[string]func(*world){
		"is lost, too": func(w *world) {
			w.hosts["host-e"].state, w.hosts["host-e"].silent = ft.StateDead, true
			w.after(20 * time.Second)
		},
		"has not reported a result": func(w *world) { w.after(promotionLimit) },
	} {
		t.Run(want, func(t *testing.T) {
			w := vm3World(t, leader.FailoverAuto)
			w.fenced("host-c")
			w.want(vm3Begins)
			w.want(vm3Asked)
			become(w)
			if said := w.step(); len(said) == 0 || said[0] != "failover-result vm-3 host-c -> host-e failed" || !strings.Contains(w.detail, want) {
				t.Errorf("%q, %s", said, w.detail)
			}
		})
	}
}

// Both hosts are lost after a failover, and the old primary's host is back first, under a leader that
// has never heard the other one. The old primary must not be accepted as the primary.
func TestOldPrimaryIsBackFirst(t *testing.T) {
	w := vm3World(t, leader.FailoverAuto)
	w.fenced("host-c")
	w.want(vm3Begins)
	w.promoted()
	w.want("failover-result vm-3 host-c -> host-e done")
	w.hosts["host-e"].state, w.hosts["host-e"].mute = ft.StateDead, true
	w.hosts["host-c"].state, w.hosts["host-c"].silent = ft.StateAlive, false
	v := w.view()
	if p := ft.PairByName(v.Snapshot.Pairs, "vm-3"); p.Primary != nil {
		t.Errorf("%+v: want no primary", p)
	}
	if !slices.ContainsFunc(v.Alarms, func(a ft.Alarm) bool {
		return a.Code == ft.AlarmStaleCopy && a.Host == "host-c" && strings.Contains(a.Text, "--primary host-e/vm-3s ")
	}) {
		t.Errorf("alarms %+v", v.Alarms)
	}
}
