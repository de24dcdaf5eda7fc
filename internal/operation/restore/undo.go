package restore

import (
	"context"
	"slices"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// lateShutdownTimeout is how long a guest is watched that has outlasted the shutdown time of its aborted rollback.
const lateShutdownTimeout = 10 * time.Second

// undo follows a failure or a cancellation. It gives the members their old states back, unless one may have been written, and has the
// hosts delete the data that they have fetched in vain.
func (w worker) undo(ctx context.Context) error {
	first := w.members[0]
	switch {
	case w.isJoint():
		w.abortMembers(ctx)
	case first.isFinishing() && w.err == nil:
		if isAborted, err := w.abortAlone(ctx, first); !isAborted {
			w.phase = replacing
			return err
		}
	}
	for _, m := range w.members {
		w.discardData(ctx, m)
	}
	w.end(false)
	return nil
}

// abortAlone stops the rollback of a single guest. If isAborted is false, the host continues, and must be watched to the end.
func (w worker) abortAlone(ctx context.Context, m *member) (isAborted bool, _ error) {
	if !m.canBeAborted() {
		return false, nil
	}
	finish := m.pending
	err := w.abort(ctx, m)
	if err != nil && m.pending.ID == finish.ID {
		w.Warn("the rollback continues, because %v", err)
		return false, nil
	}
	return err == nil, err
}

// abortMembers starts the members of a joint restore with their old states, in their order, unless one may have been written. It warns
// of those that stay off.
func (w worker) abortMembers(ctx context.Context) {
	var leftOff []string
	for _, m := range slices.Concat(w.startTurns()...) {
		w.awaitPending(ctx, m)
		err := w.Refresh(ctx)
		open := m.reportedIn(w.Status)
		if !w.mayBeWritten(&w.State) && open.MayAbort(w.TaskID()) && w.Holds(m.guest) {
			m.progress = open
			if err = w.awaitPredecessors(ctx, m); err == nil {
				err = w.abort(ctx, m)
			}
			open = m.progress
		}
		if open.Stage == ft.RestoreDone && m.isReportedAs(open) && !open.Halted {
			m.hasResult = true
			w.Record(m.guest, m.describeRestored(w.Status, open)+undoNote(open))
		}
		if err != nil || open.AwaitsMembers() {
			leftOff = append(leftOff, m.guest.Name)
		}
	}
	if len(leftOff) > 0 {
		line := text.List(leftOff) + " cannot start until the restore is complete; run " + w.members[0].RepeatCommand
		w.Warn("%s", line)
		w.Record(operation.Guest{}, line)
	}
}

// awaitPending lets a member's host report a request that it has accepted just before a cancellation.
func (w worker) awaitPending(ctx context.Context, m *member) {
	if m.isBusy() && w.err == nil {
		w.awaitReport(ctx, m, m.pending.ID)
	}
}

// abort has a member's host start the guest with its old state.
func (w worker) abort(ctx context.Context, m *member) error {
	request := m.newRequest(wire.RestoreAbort, w.By)
	if m.isJoint() {
		request.Joint.Operation = w.TaskID()
	}
	if err := w.send(ctx, request, false); err != nil {
		return err
	}
	m.pending = request
	isRunning := m.guestIn(w.Status).State == overview.ServiceRunning
	if isRunning && !m.isJoint() && !m.Request.StayOff {
		w.Say("%s has been asked to shut down, so its host waits for that, and then starts it again", m.guest.Name)
	}
	if err := w.watch(ctx, m, operation.Discard, func() bool { return false }); err != nil || m.Request.New {
		return err
	}
	line := m.guest.Name + " keeps its old data" + w.stateAfterAbort(ctx, m)
	w.Saved.Undone = append(w.Saved.Undone, m.guest.Key())
	w.report(m, line)
	return nil
}

// stateAfterAbort returns the end of an aborted member's result if the guest is off or may still shut down, and otherwise an empty
// string. It starts a guest that shuts down just after its host has stopped waiting for that.
func (w worker) stateAfterAbort(ctx context.Context, m *member) string {
	mayShutDown := !m.isJoint() && len(m.progress.Notes) > 0 // The notes of a member on a host with version 0.8 describe the restored guest.
	mayHaveRun := m.before.State == overview.ServiceRunning || w.IsResumed
	switch {
	case mayShutDown:
		// An error also ends the later waits.
		if isOff, _ := w.Await(ctx, lateShutdownTimeout, func() bool { return m.guestIn(w.Status).State == overview.ServiceOff }); !isOff {
			return "; " + m.progress.Notes[0]
		}
		w.startAgain(ctx, m)
	case !mayHaveRun:
		return ""
	}
	isAsExpected, _ := w.Await(ctx, startReportTimeout, func() bool { return isAsRestored(m.guestIn(w.Status), m.Request.StayOff) })
	switch {
	case !isAsExpected:
		return ", but is not running"
	case m.guestIn(w.Status).State == overview.ServiceOff:
		return ", and remains shut off"
	}
	return ""
}

// startAgain starts a guest that has obeyed the shutdown of its aborted rollback, unless an operator wants it off. The leader cannot start
// a guest without protection.
func (w worker) startAgain(ctx context.Context, m *member) {
	pair := m.guestIn(w.Status).Pair
	isNewer := func(o wire.OperationStatus) bool { return o.Started.After(w.At) }
	if m.Request.StayOff || pair == "" || slices.ContainsFunc(operationsOn(ctx, w.leader, m.guest, operation.ActionStop), isNewer) {
		return
	}
	w.Say("%s has shut down late, and is started again", m.guest.Name)
	if _, err := w.leader.Power(ctx, wire.PowerRequest{Pair: pair, Do: wire.PowerStart, By: w.By}); err != nil {
		w.Warn("%s was not started, because %v", m.guest.Name, err)
	}
}

// discardData has a member's host forget a restore that has changed nothing, so that the guest is no longer shown as being restored.
// The host keeps the data after Ctrl-C and for a newer request. It also keeps a restore that has halted, which the status shows as failed,
// so that the repeated command continues it with the same restore point.
func (w worker) discardData(ctx context.Context, m *member) {
	isWithdrawn := w.Cancel != nil && w.Cancel.StopsWork
	if !w.Holds(m.guest) || !isWithdrawn && w.err == nil {
		return
	}
	w.awaitPending(ctx, m)
	open := m.reportedIn(w.Status)
	isNeeded := open.Mixed || open.IsBarred() || open.Shared.WrittenOn != nil
	if !m.isReportedAs(open) || isNeeded || ft.RestoreReady.Before(open.Stage) {
		return
	}
	if !isWithdrawn && (open.Halted || open.Request != m.progress.Request) {
		return
	}
	err := w.Save(ctx) // Without the host's record, only the task can tell the next leader that the guest has its old data.
	if err == nil {
		err = w.send(ctx, closeRequest(open, w.By), false)
	}
	if err != nil {
		w.Warn("%s keeps the fetched data, because %v; to delete it, run %s", open.Host, err, CancelCommand(m.guest.Name))
	} else if !isWithdrawn && m.Request.Rehearsal == nil { // The newest restore point now has the state that was to be replaced.
		w.Say("%s has deleted the fetched data of %s. To use the same source again: %s", open.Host, m.guest.Name, m.RepeatCommand)
	}
}
