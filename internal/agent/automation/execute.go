package automation

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
)

const (
	// checkInterval is how often Run checks whether this host has become the leader, or has stopped leading.
	checkInterval = time.Second
	// A task whose attempts fail for a temporary reason is retried after retryDelay, until retryFor has passed since the first
	// failure.
	retryDelay = 2 * time.Second
	retryFor   = 3 * time.Minute
)

// execution is a goroutine that executes a task.
type execution struct {
	task   ledger.Task
	term   ft.Term
	cancel context.CancelFunc
	done   chan struct{} // done is closed by the goroutine when it exits.
}

// scheduler decides which tasks are executed. Only the goroutine of Run uses it.
type scheduler struct {
	*Service
	executions map[string]execution // by the ID of the task
	goroutines sync.WaitGroup
}

// Run executes the running tasks while this host leads, including those that an earlier leader has accepted. It returns when ctx
// ends.
func (s *Service) Run(ctx context.Context) error {
	all := scheduler{Service: s, executions: map[string]execution{}}
	defer all.goroutines.Wait()
	for ctx.Err() == nil {
		all.update(ctx)
		_, _ = clock.Receive(ctx, checkInterval, s.wake) // The loop condition checks ctx.
	}
	return nil
}

// update cancels the executions that must not continue, and starts those whose turn has come.
func (s *scheduler) update(ctx context.Context) {
	// Forget the finished executions before reading the tasks. In the other order, a task that ends in between would start again.
	for id, e := range s.executions {
		select {
		case <-e.done:
			delete(s.executions, id)
		default:
		}
	}
	term := s.ledger.Term()
	tasks, _ := s.ledger.Tasks() // A host that does not lead has no tasks to execute.
	running := slices.DeleteFunc(slices.Clone(tasks), func(t ledger.Task) bool { return !t.Running() })
	for id, e := range s.executions {
		if e.term != term || !slices.ContainsFunc(running, func(t ledger.Task) bool { return t.ID == id }) {
			e.cancel()
		}
	}
	for _, task := range running {
		if s.mayStart(task) {
			s.start(ctx, task, term)
		}
	}
}

// mayStart reports whether a task's turn has come. It waits for the goroutine of a task that it has replaced, because that one
// could otherwise still send a request that undoes the newer task's work.
func (s *scheduler) mayStart(task ledger.Task) bool {
	action := actions()[task.Action]
	sameAction := 0
	for _, e := range s.executions {
		isReplaced := isSameGuest(e.task, task) && slices.Contains(action.replaces, e.task.Action)
		if e.task.ID == task.ID || isReplaced {
			return false
		}
		if e.task.Action == task.Action {
			sameAction++
		}
	}
	return sameAction < max(1, action.atOnce)
}

func (s *scheduler) start(ctx context.Context, task ledger.Task, term ft.Term) {
	ctx, cancel := context.WithCancel(asTaskStep(ctx))
	e := execution{task: task, term: term, cancel: cancel, done: make(chan struct{})}
	s.executions[task.ID] = e
	s.goroutines.Go(func() {
		defer s.wakeRunner()
		defer close(e.done)
		defer cancel()
		s.execute(ctx, task, task.Term != term)
	})
}

// execute runs a task, and stores its result. If ctx ends first, it stores nothing, so that the next leader resumes the task.
// isResumed is true if the task was accepted in an earlier term.
func (s *Service) execute(ctx context.Context, task ledger.Task, isResumed bool) {
	defer s.progress.Delete(task.ID)
	notes := task.Notes
	j := s.newJob(task, func(remark string) {
		if !slices.Contains(notes, remark) { // The workflows repeat the notes from the request's check.
			s.progress.Store(task.ID, remark)
		}
	})
	fault := j.complete(ctx, isResumed)
	task = j.task
	task.State = toJSON(j.saved)
	task.Ended = time.Now().Truncate(time.Millisecond)
	task.Error = fault
	for ctx.Err() == nil {
		err := s.ledger.StoreTasks(ctx, task)
		if err == nil {
			s.log.Info().Str("task", task.ID).Str("what", task.Text).Bool("failed", fault != nil).Msg("task ended")
			return
		}
		s.log.Debug().Err(err).Str("task", task.ID).Msg("the result of a task is not in the cluster state yet")
		_ = clock.Sleep(ctx, retryDelay) // The loop condition checks ctx.
	}
}

// complete runs the job's action, and retries it after temporary errors. It returns nil if the action has succeeded.
func (j *job) complete(ctx context.Context, isResumed bool) *ft.Fault {
	action, isKnown := actions()[j.task.Action]
	if !isKnown {
		return &ft.Fault{Code: ft.FaultFailed, Text: fmt.Sprintf("the leader's ftagent does not know the action %q", j.task.Action), Hint: "upgrade ftagent on all hosts"}
	}
	if isResumed && action.expires && time.Since(j.task.At) > resumeWithin {
		return &ft.Fault{Code: ft.FaultFailed, Text: "the task was not resumed, because it was requested too long before the leader changed", Hint: "check the guest, and repeat the request"}
	}
	if isResumed { // The status of a new leader may not show the guest's state yet.
		_ = j.await(ctx, reportTimeout, func() bool { return j.status.Settled && j.guest.State != ft.ServiceUnknown }) // The first attempt refreshes again.
	}
	var firstFailedAt time.Time
	for {
		err := j.refresh(ctx)
		if err == nil {
			err = action.run(j, ctx)
		}
		if err == nil {
			return nil
		}
		if firstFailedAt.IsZero() {
			firstFailedAt = time.Now()
		}
		fault := faultOf(err)
		if fault.Code == ft.FaultInput {
			fault = j.explainInputFault(ctx, fault)
		}
		if !isTemporary(fault) || time.Since(firstFailedAt) > retryFor || clock.Sleep(ctx, retryDelay) != nil {
			return finalFault(fault)
		}
		j.Report.Say("retrying, because %s", fault.Text)
	}
}

// explainInputFault returns the error for a step that was rejected as invalid, although the task's request has been checked. The
// usual cause is that the guest was deleted, which its host reports a moment later.
func (j *job) explainInputFault(ctx context.Context, fault *ft.Fault) *ft.Fault {
	if isTemporary(fault) {
		return fault
	}
	if err := j.await(ctx, protectionReportTimeout, func() bool { return false }); ft.HasCode(err, ft.FaultFailed) {
		return faultOf(err)
	}
	return fault
}

// finalFault returns the error of a failed task. Earlier steps may have changed something, and the retries are over.
func finalFault(f *ft.Fault) *ft.Fault {
	f.NotApplied = false
	if f.Code == ft.FaultUnavailable {
		f.Code = ft.FaultFailed
	}
	return f
}
