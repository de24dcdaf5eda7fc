package control

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader/status"
	"ftagent/internal/monitor/metrics"
	"ftagent/internal/planner"
)

// Sample returns the cluster-wide metrics that only the leader exports. All of them come from a single view.
func (l *Controller) Sample() *metrics.Cluster {
	startedAt := time.Now()
	v := l.View().WithoutSelftests()
	committed := l.Voter.Ledger()
	c := &metrics.Cluster{
		Status: l.userStatus(v, committed), NPlusOne: map[string]bool{},
		Held: committed.Run != nil && committed.Run.Outcome == ft.RunRunning && !l.HoldReason(&v).IsZero(),
	}
	for i := range c.Status.Pairs {
		if exposure, known := committed.Compliance.Of(c.Status.Pairs[i].Name); known {
			c.Exposures = append(c.Exposures, exposure.At(startedAt))
		}
	}
	shown := status.Shown(startedAt, l.StateWith(committed), v)
	// The N+1 metrics say whether the cluster would survive the loss of each fault domain. After an error they are omitted, and
	// "ftctl drill" shows the reason.
	survey, err := planner.DrillAll(shown.Snapshot.Shown(), ft.LevelUnset, planner.DrillOptions{Status: &c.Status})
	if err == nil {
		for i := range survey.Drills {
			c.NPlusOne[survey.Drills[i].Domains[0]] = survey.Drills[i].OK()
		}
	}
	c.Took = time.Since(startedAt)
	return c
}

// countEntry updates the counters of restarts, failovers and moves for a ledger entry that has just been committed. The
// argument run is the progress of the latest plan as it was before the entry, and may be nil.
func (l *Controller) countEntry(e ledger.Entry, run *ft.Run) {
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
