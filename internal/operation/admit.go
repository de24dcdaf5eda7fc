package operation

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
)

// This file turns a goal into a task.

// Request is a goal, together with who asks for it and how.
type Request struct {
	Goal Goal
	ID   string // ID is chosen at random if it is empty.
	ft.AuditInfo
	// Body is the body of a request to the published API. Nobody watches such an operation, so its run is repeated after temporary
	// errors. It is not stored if it would change nothing.
	Body  string
	Notes []string // Notes are the side effects that the published API has reported.
}

// reasonMax limits the size in bytes of the texts that the ledger keeps after a task has ended.
const reasonMax = 4096

var validID = regexp.MustCompile(`^t-[a-z0-9]{12}$`)

func newID() string { return "t-" + strings.ToLower(rand.Text()[:12]) }

// IsID reports whether a word is the ID of an operation, or the beginning of one.
func IsID(word string) bool { return strings.HasPrefix(word, "t-") }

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
	task, _, err := s.Admit(ctx, Request{Goal: goal, ID: r.ID, AuditInfo: ft.AuditInfo{By: r.By, Reason: r.Reason}})
	return s.StatusOf(task), err
}

// Admit checks a request and stores its task, unless ctx belongs to a dry run. If an equal request already has a task, it returns
// that one. A task that was not stored has no ID. The steps are made with the role of ctx's caller (see api.Role).
func (s *Service) Admit(ctx context.Context, r Request) (task ledger.Task, changes bool, err error) {
	if len(r.Body)+len(r.Reason) > reasonMax {
		return task, false, &ft.Fault{Code: ft.FaultInput, Text: fmt.Sprintf("the request and its reason have more than %d bytes", reasonMax)}
	}
	if err := api.RequireRole(ctx, actions[r.Goal.action()].role, r.Goal.action()); err != nil {
		return task, false, err
	}
	task = newTask(r)
	task.Role = api.Role(ctx).String()
	// Look for an equal task before the check, which may refuse a guest that is in the middle of that task.
	equal, updates, err := s.compare(task)
	if err != nil || equal != nil {
		return *cmp.Or(equal, &task), equal != nil && equal.Running(), err
	}
	if changes, err = s.check(ctx, r, task); err != nil {
		return task, false, FaultOf(err)
	}
	task.Goal = toJSON(r.Goal)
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
	scope := r.Goal.scope()
	task := ledger.Task{
		ID: cmp.Or(r.ID, newID()), Action: r.Goal.action(), Goal: toJSON(r.Goal), Claims: scope.claims(),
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

// check runs the check of a goal, as a job that shows nothing.
func (s *Service) check(ctx context.Context, r Request, task ledger.Task) (changes bool, err error) {
	j := s.newJob(task, r.Goal, Quiet())
	ctx = api.As(api.Real(ctx), r.By, api.Role(ctx))
	if err := j.refresh(ctx); err != nil {
		return false, err
	}
	if scope := r.Goal.scope(); scope.Named {
		if err := j.checkNames(ctx, scope.Guests...); err != nil {
			return false, err
		}
	}
	return r.Goal.check(ctx, j)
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

// reclaim replaces the claims of a job whose work moves from one scope to another. The table of conflicts applies as it does to a
// new task. blocker is a task that the job must wait for before it touches the scope, or nil.
func (j *job) reclaim(ctx context.Context, scope Scope) (blocker *ledger.Task, _ error) {
	unlock, err := j.service.lockClaims(ctx)
	if err != nil {
		return nil, err
	}
	defer unlock()
	all, err := j.service.Tasks()
	if err != nil {
		return nil, err
	}
	stored := j.stored()
	if stored.Cancel != nil { // The job must not replace the task that is replacing it.
		return &stored, nil
	}
	j.task.Claims = scope.claims()
	others := slices.DeleteFunc(slices.Clone(all), func(t ledger.Task) bool { return t.ID == j.task.ID || !t.Running() })
	updates, err := resolveConflicts(j.task, others)
	if err == nil && toJSON(j.task.Claims) != toJSON(stored.Claims) {
		updates = append(updates, ledger.Task{ID: j.task.ID, Claims: j.task.Claims, Reclaims: true})
		err = j.service.store(ctx, updates...)
	}
	if i := slices.IndexFunc(others, func(other ledger.Task) bool { return mustWaitFor(j.task, other) }); i >= 0 {
		blocker = &others[i]
	}
	return blocker, err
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
	return nil, updates, err
}

// FindRepeated returns the task that an earlier request to the published API has with the same body, or nil.
func (s *Service) FindRepeated(goal Goal, body string) *ledger.Task {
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
	leavesNoTrace := task.Action == actionTakePoint || slices.Contains(restoring, task.Action)
	isSameGuest := task.UUID == other.UUID && (task.UUID != "" || task.Pair == other.Pair)
	isSameRequest := task.Request == other.Request && isSameGuest && slices.Equal(task.Claims.Hosts, other.Claims.Hosts)
	if !isSameRequest || isActive || !leavesNoTrace {
		return isSameRequest && isActive
	}
	// A failed rollback may have replaced the guest's state. A second one would lose the writes since then.
	return !other.Running() && other.Error == nil || len(SavedBy(other).Begun) > 0
}
