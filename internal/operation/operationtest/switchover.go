package operationtest

import (
	"cmp"
	"context"
	"slices"
	"time"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// handoverTime is the last part of a switchover, in which it can no longer be cancelled.
const handoverTime = time.Second

// FailoverStatus implements operation.Cluster.
func (l *Leader) FailoverStatus(_ context.Context, pair string) (wire.FailoverView, error) {
	l.Lock()
	defer l.Unlock()
	return l.viewOf(l.Guest(pair)), nil
}

func (l *Leader) viewOf(g *Guest) wire.FailoverView {
	view := wire.FailoverView{Pair: g.Name, Record: g.Record, Protection: g.pair().Protection}
	view.Record.Host = g.Host
	return view
}

// StartFailover implements operation.Cluster. The guest's old host keeps a replica after a switchover, but not after a failover.
func (l *Leader) StartFailover(ctx context.Context, r wire.FailoverRequest) (wire.FailoverView, error) {
	l.Lock()
	defer l.Unlock()
	g := l.Guest(r.Pair)
	switch {
	case g.Record.FailoverInProgress() && !r.Switch: // The real leader answers with the failover that is in progress.
		return l.viewOf(g), nil
	case g.Record.FailoverInProgress():
		return wire.FailoverView{}, &ft.Fault{Code: ft.FaultRefused, Cause: ft.CauseInProgress, Text: g.Name + " is being moved"}
	case r.Switch && l.IsPlanRunning():
		return wire.FailoverView{}, &ft.Fault{Code: ft.FaultRefused, Cause: ft.CauseInPlan, Text: "a plan is running"}
	case api.IsDryRun(ctx):
		return wire.FailoverView{}, nil
	}
	begun := ft.Failover{Pair: g.Name, From: g.Host, To: cmp.Or(r.To, g.Replicas[0]), Switch: r.Switch, Phase: ft.FailoverIntent}
	begun.At = time.Now()
	g.Record.Failover = &begun
	l.Begin("%s begins to move to %s", g.Name, begun.To)
	abort := l.Work(WorkTime-handoverTime, func() {
		delete(l.abortSwitchover, g.Name)
		l.Work(handoverTime, func() { l.arrive(g) })
		l.Change("%s is handed over", g.Name)
	})
	if r.Switch {
		l.abortSwitchover[g.Name] = abort
	}
	return l.viewOf(g), nil
}

func (l *Leader) arrive(g *Guest) {
	f := l.endFailover(g, ft.FailoverDone)
	g.Replicas = slices.DeleteFunc(slices.Clone(g.Replicas), func(h ft.HostID) bool { return h == f.To })
	if f.Switch {
		g.Replicas = append(g.Replicas, f.From)
	} else {
		g.State = overview.ServiceRunning
	}
	g.Host = f.To
	l.Change("%s is on %s", g.Name, g.Host)
}

func (l *Leader) endFailover(g *Guest, phase ft.FailoverPhase) ft.Failover {
	ended := *g.Record.Failover
	ended.Phase, ended.Ended = phase, time.Now()
	g.Record.Failover = &ended
	return ended
}

func (l *Leader) cancelSwitchover(g *Guest) {
	if abort := l.abortSwitchover[g.Name]; abort != nil {
		delete(l.abortSwitchover, g.Name)
		abort()
		l.endFailover(g, ft.FailoverFailed)
		l.Change("%s stays on %s", g.Name, g.Host)
	}
}
