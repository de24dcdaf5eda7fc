// Package client submits operations to the leader, and watches them.
package client

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// Client submits operations, and watches them.
type Client struct {
	Cluster api.OperationService
	// Show displays a remark. After an error, the watch continues, unless the remark asks for the operator's programs.
	Show       func(context.Context, wire.Remark) error
	By, Reason string
	// Timeout is how long a request may remain without a response.
	Timeout time.Duration
	// NoteChange is called for each change that an operation has made on the leader.
	NoteChange func()
	// Reconnect, if not nil, replaces Cluster when no leader responds. The client then waits without a time limit.
	Reconnect func(context.Context) api.OperationService
}

// Checked is the leader's response to the dry run of a goal.
type Checked struct {
	// Joins is true if an equal operation is running, which the goal would only watch.
	Joins bool
	harms []string
}

// And returns the response for a goal that joins two goals which were checked and confirmed separately.
func (c Checked) And(other Checked) Checked {
	if c.harms == nil {
		return other
	}
	c.harms = append(slices.Clip(c.harms), other.harms...)
	return c
}

// HasHarms reports whether the goal would delete, overwrite or stop anything.
func (c Checked) HasHarms() bool { return len(c.harms) > 0 }

// Check returns the error with which the leader would refuse a goal. It changes nothing.
func (c Client) Check(ctx context.Context, goal operation.Goal) (Checked, error) {
	status, err := c.Cluster.Submit(api.DryRun(ctx), c.submission(goal))
	return Checked{Joins: status.ID != "", harms: status.Harms}, wire.ExplainUnfinishedUpgrade(err)
}

// Do submits a goal that the operator has confirmed, and watches its operation to the end. It sets the goal's result. The leader refuses
// the goal if it would do more harm than when it was checked. If ctx ends, Do interrupts the operation.
func (c Client) Do(ctx context.Context, goal operation.Goal, checked Checked) error {
	submission := c.submission(goal)
	submission.Confirmed = checked.harms
	accepted, err := c.submit(ctx, submission)
	if err != nil {
		return err
	}
	w := watcher{Client: c, goal: goal, id: accepted.ID, isOwn: accepted.ID == submission.ID}
	return w.watch(ctx)
}

// submit sends a submission, and repeats it while its outcome is unknown.
func (c Client) submit(ctx context.Context, submission wire.Submission) (wire.OperationStatus, error) {
	if ctx.Err() != nil {
		return wire.OperationStatus{}, ctx.Err()
	}
	cleanupCtx, done := CleanupContext(ctx) // The ID of an accepted operation is needed to interrupt it.
	defer done()
	var backoff Backoff
	for began := time.Now(); ; {
		accepted, err := c.Cluster.Submit(cleanupCtx, submission)
		if err == nil || !operation.IsTransient(err) || ft.NotApplied(err) {
			return accepted, wire.ExplainUnfinishedUpgrade(err)
		}
		if time.Since(began) > c.Timeout || backoff.Wait(ctx) != nil {
			return accepted, UnknownOutcome(ctx, err)
		}
	}
}

func (c Client) submission(goal operation.Goal) wire.Submission {
	return wire.Submission{ID: operation.NewID(), Action: goal.Action(), Text: goal.String(), By: c.By, Reason: c.Reason, Goal: json.RawMessage(operation.JSON(goal))}
}

// watcher follows one operation on the leader.
type watcher struct {
	Client
	goal    operation.Goal
	id      string
	isOwn   bool // isOwn is false if the client has joined the operation of an equal request, which it must not interrupt.
	seen    wire.OperationUpdate
	changes int
	showErr error // showErr is the first error of Show.
}

func (w *watcher) watch(ctx context.Context) error {
	hasEnded, err := w.follow(ctx)
	if !hasEnded && ctx.Err() != nil {
		err = w.interrupt(ctx)
	}
	return cmp.Or(err, w.showErr, w.endProgress(ctx))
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
		case !operation.IsTransient(err):
			return false, exit.New(exit.Unavailable, fmt.Sprintf("stopped watching operation %s, which may continue (%v)", w.id, err), w.hint())
		case w.Reconnect != nil:
			w.Cluster = w.Reconnect(ctx)
		case time.Since(lastResponseAt) > max(w.Timeout, operation.PairChangeTimeout):
			return false, exit.New(exit.Unavailable, fmt.Sprintf("stopped watching operation %s, which continues when there is a leader (%v)", w.id, err), w.hint())
		}
		_ = backoff.Wait(ctx) // The loop condition checks ctx.
	}
	return false, ctx.Err()
}

// take shows the remarks of an update. If the operation has ended, it returns its error.
func (w *watcher) take(ctx context.Context, update wire.OperationUpdate) (hasEnded bool, _ error) {
	if update.Term != w.seen.Term { // A new leader displays its runs from the beginning.
		w.showErr = cmp.Or(w.showErr, w.endProgress(ctx))
	}
	w.seen = update
	for _, remark := range update.Remarks {
		for ; w.changes < remark.Changes; w.changes++ {
			w.NoteChange()
		}
		if remark.Kind == wire.RemarkEnd {
			return true, w.end(remark)
		}
		if err := w.Show(ctx, remark); err != nil && remark.Kind == wire.RemarkPrograms && ctx.Err() == nil {
			return true, err
		} else if ctx.Err() == nil {
			w.showErr = cmp.Or(w.showErr, err)
		}
	}
	if !update.IsSilent {
		return false, nil
	}
	w.NoteChange()
	if update.Status.State == wire.OperationDone && operation.ResultOf(w.goal) == nil {
		return true, w.Show(ctx, wire.Remark{Kind: wire.RemarkWarn, Text: fmt.Sprintf("operation %s is done, but the end of its output was lost with the leader", w.id)})
	}
	message := fmt.Sprintf("operation %s has ended as %s, but its output was lost with the leader", w.id, update.Status.State)
	return true, exit.New(exit.Unavailable, message, "ftctl operations shows its result")
}

// end sets the goal's result, and returns the operation's error.
func (w *watcher) end(remark wire.Remark) error {
	if result := operation.ResultOf(w.goal); result != nil && len(remark.Value) > 0 {
		if err := json.Unmarshal(remark.Value, result); err != nil {
			return fmt.Errorf("the result of operation %s is malformed: %w", w.id, err)
		}
	}
	if remark.Failure == nil {
		return nil
	}
	return remark.Failure
}

func (w *watcher) endProgress(ctx context.Context) error {
	return w.Show(ctx, wire.Remark{Kind: wire.RemarkProgress})
}
