package plans

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// follower follows runs to their ends.
type follower struct {
	Leader
	run *operation.Run
	// wait is Run.AwaitWork for the operation's own plan, and Run.Await for another one.
	wait func(ctx context.Context, limit time.Duration, holds func() bool) (bool, error)
	// part, if not nil, returns the part of a run that matters.
	part func(ft.Run) ft.Run
	// each, if not nil, gets each new state of a run.
	each func(ft.Run)
}

// Follow displays the run of a plan that the operation has started until it has ended, and returns its last state.
func Follow(ctx context.Context, l Leader, r *operation.Run, plan string) (wire.RunView, error) {
	return FollowPart(ctx, l, r, plan, nil)
}

// FollowPart is like Follow for the part of the run that part returns. It ends when that part is no longer running.
func FollowPart(ctx context.Context, l Leader, r *operation.Run, plan string, part func(ft.Run) ft.Run) (wire.RunView, error) {
	return follower{Leader: l, run: r, wait: r.AwaitWork, part: part}.follow(ctx, plan)
}

// AwaitEnd waits for the end of a plan that is not the operation's own, and shows nothing.
func AwaitEnd(ctx context.Context, l Leader, r *operation.Run, plan string) error {
	_, err := r.Await(ctx, operation.NoLimit, func() bool {
		view, err := l.Run(ctx, plan)
		return operation.IsPermanent(err) || view.Run.Outcome != ft.RunRunning
	})
	return err
}

// Watch follows a plan to its end, as well as any plans with which the leader continues it, and reports the result. It returns
// an error if a move was not made.
func Watch(ctx context.Context, l Leader, r *operation.Run, plan string) error {
	return WatchEach(ctx, l, r, plan, nil)
}

// WatchEach is like Watch, and passes each new state of a run to each.
func WatchEach(ctx context.Context, l Leader, r *operation.Run, plan string, each func(ft.Run)) error {
	return follower{Leader: l, run: r, wait: r.AwaitWork, each: each}.watch(ctx, plan)
}

// Conclude is the part of Watch that follows the end of a run. It returns the ID of the plan with which the leader continues the run.
// If there is none, it reports the result.
func Conclude(ctx context.Context, l Leader, r *operation.Run, ended wire.RunView) (next string, _ error) {
	return follower{Leader: l, run: r, wait: r.AwaitWork}.conclude(ctx, ended)
}

// StoppedWatching returns the error for Ctrl-C while a plan is being followed.
func StoppedWatching(plan string) *exit.Error {
	return exit.New(exit.Interrupted, fmt.Sprintf("stopped watching; plan %s continues", plan), "run ftctl plan show --follow to watch it again, or ftctl cancel to stop it")
}

func (f follower) follow(ctx context.Context, plan string) (last wire.RunView, err error) {
	stopped := StoppedWatching(plan)
	f.run.IfInterrupted(stopped.Text, stopped.Hint)
	defer f.run.ShowProgress(nil)
	_, waitErr := f.wait(ctx, operation.NoLimit, func() bool {
		var view wire.RunView
		if view, err = f.read(ctx, plan, last); err != nil {
			return operation.IsPermanent(err)
		}
		if !reflect.DeepEqual(view, last) {
			last = view
			f.run.ShowProgress(&view)
			if f.each != nil {
				f.each(view.Run)
			}
		}
		return last.Run.Outcome != ft.RunRunning
	})
	return last, cmp.Or(waitErr, err)
}

// read returns the state of a run. The leader keeps the details only of the latest one, and may begin the next run at once. The end of
// a run that has made all of its moves then follows from its summary and its last known state.
func (f follower) read(ctx context.Context, plan string, last wire.RunView) (wire.RunView, error) {
	view, err := f.Run(ctx, plan)
	if err == nil && f.part != nil {
		view.Run = f.part(view.Run)
	}
	if !ft.HasCode(err, ft.FaultInput) || last.Run.Plan.ID == "" {
		return view, err
	}
	list, _ := f.Plans(ctx) // Without the list, the first error stands.
	i := slices.IndexFunc(list.History, func(s ft.RunSummary) bool { return s.Name == last.Run.Name() })
	if i < 0 || list.History[i].Done != list.History[i].Moves {
		return view, err
	}
	view = wire.RunView{Run: last.Run, Orders: []ft.OrderStatus{}}
	view.Run.Outcome, view.Run.Ended = list.History[i].Outcome, list.History[i].Ended
	view.Run.Moves = slices.Clone(last.Run.Moves)
	for m := range view.Run.Moves {
		view.Run.Moves[m].Phase = ft.MoveDone
	}
	return view, nil
}

func (f follower) watch(ctx context.Context, plan string) error {
	v, err := f.follow(ctx, plan)
	if err != nil {
		return err
	}
	if plan, err = f.conclude(ctx, v); plan == "" {
		return err
	}
	return f.watch(ctx, plan)
}

func (f follower) conclude(ctx context.Context, v wire.RunView) (nextPlan string, _ error) {
	next, retriesUntil := f.continuation(ctx, v.Run)
	if next != nil {
		f.run.Say("%s; plan %s continues with the rest: %s", Tally(v.Run), next.Plan.ID, phrase.Count(len(next.Plan.Moves), "move"))
		return next.Plan.ID, nil
	}
	Report(ctx, f.Leader, f.run.Log, v)
	return "", runError(v.Run, retriesUntil)
}

// If a run leaves moves undone, the leader immediately makes another plan, for which an operation waits replanTimeout. If the leader
// cannot plan yet, for example while a host is offline, it retries every 30 s for some minutes. The operation then waits
// replanRetryTimeout more, which covers the first retry.
const (
	replanTimeout      = 3 * time.Second
	replanRetryTimeout = 32 * time.Second
)

// continuation waits for the run with which the leader continues the undone moves of run. next is nil if no such run has begun.
// retriesUntil is the time until which the leader keeps trying, or zero if it does not.
func (f follower) continuation(ctx context.Context, run ft.Run) (next *ft.Run, retriesUntil time.Time) {
	if run.Outcome != ft.RunPartly || run.Cancel != nil {
		return nil, retriesUntil
	}
	hasBegun := func() bool {
		v, err := f.Run(ctx, operation.CurrentRun)
		switch {
		case err != nil:
		case v.Run.Follows != "" && v.Run.Follows == run.Name():
			next = &v.Run
		default:
			retriesUntil = v.RepairedUntil
		}
		return next != nil
	}
	// Without a continuation, the result is that of the run.
	if held, err := f.wait(ctx, replanTimeout, hasBegun); held || err != nil || retriesUntil.IsZero() {
		return next, retriesUntil
	}
	f.run.Say("%s; waiting for the leader to plan the remaining moves", Tally(run))
	_, _ = f.wait(ctx, replanRetryTimeout, func() bool { return hasBegun() || retriesUntil.IsZero() })
	return next, retriesUntil
}

// PartOf returns a run with only the moves that have some indexes. The result counts as ended as soon as these moves have ended.
func PartOf(run ft.Run, indexes ...int) ft.Run {
	own := run
	own.Plan.Moves, own.Moves = nil, nil
	for _, i := range indexes {
		own.Plan.Moves = append(own.Plan.Moves, run.Plan.Moves[i])
		own.Moves = append(own.Moves, run.Moves[i])
	}
	if len(own.Moves) > 0 && !slices.ContainsFunc(own.Moves, func(m ft.MoveRun) bool { return run.Cancelled(m.Move) }) {
		own.Cancel = nil
	}
	switch n := countByPhase(own); {
	case len(own.Moves) == len(run.Moves): // The run has no other moves.
		return run
	case n[ft.MoveWaiting]+n[ft.MoveIntent] > 0: // Some moves have not ended, so keep the run's outcome.
	case n[ft.MoveDone] == len(own.Moves):
		own.Outcome = ft.RunDone
	case own.Cancel != nil:
		own.Outcome = ft.RunCancelled
	default:
		own.Outcome = ft.RunPartly
	}
	return own
}
