// Package drain has the goal that empties hosts, and the steps with which a maintenance does so.
//
// A drain closes the hosts, so that nothing new is placed there. A plan then moves their replicas and the members of groups. If the
// guests are to leave too, each protected guest is first switched over, which leaves a replica on its old host, and the other guests
// are live-migrated.
package drain

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
	"ftagent/internal/operation/move"
	"ftagent/internal/operation/plans"
)

// Leader is the part of the leader that drains hosts.
type Leader interface {
	move.Leader
	Operate(ctx context.Context, o wire.Operation) (wire.OperationResponse, error)
}

// Hosts is the goal of closing a host or a fault domain, and of moving away what is there.
type Hosts struct {
	operation.Scope
	Target string `json:"target"` // Target is HOST or LEVEL=NAME.
	// Primaries also moves the guests of the scope, and not only replicas.
	Primaries bool `json:"primaries,omitempty"`
	// First is the first plan, if it was shown. The preview sets it.
	First *ft.Plan `json:"plan,omitempty"`
	// WasClosed is true if the hosts were draining before. A cancellation reopens them otherwise. The admission sets it.
	WasClosed bool `json:"was_closed,omitempty"`

	drainer     *Drainer
	hasReopened bool
	draft       *ft.Plan
}

// ClaimGuests makes the goal move the guests on its hosts too, and adds those that can leave to its scope. The error may be one of
// operation.Again.
func (g *Hosts) ClaimGuests(ctx context.Context, l Leader, s *operation.State) error {
	migrations, err := Migrations(ctx, l, s, g.Hosts)
	isMoved := func(guest *overview.GuestStatus) bool {
		isMigrated := func(m ft.Move) bool { return m.Domain == guest.Name && m.From == guest.Host }
		return isProtectedOn(guest, g.Hosts) || slices.ContainsFunc(migrations.Moves, isMigrated)
	}
	g.Primaries, g.Guests = true, nil
	g.Detach = false // Each step must finish before the next one can start.
	for _, guest := range summary.Where(&s.Status, isMoved) {
		g.Guests = append(g.Guests, operation.ScopeOfGuests(*guest).Guests...)
	}
	return err
}

func (g *Hosts) String() string {
	if g.Primaries {
		return "drain " + g.Target + " with its guests"
	}
	return "drain " + g.Target
}

// Action implements operation.Goal.
func (g *Hosts) Action() string { return operation.ActionDrain }

// AfterCancel implements operation.HostCloser.
func (g *Hosts) AfterCancel(stopsWork bool) string {
	if stopsWork && !g.WasClosed {
		return "the cancellation reopens " + g.Target
	}
	return StaysClosed(g.Target)
}

// StaysClosed says that a cancellation does not reopen a drained host or fault domain.
func StaysClosed(target string) string {
	return fmt.Sprintf("%s stays closed; to reopen it, run ftctl drain --abort %s", target, text.Shell(target))
}

// Plan is the goal's operation.Planner.
func (g *Hosts) Plan(ctx context.Context, l Leader, s *operation.State) (e operation.Effect, err error) {
	if g.drainer == nil || s.Phase != operation.Running {
		g.drainer = g.newDrainer(s)
	}
	e.Steps = g.drainer.Steps(ctx, l, s)
	e.Stop = func(ctx context.Context, r *operation.Run) error {
		return errors.Join(g.stopReplicas(ctx, l, r), r.StopGuests(ctx, g.Guests))
	}
	e.Finish = func(ctx context.Context, r *operation.Run) error { return g.finish(ctx, l, r) }
	switch isClosed := areClosed(s.Status, g.Hosts); {
	case s.Phase == operation.Previewing:
		err = g.preview(ctx, l, s, &e)
	case s.Phase == operation.Admitting:
		g.WasClosed = isClosed
		err = g.check(ctx, l, s)
		if s.IsUnwatched && g.isReached(&s.Status) { // Whoever watches is told what remains on the hosts.
			e.Steps = nil
		}
	case s.Cancel != nil && (g.hasReopened || !isClosed):
		err = operation.ErrStopped
	case s.IsInterrupted() && g.isReached(&s.Status):
		e.Steps = slices.DeleteFunc(e.Steps, func(step operation.Step) bool { return step.Kind == operation.Stoppable })
	}
	return e, err
}

func (g *Hosts) newDrainer(s *operation.State) *Drainer {
	d := &Drainer{Target: g.Target, Hosts: g.Hosts, Primaries: g.Primaries, detach: g.Detach}
	d.Mover.LeaveSnapshots = g.LeaveSnapshots
	if s.IsResumed {
		d.IsClosed = areClosed(s.Status, g.Hosts)
		d.isResumed = true
	} else {
		d.confirmed = g.First
	}
	return d
}

func areClosed(s overview.Status, hosts []ft.HostID) bool {
	return !slices.ContainsFunc(s.Hosts, func(h overview.HostStatus) bool { return slices.Contains(hosts, h.Name) && !h.Draining })
}

// isReached reports whether the hosts are closed, and nothing is there that is to leave. A guest that cannot be moved counts too, because
// the drain must fail for it, also when it is repeated.
func (g *Hosts) isReached(s *overview.Status) bool {
	hasReplicasThere := slices.ContainsFunc(s.Pairs, func(p overview.PairStatus) bool { return summary.SetOf(&p).On(g.Hosts...) })
	isThere := func(guest overview.GuestStatus) bool {
		return slices.Contains(g.Hosts, guest.Host) && !runsElsewhere(s, &guest)
	}
	hasGuestsThere := g.Primaries && slices.ContainsFunc(s.Guests, isThere)
	return areClosed(*s, g.Hosts) && !hasReplicasThere && !hasGuestsThere
}

// check refuses a drain that cannot begin, or that would no longer do what was shown.
func (g *Hosts) check(ctx context.Context, l Leader, s *operation.State) error {
	claimed := g.Claims().Guests
	for _, guest := range summary.Where(&s.Status, func(guest *overview.GuestStatus) bool { return g.Primaries && isProtectedOn(guest, g.Hosts) }) {
		if !slices.Contains(claimed, cmp.Or(guest.UUID, guest.Pair)) {
			return operation.ChangedSince("%s is now on %s too", guest.Name, guest.Host)
		}
	}
	if err := cmp.Or(g.drainer.checkSnapshots(ctx, l, s), g.checkPause(ctx, l, s)); err != nil {
		return err
	}
	if g.First != nil && len(g.First.Moves) > 0 {
		if err := l.Apply(api.DryRun(ctx), g.First.ID, wire.ApplyRequest{}); ft.CauseOf(err) == ft.CauseStalePlan {
			return operation.ChangedSince("%v", err)
		}
	}
	return nil
}

// checkPause returns an error if an operator has paused moves, and the drain needs any.
func (g *Hosts) checkPause(ctx context.Context, l Leader, s *operation.State) error {
	pause := operation.PauseOf(s.Status)
	if pause == nil {
		return nil
	}
	snapshot, err := l.Snapshot(ctx)
	if err != nil {
		return err
	}
	if plan, err := plans.Draft(ctx, l, s, Request(snapshot, g.Target)); err == nil && len(plan.Moves)+len(g.Guests) == 0 {
		return nil
	}
	return exit.New(exit.Refused, "nothing was changed: the cluster is paused"+phrase.PausedBy(pause), "run ftctl resume to end the pause, or ftctl cordon to close a host without moving anything")
}

// stopReplicas reopens the hosts, because the leader would otherwise move their replicas automatically. If they were closed before,
// it only cancels the plan.
func (g *Hosts) stopReplicas(ctx context.Context, l Leader, r *operation.Run) (err error) {
	request := wire.Operation{Do: ledger.EntryUndrain, Target: g.Target, Abort: r.Cancel.Abort, By: r.By, Reason: r.Reason}
	if g.WasClosed {
		request.Do, request.Target = ledger.EntryCancel, plans.RunningFor(ctx, l, &r.State, g.Covers)
		if request.Target != "" {
			_, err = l.Operate(ctx, request)
		}
		r.Done(operation.Guest{}, StaysClosed(g.Target))
	} else {
		var response wire.OperationResponse
		if response, err = l.Operate(ctx, request); response.Changed {
			r.Done(operation.Guest{}, response.Text)
		}
		g.hasReopened = err == nil
	}
	return errors.Join(err, r.Save(ctx)) // The response to the cancellation has the line, although moves may still be finishing.
}

// finish records where each guest is, and returns an error unless the hosts are empty.
func (g *Hosts) finish(ctx context.Context, l Leader, r *operation.Run) error {
	err := g.drainer.Finish(ctx, l, r)
	for _, guest := range g.Guests {
		switch found, p, findErr := r.Find(guest); {
		case findErr != nil || r.Result(guest) != nil:
		case p != nil:
			move.RecordPlace(ctx, l, r, guest)
		default:
			r.Record(guest, fmt.Sprintf("%s is on %s", guest.Name, found.Host))
		}
	}
	if err != nil || g.Detach {
		return err
	}
	return g.drainer.checkEmpty(ctx, r)
}
