package control

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
	"ftagent/internal/monitor/metrics"
	"ftagent/internal/planner"
)

// Sample returns the leader's metrics of the cluster, all from one view.
func (l *Controller) Sample() *metrics.Cluster {
	begun := time.Now()
	v, ledger := l.View().WithoutSelftests(), l.Voter.Ledger()
	c := &metrics.Cluster{
		Status: l.ownersStatus(v, ledger), NPlusOne: map[string]bool{},
		Held: ledger.Run != nil && ledger.Run.Outcome == ft.RunRunning && l.holds(&v) != "",
	}
	for i := range c.Status.Pairs {
		if x, known := ledger.Record.Of(c.Status.Pairs[i].Name); known {
			c.Exposures = append(c.Exposures, x.At(begun))
		}
	}
	shown := leader.Shown(begun, l.stateWith(ledger), v)
	if survey, err := planner.DrillAll(shown.Snapshot.Shown(), ft.LevelUnset, planner.DrillOptions{Status: &c.Status}); err == nil { // on an error, ftctl drill says why
		for i := range survey.Drills {
			c.NPlusOne[survey.Drills[i].Domains[0]] = survey.Drills[i].OK()
		}
	}
	c.Took = time.Since(begun)
	return c
}

// count counts the restarts, and the ends of failovers and moves, that have just been written to the ledger. run is the state before that.
func (l *Controller) count(e ledger.Entry, run *ft.Run) {
	for _, event := range e.Events {
		if event.IsRescue() && event.Remedy == ft.RemedyRestart {
			l.metrics.Restarted()
		}
	}
	if f := e.Failover; e.Kind == ledger.EntryFailoverResult && !f.Kind().Planned() && !ft.IsSelftestPair(f.Pair) {
		l.metrics.FailedOver(f.Phase)
	}
	if e.Kind != ledger.EntryResult || !e.Phase.Ended() || run == nil {
		return
	}
	for _, m := range run.Moves {
		if m.Move == e.Move {
			l.metrics.Moved(e.Phase, e.At.Sub(m.Started))
		}
	}
}
