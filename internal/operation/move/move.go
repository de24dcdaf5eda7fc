// Package move has the goals that move protected guests without stopping them, and the steps with which other goals do so.
//
// A switchover swaps the roles of a guest's host and the host of one of its replicas. In the API, it is a failover with Switch set. To
// reach another host, a guest follows a route: an optional switchover to an intermediate host (Via), an optional move of a replica from
// one host (Leaves) to the destination (To), and the final switchover. The guest is protected after each step.
package move

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/plans"
	"ftagent/internal/operation/replicas"
	"ftagent/internal/planner"
)

// Leader is the part of the leader that moves guests.
type Leader interface {
	replicas.Leader
	operation.Snapshots
	Failovers
	StartFailover(ctx context.Context, r wire.FailoverRequest) (wire.FailoverView, error)
	ChangeProtection(ctx context.Context, r wire.ProtectRequest) (wire.OperationResponse, error)
}

// Move is the route of one guest, and what one run has done for it.
type Move struct {
	Guest operation.Guest
	planner.Route
	// Prefer makes the destination the guest's preferred host.
	Prefer bool

	hasEnded       bool // hasEnded is true if the guest needs no further step, or has failed.
	hasArrived     bool // hasArrived is true if the run has seen a switchover take the guest to its destination.
	hasWatchedCopy bool // hasWatchedCopy is true once the run has displayed the copy of the guest's replica.
	hasSecondary   bool // hasSecondary is true once a COLO pair has got a new secondary after its switchover.
	attempts
}

// IsOver reports whether the guest has reached its destination, or has failed to.
func (move *Move) IsOver() bool { return move.hasEnded || move.hasArrived }

// Mover plans the steps of moves. It remembers the attempts of one run, so a goal keeps one Mover. The zero value is ready for use.
type Mover struct {
	Moves []*Move
	// LeaveSnapshots is as in operation.Scope.
	LeaveSnapshots bool
	// SettlesEach waits for a guest's other replicas after each switchover. Otherwise Finish waits for all of them.
	SettlesEach bool
	// OnFailure, if not nil, gets the error of a guest that does not reach its destination. The other guests are then still moved.
	OnFailure func(r *operation.Run, move *Move, err error)

	// leftSnapshots has the snapshots that guests had left on other hosts when the run began.
	leftSnapshots map[guestOnHost]ft.Listed
	unsettled     []overview.PairStatus // unsettled has the guests that were switched over, as they were before.
	errs          []error
}

// KeepGoing makes the mover continue with the other guests if one fails. Finish then returns the errors.
func (m *Mover) KeepGoing() {
	m.OnFailure = func(_ *operation.Run, _ *Move, err error) { m.errs = append(m.errs, err) }
}

// Steps returns the steps that take the guests from where they are to their destinations, one guest at a time. A guest whose application
// has vetoed its switchover comes after the others.
func (m *Mover) Steps(ctx context.Context, l Leader, s *operation.State) []operation.Step {
	if m.leftSnapshots == nil {
		m.leftSnapshots = snapshotsLeftBehind(s.Status)
	}
	steps := ProtectAgain(l, s)
	for _, move := range slices.SortedStableFunc(slices.Values(m.Moves), func(a, b *Move) int { return len(a.vetoes) - len(b.vetoes) }) {
		if move.hasEnded || !s.Holds(move.Guest) {
			continue
		}
		isNext := s.Phase == operation.Running && len(steps) == 0
		own := m.stepsOf(ctx, l, s, move, isNext)
		move.hasEnded = isNext && len(own) == 0
		for _, step := range own {
			step.Guests = []operation.Guest{move.Guest}
			step.OnFailure = func(r *operation.Run, err error) error { return m.fail(r, move, err) }
			steps = append(steps, step)
		}
	}
	return steps
}

// stepsOf returns the remaining steps of one guest. If isNext is true, it asks the leader for work that the status may not show yet.
func (m *Mover) stepsOf(ctx context.Context, l Leader, s *operation.State, move *Move, isNext bool) (steps []operation.Step) {
	p, err := s.FindPair(move.Guest)
	if move.hasArrived { // Whatever has happened to the guest since then is not this operation's concern.
		return move.newSecondary(l, p)
	}
	if err != nil {
		return []operation.Step{operation.Failing(move.Guest, err)}
	}
	at := operation.GuestOf(s.Status, p.Name).Host
	if instance := p.MovablePrimary(); instance != nil {
		at = instance.Host
	}
	host := at
	if isNext {
		view, _ := l.FailoverStatus(ctx, p.Name) // A guest that has never moved may have no record.
		if view.Record.FailoverInProgress() {
			steps = append(steps, m.watchSwitchover(l, move, p, view))
		}
		host = cmp.Or(newHost(view.Record), at)
	}
	switch {
	case host == move.To:
		return append(steps, move.newSecondary(l, p)...)
	case host != at: // A step for the guest's old host would move it back.
		return append(steps, operation.Failing(move.Guest, move.notYetThere()))
	case host != move.From && host != move.Via:
		return append(steps, operation.Failing(move.Guest, operation.ChangedSince("%s is now on %s", p.Called(), host)))
	}
	if err := checkHostsAlive(s.Status, p, host, move.To); err != nil && isNext {
		return append(steps, operation.Failing(move.Guest, err))
	}
	if move.NextLeg(hasReplicaOn(&p, move.To), host != move.From) == planner.LegDetour {
		steps = append(steps, m.switchover(l, move, p, move.Via))
	}
	if move.Leaves != "" { // This has no step once the copy has ended.
		steps = append(steps, move.relocation(ctx, l, s, p, isNext)...)
	}
	return append(steps, m.switchover(l, move, p, move.To))
}

// newHost returns the host to which a guest has just moved, which the status may not show yet. Otherwise it returns an empty string.
func newHost(record ft.FailoverRecord) ft.HostID {
	f := record.Failover
	if f == nil || f.Phase != ft.FailoverDone || time.Since(f.Ended) > operation.SettleTimeout {
		return ""
	}
	return record.Host
}

// notYetThere returns the error of a step for which the status does not show the guest or its replica in their places yet.
func (move *Move) notYetThere() error {
	return operation.Again(&ft.Fault{
		Code: ft.FaultRefused, Cause: ft.CauseCatchingUp, Hint: text.Command("ftctl status", move.Route.Guest),
		Text: fmt.Sprintf("%s has not reached %s, because the guest or its replica was moved or stopped in the meantime", move.Route.Guest, move.To),
	}, operation.PairChangeTimeout)
}

// fail records that a guest does not reach its destination. It returns the error unless the other guests are still moved.
func (m *Mover) fail(r *operation.Run, move *Move, err error) error {
	if e, isExplained := errors.AsType[*exit.Error](err); isExplained && move.Leaves != "" {
		e.Text, e.Hint = move.midway(operation.GuestOf(r.Status, move.Pair).Host, e.Text)
	}
	move.hasEnded = true
	r.RecordFailure(move.Guest, err)
	if m.OnFailure == nil {
		return err
	}
	m.OnFailure(r, move, err)
	return nil
}

// midway adds to a message on which host a guest is on a route of several steps, and returns a hint on how to continue.
func (move *Move) midway(host ft.HostID, message string) (_, hint string) {
	name := move.Route.Guest
	message += fmt.Sprintf("\n%s was last seen on %s, while moving from %s to %s", name, host, move.From, move.To)
	return message, fmt.Sprintf("%s shows where it is; %s continues from there", text.Command("ftctl status", name), text.Command("ftctl switch {} --to "+string(move.To), name))
}

// newSecondary returns the step that a COLO pair needs at its destination. Its switchover is a failover, which leaves it without a secondary.
func (move *Move) newSecondary(l Leader, p overview.PairStatus) []operation.Step {
	if !p.Mechanism.Has(ft.LockStep) || move.From == move.To || move.hasSecondary {
		return nil
	}
	return []operation.Step{{Name: "the new secondary of " + move.Route.Guest, Do: func(ctx context.Context, r *operation.Run) error {
		err := replicas.AddSecondary(ctx, l, r, ft.ReplicaSpec{Pair: move.Pair})
		move.hasSecondary = err == nil
		return plans.Retry(ctx, l, r, err)
	}}}
}

// Finish is for Effect.Finish. It waits until the status shows the switchovers, and records where each guest is. It returns the errors
// of the guests that have not arrived, except those that OnFailure has dealt with.
func (m *Mover) Finish(ctx context.Context, l Failovers, r *operation.Run) error {
	m.settle(ctx, r)
	var vetoed, reasons []string
	for _, move := range m.Moves {
		switch {
		case len(move.vetoes) > len(vetoDelays):
			vetoed = append(vetoed, move.Route.Guest)
			reasons = append(reasons, move.vetoes[len(vetoDelays)])
		case r.Holds(move.Guest) && (r.Result(move.Guest) == nil || !move.hasEnded):
			RecordPlace(ctx, l, r, move.Guest)
		}
	}
	if len(vetoed) == 0 {
		return errors.Join(m.errs...)
	}
	veto := exit.New(exit.Failed, strings.Join(reasons, "; "), "make another member the leader, then repeat the command for "+strings.Join(vetoed, ", "))
	return errors.Join(append(m.errs, veto)...)
}

// Locate returns the host of a protected guest, even if the status does not show its last move yet. The view has that move.
func Locate(ctx context.Context, l Failovers, s overview.Status, pair string) (ft.HostID, wire.FailoverView) {
	view, _ := l.FailoverStatus(ctx, pair) // A guest that has never moved may have no record.
	return cmp.Or(newHost(view.Record), operation.GuestOf(s, pair).Host), view
}

// RecordPlace makes the host of a protected guest the operation's result for it.
func RecordPlace(ctx context.Context, l Failovers, r *operation.Run, g operation.Guest) {
	switch host, view := Locate(ctx, l, r.Status, g.Pair); {
	case view.Record.FailoverInProgress():
		f := view.Record.Failover
		r.Record(g, fmt.Sprintf("%s was last seen moving from %s to %s", g.Name, f.From, f.To))
	case host != "":
		r.RecordState(g, fmt.Sprintf("%s is on %s", g.Name, host))
	}
}
