package replicas

import (
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/round"
)

func TestASecondaryThatHasTakenOverHasNotFailed(t *testing.T) {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	web := &ft.Pair{Name: "web", Mechanism: ft.MechanismMirror, Primary: &ft.Instance{Host: "host-e"}}
	repair := leader.RepairState{ProtectedSince: now.Add(-5 * time.Second)}
	for takenOverAgo, want := range map[time.Duration]bool{time.Second: false, time.Minute: true} {
		r := NewRepairer(&round.Round{Cluster: &assess.Cluster{Now: now, View: &ft.View{}}})
		r.State.Ledger.FailoverRecords = []ft.FailoverRecord{{Pair: "web", Failover: &ft.Failover{Phase: ft.FailoverDone, Ended: now.Add(-takenOverAgo)}}}
		if _, got := r.newReplicaLostAtOnce(web, repair); got != want {
			t.Errorf("with a failover %v ago, the replica counts as failed: %v, want %v", takenOverAgo, got, want)
		}
	}
}
