package engine

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/goals"
)

// This file turns a goal into a task.

// Request is a goal, together with who asks for it and how.
type Request struct {
	Goal operation.Goal
	ID   string // ID is chosen at random if it is empty.
	ft.AuditInfo
	// Body is the body of a request to the published API. Nobody watches such an operation, so its run is repeated after temporary
	// errors. It is not stored if it would change nothing.
	Body string
	// Confirmed, unless it is nil, has the only harms that the goal may do.
	Confirmed []string
	Notes     []string // Notes are the side effects that the published API has reported.
}

var validID = regexp.MustCompile(`^t-[a-z0-9]{12}$`)

// Submit implements api.Operator.
func (s *Service) Submit(ctx context.Context, r wire.Submission) (wire.OperationStatus, error) {
	if _, err := s.leader.Tasks(); err != nil {
		return wire.OperationStatus{}, err
	}
	goal, err := decodeGoal(r.Action, r.Goal)
	if err != nil {
		return wire.OperationStatus{}, err
	}
	if !validID.MatchString(r.ID) {
		return wire.OperationStatus{}, &ft.Fault{Code: ft.FaultInput, Text: fmt.Sprintf("%q is not a valid ID for an operation", r.ID)}
	}
	task, _, err := s.Admit(ctx, Request{Goal: goal, ID: r.ID, AuditInfo: ft.AuditInfo{By: r.By, Reason: r.Reason}, Confirmed: r.Confirmed})
	status := s.StatusOf(task)
	if api.IsDryRun(ctx) {
		status.Harms = operation.SavedBy(task).Confirmed
	}
	return status, err
}

// Admit checks a request and stores its task, unless ctx belongs to a dry run. If an equal request already has a task, it returns
// that one. A task that was not stored has no ID. The steps are made with the role of ctx's caller (see api.Role).
func (s *Service) Admit(ctx context.Context, r Request) (task ledger.Task, changes bool, err error) {
	if len(r.Body)+len(r.Reason) > api.ReasonMax {
		return task, false, &ft.Fault{Code: ft.FaultInput, Text: fmt.Sprintf("the request and its reason have more than %d bytes", api.ReasonMax)}
	}
	if err := api.RequireRole(ctx, operation.RoleToSubmit(r.Goal.Action()), r.Goal.Action()); err != nil {
		return task, false, err
	}
	task = newTask(r)
	task.Role = api.Role(ctx).String()
	// Look for an equal task before the check, which may refuse a guest that is in the middle of that task.
	equal, updates, err := s.compare(task)
	if err != nil || equal != nil {
		return *cmp.Or(equal, &task), equal != nil && equal.Running(), err
	}
	if changes, err = s.check(ctx, r, &task); err != nil {
		return task, false, operation.FaultOf(err)
	}
	task.Goal = operation.JSON(r.Goal)
	changes = changes || len(updates) > 0
	isUnwatched := r.Body != "" || isAutomatic(task)
	if api.IsDryRun(ctx) || isUnwatched && !changes {
		task.ID = ""
		return task, changes, nil
	}
	task, err = s.add(ctx, task)
	return task, true, err
}

func newTask(r Request) ledger.Task {
	scope := r.Goal.Claimed()
	task := ledger.Task{
		ID: cmp.Or(r.ID, operation.NewID()), Action: r.Goal.Action(), Goal: operation.JSON(r.Goal), Claims: scope.Claims(),
		Request: r.Body, Text: text.Line(r.Goal.String()), Notes: r.Notes,
		AuditInfo: ft.AuditInfo{By: r.By, At: time.Now().Truncate(time.Millisecond), Reason: text.Line(r.Reason)},
	}
	if len(scope.Guests) == 1 && len(scope.Hosts) == 0 {
		guest := scope.Guests[0]
		task.Guest, task.UUID = guest.Name, guest.UUID
		task.Pair = guest.Pair
	}
	return task
}

// check plans a goal, and compares its effect with what was confirmed. It saves the effect's harms in the task.
func (s *Service) check(ctx context.Context, r Request, task *ledger.Task) (changes bool, err error) {
	ctx = api.As(api.Real(ctx), r.By, api.Role(ctx))
	run := s.newExecutor(nil, *task, r.Goal).newRun(operation.Admitting, operation.Discard)
	if err := run.Refresh(ctx); err != nil {
		return false, err
	}
	if err := s.checkNames(ctx, run.Status, r.Goal); err != nil {
		return false, err
	}
	effect, err := run.Plan(ctx, goals.Planner(r.Goal, s.Cluster))
	if err == nil {
		err = operation.CheckConfirmed(effect.Harms(), r.Confirmed)
	}
	saved := operation.Saved{Confirmed: effect.Harms()}
	for _, g := range r.Goal.Claimed().Guests { // The empty results let the operation name its guests even after its end.
		saved.Results = append(saved.Results, wire.GuestResult{Guest: g.Name, UUID: g.UUID})
	}
	task.State = operation.JSON(saved)
	return len(effect.Steps) > 0, err
}

// add commits a new task, and the updates of the tasks that it replaces, in one entry.
func (s *Service) add(ctx context.Context, task ledger.Task) (ledger.Task, error) {
	unlock, err := s.lockClaims(ctx)
	if err != nil {
		return task, err
	}
	defer unlock()
	equal, updates, err := s.compare(task)
	if err != nil || equal != nil {
		return *cmp.Or(equal, &task), err
	}
	return task, s.store(ctx, append(updates, task)...)
}

// lockClaims keeps other tasks from making claims until unlock is called.
func (s *Service) lockClaims(ctx context.Context) (unlock func(), _ error) {
	select {
	case s.admitting <- struct{}{}:
		return func() { <-s.admitting }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// compare returns the task of an equal request, or else the result of resolveConflicts.
func (s *Service) compare(task ledger.Task) (equal *ledger.Task, updates []ledger.Task, err error) {
	all, err := s.Tasks()
	if err != nil {
		return nil, nil, err
	}
	if i := slices.IndexFunc(all, func(other ledger.Task) bool { return isRepetition(task, other) }); i >= 0 {
		return &all[i], nil, nil
	}
	updates, err = resolveConflicts(task, all)
	return nil, updates, cmp.Or(err, s.checkReplaceable(task, all))
}

// FindRepeated returns the task that an earlier request to the published API has with the same body, or nil.
func (s *Service) FindRepeated(goal operation.Goal, body string) *ledger.Task {
	equal, _, _ := s.compare(newTask(Request{Goal: goal, Body: body})) // Admit reports an error.
	return equal
}

// isRepetition reports whether a new task asks for what another one has been asked for.
func isRepetition(task, other ledger.Task) bool {
	isActive := other.Running() && other.Cancel == nil
	switch {
	case task.ID == other.ID:
		return true
	case task.Action != other.Action, isAutomatic(task) != isAutomatic(other):
		return false
	case task.Request == "":
		return isActive && task.Goal == other.Goal
	}
	// The cluster's state does not show that these requests were fulfilled, so only the task can make them idempotent.
	leavesNoTrace := task.Action == operation.ActionTakePoint || slices.Contains(restoring, task.Action)
	isSameGuest := task.UUID == other.UUID && (task.UUID != "" || task.Pair == other.Pair)
	isSameRequest := task.Request == other.Request && isSameGuest && slices.Equal(task.Claims.Hosts, other.Claims.Hosts)
	if !isSameRequest || isActive || !leavesNoTrace {
		return isSameRequest && isActive
	}
	// A failed rollback may have replaced the guest's state. A second one would lose the writes since then.
	return !other.Running() && other.Error == nil || len(operation.SavedBy(other).Begun) > 0
}

// decodeGoal returns the goal of a submission or of a stored task.
func decodeGoal(action string, data []byte) (operation.Goal, error) {
	kind, isKnown := actions[action]
	if !isKnown {
		return nil, &ft.Fault{Code: ft.FaultRefused, Text: fmt.Sprintf("the leader's ftagent does not know the action %q", action), Hint: "upgrade ftagent on all hosts"}
	}
	goal := goals.New(action)
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields() // Ignoring a key would do something other than what the operator has asked for.
	if err := decoder.Decode(goal); err != nil {
		return nil, &ft.Fault{Code: ft.FaultInput, Text: "the goal of the operation is malformed: " + err.Error()}
	}
	guests := len(goal.Claimed().Guests)
	if goal.Action() != action || guests == 0 && kind.needsGuests {
		return nil, &ft.Fault{Code: ft.FaultInput, Text: fmt.Sprintf("the goal is incomplete, or does not belong to the action %q", action)}
	}
	return goal, nil
}
