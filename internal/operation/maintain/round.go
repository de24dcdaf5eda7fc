// Package maintain has the goal that drives a rolling maintenance, and the checks whether hosts may be stopped.
//
// A round takes each batch of hosts through three phases: emptying (the guests move away), working (ftctl runs the operator's program,
// such as an upgrade with a reboot) and returning (the hosts are reopened once they are healthy).
package maintain

import (
	"context"
	"errors"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/drain"
	"ftagent/internal/operation/failback"
	"ftagent/internal/operation/move"
)

const (
	// DefaultWait is the default limit on how long a host may take to become healthy again.
	DefaultWait = 30 * time.Minute
	// HealthyFor is how long a host must stay healthy before the round continues. A host that is about to reboot leaves the
	// cluster within this time.
	HealthyFor = 20 * time.Second
)

// Leader is the part of the leader that maintains hosts.
type Leader interface {
	drain.Leader
	failback.Leader
	Preflight(ctx context.Context, r wire.PreflightRequest) (ft.Preflight, error)
}

// Round is the goal of driving the stored round of maintenance to its end. It claims nothing at first, and later what the
// current batch needs.
type Round struct {
	operation.Scope
	Maintained []ft.HostID `json:"maintained"` // all hosts of the round
	// Owner identifies the ftctl process that runs the operator's program.
	Owner string `json:"owner"`
	// ZoneOffsetS is the operator's time zone, in seconds east of UTC.
	ZoneOffsetS int `json:"zone_offset_s,omitempty"`

	turn *turn
	// mover moves no guest. Each drain and each failback gets a copy, which knows the snapshots that were left before the round.
	mover move.Mover
	// claimed has the guests whose work a cancellation stops.
	claimed []operation.Guest
	// failure is the error for which the round has yet to be stopped, or nil.
	failure error
}

func (g *Round) String() string { return "maintain " + phrase.SomeHosts(g.Maintained) }

// Action implements operation.Goal.
func (g *Round) Action() string { return operation.ActionMaintain }

// NeedsAllGuests implements operation.Surveyor. A round must find the guests that prefer its hosts before it can claim them.
func (g *Round) NeedsAllGuests() bool { return true }

// AfterCancel implements operation.HostCloser.
func (g *Round) AfterCancel(bool) string {
	return "the cancellation aborts the maintenance, and reopens the hosts of its current batch"
}

// Plan is the goal's operation.Planner. It returns the steps up to the end of the current phase.
func (g *Round) Plan(ctx context.Context, l Leader, s *operation.State) (e operation.Effect, _ error) {
	g.mover.LeaveSnapshots = g.LeaveSnapshots
	e.Steps = g.mover.Steps(ctx, l, s) // A guest on shared storage may have to be protected again.
	round := RoundIn(s.Status)
	if round == nil || round.On != g.Owner {
		return e, ErrTakenOver
	}
	if g.turn == nil || g.turn.isOutdated(round) {
		g.beginTurn(l, s, round)
	}
	t := g.turn
	e.Stop = func(ctx context.Context, r *operation.Run) error {
		record := g.recordOf(l, r, RoundIn(r.Status))
		return errors.Join(r.StopGuests(ctx, g.claimed), t.stopBalancing(ctx, l, r), record.Abort(ctx))
	}
	if g.failure != nil {
		e.Add(g.stopping(l, round))
	} else {
		e.Add(t.steps(ctx, l, s)...)
	}
	for i := range e.Steps {
		g.stopIfFails(&e.Steps[i])
	}
	switch {
	case round.Phase == ft.MaintenanceAborted && s.Cancel != nil:
		return e, operation.ErrStopped
	case round.Phase == ft.MaintenanceStopped && len(e.Steps) == 0:
		return e, exit.New(exit.Failed, "the maintenance has stopped\n"+round.Detail, "solve the problem, then run ftctl maintain resume, or end it with ftctl maintain abort")
	}
	return e, nil
}

// beginTurn begins the phase in which the round is now. The first phase of a new leader begins with the work of the earlier one.
func (g *Round) beginTurn(l Leader, s *operation.State, round *ft.Maintenance) {
	followsOtherLeader := g.turn == nil && s.IsResumed && round.Phase < ft.MaintenancePaused
	g.turn = &turn{goal: g, version: round, batch: round.Batch()}
	g.turn.stages = g.turn.stagesOf(round)
	isAtWork := round.Phase == ft.MaintenanceReturning || slices.ContainsFunc(round.Batch(), func(h ft.HostID) bool { return operation.IsClosed(s.Status, h) })
	if followsOtherLeader && isAtWork {
		g.claimed = scopeOfBatch(s.Status, round).Guests
		earlier := drain.EarlierMoves(l, round.Batch())
		await := func(ctx context.Context) error {
			defer quieten(g.turn.Run, g.turn.Log)()
			return earlier.Do(ctx, g.turn.Run)
		}
		g.turn.stages = slices.Insert(g.turn.stages, 0, stage{name: earlier.Name, kind: earlier.Kind, do: await})
	}
}

func (g *Round) zone() *time.Location { return time.FixedZone("", g.ZoneOffsetS) }

func (g *Round) recordOf(l Leader, r *operation.Run, round *ft.Maintenance) *Record {
	return &Record{Leader: l, Run: r, State: round, Log: Timed(r.Log, g.zone())}
}

// stopIfFails makes the failure of a step stop the round, so that an operator can resume it.
func (g *Round) stopIfFails(step *operation.Step) {
	onFailure := step.OnFailure
	step.OnFailure = func(r *operation.Run, err error) error {
		if onFailure != nil {
			err = onFailure(r, err)
		}
		if g.failure != nil || r.IsEnding() || RoundIn(r.Status).Over() {
			return err
		}
		g.failure = err
		return nil
	}
}

// stopping returns the step that stores the failure in the round.
func (g *Round) stopping(l Leader, round *ft.Maintenance) operation.Step {
	return operation.Step{Name: "the stop of the maintenance", Do: func(ctx context.Context, r *operation.Run) error {
		err := g.recordOf(l, r, round).Stop(ctx, g.Owner, g.failure)
		if err == nil {
			g.failure, g.turn.isBusy = nil, false
		}
		return err
	}}
}

// scopeOfBatch returns the guests that run on the hosts of a round's current batch, have a replica there, or return there. It also
// has all hosts that are still to be maintained, because the round would end an operator's drain of such a host when it reopens it.
func scopeOfBatch(s overview.Status, round *ft.Maintenance) operation.Scope {
	batch, pairs := round.Batch(), s.PairsByName()
	isUnaffected := func(g overview.GuestStatus) bool {
		isThere := slices.Contains(batch, g.Host) || usesHosts(pairs[g.Pair], batch)
		returns := !round.NoFailback && slices.Contains(batch, g.PreferredHost)
		return !isThere && !returns
	}
	scope := operation.ScopeOfGuests(slices.DeleteFunc(slices.Clone(s.Guests), isUnaffected)...)
	scope.Hosts = slices.Concat(round.Batches[round.Done:]...)
	return scope
}
