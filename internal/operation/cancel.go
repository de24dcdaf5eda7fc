package operation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
)

// cancelWait limits how long the response to a cancellation waits for the end of the operation.
const cancelWait = CleanupTimeout + 2*time.Second

// CancelOperation implements api.Operator.
func (s *Service) CancelOperation(ctx context.Context, r wire.OperationCancel) (wire.OperationStatus, error) {
	task, err := s.Task(r.ID)
	if err == nil {
		err = api.RequireRole(ctx, RoleToCancel(task.Action), "to cancel the request to "+task.Text)
	}
	if err != nil || !task.Running() || api.IsDryRun(ctx) {
		return s.StatusOf(task), err
	}
	cancel := cancelledBy(r.By, r.Reason)
	cancel.StopsWork, cancel.Abort = !r.Interrupt, r.Abort
	if r.Interrupt {
		cancel.Text = interruptedText
	}
	if task.Cancel == nil || cancel.StopsWork {
		err = s.store(ctx, ledger.Task{ID: task.ID, Cancel: &cancel})
	}
	if err != nil {
		return s.StatusOf(task), err
	}
	s.awaitEnd(ctx, task.ID)
	task, err = s.Task(r.ID)
	return s.StatusOf(task), err
}

// RoleToCancel returns the lowest role that may cancel an operation. Any operator may stop a copy or a move, as with a plan. Other
// operations need the role with which they are submitted.
func RoleToCancel(action string) wire.Access {
	if slices.Contains(protecting, action) {
		return wire.AccessOperator
	}
	return max(wire.AccessOperator, actions[action].role)
}

// interruptedText is the text of a cancellation by Ctrl-C.
const interruptedText = "it was interrupted"

func cancelledBy(by, reason string) ledger.TaskCancel {
	info := ft.AuditInfo{By: by, Reason: text.Line(reason)}
	return ledger.TaskCancel{Cause: ft.CauseCancelled, Text: "it was cancelled" + phrase.AuditInfo(info), AuditInfo: info}
}

// awaitEnd waits for the end of a cancelled task, for at most cancelWait. In any case it waits until the task's run has returned.
func (s *Service) awaitEnd(ctx context.Context, id string) {
	for began := time.Now(); clock.Sleep(ctx, pollLocal) == nil; {
		task, err := s.Task(id)
		e := s.execution(id)
		isSlowToCleanUp := e != nil && e.hasRun.Load() && time.Since(began) > cancelWait
		if err != nil || !task.Running() || isSlowToCleanUp {
			return
		}
	}
}

// cancelledError returns the error of a task whose run has ended with err because it was cancelled. done has the results of its
// steps. After Ctrl-C, ftctl gets the error of the run, which says what continues.
func cancelledError(task ledger.Task, done []string, err error) error {
	fault := &ft.Fault{Code: ft.FaultRefused, Cause: task.Cancel.Cause, Text: task.Cancel.Text}
	if len(done) > 0 {
		fault.Text += "; by then: " + strings.Join(done, "; ")
	}
	failure := &wire.Failure{Fault: fault, Exit: exit.New(exit.Failed, fmt.Sprintf("the request to %s was not completed; %s", task.Text, task.Cancel.Text), "")}
	if task.Cancel.Text == interruptedText {
		explained, _ := errors.AsType[*exit.Error](err)
		failure.Exit = cmp.Or(explained, exit.New(exit.Interrupted, "interrupted", ""))
	}
	return failure
}
