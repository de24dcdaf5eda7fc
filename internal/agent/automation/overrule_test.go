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

// powerBackend answers each request with err.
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

func (b powerBackend) StartFailover(context.Context, wire.FailoverRequest) (wire.FailoverView, error) {
	return wire.FailoverView{}, b.err
}

func (b powerBackend) Protect(_ context.Context, r wire.ProtectRequest) (wire.Protecting, error) {
	return wire.Protecting{Pair: r.Guest, Host: r.Host}, b.err
}

func TestOnlyASwitchToAnotherHostEndsASwitchoverTask(t *testing.T) {
	inherited := wire.HostsSpec{Inherited: true}
	tests := []struct {
		name      string
		request   any
		refusal   error
		wantEnded bool
	}{
		{name: "another host", request: wire.FailoverRequest{Pair: "web", Switch: true, Prefer: true, To: "host-c"}, wantEnded: true},
		{name: "the same host", request: wire.FailoverRequest{Pair: "web", Switch: true, Prefer: true, To: "host-b"}},
		{name: "another guest", request: wire.FailoverRequest{Pair: "db", Switch: true, Prefer: true, To: "host-c"}},
		{name: "a drain", request: wire.FailoverRequest{Pair: "web", Switch: true, To: "host-c"}},
		{name: "a refusal", request: wire.FailoverRequest{Pair: "web", Switch: true, Prefer: true, To: "host-c"}, refusal: &ft.Fault{Code: ft.FaultRefused}},
		{name: "shared storage", request: wire.ProtectRequest{Guest: "web", Host: "host-c", Hosts: inherited}, wantEnded: true},
		{name: "a check", request: wire.ProtectRequest{Guest: "web", Host: "host-c", Hosts: inherited, Check: true}},
		{name: "an ordinary protect", request: wire.ProtectRequest{Guest: "web", Host: "host-c"}},
	}
	for _, test := range tests {
		l := &oneTask{task: ledger.Task{Action: actionSwitchover, Pair: "web", Request: `{"to":"host-b"}`}}
		backend := New(l, zerolog.Nop()).Backend(powerBackend{err: test.refusal})
		var err error
		switch r := test.request.(type) {
		case wire.FailoverRequest:
			_, err = backend.StartFailover(t.Context(), r)
		case wire.ProtectRequest:
			_, err = backend.Protect(t.Context(), r)
		}
		if l.task.Running() == test.wantEnded || (err == nil) != (test.refusal == nil) {
			t.Errorf("%s: got %+v and %v, want the task ended: %v", test.name, l.task, err, test.wantEnded)
		}
	}
}
