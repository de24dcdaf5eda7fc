package decide

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/ownership"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/records"
)

// storedOrImported runs a test on a mirrorWorld whose ownership record is stored, and on one that has lost the record.
func storedOrImported(t *testing.T, test func(*testing.T, *world)) {
	for _, stored := range []bool{false, true} {
		t.Run(fmt.Sprint("stored ", stored), func(t *testing.T) {
			w := mirrorWorld(t, leader.FailoverAuto)
			if !stored {
				w.ledger.Ownership = nil
			}
			if _, got := w.ledger.StoredGuest(uuidOf("web")); got != stored {
				t.Fatalf("the record is stored: %v", got)
			}
			test(t, w)
		})
	}
}

func (w *world) unprotects() {
	w.t.Helper()
	entries, err := records.Unprotect(w.now, &w.ledger, new(w.view()), "web")
	if err != nil {
		w.t.Fatal(err)
	}
	for _, e := range entries {
		w.commit(e)
	}
}

func (w *world) beginsProtection(at ft.HostID, uuid string) {
	w.t.Helper()
	entries, _, err := records.Protect(w.now, &w.ledger, new(w.view()), "web", ft.Instance{Domain: "web", Host: at, UUID: uuid}, ft.PairSettings{Mechanism: ft.MechanismMirror})
	if err != nil {
		w.t.Fatal(err)
	}
	for _, e := range entries {
		e.At = w.now
		w.commit(e)
	}
}

// lists records that web, on host-e, has made a replica on a host.
func (w *world) lists(at ft.HostID, generation int) {
	w.t.Helper()
	seen := ownership.Sighting{Host: at, Role: ft.RoleSecondary, Generation: generation, InSync: true, NamedBy: "host-e"}
	w.commit(ledger.Entry{Kind: ledger.EntryObserved, Sighted: []ledger.Sighted{{UUID: uuidOf("web"), Sightings: []ownership.Sighting{seen}}}})
}

// takesOver records a whole failover or switchover of web.
func (w *world) takesOver(from, to ft.HostID, generation int, end ft.FailoverEnd) {
	w.t.Helper()
	f := ft.Failover{Pair: "web", UUID: uuidOf("web"), From: from, To: to, Generation: generation, RecordRevision: w.ledger.FailoverRecord("web").Revision, Switch: end == ft.EndSwapped}
	w.commit(ledger.Entry{Kind: ledger.EntryFailover, Failover: &f})
	w.commit(ledger.Entry{Kind: ledger.EntryFailoverResult, Failover: new(f.WithEnd(end, ""))})
}

func (w *world) wantNoPair() {
	w.t.Helper()
	for range 3 {
		w.after(time.Minute)
		if said := w.step(); slices.ContainsFunc(said, func(s string) bool { return !isDrop(s) }) {
			w.t.Errorf("got %q, want nothing to be started or restored", said)
		}
	}
	if p := ft.PairByName(w.pairs(), "web"); p != nil {
		w.t.Errorf("got the pair %+v, want none", p)
	}
}

func isDrop(said string) bool { return strings.HasPrefix(said, "drop") }

// The replica's host was cut off, and the host that the replica names is dead. A resync may have given it a generation that no leader has seen.
func TestAReplicaThatMissedTheUnprotectNeverStarts(t *testing.T) {
	for _, generation := range []int{2, 9} {
		storedOrImported(t, func(_ *testing.T, w *world) {
			w.takesOver("host-e", "host-b", 3, ft.EndSwapped)
			w.unprotects()
			w.commit(ledger.Entry{Kind: ledger.EntryForget, Target: "web"})
			w.hosts["host-e"].drop(uuidOf("web"))
			w.putInstance("host-b", ft.RolePrimary, 3, noMetadata, stopped)
			w.loses()
			w.putInstance("host-c", ft.RoleSecondary, generation, withPeer("host-e"), mirrored, is(ft.ProtectionDegraded, "secondary"))
			w.wantNoPair()
		})
	}
}

func TestAnOldPrimaryOutlastsTheEndOfItsPair(t *testing.T) {
	for name, then := range map[string]func(*world){
		"the pair's record stays":      func(*world) {},
		"the pair's record is deleted": func(w *world) { w.commit(ledger.Entry{Kind: ledger.EntryForget, Target: "web"}) },
		"a namesake has the record": func(w *world) {
			w.hosts["host-b"].drop(uuidOf("web"))
			w.beginsProtection("host-b", "its successor")
		},
	} {
		t.Run(name, func(t *testing.T) {
			storedOrImported(t, func(t *testing.T, w *world) {
				w.takesOver("host-e", "host-b", 3, ft.EndPromoted)
				w.unprotects()
				w.putInstance("host-b", ft.RolePrimary, 3, noMetadata, stopped)
				w.primary(stopped)
				then(w)
				before := w.ledger.FailoverRecord("web")
				for _, q := range []wire.LeaseRequest{{Down: true}, {Down: true, Standalone: true}, {Standalone: true}, {}} {
					q.Instance = ft.LeaseHolder{Pair: "web", UUID: uuidOf("web"), Host: "host-e", Generation: 3 + ft.UnseenGenerations}
					if may, err := w.asks(q); may != ft.LeaseRevoked || err != nil {
						t.Errorf("%+v: got %v, %v; want it revoked", q, may, err)
					}
				}
				if now := w.ledger.FailoverRecord("web"); now.Revision != before.Revision || now.UUID != before.UUID {
					t.Errorf("the old primary has changed the record to %+v", now)
				}
				if w.wantNoPair(); !w.raises(ft.AlarmStaleCopy) {
					t.Errorf("got the alarms %v, want one about what is left", w.view().Alarms)
				}
			})
		})
	}
}

// The unprotect aborts a resync, which leaves the next generation in the guest's metadata. That is no new beginning.
func TestUnprotectIsFinal(t *testing.T) {
	storedOrImported(t, func(_ *testing.T, w *world) {
		w.hosts["host-e"].state = ft.StateSuspect
		w.unprotects()
		w.hosts["host-b"].drop(uuidOf("web"))
		w.after(time.Hour)
		w.want()
		w.hosts["host-e"].state = ft.StateAlive
		w.putInstance("host-e", ft.RolePrimary, 4, mirrored, runsStandalone)
		w.want()
		for range 2 {
			w.after(unsetResendInterval)
			w.want("unset web at host-e")
		}
		w.primary(noMetadata)
		w.hosts["host-b"].mute, w.hosts["host-b"].state = true, ft.StateDead // the pair must not count as lost with that host
		w.wantNoPair()
	})
}

func TestUnprotectWaitsForATakeover(t *testing.T) {
	storedOrImported(t, func(t *testing.T, w *world) {
		w.replica()
		w.loses()
		w.want(begins)
		_, err := records.Unprotect(w.now, &w.ledger, new(w.view()), "web")
		wantText(t, "the refusal", fmt.Sprint(err), "web has a failover or switchover to host-b in progress")
	})
}

func TestAnEndThatHasNotComeAboutIsTakenBack(t *testing.T) {
	noted := func(n ft.LastKnownGuest) ledger.Entry {
		return ledger.Entry{Kind: ledger.EntryObserved, LastKnown: []ft.LastKnownChange{{Pair: "web", UUID: uuidOf("web"), LastKnown: n}}}
	}
	for name, tt := range map[string]struct {
		end  ledger.Entry
		over bool
	}{
		"the leader was lost":                  {end: noted(ft.LastKnownGuest{Generation: 3}.WithProtectionEnded(3, false))},
		"its host was forgotten":               {end: ledger.Entry{Kind: ledger.EntryObserved, Pairs: []ft.PairChange{{Pair: "web", Gone: true}}}},
		"it was ended while its host was away": {end: noted(ft.LastKnownGuest{Generation: 3}.WithProtectionEnded(3, true)), over: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := repairWorld(t, leader.FailoverOff)
			w.commit(ledger.Entry{Kind: ledger.EntryPause})
			w.commit(ledger.Entry{Kind: ledger.EntryStandalone, Instance: &ft.LeaseHolder{Pair: "web", UUID: uuidOf("web"), Host: "host-b", Generation: 3}})
			w.want()
			w.commit(ledger.Entry{Kind: ledger.EntryResume})
			if tt.over { // The end is then imported from the failover record.
				w.ledger.Ownership = nil
			}
			w.commit(tt.end)
			w.after(records.UnsetTimeout + time.Second)
			w.want()
			if w.after(unsetResendInterval); tt.over {
				w.want("unset web at host-b")
			} else {
				w.plans()
			}
		})
	}
}

func TestMetadataThatNoLeaderHasSeenAreRestored(t *testing.T) {
	w := newWorld(t)
	w.commit(ledger.Entry{Kind: ledger.EntryLedger, Version: ft.LedgerNewest, Ledger: &w.ledger})
	w.primary(noMetadata)
	w.beginsProtection("host-e", uuidOf("web"))
	w.want()
	w.after(firstMetadataTimeout + time.Second)
	w.want("restore web at host-e")
	if m := w.restored[0]; m.Mechanism != ft.MechanismMirror {
		t.Errorf("got the metadata %+v, want those of a mirrored guest", m)
	}
}

// A failover in the middle of a move leaves a replica that nobody has outdated. The guest then returns to the host that this replica names.
func TestAReplicaOfAnEarlierStayIsStale(t *testing.T) {
	w := mirrorWorld(t, leader.FailoverAuto)
	w.takesOver("host-e", "host-b", 3, ft.EndPromoted)
	w.putInstance("host-b", ft.RolePrimary, 4, withPeer("host-e"), mirrored)
	w.putInstance("host-e", ft.RoleSecondary, 4, withPeer("host-b"), mirrored)
	w.step()
	w.takesOver("host-b", "host-e", 4, ft.EndSwapped)
	w.putInstance("host-e", ft.RolePrimary, 4, withPeer("host-b"), mirrored)
	w.hosts["host-b"].drop(uuidOf("web"))
	w.putInstance("host-c", ft.RoleSecondary, 4, withPeer("host-e"), mirrored, is(ft.ProtectionDegraded, "secondary"))
	w.loses()
	w.want()
	if is, _ := assess.JudgeOutdated(w.now, w.state, new(w.view()), "web"); is == nil || is.Host != "host-c" {
		t.Errorf("got the last resort %+v, want host-c", is)
	}
}

func TestAGuestThatItsOwnerHasMovedRunsThere(t *testing.T) {
	for name, release := range map[string]func(*world){
		"it is undefined on its home": func(w *world) { w.hosts["host-e"].drop(uuidOf("web")) },
		"the same, without a replica": func(w *world) { w.alone(3); w.hosts["host-e"].drop(uuidOf("web")) },
		"its home is forgotten": func(w *world) {
			w.hosts["host-e"].state = ft.StateDead
			w.commit(ledger.Entry{Kind: ledger.EntryForgetHost, Target: "host-e"})
		},
		"it is unprotected": (*world).unprotects,
	} {
		w := mirrorWorld(t, leader.FailoverOff, stopped)
		w.putInstance("host-c", ft.RolePrimary, 3, withPeer("host-b"), mirrored, stopped)
		starts := wire.LeaseRequest{Instance: ft.LeaseHolder{Pair: "web", UUID: uuidOf("web"), Host: "host-c", Generation: 3}, Standalone: true}
		w.step()
		if may, err := w.asks(starts); may != ft.LeaseWait || err != nil {
			t.Errorf("while its home has it: got %v, %v; want it to wait", may, err)
		}
		release(w)
		w.step()
		if may, err := w.asks(starts); may != ft.LeaseGranted {
			t.Errorf("%s: got %v, %v; want a lease", name, may, err)
		}
	}
}

func TestAReplicatedPairMayHaveTheNameOfADeletedGuest(t *testing.T) {
	w := mirrorWorld(t, leader.FailoverOff)
	f := ft.Failover{Pair: "web", UUID: "a standby", To: "host-c", Generation: 1, RecordRevision: w.ledger.FailoverRecord("web").Revision, Replicated: true}
	w.commit(ledger.Entry{Kind: ledger.EntryFailover, Failover: &f})
	if g, _ := w.ledger.StoredGuest(uuidOf("web")); g.MayTakeOver("host-b", 3) == nil {
		t.Errorf("got %+v, want the deleted guest's replica stale", g)
	}
}
