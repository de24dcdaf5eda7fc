// Package engine admits goals on the leader, stores them as tasks, and runs them. See ../DESIGN.md.
package engine

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// Leader is the part of the leader that a Service needs in addition to the steps. Its methods fail unless this host leads.
type Leader interface {
	// Term returns the term in which this host leads, or 0 if it does not lead.
	Term() ft.Term
	Tasks() ([]ledger.Task, error)
	// StoreTasks adds or updates all of the tasks, or none.
	StoreTasks(ctx context.Context, tasks ...ledger.Task) error
	// StatusOf returns the status with at least the claimed guests, the guests that have a copy on a claimed host, and the guests that
	// have the same names as these. The caller must not modify it.
	StatusOf(ctx context.Context, claims ledger.Claims) (overview.Status, error)
	// WatchGuests signals a channel, without blocking, whenever one of those guests or the running plan may have changed.
	WatchGuests(claims ledger.Claims, changed chan struct{}) (stop func())
	// IsProtected reports whether the ledger says that the guest with this UUID is to be protected.
	IsProtected(uuid string) bool
	// EndAutomaticFailbacks ends the automatic failbacks of some guests, without delaying the next ones.
	EndAutomaticFailbacks(ctx context.Context, uuids []string, by string) error
	// StopWork cancels the failbacks, switchovers and copies of the guests that are meant, and a plan that is only for them.
	StopWork(ctx context.Context, o wire.Operation, isMeant func(name string) bool) error
}

// Service accepts operations on the leader, and answers the requests about them. Run executes them.
type Service struct {
	// Cluster makes the steps. It must be set before the first request arrives, and before Run is called.
	Cluster operation.Cluster
	// ReadGuest asks a host for one of its guests.
	ReadGuest func(ctx context.Context, at ft.HostID, uuid string) (ft.Guest, error)

	leader Leader
	log    zerolog.Logger
	// admitting holds a value from when a request is compared with the running tasks and their steps until its effect on them is stored.
	admitting chan struct{}
	// wake has a buffer of one, and tells Run that a task has changed.
	wake chan struct{}

	mu         sync.Mutex
	executions map[string]*execution // by the ID of the task
}

// NewService returns a service that executes no operation until Run is called.
func NewService(leader Leader, log zerolog.Logger) *Service {
	return &Service{leader: leader, log: log, admitting: make(chan struct{}, 1), wake: make(chan struct{}, 1), executions: map[string]*execution{}}
}

// Tasks returns the running and the recent tasks, oldest first. The caller must not modify their lists.
func (s *Service) Tasks() ([]ledger.Task, error) { return s.leader.Tasks() }

// Task returns the task with an ID.
func (s *Service) Task(id string) (ledger.Task, error) {
	all, err := s.Tasks()
	if i := slices.IndexFunc(all, func(t ledger.Task) bool { return t.ID == id }); i >= 0 {
		return all[i], nil
	}
	notFound := &ft.Fault{Code: ft.FaultInput, Cause: ft.CauseNotFound, NotApplied: true, Text: fmt.Sprintf("there is no operation %q, or it ended too long ago", id)}
	return ledger.Task{}, cmp.Or(err, error(notFound))
}

// store adds or updates tasks. The entry is committed or lost when it returns, even if ctx ends.
func (s *Service) store(ctx context.Context, tasks ...ledger.Task) error {
	defer signal(s.wake)
	if _, err := s.leader.Tasks(); err != nil {
		return err
	}
	return s.leader.StoreTasks(context.WithoutCancel(ctx), tasks...)
}

// execution returns this host's execution of a task, or nil if it has none.
func (s *Service) execution(id string) *execution {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.executions[id]
}

// Operations implements api.Operator.
func (s *Service) Operations(context.Context) (wire.OperationList, error) {
	all, err := s.Tasks()
	list := wire.OperationList{Version: 1, Operations: []wire.OperationStatus{}}
	for _, task := range all {
		list.Operations = append(list.Operations, s.StatusOf(task))
	}
	return list, err
}

// errorOf returns the stored error of a task, which may be nil. It has its reason codes for as long as this host keeps the execution.
func (s *Service) errorOf(id string, stored *ledger.TaskError) *ft.Fault {
	fault := stored.Fault()
	e := s.execution(id)
	if fault == nil || e == nil {
		return fault
	}
	if codes := e.reasonCodes.Load(); codes != nil {
		fault.ReasonCodes = *codes
	}
	return fault
}

// StatusOf describes a task.
func (s *Service) StatusOf(task ledger.Task) wire.OperationStatus {
	saved := operation.SavedBy(task)
	status := wire.OperationStatus{
		ID: task.ID, Action: task.Action, Text: task.Text, Guest: task.Guest, State: wire.OperationRunning, Done: task.Done,
		Error: s.errorOf(task.ID, cmp.Or(task.Error, saved.Finding)), Results: saved.Results, By: task.By, Reason: task.Reason, Started: task.At, Ended: task.Ended,
	}
	if e := s.execution(task.ID); e != nil && task.Running() {
		status.Progress = e.remarks.latestLine()
		status.Finishing = e.finishing()
		if !e.hasBegun.Load() {
			status.State = wire.OperationWaiting
		}
	}
	switch {
	case task.Running() && task.Cancel != nil:
		status.State = wire.OperationCancelling
	case task.Running():
	case status.Error == nil:
		status.State = wire.OperationDone
	case status.Error.Cause == ft.CauseCancelled || status.Error.Cause == ft.CauseReplaced:
		status.State = wire.OperationCancelled
	default:
		status.State = wire.OperationFailed
	}
	return status
}

const (
	// watchWaitMax limits how long the leader holds back the response to a watch.
	watchWaitMax = 5 * time.Second
	// pollLocal is the interval at which the leader looks at its own tasks while a request waits for one of them.
	pollLocal = 20 * time.Millisecond
)

// WatchOperation implements api.Operator.
func (s *Service) WatchOperation(ctx context.Context, r wire.OperationWatch) (wire.OperationUpdate, error) {
	update := wire.OperationUpdate{Term: s.leader.Term()}
	if r.Term == update.Term {
		update.After = r.After
	}
	waiting, cancel := context.WithTimeout(ctx, min(time.Duration(r.WaitMS)*time.Millisecond, watchWaitMax))
	defer cancel()
	for {
		task, err := s.Task(r.ID)
		if err != nil {
			return update, err
		}
		update.Status = s.StatusOf(task)
		if e := s.execution(r.ID); e != nil && e.term == update.Term {
			update.Remarks, update.After = e.remarks.await(waiting, update.After)
			return update, nil
		}
		update.IsSilent = !task.Running()
		if update.IsSilent || waiting.Err() != nil {
			return update, nil // The client asks again.
		}
		_ = clock.Sleep(waiting, pollLocal) // The next round checks waiting.
	}
}
