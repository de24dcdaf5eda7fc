// Package plans has the parts of steps that start a plan and follow it. A plan is a list of moves that the leader computes and
// executes. Its execution is called a run, and only one plan runs at a time.
package plans

import (
	"cmp"
	"context"
	"fmt"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// Leader is the part of the leader that deals with plans.
type Leader interface {
	Propose(ctx context.Context, r wire.PlanRequest) (ft.Plan, error)
	Apply(ctx context.Context, id string, r wire.ApplyRequest) error
	Run(ctx context.Context, id string) (wire.RunView, error)
	Plans(ctx context.Context) (wire.PlanList, error)
	// Status is needed only for the summary of a plan that moves other guests than mirrored ones.
	Status(ctx context.Context) (overview.Status, error)
}

// Propose asks the leader for a plan. It has the step repeated while hosts have just joined or left.
func Propose(ctx context.Context, l Leader, s *operation.State, request wire.PlanRequest) (ft.Plan, error) {
	request.By = s.By
	plan, err := l.Propose(ctx, request)
	return plan, operation.AgainIf(operation.IsUnsettled, err, operation.SettleTimeout)
}

// Draft is like Propose, but the leader does not store the plan.
func Draft(ctx context.Context, l Leader, s *operation.State, request wire.PlanRequest) (ft.Plan, error) {
	return Propose(api.DryRun(ctx), l, s, request)
}

// Start starts a plan. If the leader is restoring replicas in a plan of its own, which can begin at any moment and must not make a
// script fail, it waits for that first.
func Start(ctx context.Context, l Leader, r *operation.Run, plan string) error {
	err := l.Apply(ctx, plan, wire.ApplyRequest{By: r.By})
	if err != nil && operation.IsTransient(err) {
		return exit.New(exit.Unavailable, fmt.Sprintf("plan %s may have started: %v", plan, err), "check with ftctl plan show")
	}
	other := blockingRepairs(ctx, l, err)
	if other == "" || operation.PauseOf(r.Status) != nil {
		return err
	}
	return cmp.Or(AwaitOther(ctx, l, r, other), operation.Again(err, operation.NoLimit))
}

// AwaitOther says which plan the operation is waiting for, and waits for its end.
func AwaitOther(ctx context.Context, l Leader, r *operation.Run, plan string) error {
	line := "waiting for plan " + plan
	if view, err := l.Run(ctx, plan); err == nil && view.Run.Replenishes() {
		line += ", in which the leader is restoring protection; run ftctl cancel to stop it"
	}
	r.Say("%s", line)
	return AwaitEnd(ctx, l, r, plan)
}

// CheckStart returns the error with which Start would be refused now.
func CheckStart(ctx context.Context, l Leader, plan string) error {
	if err := l.Apply(api.DryRun(ctx), plan, wire.ApplyRequest{}); blockingRepairs(ctx, l, err) == "" {
		return err
	}
	return nil
}

// blockingRepairs returns the ID of the plan in which the leader is restoring replicas, if that plan is the cause of a refusal.
func blockingRepairs(ctx context.Context, l Leader, refusal error) string {
	if ft.CauseOf(refusal) != ft.CauseInPlan {
		return ""
	}
	if other, err := l.Run(ctx, operation.CurrentRun); err == nil && other.Run.Replenishes() {
		return other.Run.Plan.ID
	}
	return ""
}

// Retry has a step repeated if the leader has refused it for a reason that ends without help. If the running plan is that reason, for
// example because it is still syncing the guest's replica, Retry first watches that plan to its end. It returns other errors unchanged.
func Retry(ctx context.Context, l Leader, r *operation.Run, err error) error {
	switch {
	case !operation.IsWaitedFor(err):
		return err
	case operation.IsUnsettled(err):
		return operation.Again(err, operation.SettleTimeout)
	case ft.CauseOf(err) == ft.CauseInPlan && r.Refresh(ctx) == nil:
		if id := operation.RunningPlan(r.Status); id != "" && operation.PauseOf(r.Status) == nil {
			_ = follower{Leader: l, run: r, wait: r.Await}.watch(ctx, id) // The next attempt shows whether the plan still blocks the step.
		}
	}
	// The leader needs one or two reports from a host whose guest or replica has just changed.
	return operation.Again(err, operation.PairChangeTimeout)
}

// RunningFor returns the ID of the running plan if it has an unfinished move that is meant. Otherwise it returns an empty string.
func RunningFor(ctx context.Context, l Leader, s *operation.State, isMeant func(ft.Move) bool) string {
	id := operation.RunningPlan(s.Status)
	if id == "" {
		return ""
	}
	view, _ := l.Run(ctx, id) // After an error, the plan has ended.
	for i, m := range view.Run.Plan.Moves {
		if isMeant(m) && !view.Run.Moves[i].Phase.Ended() {
			return id
		}
	}
	return ""
}
