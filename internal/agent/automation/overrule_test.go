package automation

import (
	"context"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
)

// oneTask is a ledger with a single task.
type oneTask struct {
	Ledger
	task ledger.Task
}

func (l *oneTask) Tasks() ([]ledger.Task, error) { return []ledger.Task{l.task}, nil }

func (l *oneTask) StoreTasks(_ context.Context, tasks ...ledger.Task) error {
	l.task = tasks[0]
	return nil
}

// powerBackend answers each power request with err.
type powerBackend struct {
	api.Backend
	err error
}

func (b powerBackend) Power(context.Context, wire.PowerRequest) (wire.PowerResponse, error) {
	return wire.PowerResponse{}, b.err
}

func TestOnlyAnOppositePowerCommandEndsATask(t *testing.T) {
	tests := []struct {
		name, action, pair string
		command            wire.PowerAction
		refusal            error
		isTaskStep         bool
		wantEnded          bool
	}{
		{name: "a start during a stop", action: actionStop, pair: "web", command: wire.PowerStart, wantEnded: true},
		{name: "a shutdown during a start", action: actionStart, pair: "web", command: wire.PowerShutdown, wantEnded: true},
		{name: "a power-off during a stop", action: actionStop, pair: "web", command: wire.PowerDestroy},
		{name: "another guest", action: actionStop, pair: "db", command: wire.PowerStart},
		{name: "a refused command", action: actionStop, pair: "web", command: wire.PowerStart, refusal: &ft.Fault{Code: ft.FaultRefused}},
		{name: "the last request of a replaced task", action: actionStop, pair: "web", command: wire.PowerStart, isTaskStep: true},
	}
	for _, test := range tests {
		l := &oneTask{task: ledger.Task{Action: test.action, Pair: "web", AuditInfo: ft.AuditInfo{At: time.Now().Add(-time.Minute)}}}
		ctx := t.Context()
		if test.isTaskStep {
			ctx = asTaskStep(ctx)
		}
		_, err := New(l, zerolog.Nop()).Backend(powerBackend{err: test.refusal}).Power(ctx, wire.PowerRequest{Pair: test.pair, Do: test.command})
		if l.task.Running() == test.wantEnded || (err == nil) != (test.refusal == nil) {
			t.Errorf("%s: got %+v and %v, want the task ended: %v", test.name, l.task, err, test.wantEnded)
		}
	}
}
