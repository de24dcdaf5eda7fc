package decide

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
)

// webWorld returns a world with the COLO pair web, with its primary on host-e and its secondary on
// host-b.
func webWorld(t *testing.T, mode leader.FailoverMode) *world {
	t.Helper()
	w := newWorld(t)
	w.with.Failover.Mode = mode
	w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"))
	w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"))
	w.want()
	return w
}

// dies makes a host die, as seen by the membership and by the pair's other instance.
func (w *world) dies(h ft.HostID) {
	w.hosts[h].state, w.hosts[h].silent = ft.StateDead, true
	w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), is(ft.ProtectionDegraded, "secondary"))
}

// bind binds the primary of web to its secondary.
func (w *world) bind(generation int) {
	record := w.ledger.FailoverRecord("web")
	w.commit(ledger.Entry{Kind: ledger.EntryServe, Instance: &ft.LeaseHolder{
		Pair: "web", UUID: uuidOf("web"), Host: "host-e", Generation: generation, Bound: true, RecordRevision: record.Revision,
	}})
}

const begins = "failover web host-e -> host-b intent"

func TestFailoverOfALostHost(t *testing.T) {
	w := webWorld(t, leader.FailoverAuto)
	w.dies("host-e")
	w.want() // its guest may still be running
	w.after(19 * time.Second)
	w.want()
	w.after(time.Second)
	w.want(begins) // committed first
	w.want("promote web at host-b")
	w.want()
	w.after(leader.ResendInterval)
	w.want("promote web at host-b") // without an answer, the outcome is unknown
	w.putInstance("host-b", ft.RolePrimary, 3, is(ft.ProtectionUnprotected, "none"))
	w.want("failover-result web host-e -> host-b done")
	if record := w.ledger.FailoverRecord("web"); record.Host != "host-b" || !record.Stale("host-e", 3) {
		t.Errorf("record %+v: want host-b to serve, and the half on host-e stale", record)
	}
}

// A primary that is bound to its secondary cannot serve alone without a ledger entry. So its secondary
// takes over as soon as the primary's host is known to be lost, under any leader.
func TestFailoverOfABoundPrimary(t *testing.T) {
	w := webWorld(t, leader.FailoverAuto)
	w.bind(3)
	w.dies("host-e")
	w.term, w.state = 4, leader.State{}
	w.want(begins)
	w.want("promote web at host-b")

	w = webWorld(t, leader.FailoverConfirm) // a secondary left over from an earlier move does not prevent it
	w.bind(3)
	w.putInstance("host-c", ft.RoleSecondary, 4, withPeer("host-e"), is(ft.ProtectionSeeding, "none"), incoming)
	w.dies("host-e")
	w.step()
	v := w.view()
	if p := assess.Judge(w.now, w.state, &v, "web"); !p.Safe() || !p.ForceReason.IsZero() {
		t.Errorf("%+v: want it for anybody at once", p)
	}

	w = webWorld(t, leader.FailoverAuto) // it was freed, so the clocks count
	w.bind(3)
	w.commit(ledger.Entry{Kind: ledger.EntryServe, Instance: &ft.LeaseHolder{Pair: "web", UUID: uuidOf("web"), Host: "host-e", Generation: 3}})
	w.dies("host-e")
	w.want()

	w = webWorld(t, leader.FailoverAuto) // bound to the next secondary, so this one is out of date
	w.bind(4)
	w.dies("host-e")
	w.after(time.Minute)
	w.want()
}

// Each of these conditions is enough to prevent a promotion.
func TestNoFailover(t *testing.T) {
	tests := []struct {
		name   string
		become func(*world)
		why    string // text in Unsafe; empty: the primary is serving
	}{
		{"all is well", func(*world) {}, ""},
		{"its host is only silent", func(w *world) { w.dies("host-e"); w.hosts["host-e"].state = ft.StateSuspect }, "has not been declared dead yet"},
		{"its host's agent has said goodbye", func(w *world) { w.dies("host-e"); w.hosts["host-e"].left = true }, "was stopped"},
		{"the secondary makes checkpoints still", func(w *world) {
			w.dies("host-e")
			w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"))
		}, "its primary is running"},
		{"the secondary is outdated", func(w *world) {
			w.dies("host-e")
			w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), is(ft.ProtectionDegraded, "secondary"), outdatedInstance)
		}, "is outdated"},
		{"the secondary was never in COLO", func(w *world) {
			w.dies("host-e")
			w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), is(ft.ProtectionSeeding, "none"), incoming)
		}, "is still waiting"},
		{"the primary continued standalone long ago", func(w *world) {
			w.commit(ledger.Entry{Kind: ledger.EntryStandalone, Instance: &ft.LeaseHolder{Pair: "web", UUID: uuidOf("web"), Host: "host-e", Generation: 3}})
			w.dies("host-e")
		}, "is outdated, because"},
		{"no majority", func(w *world) { w.dies("host-e"); w.majority = false }, "no majority"},
		{"the secondary's host is silent", func(w *world) {
			w.hosts["host-b"].silent = true
			w.after(30 * time.Second)
			w.step()
			w.dies("host-e")
		}, "is not responding"},
		{"the primary is paused on a host that is alive", func(w *world) {
			w.dies("host-e")
			w.hosts["host-e"].state, w.hosts["host-e"].silent = ft.StateAlive, false
			w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), pausedGuest)
		}, "will request permission to resume it"},
	}
	for i := range 2 * len(tests) {
		tt, bound := tests[i/2], i%2 == 1
		t.Run(fmt.Sprintf("%s, bound %v", tt.name, bound), func(t *testing.T) {
			w := webWorld(t, leader.FailoverAuto)
			if bound {
				w.bind(3)
			}
			tt.become(w)
			for range 6 {
				w.after(10 * time.Second)
				for _, s := range w.step() {
					if strings.Contains(s, "web") {
						t.Fatalf("%s: want nothing done about web", s)
					}
				}
			}
			v := w.view()
			p := assess.Judge(w.now, w.state, &v, "web")
			if tt.why == "" && !p.Alive || !strings.Contains(p.WhyUnsafe().String(), tt.why) {
				t.Errorf("%+v: want it unsafe since %q", p, tt.why)
			}
		})
	}
}

// Only the time during which this leader itself has not heard the host counts.
func TestPromotionWaitsForTheFence(t *testing.T) {
	t.Run("a new leader begins to count", func(t *testing.T) {
		w := webWorld(t, leader.FailoverAuto)
		w.dies("host-e")
		w.after(19 * time.Second)
		w.want()
		w.term, w.state = 4, leader.State{}
		w.want()
		w.after(19 * time.Second)
		w.want()
		w.after(time.Second)
		w.want(begins)
	})
	t.Run("so does one that had no majority meanwhile", func(t *testing.T) {
		w := webWorld(t, leader.FailoverAuto)
		w.dies("host-e")
		w.after(19 * time.Second)
		w.majority = false
		w.want()
		w.majority = true
		w.want()
		w.after(19 * time.Second)
		w.want()
	})
	t.Run("a report from the dead counts", func(t *testing.T) {
		w := webWorld(t, leader.FailoverAuto)
		w.dies("host-e")
		w.after(19 * time.Second)
		w.hosts["host-e"].silent = false
		w.want()
		w.hosts["host-e"].silent = true
		w.after(19 * time.Second)
		w.want()
		w.after(time.Second)
		w.want(begins)
	})
	t.Run("who insists may be quicker, but not than the fence", func(t *testing.T) {
		w := webWorld(t, leader.FailoverConfirm)
		w.dies("host-e")
		judge := func() assess.Verdict {
			w.step()
			v := w.view()
			return assess.Judge(w.now, w.state, &v, "web")
		}
		w.after(14 * time.Second)
		if p := judge(); !strings.Contains(p.WhyUnsafe().String(), "last responded 14s ago, and the guest may still be running there; try again in 1s") {
			t.Errorf("%+v after 14 s: want it unsafe", p)
		}
		w.after(time.Second)
		if p := judge(); !p.Safe() || !strings.Contains(p.ForceReason.String(), "promote_after") {
			t.Errorf("%+v after 15 s: want it for who insists", p)
		}
		w.after(5 * time.Second)
		if p := judge(); !p.Safe() || !p.ForceReason.IsZero() {
			t.Errorf("%+v after 20 s: want it for anybody", p)
		}
	})
}

// If an entry for the primary is committed after the leader has decided on a failover, the ledger
// rejects the failover.
func TestThePrimaryComesBackInTheLastMoment(t *testing.T) {
	w := webWorld(t, leader.FailoverAuto)
	w.dies("host-e")
	w.after(20 * time.Second)
	w.state.Ledger, w.state.Settings = w.ledger.Clone(), w.with
	_, actions := Step(w.now, w.state, w.view())
	w.commit(ledger.Entry{Kind: ledger.EntryServe, Instance: &ft.LeaseHolder{Pair: "web", UUID: uuidOf("web"), Host: "host-e", Generation: 3}})
	for _, a := range actions {
		if a.Propose != nil && a.Propose.Kind == ledger.EntryFailover {
			if err := w.ledger.Apply(w.term, *a.Propose); err == nil {
				t.Fatal("a failover was committed over the entry that the primary may serve")
			}
			return
		}
	}
	t.Fatal("no failover was proposed")
}

func TestFailoverModes(t *testing.T) {
	w := webWorld(t, leader.FailoverConfirm)
	w.dies("host-e")
	w.after(20 * time.Second)
	w.want("offer web host-e -> host-b intent") // reported once
	w.want()
	if n := len(w.state.Offers); n != 1 {
		t.Errorf("%d offers, want the one that is told as an alarm", n)
	}
	w = webWorld(t, leader.FailoverOff)
	w.dies("host-e")
	w.after(20 * time.Second)
	w.want()
	w = webWorld(t, leader.FailoverAuto) // during a pause, nothing is automatic
	w.commit(ledger.Entry{Kind: ledger.EntryPause})
	w.dies("host-e")
	w.after(20 * time.Second)
	w.want("offer web host-e -> host-b intent")
}

// The primary's QEMU dies, but its host is alive: no guest can be serving there.
func TestFailoverOfALostGuest(t *testing.T) {
	w := webWorld(t, leader.FailoverAuto)
	w.hosts["host-e"].drop(uuidOf("web"))
	w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), is(ft.ProtectionDegraded, "secondary"))
	w.want()
	w.after(9 * time.Second)
	w.want()
	w.after(time.Second)
	w.want(begins)
}

// A mirrored guest that was shut off or deleted is not started elsewhere, unless an operator uses --force for a deleted one.
// So must an operator if the replica was disconnected before the host died.
func TestFailoverOfAMirror(t *testing.T) {
	mirror := func(apart time.Duration) func(*ft.Guest) {
		return func(g *ft.Guest) { g.Pair.Mechanism, g.Health.DisconnectedFor = ft.MechanismMirror, apart }
	}
	copied := func(w *world, apart time.Duration) {
		w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), is(ft.ProtectionDegraded, "secondary"), mirror(apart))
	}
	off := func(g *ft.Guest) { g.State, g.Health = ft.GuestShutOff, nil }
	for want, change := range map[string]func(w *world){
		"it is running on host-c": func(w *world) {
			w.hosts["host-e"].drop(uuidOf("web"))
			w.hosts["host-c"].guests = append(w.hosts["host-c"].guests, ft.Guest{UUID: uuidOf("web"), Name: "web", State: ft.GuestRunning})
		},
		"is outdated, because the guest kept running without it": func(w *world) {
			w.hosts["host-e"].drop(uuidOf("web"))
			w.commit(ledger.Entry{Kind: ledger.EntryStandalone, Instance: &ft.LeaseHolder{Pair: "web", UUID: uuidOf("web"), Host: "host-e", Generation: 3}})
		},
		"the guest is shut off there;": func(w *world) { w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), mirror(0), off) },
	} {
		w := webWorld(t, leader.FailoverAuto)
		change(w)
		copied(w, 0)
		w.after(time.Hour)
		w.want()
		if v := w.view(); !strings.Contains(assess.Judge(w.now, w.state, &v, "web").WhyUnsafe().String(), want) {
			t.Errorf("%+v, want that %s", assess.Judge(w.now, w.state, &v, "web"), want)
		}
	}
	w := webWorld(t, leader.FailoverAuto)
	w.hosts["host-e"].drop(uuidOf("web"))
	copied(w, time.Hour)
	w.want()
	w.after(time.Hour)
	w.want()
	if v := w.view(); len(w.state.Offers) > 0 || !assess.Judge(w.now, w.state, &v, "web").Safe() || !strings.Contains(assess.Judge(w.now, w.state, &v, "web").ForceReason.String(), "it is no longer defined on host-e; its replica on host-b has everything") {
		t.Errorf("deleted: %+v, want it with --force, and nobody told", assess.Judge(w.now, w.state, &v, "web"))
	}
	w = webWorld(t, leader.FailoverAuto)
	w.hosts["host-e"].drop(uuidOf("web"))
	w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), mirror(0), off)
	if v := w.view(); !strings.Contains(assess.Judge(w.now, w.state, &v, "web").ForceReason.String(), "has everything that it wrote until the replica's process ended") {
		t.Errorf("deleted, and its replica has stopped: %+v", assess.Judge(w.now, w.state, &v, "web"))
	}
	w = webWorld(t, leader.FailoverAuto)
	w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), mirror(0), off)
	w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), mirror(0), off)
	w.want()
	if v := w.view(); !strings.Contains(assess.Judge(w.now, w.state, &v, "web").WhyUnsafe().String(), "host-e is alive, and the guest is shut off there; use ftctl start") {
		t.Errorf("shut off, and its replica does not run: %+v", assess.Judge(w.now, w.state, &v, "web"))
	}
	// Its host was reset and is back, and the replica's host takes the old connection for a good one.
	w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), is(ft.ProtectionProtected, "secondary"), mirror(0))
	if v := w.view(); !strings.Contains(assess.Judge(w.now, w.state, &v, "web").WhyUnsafe().String(), "host-e is alive, and the guest is shut off there; use ftctl start") {
		t.Errorf("shut off, and its replica seems connected: %+v", assess.Judge(w.now, w.state, &v, "web"))
	}
	w = webWorld(t, leader.FailoverAuto) // shut down with its host, which does not come back
	w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), mirror(0), off)
	w.dies("host-e")
	w.hosts["host-e"].left = true
	copied(w, 5*time.Minute)
	w.step()
	w.after(5 * time.Minute)
	w.step()
	if v := w.view(); !assess.Judge(w.now, w.state, &v, "web").Safe() {
		t.Errorf("shut off on a host that is gone: %+v, want it with --force", assess.Judge(w.now, w.state, &v, "web"))
	}
	for apart, want := range map[time.Duration]string{25 * time.Second: begins, 5 * time.Minute: "offer web host-e -> host-b intent"} {
		w = webWorld(t, leader.FailoverAuto)
		watched(w)
		w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), mirror(0))
		w.want()
		w.dies("host-e")
		copied(w, apart)
		w.after(20 * time.Second)
		w.want(want)
	}
}

// After a failover in the middle of a move, the host of the replica that was being made comes back. That replica has the higher number, but lacks
// everything since then.
func TestTheReplicaThatWasWrittenLastTakesOver(t *testing.T) {
	w := webWorld(t, leader.FailoverAuto)
	watched(w)
	apart := func(d time.Duration) func(*ft.Guest) {
		return func(g *ft.Guest) { g.Pair.Mechanism, g.Health.DisconnectedFor = ft.MechanismMirror, d }
	}
	w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), apart(0))
	w.want()
	w.dies("host-e")
	w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), is(ft.ProtectionDegraded, "secondary"), apart(20*time.Second))
	w.putInstance("host-c", ft.RoleSecondary, 4, withPeer("host-f"), is(ft.ProtectionDegraded, "secondary"), apart(time.Hour))
	w.after(20 * time.Second)
	w.want(begins)
}

// If the primary dies while its secondary is being replaced, it may already have left the old
// secondary. What the guest did since then would be lost, so a person must decide.
func TestFailoverInTheMiddleOfAMove(t *testing.T) {
	w := webWorld(t, leader.FailoverAuto)
	w.putInstance("host-c", ft.RoleSecondary, 4, withPeer("host-e"), is(ft.ProtectionSeeding, "none"), incoming)
	w.dies("host-e")
	w.after(20 * time.Second)
	w.want("offer web host-e -> host-b intent")
	if p := w.state.Offers; len(p) != 1 || !strings.Contains(p[0].ForceReason.String(), "was being moved to host-c") {
		t.Errorf("offers %+v, want one that says what is lost", p)
	}
	// Once the new secondary is in COLO, it takes over.
	w = webWorld(t, leader.FailoverAuto)
	w.dies("host-e")
	w.putInstance("host-c", ft.RoleSecondary, 4, withPeer("host-e"), is(ft.ProtectionDegraded, "secondary"))
	w.after(20 * time.Second)
	w.want("failover web host-e -> host-c intent")
}

// A new leader finds an open failover in the ledger, and takes it over before it sends the request.
func TestFailoverUnderANewLeader(t *testing.T) {
	w := webWorld(t, leader.FailoverAuto)
	w.dies("host-e")
	w.after(20 * time.Second)
	w.want(begins)
	w.term, w.state = 4, leader.State{}
	w.want(begins)
	w.want("promote web at host-b")
}

// A guest could not move to its replica, and stayed. When its host dies later, it is started from the replica all the same.
func TestFailoverAfterARefusedSwitch(t *testing.T) {
	w := webWorld(t, leader.FailoverAuto)
	watched(w)
	mirror := func(g *ft.Guest) { g.Pair.Mechanism = ft.MechanismMirror }
	w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), mirror)
	w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), mirror)
	w.commit(ledger.Entry{Kind: ledger.EntryFailover, Term: w.term, Failover: &ft.Failover{
		Pair: "web", Domain: "web", UUID: uuidOf("web"), From: "host-e", To: "host-b", Generation: 3, Planned: true, Switch: true,
	}})
	w.refuses("web", "its memory cannot be sent")
	w.want("failover-result web host-e -> host-b failed")
	w.dies("host-e")
	w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), is(ft.ProtectionDegraded, "secondary"), mirror)
	w.after(20 * time.Second)
	w.want(begins)
	w.want("promote web at host-b")
}

func TestFailoverThatFails(t *testing.T) {
	t.Run("refused", func(t *testing.T) {
		w := webWorld(t, leader.FailoverAuto)
		w.dies("host-e")
		w.after(20 * time.Second)
		w.want(begins)
		w.want("promote web at host-b")
		w.refuses("web", "no")
		w.want("failover-result web host-e -> host-b failed")
		w.after(time.Minute)
		w.want() // and it is not repeated
	})
	t.Run("its host dies, too", func(t *testing.T) {
		w := webWorld(t, leader.FailoverAuto)
		w.dies("host-e")
		w.after(20 * time.Second)
		w.want(begins)
		w.want("promote web at host-b")
		w.hosts["host-b"].state, w.hosts["host-b"].silent = ft.StateDead, true
		w.after(19 * time.Second)
		w.step()
		if record := w.ledger.FailoverRecord("web"); !record.FailoverInProgress() {
			t.Fatal("closed before the promoted half must have paused itself")
		}
		w.after(time.Second)
		w.want("failover-result web host-e -> host-b failed")
		// The instance that comes back first serves, and the other one is then outdated.
		instance := ft.LeaseHolder{Pair: "web", UUID: uuidOf("web"), Host: "host-e", Generation: 3}
		w.commit(ledger.Entry{Kind: ledger.EntryServe, Instance: &instance})
		if !w.ledger.FailoverRecord("web").Stale("host-b", 3) {
			t.Error("both may serve")
		}
	})
	t.Run("both hosts die, and the new leader has never heard them", func(t *testing.T) {
		w := webWorld(t, leader.FailoverAuto)
		w.dies("host-e")
		w.after(20 * time.Second)
		w.want(begins)
		w.hosts["host-b"].state = ft.StateDead
		w.hosts["host-b"].mute, w.hosts["host-e"].mute = true, true
		w.term, w.state = 4, leader.State{}
		if v := w.view(); len(v.Protected) > 0 {
			t.Fatalf("the view has %+v", v.Protected)
		}
		w.want(begins)
		w.want("promote web at host-b")
		w.want() // asked once, though the view does not have the pair
		w.after(20 * time.Second)
		w.want("failover-result web host-e -> host-b failed")
		w.want()
	})
}

// In a drill, the primary is paused first. The secondary is only promoted once the primary is paused.
func TestPlannedFailover(t *testing.T) {
	begin := func(w *world) {
		w.commit(ledger.Entry{Kind: ledger.EntryFailover, Leader: "host-a", AuditInfo: ft.AuditInfo{At: w.now, By: "ann"}, Failover: &ft.Failover{
			Pair: "web", Domain: "web", UUID: uuidOf("web"), From: "host-e", To: "host-b", Generation: 3, Planned: true,
		}})
	}
	w := webWorld(t, leader.FailoverConfirm)
	begin(w)
	w.want("pause web at host-e")
	w.want()
	w.after(pauseResendInterval)
	w.want("pause web at host-e")
	// It is still in COLO: the next checkpoint would resume it.
	w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), func(g *ft.Guest) { g.State = ft.GuestPaused })
	w.want()
	w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), is(ft.ProtectionUnprotected, "none"), func(g *ft.Guest) { g.State = ft.GuestPaused })
	w.want("promote web at host-b")
	w.putInstance("host-b", ft.RolePrimary, 3, is(ft.ProtectionUnprotected, "none"))
	w.want("failover-result web host-e -> host-b done")

	w = webWorld(t, leader.FailoverConfirm)
	begin(w)
	w.want("pause web at host-e")
	w.after(drillPauseTimeout)
	w.want("failover-result web host-e -> host-b failed")
	if record := w.ledger.FailoverRecord("web"); record.OutdatedUpTo != 0 {
		t.Errorf("record %+v: want its secondary as good as before", record)
	}
}

// After a failover, an automatic plan gives the pair a new secondary on a third host, in another fault
// domain. This also happens if only failovers are automatic.
func TestReprotection(t *testing.T) {
	w := webWorld(t, leader.FailoverAuto)
	w.hosts["host-e"].state, w.hosts["host-e"].silent = ft.StateDead, true
	w.putInstance("host-b", ft.RolePrimary, 3, is(ft.ProtectionUnprotected, "none"))
	w.since = w.now
	w.want() // the set of hosts has just changed
	w.after(2 * time.Second)
	said := w.step()
	if len(said) != 1 || !strings.HasPrefix(said[0], "run by auto round 0: web protected on host-") || strings.HasSuffix(said[0], "host-a") {
		t.Fatalf("%q: want a plan for web alone, outside the primary's rack", said)
	}
	w.want("intent 1")
	w.want("order " + w.orderID(1))
	w.report("host-b", ft.OrderStatus{ID: w.orderID(1), Phase: ft.OrderFailed, Code: ft.RefusedCPU})
	w.want("result 1 failed cpu", "end partly")
	w.after(repairDelayFirst)
	said = w.step()
	if len(said) != 1 || !strings.HasPrefix(said[0], "run by auto round 0: web protected on") {
		t.Fatalf("%q: want it tried again", said)
	}

	for name, become := range map[string]func(*world){
		"manual":               func(w *world) { w.with.Failover.Mode = leader.FailoverConfirm },
		"paused":               func(w *world) { w.commit(ledger.Entry{Kind: ledger.EntryPause}) },
		"never had one":        func(w *world) { w.putInstance("host-b", ft.RolePrimary, 0, is(ft.ProtectionUnprotected, "none")) },
		"its host is not back": func(w *world) { w.hosts["host-b"].state = ft.StateDead },
	} {
		w := webWorld(t, leader.FailoverAuto)
		w.hosts["host-e"].drop(uuidOf("web"))
		w.putInstance("host-b", ft.RolePrimary, 3, is(ft.ProtectionUnprotected, "none"))
		become(w)
		w.after(time.Minute)
		for _, s := range w.step() {
			if strings.HasPrefix(s, "run") {
				t.Errorf("%s: %s: want no plan", name, s)
			}
		}
	}
}

// A host with an old copy of the disks is preferred, if the policy allows it, because only the changes
// must be copied.
func TestReprotectionWhereTheDisksAre(t *testing.T) {
	for _, former := range []ft.HostID{"host-c", "host-d", "host-e", "host-f"} {
		w := webWorld(t, leader.FailoverAuto)
		w.hosts["host-e"].drop(uuidOf("web"))
		w.putInstance("host-b", ft.RolePrimary, 3, is(ft.ProtectionUnprotected, "none"), func(g *ft.Guest) {
			g.Pair.Mechanism = ft.MechanismMirror
			g.Pair.Replication.State, g.Pair.Replication.Peer.Host = ft.ProtectionUnprotected, former
		})
		w.after(time.Minute)
		if said := w.step(); len(said) != 1 || !strings.HasPrefix(said[0], "run by auto round 0: web protected on "+string(former)) {
			t.Errorf("%q: want it protected on %s", said, former)
		}
	}
}

func (w *world) orderID(move int) string {
	return ft.OrderID(w.ledger.Run, move, w.ledger.Run.Moves[move-1].Attempt)
}

// A paused primary asks every second whether it may serve. As long as it may not, nothing is written to the
// ledger.
func TestAPausedPrimaryKeepsWaiting(t *testing.T) {
	guest := func(st ft.GuestState, role ft.Role) []ft.Guest {
		return []ft.Guest{{UUID: "u", State: st, Pair: &ft.PairMetadata{Name: "web", Role: role}}}
	}
	view := func(old ft.GuestState, target ft.HostState) ft.View {
		return ft.View{Hosts: []ft.HostView{
			{Host: "host-a", Known: true, Fresh: true, Guests: guest(old, ft.RolePrimary)},
			{Host: "host-b", Known: true, Fresh: true, State: target, Guests: guest(ft.GuestRunning, ft.RolePrimary)},
		}}
	}
	over := ft.FailoverRecord{Pair: "web", UUID: "u", Host: "host-b", OutdatedUpTo: 3}
	failing := ft.FailoverRecord{Pair: "web", UUID: "u", Host: "host-a", Failover: &ft.Failover{To: "host-b", Generation: 3, Phase: ft.FailoverIntent}}
	for _, tt := range []struct {
		name   string
		record ft.FailoverRecord
		view   ft.View
		want   bool
	}{
		{"the host that took over is lost", over, view(ft.GuestPaused, ft.StateDead), true},
		{"its failover is under way", failing, view(ft.GuestPaused, ft.StateAlive), true},
		{"it runs: only a leader with a majority may pause it", over, view(ft.GuestRunning, ft.StateDead), false},
		{"the other half serves: only a leader with a majority may end it", over, view(ft.GuestPaused, ft.StateAlive), false},
		{"it may serve", ft.FailoverRecord{Pair: "web", UUID: "u", Host: "host-a"}, view(ft.GuestPaused, ft.StateDead), false},
	} {
		q := wire.LeaseRequest{Instance: ft.LeaseHolder{Pair: "web", UUID: "u", Host: "host-a", Generation: 3}}
		may, entries, _ := decided(time.Time{}, tt.record, q, tt.view)
		if got := may == ft.LeaseWait && entries == nil; got != tt.want {
			t.Errorf("%s: %v, want %v", tt.name, got, tt.want)
		}
	}
}

// requestOf returns the part of the request for a pair's open failover by which the leader matches the reply.
func (w *world) requestOf(pair string) leader.InstanceRequest {
	f := w.ledger.FailoverRecord(pair).Failover
	return leader.InstanceRequest{At: f.To, Pair: pair, Request: wire.SecondaryRef{Term: f.Term, Order: f.ID()}}
}

// refuses lets a host refuse a pair's open failover.
func (w *world) refuses(pair, detail string) {
	w.state.Replies = w.state.Replies.Refused(w.requestOf(pair), &ft.Refusal{Detail: detail})
}
