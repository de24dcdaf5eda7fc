package operationtest

import (
	"context"
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/engine"
)

// Operation is an operation that the real engine runs on a fake leader.
type Operation struct {
	ID string
	t  *testing.T
	*serving
}

// serving is the engine of a fake leader.
type serving struct {
	leader  *Leader
	service *engine.Service
	stop    func()
}

// Submit submits a goal, which must be accepted. Call it in a synctest bubble, without the leader's lock.
func Submit(t *testing.T, l *Leader, goal operation.Goal) *Operation {
	o, err := TrySubmit(t, l, goal)
	if err != nil {
		t.Fatalf("the request to %s is refused: %v", goal, err)
	}
	return o
}

// TrySubmit submits a goal, and returns the leader's refusal, if any.
func TrySubmit(t *testing.T, l *Leader, goal operation.Goal) (*Operation, error) {
	if l.serving == nil {
		l.serving = &serving{leader: l}
		l.serving.start()
		t.Cleanup(func() {
			l.serving.stop()
			time.Sleep(time.Hour) // The timers of the cluster must end inside the bubble.
		})
	}
	o := &Operation{ID: operation.NewID(), t: t, serving: l.serving}
	submission := wire.Submission{ID: o.ID, Action: goal.Action(), By: "ann", Goal: json.RawMessage(operation.JSON(goal))}
	_, err := o.service.Submit(o.asAdmin(), submission)
	return o, err
}

func (s *serving) start() {
	var outer operation.Cluster = s.leader
	if drains, hasDrains := s.leader.Cluster.(*Drains); hasDrains {
		outer = drains
	}
	s.service = s.leader.NewEngine(outer)
	s.stop = s.leader.StartEngine()
}

// ChangeLeader replaces the engine with one in a new term, which knows only what the tasks have stored.
func (s *serving) ChangeLeader() {
	s.stop()
	s.leader.NextTerm()
	s.start()
	synctest.Wait()
}

func (o *Operation) asAdmin() context.Context { return api.As(o.t.Context(), "ann", wire.AccessAdmin) }

// Status describes the operation as it is now.
func (o *Operation) Status() wire.OperationStatus {
	task, err := o.service.Task(o.ID)
	if err != nil {
		o.t.Fatal(err)
	}
	return o.service.StatusOf(task)
}

// Cancel sends a cancellation for the operation.
func (o *Operation) Cancel(request wire.OperationCancel) error {
	request.ID, request.By = o.ID, "bob"
	_, err := o.service.CancelOperation(o.asAdmin(), request)
	return err
}

// AwaitEnd waits until the operation has ended, and returns its result.
func (o *Operation) AwaitEnd() wire.OperationStatus {
	const limit, interval = time.Hour, 100 * time.Millisecond
	for began := time.Now(); time.Since(began) < limit; time.Sleep(interval) {
		if task, _ := o.service.Task(o.ID); !task.Running() {
			return o.Status()
		}
	}
	o.t.Fatalf("the operation does not end: %s", operation.JSON(o.Status()))
	return wire.OperationStatus{}
}

// ResultFor returns the text of an operation's result for a guest.
func ResultFor(result wire.OperationStatus, guest string) string {
	for _, r := range result.Results {
		if r.Guest == guest {
			return r.Text
		}
	}
	return ""
}
