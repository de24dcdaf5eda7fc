package operation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// Executor is where a Run takes place. Package engine has the leader's, and [Local] returns one for a client.
type Executor interface {
	// Read returns the status, as State.Status describes it.
	Read(ctx context.Context) (overview.Status, error)
	// Changed returns a channel that is signalled when a claimed guest or the task may have changed. It may be nil.
	Changed() <-chan struct{}
	// Task returns the task as it is stored now, and Store updates it.
	Task() ledger.Task
	Store(ctx context.Context, update ledger.Task) error
	// Enter announces the step that is being taken, or nil. It returns false if a cancellation has come first. Any later cancellation
	// knows of the step.
	Enter(step *Step) (isUncancelled bool)
	// Yields reports whether a newer operation is waiting, for which the work of a cancelled step of this kind is left unwatched.
	Yields(kind Kind) bool
	// StopWork cancels the failbacks, switchovers and copies of the guests that are meant, and a plan that is only for them.
	StopWork(ctx context.Context, o wire.Operation, isMeant func(name string) bool) error
	// Reclaim replaces the task's claims. blocker is a task that must end before the new scope is touched, or nil.
	Reclaim(ctx context.Context, scope Scope) (blocker *ledger.Task, _ error)
}

// Run takes the steps of one goal. It is not safe for concurrent use.
type Run struct {
	State
	Log

	executor Executor
	effect   Effect // effect is the result of the last plan.
	step     *Step  // step is nil between steps.
	// closed has the names of the steps that have ended since the operation began to end. They are not taken again.
	closed map[string]bool
	// previous is the name of the last step, and repeats how often it has been taken again.
	previous string
	repeats  int

	hasStopped     bool        // hasStopped is true once Effect.Stop was called.
	hasLetGo       bool        // hasLetGo is true once the clients were told of an interruption.
	interruption   *exit.Error // interruption is the error that the last step has passed to IfInterrupted.
	retriedBecause string      // retriedBecause is the last error that was shown before a retry.

	done         []string        // done has the lines about the latest steps.
	releasedHere map[string]bool // releasedHere has the keys of the guests that the run itself has released.
	isUnstored   bool            // isUnstored is true if a result was recorded after storedAt.
	storedAt     time.Time
}

// NewRun returns a run for the task of an executor. The caller may set further fields of its State.
func NewRun(executor Executor, phase Phase, log Log) *Run {
	task := executor.Task()
	state := State{Phase: phase, AuditInfo: task.AuditInfo, IsUnwatched: task.Request != "", Saved: SavedBy(task)}
	return &Run{State: state, Log: log, executor: executor, closed: map[string]bool{}, done: task.Done, releasedHere: map[string]bool{}, storedAt: time.Now()}
}

// TaskID returns the ID of the operation. It is empty in a preview.
func (r *Run) TaskID() string { return r.executor.Task().ID }

// ErrStopped is the error of a wait, and of a whole run, that a cancellation has ended before its goal was reached.
var ErrStopped = errors.New("the operation was cancelled")

// repeatsMax limits how often a step that has succeeded is taken again at once, because the plan still has it.
const repeatsMax = 20

// Plan returns the effect of a goal. It waits while the plan cannot answer yet.
func (r *Run) Plan(ctx context.Context, plan Planner) (effect Effect, err error) {
	err = r.Try(ctx, func() (err error) {
		effect, err = plan(ctx, &r.State)
		return err
	})
	return effect, err
}

// Complete takes the first step of a goal's plan and plans again, until no step is left that may be taken. If ctx ends, it returns at
// once, and leaves the rest to the next leader.
func (r *Run) Complete(ctx context.Context, plan Planner) error {
	for {
		err := r.Refresh(ctx)
		r.step = nil
		if err == nil {
			err = r.Try(ctx, func() error { return r.advance(ctx, plan) })
		}
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case r.step != nil:
			r.endStep(ctx, err)
		case err != nil && !r.IsEnding(): // The next plan has the steps that must follow a failure.
			r.Failure = err
		default:
			return r.finish(ctx, err)
		}
	}
}

// advance plans the goal, and takes the next step if there is one.
func (r *Run) advance(ctx context.Context, plan Planner) (err error) {
	r.step = nil
	r.effect, err = plan(ctx, &r.State)
	if err != nil && !r.IsEnding() {
		return err
	}
	if len(r.effect.Steps) > 0 || err != nil {
		r.stopWork(ctx)
	}
	i := slices.IndexFunc(r.effect.Steps, r.mayTake)
	if i < 0 {
		return err
	}
	r.step = &r.effect.Steps[i]
	return r.take(ctx, r.step)
}

func (r *Run) mayTake(step Step) bool {
	if !r.IsEnding() {
		return true
	}
	isWanted := step.Kind == Closing || step.Kind == UnderWay && r.Failure == nil
	return isWanted && !r.closed[step.Name]
}

func (r *Run) take(ctx context.Context, step *Step) error {
	if step.Name == r.previous && r.repeats >= repeatsMax {
		return fmt.Errorf("%s has no effect", step.Name)
	}
	if err := CheckConfirmed(step.Harms, r.Saved.Confirmed); err != nil {
		return err
	}
	if isUncancelled := r.executor.Enter(step); !isUncancelled && step.Kind.beginsWork() {
		return ErrStopped
	}
	r.readTask()
	if r.hasLost(step) {
		return ErrStopped
	}
	r.interruption = nil
	return step.Do(ctx, r)
}

// MayBegin reports whether the operation is still uncancelled, and still claims a guest. A step that sends many requests calls it before
// each of them.
func (r *Run) MayBegin(g Guest) bool {
	r.readTask()
	return r.Cancel == nil && r.Holds(g)
}

// hasLost reports whether newer requests have taken all guests of a step.
func (r *Run) hasLost(step *Step) bool {
	isOwn := func(g Guest) bool { return r.Holds(g) || r.releasedHere[g.Key()] }
	return len(step.Guests) > 0 && !slices.ContainsFunc(step.Guests, isOwn)
}

// endStep deals with the result of the current step.
func (r *Run) endStep(ctx context.Context, err error) {
	step := r.step
	r.executor.Enter(nil)
	r.readTask()
	r.countRepeats(ctx, step)
	if r.IsEnding() && !step.Kind.beginsWork() {
		r.closed[step.Name] = true
	}
	// Work that was told to stop fails for that reason.
	wasToldToStop := r.Cancel != nil && !r.IsInterrupted() && step.Kind.CanBeStopped()
	if err == nil || errors.Is(err, ErrStopped) || wasToldToStop {
		return
	}
	if step.OnFailure != nil && r.repeats < repeatsMax {
		err = step.OnFailure(r, err)
	}
	if err != nil && r.Failure != nil {
		r.Warn("%s has failed: %v", step.Name, err)
		r.Record(Guest{}, step.Name+" has failed")
	}
	r.Failure = cmp.Or(r.Failure, err)
}

// countRepeats keeps a plan that does not see the result of its step from spinning.
func (r *Run) countRepeats(ctx context.Context, step *Step) {
	if step.Name != r.previous {
		r.previous, r.repeats = step.Name, 0
		return
	}
	r.repeats++
	_ = clock.Sleep(ctx, retryInterval) // Complete checks ctx.
}

// finish returns the result of a run that takes no further step. planErr is the error of the last plan.
func (r *Run) finish(ctx context.Context, planErr error) error {
	if r.Failure != nil {
		return r.Failure
	}
	var err error
	if r.effect.Finish != nil {
		err = r.effect.Finish(ctx, r)
	}
	switch isReached := planErr == nil && len(r.effect.Steps) == 0; {
	case !isReached:
		return ErrStopped
	case errors.Is(err, ErrStopped): // Only a wait for the status was cut short.
		return nil
	}
	return err
}

// stopWork calls Effect.Stop, if a cancellation asks for that.
func (r *Run) stopWork(ctx context.Context) {
	if r.Cancel == nil || !r.Cancel.StopsWork || r.hasStopped {
		return
	}
	r.hasStopped = true
	if r.effect.Stop == nil {
		return
	}
	if err := r.effect.Stop(ctx, r); err != nil {
		r.Warn("some of its work may continue, because %v", err)
		r.Record(Guest{}, "some of its work may continue")
	}
}

// StopGuests cancels the failbacks, switchovers and copies of those guests that the operation still claims. It is for Effect.Stop.
func (r *Run) StopGuests(ctx context.Context, guests []Guest) error {
	names := map[string]bool{}
	for _, g := range slices.DeleteFunc(r.Held(guests), r.isProtectingAgain) {
		names[cmp.Or(g.Pair, GuestWithUUID(r.Status, g.UUID).Pair, g.Name)] = true
	}
	o := wire.Operation{Do: ledger.EntryCancel, Abort: r.Cancel.Abort, By: r.By, Reason: r.Reason}
	return r.executor.StopWork(ctx, o, func(name string) bool { return names[name] })
}

// isProtectingAgain reports whether the current step restores the protection of a guest on shared storage. Its work must continue.
func (r *Run) isProtectingAgain(g Guest) bool {
	if !r.isClosing() || r.Saved.Shared == nil {
		return false
	}
	return slices.Contains([]string{g.Name, g.Pair}, r.Saved.Shared.Protection.Guest)
}

// Reclaim replaces the claims of an operation whose work moves from one scope to another. The table of conflicts applies as it does to
// a new operation. blocker is a task that must end before the scope is touched, or nil.
func (r *Run) Reclaim(ctx context.Context, scope Scope) (blocker *ledger.Task, _ error) {
	return r.executor.Reclaim(ctx, scope)
}

// IfInterrupted sets the error that ftctl shows after Ctrl-C during the current step. The first call in a step counts.
func (r *Run) IfInterrupted(text, hint string) {
	r.interruption = cmp.Or(r.interruption, exit.New(exit.Interrupted, text, hint))
}

// ReplaceInterruption changes the error that ftctl shows after Ctrl-C, unless an earlier call of IfInterrupted has set another one than old.
func (r *Run) ReplaceInterruption(old, next *exit.Error) {
	if r.interruption == nil || r.interruption.Text == old.Text {
		r.interruption = next
	}
}

// ForgetInterruption undoes IfInterrupted, when the work that its message describes has ended.
func (r *Run) ForgetInterruption() { r.interruption = nil }

// Interruption returns the error that ftctl shows after Ctrl-C.
func (r *Run) Interruption() *exit.Error {
	return cmp.Or(r.interruption, exit.New(exit.Interrupted, "interrupted", ""))
}

// GuestsOfSteps returns the guests of the steps that the last plan has left, in their order.
func (r *Run) GuestsOfSteps() (guests []Guest) {
	for i := range r.effect.Steps {
		guests = append(guests, r.effect.Steps[i].Guests...)
	}
	return slices.Compact(guests)
}
