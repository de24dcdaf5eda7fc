package automation

import (
	"context"
	"time"

	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
)

// A task may wait a long time for its turn, or be resumed by the next leader. If an operator has done the opposite with ftctl in the
// meantime, the task would undo that. Such a command therefore ends the task.

// taskStepKey marks the context of the requests that a task sends.
type taskStepKey struct{}

func asTaskStep(ctx context.Context) context.Context {
	return context.WithValue(ctx, taskStepKey{}, true)
}

// Backend returns a backend whose commands also end the tasks that would undo them.
func (s *Service) Backend(inner api.Backend) api.Backend { return overruling{inner, s} }

type overruling struct {
	api.Backend
	service *Service
}

// oppositeOfPower has the action of the tasks that would undo a power command.
var oppositeOfPower = map[wire.PowerAction]string{wire.PowerStart: actionStop, wire.PowerShutdown: actionStart, wire.PowerDestroy: actionStart}

// Power implements api.Backend.
func (o overruling) Power(ctx context.Context, r wire.PowerRequest) (wire.PowerResponse, error) {
	began := time.Now()
	response, err := o.Backend.Power(ctx, r)
	if err == nil {
		o.service.overrule(ctx, began, func(t ledger.Task) bool { return t.Pair == r.Pair && t.Action == oppositeOfPower[r.Do] })
	}
	return response, err
}

// Unprotect implements api.Backend. It ends the tasks first, because a removal takes seconds, in which a task could protect the guest
// again.
func (o overruling) Unprotect(ctx context.Context, r wire.UnprotectRequest) (wire.Unprotected, error) {
	if r.UUID != "" { // The request only polls an earlier one.
		return o.Backend.Unprotect(ctx, r)
	}
	if checked, err := o.Backend.Unprotect(api.DryRun(ctx), r); err == nil {
		o.service.overrule(ctx, time.Now(), func(t ledger.Task) bool { return t.UUID == checked.UUID && t.Action == actionProtect })
	}
	return o.Backend.Unprotect(ctx, r)
}

// StartFailover implements api.Backend. Only ftctl switch sets Prefer, so the switchovers of a drain end no task.
func (o overruling) StartFailover(ctx context.Context, r wire.FailoverRequest) (wire.FailoverView, error) {
	began := time.Now()
	view, err := o.Backend.StartFailover(ctx, r)
	if err == nil && r.Switch && r.Prefer {
		o.service.overrule(ctx, began, movesElsewhere(r.Pair, r.To))
	}
	return view, err
}

// Protect implements api.Backend. A guest on shared storage is switched by a live migration, which ends with a request for its
// earlier protection.
func (o overruling) Protect(ctx context.Context, r wire.ProtectRequest) (wire.Protecting, error) {
	began := time.Now()
	response, err := o.Backend.Protect(ctx, r)
	if err == nil && r.Hosts.Inherited && !r.Check {
		o.service.overrule(ctx, began, movesElsewhere(response.Pair, response.Host))
	}
	return response, err
}

// movesElsewhere returns a test for the switchover tasks of a pair that do not name the given host as their destination.
func movesElsewhere(pair string, host ft.HostID) func(ledger.Task) bool {
	toHost := toJSON(published.Switchover{To: string(host)})
	return func(t ledger.Task) bool { return t.Action == actionSwitchover && t.Pair == pair && t.Request != toHost }
}

// overrule ends the running tasks that would undo a command, if they were accepted before the command began. A failure is only
// logged, because it must not fail the command.
func (s *Service) overrule(ctx context.Context, began time.Time, wouldUndo func(ledger.Task) bool) {
	if ctx.Value(taskStepKey{}) != nil || api.StopDryRun(ctx) != nil {
		return
	}
	all, err := s.ledger.Tasks()
	var ended []ledger.Task
	for _, task := range all {
		if task.Running() && !task.At.After(began) && wouldUndo(task) {
			task.Ended = time.Now().Truncate(time.Millisecond)
			task.Error = &ft.Fault{Code: ft.FaultRefused, Cause: published.CauseReplaced, Text: "a later command has replaced it"}
			ended = append(ended, task)
		}
	}
	if len(ended) > 0 {
		err = s.ledger.StoreTasks(context.WithoutCancel(ctx), ended...)
		s.wakeRunner()
	}
	if err != nil {
		s.log.Warn().Err(err).Msg("could not end the tasks that would undo a command")
	}
}
