package decide

import (
	"slices"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
)

// A guest that is protected anew has a new record, whose count begins again.
func TestARefusalAnswersOnlyItsOwnFailover(t *testing.T) {
	w := requiredWorld(t)
	refused := ft.Failover{
		Pair: "web", UUID: uuidOf("web"), From: "host-e", To: "host-b", Generation: 3, RecordRevision: w.ledger.FailoverRecord("web").Revision, Planned: true, Switch: true,
	}
	w.commit(ledger.Entry{Kind: ledger.EntryFailover, Failover: &refused, AuditInfo: ft.AuditInfo{At: w.now}})
	w.want("pause web at host-e")
	w.refuses("web", "it is suspended")
	if w.step(); w.ledger.FailoverRecord("web").Failover.End() != ft.EndVoid {
		t.Fatalf("got %+v, want the switchover refused", w.ledger.FailoverRecord("web").Failover)
	}
	w.commit(ledger.Entry{Kind: ledger.EntryForget, Target: "web", Applies: 3}) // only a replayed entry lets a generation be used again
	w.commit(ledger.Entry{Kind: ledger.EntryServe, Instance: &webOnE})
	if w.live(loss{}) == 0 || w.ledger.FailoverRecord("web").Failover.RecordRevision != refused.RecordRevision {
		t.Fatalf("got %+v, want a failover with the count %d", w.ledger.FailoverRecord("web").Failover, refused.RecordRevision)
	}
	w.want("promote web at host-b")
}

func TestTheReplicaOfAnEarlierGuestOfThatNameIsNotStarted(t *testing.T) {
	w := requiredWorld(t)
	w.commit(ledger.Entry{Kind: ledger.EntryForget, Target: "web"})
	w.commit(ledger.Entry{Kind: ledger.EntryStandalone, Instance: &ft.LeaseHolder{Pair: "web", UUID: "its successor", Host: "host-e"}})
	w.term, w.state, w.hosts["host-e"].mute = 4, leader.State{}, true
	if w.live(loss{}) != 0 {
		t.Fatalf("got %+v, want no failover", w.ledger.FailoverRecord("web").Failover)
	}
	v := w.view()
	if is, _ := assess.JudgeOutdated(w.now, w.state, &v, "web"); is != nil {
		t.Errorf("got the last resort %+v, want none", is)
	}
}

func TestAVerificationOfAnEarlierPairDoesNotCount(t *testing.T) {
	for generation, counts := range map[int]bool{2: false, 3: true} {
		w := requiredWorld(t)
		w.commit(ledger.Entry{Kind: ledger.EntryObserved, LastKnown: []ft.LastKnownChange{{Pair: "web", UUID: uuidOf("web"), LastKnown: ft.LastKnownGuest{BeganGeneration: 2}}}})
		w.verifies(&ft.Verification{Began: w.now, Ended: w.now.Add(time.Minute), Generation: generation, DifferentBytes: 512})
		w.want()
		noted := w.ledger.FailoverRecord("web").LastKnown.Verified
		alarm := slices.ContainsFunc(w.view().Alarms, func(a ft.Alarm) bool { return a.Code == ft.AlarmDiffered })
		if noted.Differed() != counts || alarm != counts {
			t.Errorf("generation %d: noted %+v, alarm: %v; want it to count: %v", generation, noted, alarm, counts)
		}
	}
}
