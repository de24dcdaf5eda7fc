package engine

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/drain"
)

// Some requests undo the work of an operation, such as the cancellation of its plan. The operation would begin that work again, so
// these requests cancel it first.

// Backend returns a backend whose requests first cancel the operations that would undo them.
func (s *Service) Backend(inner api.Backend) api.Backend { return overruling{inner, s} }

type overruling struct {
	api.Backend
	service *Service
}

// Operate implements api.Backend.
func (o overruling) Operate(ctx context.Context, r wire.Operation) (wire.OperationResponse, error) {
	if r.Do != ledger.EntryCancel && r.Do != ledger.EntryUndrain {
		return o.Backend.Operate(ctx, r)
	}
	if _, err := o.service.Cluster.Operate(api.DryRun(ctx), r); err != nil {
		return wire.OperationResponse{}, err
	}
	updates, err := o.service.undoneBy(ctx, r)
	if err != nil {
		return wire.OperationResponse{}, err
	}
	hosts := o.service.describeDrains(ctx, r, updates)
	response, err := o.cancelAndOperate(ctx, r, updates)
	response.Note = strings.TrimSpace(response.Note + "\n" + strings.Join(hosts, "\n"))
	return response, err
}

// describeDrains says whether a request to cancel reopens the hosts whose drains it ends. updates are those of undoneBy.
func (s *Service) describeDrains(ctx context.Context, r wire.Operation, updates []ledger.Task) (lines []string) {
	if r.Do != ledger.EntryCancel {
		return nil
	}
	for _, update := range updates {
		task, _ := s.Task(update.ID) // The task was there a moment ago, and ended tasks are kept.
		lines = append(lines, afterCancel(task, update.Cancel.StopsWork)...)
	}
	view, _ := s.Cluster.Run(ctx, operation.CurrentRun) // An error means that no plan has run.
	cancelsPlan := view.Run.Outcome == ft.RunRunning && r.Switchover == "" && slices.Contains([]string{"", view.Run.Plan.ID}, r.Target)
	if len(lines) > 0 || !cancelsPlan || len(view.Run.Drain) == 0 {
		return lines
	}
	if status, err := s.leader.StatusOf(ctx, ledger.Claims{}); err == nil && status.Controls != nil {
		for _, closed := range status.Controls.Drains {
			lines = append(lines, drain.StaysClosed(closed.Target))
		}
	}
	return lines
}

// cancelAndOperate stores the updates of undoneBy, and then passes the request on.
func (o overruling) cancelAndOperate(ctx context.Context, r wire.Operation, updates []ledger.Task) (wire.OperationResponse, error) {
	if len(updates) == 0 {
		return o.Backend.Operate(ctx, r)
	}
	if api.IsDryRun(ctx) {
		return wire.OperationResponse{Changed: true, Target: r.Target, Text: describeCancelled(updates, "would be")}, nil
	}
	if err := o.service.store(ctx, updates...); err != nil {
		return wire.OperationResponse{}, err
	}
	var early wire.OperationResponse
	if r.Do == ledger.EntryUndrain { // The leader would empty the hosts while their drain ends.
		early, _ = o.Backend.Operate(ctx, r) // The request is repeated, because the drain's last step may undo it.
	}
	for _, update := range updates {
		o.service.awaitEnd(ctx, update.ID, 0)
	}
	response, err := o.Backend.Operate(ctx, r)
	for _, update := range updates {
		if r.Abort { // Aborted work ends within moments, and its operation with it.
			o.service.awaitEnd(ctx, update.ID, cancelWait)
		}
	}
	if early.Changed {
		response = early
	}
	switch {
	case err != nil:
	case response.Changed:
		response.Note = strings.TrimSpace(response.Note + "\n" + describeCancelled(updates, "is"))
	default:
		response = wire.OperationResponse{Changed: true, Target: response.Target, Text: describeCancelled(updates, "is")}
	}
	return response, err
}

func describeCancelled(tasks []ledger.Task, verb string) string {
	var all []string
	for _, task := range tasks {
		all = append(all, fmt.Sprintf("operation %s (%s) %s cancelled", task.ID, task.Text, verb))
	}
	return strings.Join(all, "; ")
}

// undoneBy returns the updates that cancel the tasks whose work a request to cancel, or to end a drain, undoes.
func (s *Service) undoneBy(ctx context.Context, r wire.Operation) (updates []ledger.Task, err error) {
	all, err := s.Tasks()
	active := slices.DeleteFunc(slices.Clone(all), func(t ledger.Task) bool { return !t.Running() || t.Cancel != nil })
	if len(active) == 0 {
		return nil, err
	}
	snapshot, err := s.Cluster.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	view, _ := s.Cluster.Run(ctx, operation.CurrentRun) // An error means that no plan has run.
	var plan *ft.Plan
	if view.Run.Plan.ID != "" && (view.Run.Outcome == ft.RunRunning || !view.RepairedUntil.IsZero()) {
		plan = &view.Run.Plan
	}
	for _, task := range active {
		goal, err := goalOf(task)
		if err != nil || !undoes(r, snapshot, plan, goal) {
			continue
		}
		cancel := cancelledBy(r.By, r.Reason)
		// The leader would plan the rest of a drain automatically, unless a cancelled plan holds it back.
		cancel.StopsWork = task.Action == operation.ActionDrain && r.Do == ledger.EntryCancel && plan == nil
		updates = append(updates, ledger.Task{ID: task.ID, Text: task.Text, Cancel: &cancel})
	}
	return updates, nil
}

// undoes reports whether a request undoes the work for a goal. plan is the running plan, or nil.
func undoes(r wire.Operation, s ft.Snapshot, plan *ft.Plan, goal operation.Goal) bool {
	scope := goal.Claimed()
	moves, protects := slices.Contains(moving, goal.Action()), slices.Contains(protecting, goal.Action()) && goal.Action() != operation.ActionUnprotect
	switch {
	case r.Do == ledger.EntryUndrain:
		reopened, _ := operation.SelectHosts(s, "", r.Target) // The hosts of an old drain may be gone.
		return goal.Action() == operation.ActionDrain && len(reopened) > 0 && !slices.ContainsFunc(scope.Hosts, func(h ft.HostID) bool { return !slices.Contains(reopened, h) })
	case r.Switchover != "":
		return moves && len(scope.Guests) == 1 && scope.Guests[0].Pair == r.Switchover
	case r.Target == "" && (moves || plan == nil):
		return moves || protects
	case plan == nil || r.Target != "" && r.Target != plan.ID:
		return false
	}
	return (moves || protects) && slices.ContainsFunc(plan.Moves, scope.Covers)
}
