package syncrep_test

import (
	"testing"
	"time"
)

func TestASoleReplicaIsForgottenWithItsPair(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world, r *copyOf) {
		w.after(time.Second, 0, r)
		if err := w.StoreSole("web", 1); err != nil {
			t.Fatal(err)
		}
		if err := w.NewPair("web"); err != nil {
			t.Fatal(err)
		}
		all := w.Status("web").Required
		w.stop()
		w.do(func() { w.leader = absent })
		w.start()
		if err := w.Outdate(t.Context(), all); err != nil {
			t.Errorf("got %v, want the new pair's replica to resign", err)
		}
	})
}

// An unanswered report of a disk failure may still reach the ledger, even after the agent has restarted.
func TestOnlyTheLedgerOutdatesAReplicaThatWasProposedAsSole(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world, r *copyOf) {
		w.after(time.Second, 0, r)
		if err := w.ProposeSole(t.Context(), "web", 1); err != nil {
			t.Fatal(err)
		}
		w.stop()
		w.do(func() { r.FailureReason, w.leader = "EIO", absent })
		w.start()
		w.after(time.Minute, 0, r)
		w.do(func() { w.leader = answers })
		w.after(goal, 1)
	})
}

func TestASelfOutdatedReplicaIsNotProposedAsSole(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world, r *copyOf) {
		w.do(func() { r.FailureReason, w.leader = "EIO", absent })
		w.after(goal, 0)
		if w.ProposeSole(t.Context(), "web", 1) == nil {
			t.Error("a dropped replica was accepted")
		}
	})
}
