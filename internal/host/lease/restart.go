package lease

import (
	"context"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/host/gate"
)

// This file restarts crashed guests on the same host. The leader decides whether to do so: its answer to a query about the
// stopped guest then has the remedy ft.RemedyRestart. The guest is started paused, like any other (see pausedstart.go).

// beginRestart restarts the crashed guest with the highest priority among those whose restart the leader has requested. It
// attempts one restart for each crash, and does nothing while another crashed guest is being started or the host shuts down.
func (e *Enforcer) beginRestart(ctx context.Context, guests []ft.Guest, startable map[string]bool) {
	if e.isStarting(afterCrash) || e.shutsDown() {
		return
	}
	var candidates []ft.Guest
	orders := ft.StartOrders{}
	for _, g := range guests {
		if !startable[g.UUID] || !e.restartable(g) {
			continue
		}
		e.with(g.UUID, func(p *primary) {
			// The remedy is meant for another copy, or for another guest with the same name.
			if !e.o.Gate.IsPrimaryHost(g.UUID, p.answerWhileStopped) || p.answerWhileStopped.Stalled {
				return
			}
			if crashes := p.answerWhileStopped.Record.LastKnown.Crashes; crashes.Remedy == ft.RemedyRestart && !crashes.At.Equal(p.restartedCrashAt) && !e.busy(g.UUID) {
				candidates = append(candidates, g)
				orders[g.UUID] = p.answerWhileStopped.Record.Start
			}
		})
	}
	if len(candidates) == 0 {
		return
	}
	g := slices.MinFunc(candidates, func(a, b ft.Guest) int { return orders.Compare(a.UUID, b.UUID) })
	e.with(g.UUID, func(p *primary) { p.restartedCrashAt = p.answerWhileStopped.Record.LastKnown.Crashes.At })
	permit := gate.OnPrimaryHost(e.lastAnswer(g))
	e.startPaused(ctx, g, afterCrash, func(ctx context.Context) error {
		if err := e.checkStart(ctx, g); err != nil {
			return err
		}
		return e.o.Gate.StartPaused(ctx, e.o.Host, g, permit)
	})
}

// restartable reports whether this host knows of no reason against restarting a crashed guest. The leader's answer may be older
// than such a reason: an operator may have stopped the guest since, or its local images may be stale.
func (e *Enforcer) restartable(g ft.Guest) bool {
	if !Needed(g) || !mayHaveCrashed(g) {
		return false
	}
	return !e.keptOff(g) && g.Pair.State() != ft.Diskless
}
