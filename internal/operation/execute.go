package operation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
)

// This file runs the tasks on the leader.

const (
	// checkInterval is how often Run checks whether this host has become the leader, or has stopped leading.
	checkInterval = time.Second
	// A task whose attempts fail for a temporary reason is retried after retryDelay, until retryFor has passed since the first
	// failure.
	retryDelay = 2 * time.Second
	retryFor   = 3 * time.Minute
	// resumeWithin is for how long after its request a new leader still resumes a task that expires. After an outage of the whole
	// cluster, the operator no longer expects a guest to be stopped, and may no longer vouch that a host is powered off.
	resumeWithin = 10 * time.Minute
	// remarksKeptFor is how long the remarks of a task are kept after its end, for a client that is behind.
	remarksKeptFor = time.Minute
)

// execution is the work on one task in one term.
type execution struct {
	term    ft.Term
	remarks *remarks
	// interrupt ends the run of the goal. abandon also ends what follows it, because this host no longer leads.
	interrupt, abandon context.CancelFunc
	turn               chan struct{} // turn is closed when the task may begin.
	hasBegun           atomic.Bool
	hasRun             atomic.Bool               // hasRun is set when the run of the goal has returned, or will not begin.
	endedAt            atomic.Pointer[time.Time] // endedAt is nil while the goroutine runs.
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
			e.interrupt()
		case e.hasBegun.Load(), limit > 0 && begun[task.Action] >= limit && !isAutomatic(task):
		case blocker < 0:
			begun[task.Action]++
			e.hasBegun.Store(true)
			close(e.turn)
		case running[blocker].Cancel == nil:
			e.remarks.sayOnce(fmt.Sprintf("waiting for operation %s (%s)", running[blocker].ID, running[blocker].Text))
		}
	}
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
	e := &execution{term: term, remarks: newRemarks(task.Notes), turn: make(chan struct{})}
	leading, abandon := context.WithCancel(api.As(ctx, task.By, wire.ReadAccess(task.Role)))
	running, interrupt := context.WithCancel(leading)
	e.abandon, e.interrupt = abandon, interrupt
	s.mu.Lock()
	s.executions[task.ID] = e
	s.mu.Unlock()
	goroutines.Go(func() {
		defer abandon()
		s.execute(leading, running, e, task)
		e.endedAt.Store(new(time.Now()))
		s.wakeRunner()
	})
	return e
}

// execute runs a task, and stores its result. If leading ends first, it stores nothing, so that the next leader resumes the task.
// running also ends when the task is cancelled.
func (s *Service) execute(leading, running context.Context, e *execution, task ledger.Task) {
	end := wire.Remark{Kind: wire.RemarkEnd}
	goal, err := goalOf(task)
	if err == nil {
		j := s.newJob(task, goal, e.remarks)
		j.isResumed = task.Term != e.term
		e.remarks.onResult = func(line string) { j.noteDone(leading, line) }
		j.Cluster = Tracker{Cluster: j.Cluster, NoteChange: e.remarks.noteChange}
		if j.isResumed { // The earlier leader may have changed something.
			e.remarks.noteChange()
		}
		err = s.runInTurn(running, e, j)
		e.hasRun.Store(true)
		err = s.finish(leading, j, err, e.hasBegun.Load() || j.isResumed)
		task.State, task.Done = toJSON(j.saved), j.done
		end.Value = json.RawMessage(toJSON(resultOf(goal)))
	}
	if err != nil {
		end.Failure = failureOf(err)
		task.Error = finalFault(*end.Failure.Fault)
	}
	if s.storeResult(leading, e.term, task) {
		e.remarks.add(end)
	}
}

// goalOf returns the goal of a stored task.
func goalOf(task ledger.Task) (Goal, error) {
	if task.Goal == "" {
		return nil, &ft.Fault{Code: ft.FaultFailed, Text: "the task was not resumed, because the leader was upgraded", Hint: "check the guest, and repeat the request"}
	}
	return decodeGoal(task.Action, []byte(task.Goal))
}

// runInTurn waits until a job may begin, and runs it. It turns a panic into an error, so that a malformed goal cannot end one
// leader after another.
func (s *Service) runInTurn(ctx context.Context, e *execution, j *job) (err error) {
	defer func() {
		if p := recover(); p != nil {
			s.log.Error().Str("operation", j.task.ID).Interface("panic", p).Bytes("stack", debug.Stack()).Msg("panic in an operation")
			err = errors.New("internal error in the agent: see its log")
		}
	}()
	select {
	case <-e.turn:
		return j.complete(ctx)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// finish does what must follow a run, which has ended with err. It returns the error of the whole operation. A job that has
// only waited stops nothing, because the work on its guests belongs to another operation.
func (s *Service) finish(ctx context.Context, j *job, err error, mayHaveBegun bool) error {
	latest, _ := s.Task(j.task.ID) // If this host no longer leads, the steps fail too.
	isCancelled := latest.Cancel != nil && err != nil
	if isCancelled && mayHaveBegun {
		j.stop(ctx, *latest.Cancel)
	}
	j.leaveProtected(ctx)
	if isCancelled {
		return cancelledError(latest, j.done, err)
	}
	return err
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
