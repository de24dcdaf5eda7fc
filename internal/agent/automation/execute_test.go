package automation

import (
	"context"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
)

// endingLedger has one task, whose execution stores its result and exits just after the first read of the tasks.
type endingLedger struct {
	Ledger
	task ledger.Task
	done chan struct{}
}

func (*endingLedger) Term() ft.Term                                    { return 1 }
func (*endingLedger) StoreTasks(context.Context, ...ledger.Task) error { return nil }

func (l *endingLedger) Tasks() ([]ledger.Task, error) {
	read := l.task
	if read.Running() {
		l.task.Ended = time.Now()
		close(l.done)
	}
	return []ledger.Task{read}, nil
}

func TestATaskThatHasJustEndedIsNotStartedAgain(t *testing.T) {
	l := &endingLedger{task: ledger.Task{ID: "t-1", Term: 1}, done: make(chan struct{})}
	s := scheduler{Service: New(l, zerolog.Nop()), executions: map[string]execution{
		"t-1": {task: l.task, term: 1, cancel: func() {}, done: l.done},
	}}
	defer s.goroutines.Wait()
	s.update(t.Context())
	if e, exists := s.executions["t-1"]; exists && e.done != l.done {
		t.Fatal("the task is executed a second time")
	}
	s.update(t.Context())
	if len(s.executions) > 0 {
		t.Errorf("got %d executions, want none", len(s.executions))
	}
}
