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
	Role wire.Access // Role is the role with which the steps are made.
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
	if !s.leader.CanStoreTasks() {
		return wire.OperationStatus{}, &ft.Fault{Code: ft.FaultRefused, Cause: ft.CauseUpgrading, NotApplied: true, Text: "operations can be stored only after the cluster's upgrade is finished"}
	}
	goal, err := decodeGoal(r.Action, r.Goal)
	if err != nil {
		return wire.OperationStatus{}, err
	}
	if !validID.MatchString(r.ID) {
		return wire.OperationStatus{}, &ft.Fault{Code: ft.FaultInput, Text: fmt.Sprintf("%q is not a valid ID for an operation", r.ID)}
	}
	task, _, err := s.Admit(ctx, Request{Goal: goal, ID: r.ID, AuditInfo: ft.AuditInfo{By: r.By, Reason: r.Reason}, Role: api.Role(ctx)})
	return s.StatusOf(task), err
}

// Admit checks a request and stores its task, unless ctx belongs to a dry run. If an equal request already has a task, it returns
// that one. A task that was not stored has no ID. ctx must have a caller, as for api.Role.
func (s *Service) Admit(ctx context.Context, r Request) (task ledger.Task, changes bool, err error) {
	if len(r.Body)+len(r.Reason) > reasonMax {
		return task, false, &ft.Fault{Code: ft.FaultInput, Text: fmt.Sprintf("the request and its reason have more than %d bytes", reasonMax)}
	}
	if err := api.RequireRole(ctx, actions[r.Goal.action()].role, r.Goal.action()); err != nil {
		return task, false, err
	}
	task = newTask(r)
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
		ID: cmp.Or(r.ID, newID()), Action: r.Goal.action(), Goal: toJSON(r.Goal), Claims: scope.claims(), Role: r.Role.String(),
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
	ctx = api.As(api.Real(ctx), r.By, r.Role)
	if err := j.refresh(ctx); err != nil {
		return false, err
	}
	if err := s.checkNames(ctx, j); err != nil {
		return false, err
	}
	return r.Goal.check(ctx, j)
}

// nameQueryTimeout limits the wait for a guest's host in checkNames. A host that does not answer delays no request for longer.
const nameQueryTimeout = 500 * time.Millisecond

// checkNames refuses a request that names a guest which has just been renamed. The status shows a new name only after the host's
// next report, so the hosts are asked.
func (s *Service) checkNames(ctx context.Context, j *job) error {
	scope := j.goal.scope()
	if !scope.Named {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, nameQueryTimeout)
	defer cancel()
	errs := make([]error, len(scope.Guests))
	inParallel(len(errs), func(i int) {
		named := scope.Guests[i]
		reported := GuestWithUUID(j.status, named.UUID)
		if named.UUID == "" || reported.Host == "" || reported.Kind == ft.MechanismReplicated.String() { // A replicated pair has its own name.
			return
		}
		if g, err := s.ReadGuest(ctx, reported.Host, named.UUID); err == nil && g.Name != named.Name {
			errs[i] = changedSince("%s has been renamed to %s", named.Name, g.Name)
		}
	})
	return cmp.Or(errs...)
}

// add commits a new task, and the updates of the tasks that it replaces, in one entry.
func (s *Service) add(ctx context.Context, task ledger.Task) (ledger.Task, error) {
	select {
	case s.admitting <- struct{}{}:
		defer func() { <-s.admitting }()
	case <-ctx.Done():
		return task, ctx.Err()
	}
	equal, updates, err := s.compare(task)
	if err != nil || equal != nil {
		return *cmp.Or(equal, &task), err
	}
	return task, s.store(ctx, append(updates, task)...)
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
	leavesNoTrace := task.Action == actionTakePoint || task.Action == actionRestore
	isSameGuest := task.UUID == other.UUID && (task.UUID != "" || task.Pair == other.Pair)
	isSameRequest := task.Request == other.Request && isSameGuest && slices.Equal(task.Claims.Hosts, other.Claims.Hosts)
	if !isSameRequest || isActive || !leavesNoTrace {
		return isSameRequest && isActive
	}
	// A failed rollback may have replaced the guest's state. A second one would lose the writes since then.
	return !other.Running() && other.Error == nil || len(SavedBy(other).Begun) > 0
}
