package starts

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
)

// Publish adds to a published status the data that ftctl start needs to start several guests in order. For each guest
// that another guest must start after, the status says whether it is still booting, or is expected to start without an
// operator. startslots.go defines the stages.
func Publish(s *overview.Status, now time.Time, state leader.State, v *ft.View) {
	awaited := map[string]bool{}
	for _, order := range assess.StartOrders(state.Ledger.FailoverRecords) {
		for _, pair := range order.After {
			awaited[pair] = true
		}
	}
	if len(awaited) > 0 {
		s.AfterTimeoutS = int64(state.Settings.Start.Timeout.Seconds())
	}
	d := &assess.Cluster{Now: now, State: state, View: v}
	for i := range s.Guests {
		guest := &s.Guests[i]
		guest.StoppedWithAll = state.Ledger.FailoverRecord(guest.Pair).StoppedWithAll
		if !awaited[guest.Pair] {
			continue
		}
		stage, _ := stageOf(d, guest.Pair)
		if guest.State == overview.ServiceRunning {
			guest.Booting = stage == stageBooting || stage == stageDue
			continue
		}
		startsWithHost := stage == stageOff && state.Ledger.FailoverRecord(guest.Pair).LastKnown.StoppedWithHost
		guest.Expected = stage == stageExpected || stage == stageDue || startsWithHost
	}
}
