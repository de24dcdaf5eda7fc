package engine

import (
	"context"
	"slices"

	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// executor is the operation.Executor of a task on the leader.
type executor struct {
	service *Service
	// execution is nil while the task is only being checked.
	execution *execution
	task      ledger.Task // task is the last known state of the task.
	readsAll  bool        // readsAll is true for a goal that needs all guests. See operation.Surveyor.
	// stopWatching ends the leader's signals about the claimed guests.
	stopWatching func()
}

func (s *Service) newExecutor(e *execution, task ledger.Task, goal operation.Goal) *executor {
	surveyor, isSurveyor := goal.(operation.Surveyor)
	return &executor{service: s, execution: e, task: task, readsAll: isSurveyor && surveyor.NeedsAllGuests(), stopWatching: func() {}}
}

// newRun returns a run on the leader.
func (x *executor) newRun(phase operation.Phase, log operation.Log) *operation.Run {
	r := operation.NewRun(x, phase, log)
	r.WantsProtection = x.service.leader.IsProtected
	return r
}

// watchClaims has the execution woken whenever one of the guests changes that the task claims now.
func (x *executor) watchClaims() {
	x.stopWatching()
	x.stopWatching = x.service.leader.WatchGuests(x.task.Claims, x.execution.changed)
}

func (x *executor) Read(ctx context.Context) (overview.Status, error) {
	if x.readsAll {
		return x.service.Cluster.Status(ctx)
	}
	return x.service.leader.StatusOf(ctx, x.task.Claims)
}

func (x *executor) Changed() <-chan struct{} {
	if x.execution == nil {
		return nil
	}
	return x.execution.changed
}

func (x *executor) Task() ledger.Task {
	// After an error, the task is not stored yet, or this host no longer leads.
	if stored, err := x.service.Task(x.task.ID); err == nil && x.execution != nil {
		x.task = stored
	}
	return x.task
}

func (x *executor) Store(ctx context.Context, update ledger.Task) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return x.service.store(ctx, update)
}

func (x *executor) Enter(step *operation.Step) (isUncancelled bool) {
	if step != nil && !step.Kind.CanBeStopped() {
		x.service.admitting <- struct{}{}
		defer func() { <-x.service.admitting }()
	}
	isUncancelled = x.Task().Cancel == nil
	if step != nil && step.Kind == operation.Final && !isUncancelled {
		step = nil
	}
	x.execution.step.Store(step)
	return isUncancelled
}

func (x *executor) Yields(kind operation.Kind) bool {
	x.execution.isWindingDown.Store(true)
	successor := x.execution.successor.Load()
	return successor != nil && successor.endsWatchOf(kind)
}

func (x *executor) StopWork(ctx context.Context, o wire.Operation, isMeant func(name string) bool) error {
	return x.service.leader.StopWork(ctx, o, isMeant)
}

func (x *executor) Reclaim(ctx context.Context, scope operation.Scope) (blocker *ledger.Task, _ error) {
	unlock, err := x.service.lockClaims(ctx)
	if err != nil {
		return nil, err
	}
	defer unlock()
	all, err := x.service.Tasks()
	if err != nil {
		return nil, err
	}
	stored := x.Task()
	if stored.Cancel != nil { // The task must not replace the one that is replacing it.
		return &stored, nil
	}
	task := stored
	task.Claims = scope.Claims()
	others := slices.DeleteFunc(slices.Clone(all), func(t ledger.Task) bool { return t.ID == task.ID || !t.Running() })
	updates, err := resolveConflicts(task, others)
	if err == nil && operation.JSON(task.Claims) != operation.JSON(stored.Claims) {
		err = x.service.store(ctx, append(updates, ledger.Task{ID: task.ID, Claims: task.Claims, Reclaims: true})...)
		x.Task()
		x.watchClaims()
	}
	if i := slices.IndexFunc(others, func(other ledger.Task) bool { return mustWaitFor(task, other) }); i >= 0 {
		blocker = &others[i]
	}
	return blocker, err
}
