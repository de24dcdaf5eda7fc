package engine

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/changes"
	"ftagent/internal/operation/goals"
)

// This file runs the tasks on the leader.

const (
	// checkInterval is how often Run checks whether this host has become the leader, or has stopped leading.
	checkInterval = time.Second
	// retryDelay is the delay before a result that was not committed is stored again.
	retryDelay = 2 * time.Second
	// remarksKeptFor is how long the remarks of a task are kept after its end, for a client that is behind.
	remarksKeptFor = time.Minute
)

// execution is the work on one task in one term.
type execution struct {
	term    ft.Term
	remarks *remarks
	// abandon ends the execution, because this host no longer leads.
	abandon context.CancelFunc
	// turn is closed when the task may begin, or when it was cancelled before that. hasBegun is true only in the first case.
	turn      chan struct{}
	closeTurn func()
	hasBegun  atomic.Bool
	// changed has a buffer of one, and wakes the run.
	changed chan struct{}
	step    atomic.Pointer[operation.Step] // step is nil between steps.
	// successor is the highest precedence of the newer tasks that wait for this cancelled one. It is nil if none waits.
	successor     atomic.Pointer[precedence]
	isWindingDown atomic.Bool               // isWindingDown is set once the run of a cancelled task only waits for its work.
	endedAt       atomic.Pointer[time.Time] // endedAt is nil while the goroutine runs.
	// reasonCodes are those of the task's error, which the ledger does not store. It is nil unless the task has failed.
	reasonCodes atomic.Pointer[[]string]
}

// finishing returns the name of the current step if it can no longer be stopped, and otherwise an empty string.
func (e *execution) finishing() string {
	if step := e.step.Load(); step != nil && !step.Kind.CanBeStopped() {
		return step.Name
	}
	return ""
}

// signal wakes whoever waits on a channel with a buffer of one. It does not block.
func signal(wake chan struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

// Run executes the running tasks while this host leads, including those that an earlier leader has accepted. It returns when ctx
// ends.
func (s *Service) Run(ctx context.Context) error {
	var goroutines sync.WaitGroup
	defer goroutines.Wait()
	for ctx.Err() == nil {
		s.schedule(ctx, &goroutines)
		_, _ = clock.Receive(ctx, checkInterval, s.wake) // The loop condition checks ctx.
	}
	return nil
}

// schedule ends the executions that must not continue, and begins those whose turn has come.
func (s *Service) schedule(ctx context.Context, goroutines *sync.WaitGroup) {
	term := s.leader.Term()
	s.forgetOld(term)
	tasks, _ := s.Tasks() // A host that does not lead has no tasks to execute.
	running := slices.DeleteFunc(slices.Clone(tasks), func(t ledger.Task) bool { return !t.Running() })
	begun := map[string]int{}
	for _, task := range running {
		if e := s.execution(task.ID); e != nil && e.hasBegun.Load() && !isAutomatic(task) { // These must not delay an operator.
			begun[task.Action]++
		}
	}
	for i, task := range running {
		e := s.execution(task.ID)
		if e == nil {
			e = s.start(ctx, goroutines, task, term)
		}
		blocker := slices.IndexFunc(running[:i], func(older ledger.Task) bool { return mustWaitFor(task, older) })
		limit := actions[task.Action].atOnce
		switch {
		case task.Cancel != nil:
			// A task that has only waited stops nothing, because the work on its guests belongs to another operation.
			e.hasBegun.CompareAndSwap(false, task.Term != term && blocker < 0)
			e.successor.Store(successorOf(task, running))
			e.closeTurn()
			signal(e.changed)
		case e.hasBegun.Load(), limit > 0 && begun[task.Action] >= limit && !isAutomatic(task):
		case blocker < 0:
			begun[task.Action]++
			e.hasBegun.Store(true)
			e.closeTurn()
		default:
			s.sayWaiting(e, running[blocker])
		}
	}
}

// sayWaiting names the task that must end first, unless it has been cancelled and will end at once.
func (s *Service) sayWaiting(e *execution, blocker ledger.Task) {
	if other := s.execution(blocker.ID); blocker.Cancel == nil || other.finishing() != "" {
		e.remarks.sayOnce(fmt.Sprintf("waiting for operation %s (%s)", blocker.ID, blocker.Text))
	}
}

// successorOf returns the value of execution.successor for a cancelled task.
func successorOf(cancelled ledger.Task, running []ledger.Task) (highest *precedence) {
	for _, task := range running {
		p := actions[task.Action].precedence
		waits := task.Cancel == nil && mustWaitFor(task, cancelled)
		if waits && (highest == nil || p > *highest) {
			highest = &p
		}
	}
	return highest
}

// forgetOld abandons the work of earlier terms, and forgets the executions that are no longer needed.
func (s *Service) forgetOld(term ft.Term) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, e := range s.executions {
		if e.term != term {
			e.abandon()
		}
		if endedAt := e.endedAt.Load(); endedAt != nil && (e.term != term || time.Since(*endedAt) > remarksKeptFor) {
			delete(s.executions, id)
		}
	}
}

func (s *Service) start(ctx context.Context, goroutines *sync.WaitGroup, task ledger.Task, term ft.Term) *execution {
	e := &execution{term: term, remarks: newRemarks(task.Notes), turn: make(chan struct{}), changed: make(chan struct{}, 1)}
	e.closeTurn = sync.OnceFunc(func() { close(e.turn) })
	leading, abandon := context.WithCancel(api.As(ctx, task.By, wire.ReadAccess(task.Role)))
	e.abandon = abandon
	s.mu.Lock()
	s.executions[task.ID] = e
	s.mu.Unlock()
	goroutines.Go(func() {
		defer abandon()
		s.execute(leading, e, task)
		e.endedAt.Store(new(time.Now()))
		signal(s.wake)
	})
	return e
}

// execute runs a task, and stores its result. If leading ends first, it stores nothing, so that the next leader resumes the task.
func (s *Service) execute(leading context.Context, e *execution, task ledger.Task) {
	if task.Term != e.term { // The earlier leader may have changed something.
		e.remarks.noteChange()
	}
	end := wire.Remark{Kind: wire.RemarkEnd}
	goal, err := goalOf(task)
	if err == nil {
		err = s.withoutPanic(task, func() error { return s.runInTurn(leading, e, goal, &task) })
		end.Value = json.RawMessage(operation.JSON(operation.ResultOf(goal)))
	}
	if err != nil {
		end.Failure = operation.FailureOf(err)
	}
	if err != nil && operation.SavedBy(task).Finding == nil {
		task.Error = ledger.TaskErrorOf(finalFault(*end.Failure.Fault))
		e.reasonCodes.Store(&end.Failure.Fault.ReasonCodes)
	}
	if s.storeResult(leading, e.term, task) {
		e.remarks.add(end)
	}
}

// withoutPanic turns a panic into an error, so that a malformed goal cannot end one leader after another.
func (s *Service) withoutPanic(task ledger.Task, run func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			s.log.Error().Str("operation", task.ID).Interface("panic", p).Bytes("stack", debug.Stack()).Msg("panic in an operation")
			err = errors.New("internal error in the agent: see its log")
		}
	}()
	return run()
}

// runInTurn waits until a task may begin, and runs it. It puts what the run has recorded into the task.
func (s *Service) runInTurn(ctx context.Context, e *execution, goal operation.Goal, task *ledger.Task) error {
	select {
	case <-e.turn:
	case <-ctx.Done():
		return ctx.Err()
	}
	x := s.newExecutor(e, *task, goal)
	r := x.newRun(operation.Running, func(remark wire.Remark) {
		if remark.Kind == wire.RemarkEnd { // After Ctrl-C, the client gets the result as far as it is known.
			remark.Value = json.RawMessage(operation.JSON(operation.ResultOf(goal)))
		}
		e.remarks.add(remark)
	})
	r.IsResumed = task.Term != e.term
	x.watchClaims()
	defer func() { x.stopWatching() }()
	err := operation.ErrStopped
	if e.hasBegun.Load() {
		err = s.complete(ctx, r, goal, *task)
	}
	r.Saved.Confirmed = nil
	update := r.Update()
	task.State, task.Done = update.State, update.Done
	if latest := x.Task(); errors.Is(err, operation.ErrStopped) && latest.Cancel != nil {
		return cancelledError(latest, update.Done, r.Interruption())
	}
	return err
}

// complete takes the steps of a goal, after what must precede them.
func (s *Service) complete(ctx context.Context, r *operation.Run, goal operation.Goal, task ledger.Task) error {
	kind := actions[task.Action]
	owesProtection := r.Saved.Shared != nil // The plan of such an old shutdown has no step but that protection.
	if kind.expires && r.HasExpired() && !owesProtection {
		return operation.ErrExpired
	}
	if r.IsResumed && task.Action != operation.ActionFailover { // The status of a new leader may not show the guests yet.
		r.AwaitSettled(ctx)
	}
	// The leader's steps must not move the guests that the task has taken from an automatic failback. An operator's failback continues
	// that work instead.
	if task.Action != operation.ActionFailback && kind.conflictsWith(operation.ActionFailback) {
		if err := r.Try(ctx, func() error { return s.leader.EndAutomaticFailbacks(ctx, heldGuests(task), task.By) }); err != nil {
			return err
		}
	}
	cluster := changes.Tracker{Cluster: s.Cluster, NoteChange: s.execution(task.ID).remarks.noteChange}
	return explainInputFault(ctx, r, goal, r.Complete(ctx, goals.Planner(goal, cluster)))
}

// deletionReportTimeout is how long a host may need to report that a guest was deleted.
const deletionReportTimeout = 5 * time.Second

// explainInputFault returns the error for a step that was rejected as invalid, although the goal has been checked. The usual cause
// is that the guest was deleted, which its host reports a moment later. An operator who watches knows that, and gets the error at once.
func explainInputFault(ctx context.Context, r *operation.Run, goal operation.Goal, err error) error {
	guests := goal.Claimed().Guests
	isAboutOneGuest := len(guests) == 1 && !slices.Contains(restoring, goal.Action())
	if !ft.HasCode(err, ft.FaultInput) || !isAboutOneGuest || !r.IsUnattended() {
		return err
	}
	var findErr error
	isDeleted, _ := r.Await(ctx, deletionReportTimeout, func() bool { // Without a status, the step's own error is the best one.
		_, _, findErr = r.Find(guests[0])
		return ft.HasCode(findErr, ft.FaultFailed)
	})
	if isDeleted {
		return findErr
	}
	return err
}

// goalOf returns the goal of a stored task.
func goalOf(task ledger.Task) (operation.Goal, error) {
	return decodeGoal(task.Action, []byte(task.Goal))
}

// storeResult ends a task, and reports whether that was committed in the given term.
func (s *Service) storeResult(ctx context.Context, term ft.Term, task ledger.Task) bool {
	task.Ended = time.Now().Truncate(time.Millisecond)
	task.Goal = ""
	task.Claims, task.Released = ledger.Claims{}, nil
	for ctx.Err() == nil && s.leader.Term() == term {
		err := s.store(ctx, task)
		if err == nil {
			s.log.Info().Str("operation", task.ID).Str("what", task.Text).Interface("error", task.Error).Msg("operation ended")
			return true
		}
		s.log.Debug().Err(err).Str("operation", task.ID).Msg("the result of an operation is not in the cluster state yet")
		_ = clock.Sleep(ctx, retryDelay) // The loop condition checks ctx.
	}
	return false
}

// finalFault returns the stored error of a failed task. Earlier steps may have changed something, and the retries are over.
func finalFault(f ft.Fault) *ft.Fault {
	f.NotApplied = false
	f.Text = operation.OneLine(f.Text)
	if len(f.Text) > api.ReasonMax {
		f.Text = strings.ToValidUTF8(f.Text[:api.ReasonMax], "")
	}
	if f.Code == ft.FaultUnavailable {
		f.Code = ft.FaultFailed
	}
	return &f
}
