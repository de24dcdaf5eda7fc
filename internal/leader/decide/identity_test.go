package decide

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/ownership"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
)

func mirrored(g *ft.Guest)   { g.Pair.Mechanism = ft.MechanismMirror }
func noMetadata(g *ft.Guest) { g.Pair, g.Health = nil, nil }
func stopped(g *ft.Guest)    { g.State, g.Health = ft.GuestShutOff, nil }

// mirrorWorld returns a world in which the mirrored guest web serves on host-e, which has a watchdog, and has its replica on
// host-b.
func mirrorWorld(t *testing.T, mode leader.FailoverMode, set ...func(*ft.Guest)) *world {
	t.Helper()
	w := newWorld(t)
	w.with.Failover.Mode = mode
	w.commit(ledger.Entry{Kind: ledger.EntryLedger, Version: ft.LedgerNewest, Ledger: &w.ledger})
	watched(w)
	w.primary(set...)
	w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), mirrored)
	w.commit(ledger.Entry{Kind: ledger.EntryServe, Instance: &ft.LeaseHolder{Pair: "web", UUID: uuidOf("web"), Host: "host-e", Generation: 3}})
	w.want()
	return w
}

// primary sets what host-e reports of web.
func (w *world) primary(set ...func(*ft.Guest)) {
	w.putInstance("host-e", ft.RolePrimary, 3, append([]func(*ft.Guest){withPeer("host-b"), mirrored}, set...)...)
}

// replica makes host-b report that its replica of web has lost the guest.
func (w *world) replica(set ...func(*ft.Guest)) {
	w.putInstance("host-b", ft.RoleSecondary, 3, append([]func(*ft.Guest){withPeer("host-e"), mirrored, is(ft.ProtectionDegraded, "secondary")}, set...)...)
}

// loses makes host-e die, and the leader wait long enough.
func (w *world) loses() {
	w.hosts["host-e"].state, w.hosts["host-e"].silent = ft.StateDead, true
	w.step()
	w.after(40 * time.Second)
}

// newLeader begins a term whose leader has never heard host-e.
func (w *world) newLeader() { w.term, w.state, w.hosts["host-e"].mute = w.term+1, leader.State{}, true }

func (w *world) verdict() assess.Verdict {
	v := w.view()
	w.state.Ledger = w.ledger.Clone()
	return assess.Judge(w.now, w.state, &v, "web")
}

func wantText(t *testing.T, what, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) || want == "" && got != "" {
		t.Errorf("%s is %q, want %q", what, got, want)
	}
}

func TestNothingStartsAGuestThatALivingHostRuns(t *testing.T) {
	for name, set := range map[string][]func(*ft.Guest){
		"without metadata":            {noMetadata},
		"paused, without metadata":    {noMetadata, pausedGuest},
		"in another pair":             {func(g *ft.Guest) { g.Pair = &ft.PairMetadata{Name: "other", Role: ft.RolePrimary} }},
		"from an old primary's disks": {mirrored, outdatedInstance, func(g *ft.Guest) { g.Health.Runs = true }},
	} {
		t.Run(name, func(t *testing.T) {
			w := mirrorWorld(t, leader.FailoverAuto)
			w.with.Failover.HasFence = func(ft.HostID) bool { return true }
			w.putInstance("host-c", ft.RoleSecondary, 1, set...)
			w.replica()
			w.loses()
			w.want()
			wantText(t, "Unsafe", w.verdict().WhyUnsafe().String(), "it is running on host-c")
			if v := w.view(); assess.ServedElsewhere(&v, ownership.Guest{}, ft.LeaseHolder{Host: "host-e", UUID: uuidOf("web")}) != "host-c" {
				t.Error("it may start with its host")
			}
		})
	}
}

// The guest appears on a host when the failover is in the ledger already.
func TestAFailoverStopsForAGuestThatRuns(t *testing.T) {
	w := mirrorWorld(t, leader.FailoverAuto)
	w.replica()
	w.loses()
	w.want(begins)
	w.hosts["host-e"].state, w.hosts["host-e"].silent = ft.StateAlive, false
	w.primary(noMetadata)
	w.want()
	ask := wire.LeaseRequest{Down: true, Instance: ft.LeaseHolder{Pair: "web", UUID: uuidOf("web"), Host: "host-b", Generation: 3}}
	if may, err := w.asks(ask); err == nil {
		t.Errorf("the replica's host is told: %v", may)
	}
	w.after(20 * time.Second)
	w.want("failover-result web host-e -> host-b failed")
	wantText(t, "the reason", w.detail, "the guest is running on host-e")
}

func TestSplitBrainIsAnAlarm(t *testing.T) {
	plain := func(w *world, at ft.HostID, set ...func(*ft.Guest)) {
		w.namedInstance("solo", at, ft.RolePrimary, 0, append(set, noMetadata)...)
	}
	for _, tt := range []struct {
		name   string
		become func(*world)
		want   string
	}{
		{"a guest and its replica", func(*world) {}, ""},
		{"in no pair", func(w *world) { plain(w, "host-a"); plain(w, "host-c") }, "solo (uuid-solo) is running on host-a and host-c at the same time"},
		{"one of them in a pair", func(w *world) { w.putInstance("host-c", ft.RolePrimary, 0, noMetadata) }, "is running on host-c and host-e"},
		{"a replica that runs", func(w *world) { w.replica(func(g *ft.Guest) { g.Health.Runs = true }) }, "is running on host-b and host-e"},
		{"a primary that the ledger does not list", func(w *world) { w.putInstance("host-c", ft.RolePrimary, 3, mirrored) }, "is running on host-c and host-e"},
		{"two primaries, for which the view has an alarm", func(w *world) {
			w.commit(ledger.Entry{Kind: ledger.EntryObserved, Recovered: true})
			w.putInstance("host-c", ft.RolePrimary, 3, mirrored)
		}, ""},
		{"a live migration", func(w *world) { plain(w, "host-a"); plain(w, "host-c", incoming) }, ""},
		{"its source has not reported the end", func(w *world) { plain(w, "host-a"); plain(w, "host-c"); w.hosts["host-a"].silent = true }, ""},
		{"one host is dead", func(w *world) { plain(w, "host-a"); plain(w, "host-c"); w.hosts["host-c"].state = ft.StateDead }, ""},
	} {
		w := mirrorWorld(t, leader.FailoverConfirm)
		tt.become(w)
		w.step()
		w.after(5 * time.Second)
		w.step()
		var got []string
		for _, a := range w.state.Alarms {
			got = append(got, a.Text)
		}
		wantText(t, tt.name, strings.Join(got, "\n"), tt.want)
	}
}

func TestLostMetadataAreRestored(t *testing.T) {
	alone := is(ft.ProtectionUnprotected, "none")
	settings := func(g *ft.Guest) { g.Pair.Separation, g.Pair.Replication.Autostart = ft.LevelRack, true }
	for name, become := range map[string]func(*world){
		"none":                             func(w *world) { w.primary(noMetadata) },
		"none, under a new leader":         func(w *world) { w.primary(noMetadata); w.term, w.state = 4, leader.State{} },
		"none, and the ledger has no note": func(w *world) { w.primary(noMetadata); w.ledger.FailoverRecords[0].LastKnown = ft.LastKnownGuest{} },
		"those of an older snapshot":       func(w *world) { w.primary(alone, func(g *ft.Guest) { g.Pair.Replication.Generation = 1 }) },
	} {
		t.Run(name, func(t *testing.T) {
			w := mirrorWorld(t, leader.FailoverConfirm, settings)
			w.replica(settings)
			become(w)
			w.want("alone")
			w.want("restore web at host-e")
			w.after(leader.ResendInterval)
			w.want("restore web at host-e")
			want := ft.PairMetadata{Name: "web", Role: ft.RolePrimary, Mechanism: ft.MechanismMirror, Separation: ft.LevelRack, Replication: &ft.Replication{
				Generation: 3, State: ft.ProtectionUnprotected, Autostart: true, Peer: ft.Peer{Host: "host-b"},
			}}
			if diff := cmp.Diff(want, w.restored[0]); diff != "" || len(w.state.Offers) > 0 {
				t.Errorf("offers %+v, mark (-want +got):\n%s", w.state.Offers, diff)
			}
			w.primary(alone, func(g *ft.Guest) { g.Pair = &want })
			if said := w.step(); len(said) != 1 || !strings.HasPrefix(said[0], "run by auto round 0: web protected on host-b") {
				t.Errorf("%q: want a new replica where the old one was", said)
			}
		})
	}
	t.Run("the replica is gone, too", func(t *testing.T) {
		w := mirrorWorld(t, leader.FailoverConfirm)
		w.hosts["host-b"].drop(uuidOf("web"))
		w.primary(noMetadata, stopped)
		w.want("alone")
		w.want("restore web at host-e")
	})
	t.Run("its host dies at once", func(t *testing.T) {
		w := mirrorWorld(t, leader.FailoverAuto)
		w.replica()
		w.primary(noMetadata)
		w.loses()
		w.want()
		wantText(t, "Unsafe", w.verdict().WhyUnsafe().String(), "host-b")
	})
}

func TestAGuestWhoseProtectionWasEndedStaysOrdinary(t *testing.T) {
	for name, end := range map[string]func(*world){
		"an unprotect that fails at its very end": func(w *world) {
			w.apply(ft.Move{ID: 1, Pair: "web", Domain: "web", From: "host-b", Kind: ft.KindUnprotect})
			w.want("alone", "intent 1")
			w.commit(ledger.Entry{Kind: ledger.EntryResult, RunName: w.ledger.Run.Name(), Move: 1, Phase: ft.MoveFailed})
		},
		"a replayed entry has ended it": func(w *world) {
			w.commit(ledger.Entry{Kind: ledger.EntryObserved, Applies: 3, Pairs: []ft.PairChange{{Pair: "web", Gone: true}}})
		},
		"the ledger has forgotten it, and the replica's host was away": func(w *world) { w.commit(ledger.Entry{Kind: ledger.EntryForget, Target: "web"}) },
	} {
		w := mirrorWorld(t, leader.FailoverAuto)
		end(w)
		w.step() // the report still has the metadata
		w.replica()
		w.primary(noMetadata)
		for range 4 {
			w.after(time.Minute)
			w.step()
		}
		if len(w.restored) > 0 || slices.ContainsFunc(w.pairs(), func(p ft.Pair) bool { return p.Name == "web" }) {
			t.Errorf("%s: marks %+v, pairs %+v", name, w.restored, w.pairs())
		}
	}
}

// The replica's host was away during ftctl unprotect.
func TestAReplicaThatUnprotectHasLeftIsRemoved(t *testing.T) {
	for state, want := range map[ft.HostState]bool{ft.StateDead: false, ft.StateAlive: true} {
		w := mirrorWorld(t, leader.FailoverAuto)
		w.commit(ledger.Entry{Kind: ledger.EntryForget, Target: "web"})
		w.step()
		w.replica(func(g *ft.Guest) { g.Pair.Replication.Outdated = true })
		w.primary(noMetadata)
		w.hosts["host-b"].state = state
		w.after(time.Minute)
		if did := w.step(); slices.Contains(did, "drop web at host-b") != want || ft.PairByName(w.pairs(), "web") != nil {
			t.Errorf("its host is %v: got %q, want the replica removed: %v", state, did, want)
		}
	}
}

// A COLO primary has ended on a host that is alive.
func TestALivingHostIsNotCalledLost(t *testing.T) {
	w := webWorld(t, leader.FailoverConfirm)
	w.hosts["host-e"].drop(uuidOf("web"))
	w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), is(ft.ProtectionDegraded, "secondary"))
	w.step()
	w.after(goneConfirmDelay)
	if w.step(); len(w.state.Offers) != 1 || !w.state.Offers[0].Ended {
		t.Errorf("offers %+v", w.state.Offers)
	}
}

// A guest's second pair counts its generations on from the first. Its first secondary is still the operator's to place.
func TestANewPairOfAnOldGuestIsLeftToItsOperator(t *testing.T) {
	w := mirrorWorld(t, leader.FailoverAuto)
	w.hosts["host-b"].drop(uuidOf("web"))
	w.alone(3)
	w.commit(ledger.Entry{Kind: ledger.EntryObserved, LastKnown: []ft.LastKnownChange{{Pair: "web", UUID: uuidOf("web"), LastKnown: ft.LastKnownGuest{BeganGeneration: 3}}}})
	w.primary(runsStandalone)
	w.want()
	w.after(time.Hour)
	w.want()
}

// host-b was asked to start web, and the guest loses its metadata there before the leader has heard that it runs.
func TestAFailoverEndsForATargetWithoutMetadata(t *testing.T) {
	running := func(g *ft.Guest) { g.State = ft.GuestRunning }
	for _, tt := range []struct {
		name  string
		state func(*ft.Guest)
		ends  bool
	}{
		{"it runs", running, true},
		{"it is shut off, and may have written", stopped, true},
		{"it may be the process of the replica", func(g *ft.Guest) { g.State, g.Stopped = ft.GuestPaused, ft.StopPaused }, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := mirrorWorld(t, leader.FailoverAuto)
			w.replica()
			w.loses()
			w.want(begins)
			w.want("promote web at host-b")
			w.replica(noMetadata, tt.state)
			if !tt.ends {
				w.want()
				return
			}
			w.want("failover-result web host-e -> host-b done")
			w.want("restore web at host-b")
			if m := w.restored[0]; m.Role != ft.RolePrimary || m.Replication.Generation != 3 {
				t.Errorf("metadata %+v, %+v: want a primary of generation 3", m, m.Replication)
			}
		})
	}
}

// An owner who starts the target by hand does not take the guest away from a primary that serves.
func TestAPlannedFailoverDoesNotEndWhileItsSourceServes(t *testing.T) {
	for _, switchover := range []bool{false, true} {
		w := mirrorWorld(t, leader.FailoverAuto)
		w.commit(ledger.Entry{Kind: ledger.EntryFailover, AuditInfo: ft.AuditInfo{At: w.now}, Failover: &ft.Failover{
			Pair: "web", UUID: uuidOf("web"), From: "host-e", To: "host-b", Generation: 3, RecordRevision: w.ledger.FailoverRecord("web").Revision,
			Copied: true, Planned: true, Switch: switchover,
		}})
		w.replica(noMetadata, func(g *ft.Guest) { g.State = ft.GuestRunning })
		if said := w.step(); !w.ledger.FailoverRecord("web").FailoverInProgress() {
			t.Errorf("switchover %v: %q: want it to stay open", switchover, said)
		}
		w.primary(stopped)
		if switchover { // its source must also have handed the guest over
			w.putInstance("host-e", ft.RoleSecondary, 3, withPeer("host-b"), mirrored, stopped)
		}
		w.want("failover-result web host-e -> host-b done")
	}
}

// redefinedTargetWorld returns a world in which the owner has redefined and started the target of a switchover. That has erased
// whether the replica had declared itself outdated.
func redefinedTargetWorld(t *testing.T) *world {
	t.Helper()
	w := mirrorWorld(t, leader.FailoverAuto)
	w.commit(ledger.Entry{Kind: ledger.EntryFailover, AuditInfo: ft.AuditInfo{At: w.now}, Failover: &ft.Failover{
		Pair: "web", Domain: "web", UUID: uuidOf("web"), From: "host-e", To: "host-b", Generation: 3, RecordRevision: w.ledger.FailoverRecord("web").Revision,
		Copied: true, Planned: true, Switch: true,
	}})
	w.replica(noMetadata, func(g *ft.Guest) { g.State = ft.GuestRunning })
	return w
}

func TestATargetThatRunsDoesNotReplaceAHandOver(t *testing.T) {
	w := redefinedTargetWorld(t)
	w.primary(stopped)
	w.want("pause web at host-e")
	w.refuses("web", "it has stopped")
	w.want("failover-result web host-e -> host-b failed")
	if host := w.ledger.FailoverRecord("web").Host; host != "host-e" {
		t.Errorf("the guest is on %s, want host-e", host)
	}
	w.alone(3) // host-e notices that the replica is gone
	if !w.raises(ft.AlarmStaleCopy) {
		t.Errorf("got the alarms %v, want one about the stale disks on host-b", w.view().Alarms)
	}
}

func TestARedefinedTargetWaitsForTheLostSourceOfItsSwitchover(t *testing.T) {
	const succeeds = "failover-result web host-e -> host-b done"
	returnsAs := func(role ft.Role) func(*world) {
		return func(w *world) {
			w.hosts["host-e"].state, w.hosts["host-e"].silent, w.hosts["host-e"].mute = ft.StateAlive, false, false
			w.putInstance("host-e", role, 3, withPeer("host-b"), mirrored, stopped)
		}
	}
	for _, tt := range []struct {
		become func(*world)
		want   string
	}{
		{returnsAs(ft.RolePrimary), "pause web at host-e"},
		{returnsAs(ft.RoleSecondary), succeeds},
		{func(w *world) { w.commit(ledger.Entry{Kind: ledger.EntryForgetHost, Target: "host-e"}) }, succeeds},
	} {
		for _, anew := range []bool{false, true} {
			w := redefinedTargetWorld(t)
			w.loses()
			if anew {
				w.newLeader()
				w.step()
			}
			w.after(time.Hour)
			w.want()
			wantText(t, "the reason", w.state.Attempts["web"].WaitReason.String(), "ftctl forget host-e")
			tt.become(w)
			w.want(tt.want)
		}
	}
}
