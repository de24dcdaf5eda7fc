package operation

import (
	"context"
	"errors"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// This file has the only loops in which an operation waits or retries.

const (
	// NoLimit is the limit of a wait that ends only with its condition.
	NoLimit time.Duration = 1<<63 - 1
	// SettleTimeout limits a wait for the leader's view to settle, or for the hosts' reports to show a change that has happened.
	SettleTimeout = 30 * time.Second
	// PairChangeTimeout limits a wait until the leader sees a change to a pair. It allows for several reports from a busy host.
	PairChangeTimeout = time.Minute

	// tickInterval is how often a wait checks its condition if nothing wakes it, because conditions also depend on the time.
	tickInterval = time.Second
	// retryInterval is the delay before a step or a plan is tried again.
	retryInterval = 500 * time.Millisecond
	// unwatchedRetryFor is how long temporary errors are retried if no operator would repeat the command.
	unwatchedRetryFor = 3 * time.Minute
)

// Refresh reads the state again.
func (r *Run) Refresh(ctx context.Context) error {
	r.readTask()
	status, err := r.executor.Read(ctx)
	if err == nil {
		r.Status = status
	}
	return err
}

func (r *Run) readTask() {
	task := r.executor.Task()
	r.Released, r.Cancel = task.Released, task.Cancel
	if r.Cancel != nil && r.Cancel.Cause == ft.CauseCancelled {
		r.By, r.Reason = r.Cancel.By, r.Cancel.Reason
	}
}

// Await waits until a condition holds for the current state, or until limit has passed. It is for anything but the operation's own
// work, such as an obstacle or a report. A cancellation therefore ends it with ErrStopped, except in a step of the kind Closing.
func (r *Run) Await(ctx context.Context, limit time.Duration, holds func() bool) (held bool, err error) {
	return r.await(ctx, limit, holds, r.mustStop)
}

// AwaitWork is like Await, for work that the step has begun. It continues after a cancellation, so that the operation ends only when
// its work has ended. It returns ErrStopped only if a newer operation takes the work over.
func (r *Run) AwaitWork(ctx context.Context, limit time.Duration, holds func() bool) (held bool, err error) {
	return r.await(ctx, limit, holds, func() bool {
		if r.Cancel == nil {
			return false
		}
		r.letGo()
		return r.step == nil || r.executor.Yields(r.step.Kind)
	})
}

// AwaitSettled waits until a new leader has heard from all hosts. Not even a cancellation ends that wait, because the steps that follow
// it need the guests too.
func (r *Run) AwaitSettled(ctx context.Context) {
	_, _ = r.await(ctx, SettleTimeout, func() bool { return r.Status.Settled }, func() bool { return false }) // The plan reports what is missing.
}

func (r *Run) await(ctx context.Context, limit time.Duration, holds, mustStop func() bool) (bool, error) {
	for began := time.Now(); ; {
		// An election or a busy agent must not end the wait.
		if err := r.Refresh(ctx); err == nil && holds() {
			return true, nil
		}
		if r.step != nil {
			r.stopWork(ctx)
		}
		if mustStop() || r.step != nil && r.hasLost(r.step) {
			return false, ErrStopped
		}
		remaining := limit - time.Since(began)
		if remaining <= 0 {
			return false, ctx.Err()
		}
		r.storeRecords(ctx)
		if _, err := clock.Receive(ctx, min(remaining, tickInterval), r.executor.Changed()); err != nil {
			return false, err
		}
	}
}

// mustStop reports whether a cancellation ends the waits and the retries of the current step.
func (r *Run) mustStop() bool {
	if r.Cancel != nil && r.isClosing() {
		r.letGo()
		return r.executor.Yields(Closing)
	}
	return r.Cancel != nil
}

func (r *Run) isClosing() bool { return r.step != nil && r.step.Kind == Closing }

// letGo tells the clients after Ctrl-C that work continues, so that they need not wait for it.
func (r *Run) letGo() {
	// A step without such a message undoes something, which takes only a moment.
	isBrief := r.isClosing() && r.interruption == nil
	if r.IsInterrupted() && !r.hasLetGo && !isBrief {
		r.hasLetGo = true
		r.Log(wire.Remark{Kind: wire.RemarkEnd, Failure: FailureOf(r.Interruption())})
	}
}

// againError is the error of Again.
type againError struct {
	error
	limit time.Duration
}

func (a *againError) Unwrap() error { return a.error }

// Again returns an error with which a plan or a step asks to be tried again, with a new state. If it still does so when the delays
// after such errors add up to limit, it fails with err. Again returns nil if err is nil.
func Again(err error, limit time.Duration) error {
	if err == nil || errors.Is(err, ErrStopped) {
		return err
	}
	return &againError{err, limit}
}

// AgainIf is Again if the error is of some kind. Otherwise it returns err.
func AgainIf(isOfKind func(error) bool, err error, limit time.Duration) error {
	if err != nil && isOfKind(err) {
		return Again(err, limit)
	}
	return err
}

// Try calls attempt with the current state, and again with a new state for as long as it asks for that with Again. If nobody watches
// the operation, it also repeats an attempt after any temporary error.
func (r *Run) Try(ctx context.Context, attempt func() error) error {
	waitedByLimit := map[time.Duration]time.Duration{} // A long wait for one cause must not use up the shorter limit of another.
	for {
		err := attempt()
		limit := time.Duration(0)
		if again, isAgain := errors.AsType[*againError](err); isAgain {
			limit, err = again.limit, again.error
		} else if err != nil && r.IsUnattended() && IsTemporary(err) {
			limit = unwatchedRetryFor
			r.sayRetrying(err)
		}
		if waitedByLimit[limit] >= limit {
			return err
		}
		waitedByLimit[limit] += retryInterval
		r.readTask()
		if r.mustStop() {
			return ErrStopped
		}
		if clock.Sleep(ctx, retryInterval) != nil {
			return err
		}
		_ = r.Refresh(ctx) // With the old state, the attempt fails in the same way.
	}
}

func (r *Run) sayRetrying(err error) {
	if err.Error() != r.retriedBecause {
		r.retriedBecause = err.Error()
		r.Say("retrying, because %v", err)
	}
}
