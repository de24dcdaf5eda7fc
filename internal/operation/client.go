package operation

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
)

// This file is the side of an operation that runs in ftctl.

// Client submits operations, and watches them. Its Runner shows their remarks.
type Client struct {
	*Runner
	// NoteChange is called for each change that an operation has made on the leader.
	NoteChange func()
	// Reconnect, if not nil, replaces Runner.Cluster when no leader responds. The client then waits without a time limit.
	Reconnect func(context.Context) Cluster
}

// Check returns the error with which the leader would refuse a goal. It changes nothing.
func (c Client) Check(ctx context.Context, goal Goal) error {
	_, err := c.Cluster.Submit(api.DryRun(ctx), c.submission(goal))
	return wire.ExplainUnfinishedUpgrade(err)
}

// Do submits a goal that the operator has confirmed, and watches its operation to the end. It sets the goal's result. If ctx ends,
// it interrupts the operation.
func (c Client) Do(ctx context.Context, goal Goal) error {
	submission := c.submission(goal)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	cleanupCtx, done := cleanupContext(ctx) // The ID of an accepted operation is needed to interrupt it.
	defer done()
	isUnknown := func(err error) bool { return transient(err) && !ft.NotApplied(err) }
	accepted, err := retry(ctx, pollFast, c.Timeout, isUnknown, func() (wire.OperationStatus, error) { return c.Cluster.Submit(cleanupCtx, submission) })
	switch {
	case err != nil && isUnknown(err):
		return unknownOutcome(ctx, err)
	case err != nil:
		return wire.ExplainUnfinishedUpgrade(err)
	}
	w := watcher{Client: c, goal: goal, id: accepted.ID, isOwn: accepted.ID == submission.ID, replay: replay{to: c.Report}}
	return w.watch(ctx)
}

func (c Client) submission(goal Goal) wire.Submission {
	goal.scope().LeaveSnapshots = c.LeaveSnapshots
	return wire.Submission{ID: newID(), Action: goal.action(), Text: goal.String(), By: c.By, Reason: c.Reason, Goal: json.RawMessage(toJSON(goal))}
}

// watcher follows one operation on the leader.
type watcher struct {
	Client
	replay
	goal    Goal
	id      string
	isOwn   bool // isOwn is false if the client has joined the operation of an equal request, which it must not interrupt.
	seen    wire.OperationUpdate
	changes int
	showErr error // showErr is the first error of the Reporter.
}

func (w *watcher) watch(ctx context.Context) error {
	hasEnded, err := w.follow(ctx)
	if !hasEnded && ctx.Err() != nil {
		err = w.interrupt(ctx)
	}
	return cmp.Or(err, w.showErr, w.showProgress(nil))
}

// interrupt tells the leader to begin no further step, and shows the last remarks.
func (w *watcher) interrupt(ctx context.Context) error {
	if w.isOwn {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), CleanupTimeout+time.Second)
		defer cancel()
		if _, err := w.Cluster.CancelOperation(ctx, wire.OperationCancel{ID: w.id, Interrupt: true, By: w.By}); err == nil {
			if hasEnded, err := w.follow(ctx); hasEnded {
				return err
			}
		}
	}
	return exit.New(exit.Interrupted, fmt.Sprintf("stopped watching; operation %s may continue", w.id), w.hint())
}

func (w *watcher) hint() string {
	return "ftctl operations shows its progress, and ftctl cancel " + w.id + " ends it"
}

// follow shows the remarks until the operation has ended, and returns its error. It also returns when ctx ends, or when no leader
// has responded for a long time.
func (w *watcher) follow(ctx context.Context) (hasEnded bool, _ error) {
	var backoff Backoff
	for lastResponseAt := time.Now(); ctx.Err() == nil; {
		update, err := w.Cluster.WatchOperation(ctx, wire.OperationWatch{ID: w.id, Term: w.seen.Term, After: w.seen.After, WaitMS: (w.Timeout / 2).Milliseconds()})
		switch {
		case err == nil:
			if hasEnded, err := w.take(ctx, update); hasEnded {
				return true, err
			}
			lastResponseAt, backoff = time.Now(), Backoff{}
			continue
		case !transient(err):
			return false, exit.New(exit.Unavailable, fmt.Sprintf("stopped watching operation %s, which may continue (%v)", w.id, err), w.hint())
		case w.Reconnect != nil:
			w.Cluster = w.Reconnect(ctx)
		case time.Since(lastResponseAt) > max(w.Timeout, pairChangeTimeout):
			return false, exit.New(exit.Unavailable, fmt.Sprintf("stopped watching operation %s, which continues when there is a leader (%v)", w.id, err), w.hint())
		}
		_ = backoff.Wait(ctx) // The loop condition checks ctx.
	}
	return false, ctx.Err()
}

// take shows the remarks of an update. If the operation has ended, it returns its error.
func (w *watcher) take(ctx context.Context, update wire.OperationUpdate) (hasEnded bool, _ error) {
	if update.Term != w.seen.Term { // A new leader displays its runs from the beginning.
		w.showErr = cmp.Or(w.showErr, w.showProgress(nil))
	}
	w.seen = update
	for _, remark := range update.Remarks {
		for ; w.changes < remark.Changes; w.changes++ {
			w.NoteChange()
		}
		if remark.Kind == wire.RemarkEnd {
			return true, w.end(remark)
		}
		if err := w.show(ctx, remark); err != nil && remark.Kind == wire.RemarkPrograms && ctx.Err() == nil {
			return true, err
		} else if ctx.Err() == nil {
			w.showErr = cmp.Or(w.showErr, err)
		}
	}
	if !update.IsSilent {
		return false, nil
	}
	w.NoteChange()
	message := fmt.Sprintf("operation %s has ended as %s, but its output was lost with the leader", w.id, update.Status.State)
	return true, exit.New(exit.Unavailable, message, "ftctl operations shows its result")
}

// end sets the goal's result, and returns the operation's error.
func (w *watcher) end(remark wire.Remark) error {
	if result := resultOf(w.goal); result != nil && len(remark.Value) > 0 {
		if err := json.Unmarshal(remark.Value, result); err != nil {
			return fmt.Errorf("the result of operation %s is malformed: %w", w.id, err)
		}
	}
	if remark.Failure == nil {
		return nil
	}
	return remark.Failure
}
