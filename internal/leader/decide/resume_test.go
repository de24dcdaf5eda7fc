package decide

import (
	"testing"

	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
)

func TestTheFailoversAfterAPauseArePredicted(t *testing.T) {
	for mode, want := range map[leader.FailoverMode]int{leader.FailoverAuto: 1, leader.FailoverConfirm: 0} {
		w := webWorld(t, mode)
		w.bind(3)
		w.commit(ledger.Entry{Kind: ledger.EntryPause})
		w.dies("host-e")
		w.step()
		w.state.Ledger = w.ledger
		failovers, fenced := AfterResume(w.now, w.state, new(w.view()))
		if len(failovers) != want || len(fenced) > 0 {
			t.Fatalf("mode %v: got the failovers %+v and the fences %v, want %d and none", mode, failovers, fenced, want)
		}
		w.want() // The prediction has not ended the pause.
		w.commit(ledger.Entry{Kind: ledger.EntryResume})
		if want > 0 {
			w.want(begins)
		}
		if got := w.ledger.FailoverRecord("web").FailoverInProgress(); got != (want > 0) {
			t.Errorf("mode %v: a failover has begun: %v, unlike the prediction", mode, got)
		}
	}
}
