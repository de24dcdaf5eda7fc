package automation

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
)

// This file turns a request to change a guest into a task.

// requestMax limits the size in bytes of a request's body and reason, because the ledger keeps them.
const requestMax = 4096

// submit checks a request and stores its task, unless it is a dry run or would change nothing. If an equal request already has a
// task, it returns that one. what describes the request for a guest with the given name.
func submit[B any](ctx context.Context, s *Service, r published.GuestChange[B], action string, what func(guest string) string) (published.Task, error) {
	request := toJSON(r.Body)
	if len(request)+len(r.Reason) > requestMax {
		return published.Task{}, &ft.Fault{Code: ft.FaultInput, Text: fmt.Sprintf("the request and its reason have more than %d bytes", requestMax)}
	}
	status, g, err := s.findGuest(ctx, r.Guest)
	if err != nil {
		return published.Task{}, err
	}
	task := ledger.Task{
		Action: action, Guest: g.Name, UUID: g.UUID, Pair: g.Pair, Request: request, Text: text.Line(what(g.Name)),
		AuditInfo: ft.AuditInfo{By: api.Author(ctx), At: time.Now().Truncate(time.Millisecond), Reason: text.Line(r.Reason)},
	}
	// Look for an equal task before the checks, which may refuse a guest that is in the middle of that task.
	others, err := s.compareWithStored(task)
	if err != nil || others.equal != nil {
		return s.joined(others.equal, r.ChangeOptions), err
	}
	j := s.newJob(task, func(note string) { task.Notes = append(task.Notes, note) })
	j.setGuest(status, g)
	changes, err := actions()[action].check(j, ctx)
	if err != nil {
		return published.Task{}, faultOf(err)
	}
	task.State = toJSON(savedState{WasProtected: j.pair != nil})
	needsTask := changes || len(others.replaced) > 0
	if needsTask && !r.DryRun {
		return s.store(ctx, task)
	}
	response := finishedTask(action, task.Text, needsTask, r.ChangeOptions)
	response.Guest = task.Guest
	if needsTask {
		response.Notes = task.Notes
	}
	return response, nil
}

// store commits a new task, and ends the tasks that it replaces, in one entry.
func (s *Service) store(ctx context.Context, task ledger.Task) (published.Task, error) {
	select {
	case s.admitting <- struct{}{}:
		defer func() { <-s.admitting }()
	case <-ctx.Done():
		return published.Task{}, ctx.Err()
	}
	others, err := s.compareWithStored(task)
	if err != nil || others.equal != nil {
		return s.joined(others.equal, published.ChangeOptions{}), err
	}
	task.ID = "t-" + strings.ToLower(rand.Text()[:12])
	for i := range others.replaced {
		others.replaced[i].Ended = task.At
		others.replaced[i].Error = &ft.Fault{Code: ft.FaultRefused, Cause: published.CauseReplaced, Text: "a newer request has replaced it with task " + task.ID}
	}
	// The entry must be committed or lost before the next request is compared, even if this caller disconnects.
	if err := s.ledger.StoreTasks(context.WithoutCancel(ctx), append(others.replaced, task)...); err != nil {
		return published.Task{}, err
	}
	s.wakeRunner()
	return s.publish(task), nil
}

// related holds the stored tasks that affect a new one.
type related struct {
	equal    *ledger.Task // equal is the task of an earlier, equal request. It is nil if there is none.
	replaced []ledger.Task
}

// compareWithStored returns the tasks that affect a new one, or an error if one of them must end first.
func (s *Service) compareWithStored(task ledger.Task) (others related, err error) {
	all, err := s.ledger.Tasks()
	if err != nil {
		return others, err
	}
	action := actions()[task.Action]
	for _, other := range all {
		if !isSameGuest(other, task) {
			continue
		}
		// The state of a guest does not show that a restore point was taken, so only the task can make that request idempotent.
		counts := other.Running() || other.Action == actionTakePoint && other.Error == nil
		switch {
		case counts && other.Action == task.Action && other.Request == task.Request:
			return related{equal: &other}, nil
		case !other.Running():
		case slices.Contains(action.replaces, other.Action):
			others.replaced = append(others.replaced, other)
		case slices.Contains(action.refusedDuring, other.Action):
			err = &ft.Fault{
				Code: ft.FaultRefused, Cause: published.CauseInProgress, NotApplied: true,
				Text: fmt.Sprintf("task %s (%s) is running", other.ID, other.Text), Hint: "wait for that task to end",
			}
		}
	}
	return others, err
}

// isSameGuest reports whether two tasks are about the same guest. If its UUID is unknown, its pair identifies it.
func isSameGuest(a, b ledger.Task) bool {
	return a.UUID == b.UUID && (a.UUID != "" || a.Pair == b.Pair)
}

// joined returns the response to a request that already has a task. It returns the zero value for nil.
func (s *Service) joined(task *ledger.Task, options published.ChangeOptions) published.Task {
	switch {
	case task == nil:
		return published.Task{}
	case options.DryRun:
		response := finishedTask(task.Action, task.Text, task.Running(), options)
		response.Guest = task.Guest
		return response
	}
	return s.publish(*task)
}
