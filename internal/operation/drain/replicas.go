package drain

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/plans"
)

// This file has the stage that moves the replicas and the members of groups, with a plan.

// plansMax is the maximum number of plans that a drain requests, if the cluster keeps changing and makes each plan stale.
const plansMax = 3

// Request returns the request for a plan that moves the replicas away from a host or a fault domain.
func Request(s ft.Snapshot, target string) wire.PlanRequest {
	request := wire.PlanRequest{Drain: []string{target}, DrainOnly: true}
	if s.Policy.Approach == ft.ApproachSwap || s.Policy.Approach == ft.ApproachMove { // These do not support draining.
		request.Approach = new(ft.ApproachAuto)
	}
	return request
}

func (d *Drainer) moveReplicas(ctx context.Context, l Leader, r *operation.Run) error {
	if d.waitsForRunningPlan(ctx, l, r) { // A plan that was made now would never run.
		d.confirmed = nil
		if d.detach {
			r.ShowDetached(operation.RunningPlan(r.Status))
			return nil
		}
		return cmp.Or(d.awaitRunningPlan(ctx, l, r), operation.Again(errors.New("another plan was running"), operation.NoLimit))
	}
	snapshot, err := l.Snapshot(ctx)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(snapshot.Hosts, func(h ft.Host) bool { return slices.Contains(d.Hosts, h.Name) && !h.Draining }) {
		return exit.New(exit.Failed, "the drain has ended, because "+d.Target+" was reopened", "")
	}
	plan, err := d.nextPlan(ctx, l, r, snapshot)
	if err == nil && len(plan.Moves) > 0 {
		err = plans.Start(ctx, l, r, plan.ID)
	}
	switch {
	case isDelay(err):
		return d.afterRefusal(ctx, l, r, err)
	case err != nil:
		return err
	case len(plan.Moves) == 0 && !d.hasShownRun: // Machine-readable output always contains a run.
		run := ft.Run{Plan: plan, By: r.By, Pairs: []ft.Pair{}, Moves: []ft.MoveRun{}, Outcome: ft.RunDone}
		r.ShowResult(wire.RunView{Run: run, Orders: []ft.OrderStatus{}}, "")
	case len(plan.Moves) == 0:
	case d.detach:
		r.ShowDetached(plan.ID)
	default:
		err = watch(ctx, l, r, plan.ID)
	}
	if d.detach {
		return nil
	}
	r.Log(wire.Remark{Kind: wire.RemarkDrains}) // What remains is shown even if a move has failed.
	return cmp.Or(err, d.checkRemaining(plan, snapshot))
}

// waitsForRunningPlan reports whether a plan is running for which the drain waits. A drain that only moves replicas leaves them to the
// leader instead, unless that plan is already draining its hosts.
func (d *Drainer) waitsForRunningPlan(ctx context.Context, l Leader, r *operation.Run) bool {
	plan := operation.RunningPlan(r.Status)
	resumesWatch := d.isResumed && !d.detach
	if plan == "" || d.Primaries || resumesWatch {
		return plan != ""
	}
	view, _ := l.Run(ctx, plan) // After an error, the plan has ended.
	return len(view.Run.Drain) > 0 && view.Run.Cancel == nil && slices.ContainsFunc(view.Run.Plan.Moves, d.leavesHosts)
}

func (d *Drainer) leavesHosts(m ft.Move) bool { return slices.Contains(d.Hosts, m.From) }

// awaitRunningPlan waits for a plan that the drain has not started. A plan that empties its hosts counts as its own work.
func (d *Drainer) awaitRunningPlan(ctx context.Context, l Leader, r *operation.Run) error {
	if plan := plans.RunningFor(ctx, l, &r.State, d.leavesHosts); plan != "" {
		d.hasShownRun = true
		return watchOther(ctx, l, r, plan)
	}
	return plans.AwaitOther(ctx, l, r, operation.RunningPlan(r.Status))
}

// watchOther watches a plan that the leader or an earlier run has started. Its failed moves are planned again, so it returns an error
// only if an operator has cancelled the plan or the drain.
func watchOther(ctx context.Context, l Leader, r *operation.Run, plan string) error {
	err := watch(ctx, l, r, plan)
	if _, isCancelled := errors.AsType[*plans.CancelledError](err); isCancelled || errors.Is(err, operation.ErrStopped) {
		return err
	}
	return ctx.Err()
}

// watch follows a plan of the drain, and records its result.
func watch(ctx context.Context, l Leader, r *operation.Run, plan string) error {
	var last ft.Run
	isRecorded := map[string]bool{}
	err := plans.WatchEach(ctx, l, r, plan, func(run ft.Run) {
		last = run
		for i, m := range run.Plan.Moves {
			if m.Unpaired && !isRecorded[m.Pair] && run.Moves[i].Phase == ft.MoveDone {
				isRecorded[m.Pair] = true
				r.Record(migratedGuest(r.Status, m), fmt.Sprintf("%s is on %s", m.Domain, m.To))
			}
		}
	})
	r.Record(operation.Guest{}, fmt.Sprintf("plan %s: %s", cmp.Or(last.Plan.ID, plan), plans.Tally(last)))
	return err
}

func migratedGuest(s overview.Status, m ft.Move) operation.Guest {
	for i := range s.Guests {
		if g := &s.Guests[i]; g.Name == m.Domain && (g.Host == m.From || g.Host == m.To) {
			return operation.Guest{UUID: g.UUID, Name: g.Name, Pair: g.Pair}
		}
	}
	return operation.Guest{}
}

// nextPlan returns the plan that the operator has confirmed. Otherwise it returns a new one, and shows what is new about it.
func (d *Drainer) nextPlan(ctx context.Context, l Leader, r *operation.Run, snapshot ft.Snapshot) (plan ft.Plan, err error) {
	if d.confirmed != nil {
		d.shownProblems = d.confirmed.Unresolved
		return *d.confirmed, nil
	}
	if plan, err = plans.Propose(ctx, l, &r.State, Request(snapshot, d.Target)); err != nil {
		return plan, err
	}
	shown := plan
	if slices.EqualFunc(plan.Unresolved, d.shownProblems, func(a, b ft.Problem) bool { return a.Pair == b.Pair && a.Code == b.Code }) {
		shown.Unresolved = nil
	}
	d.shownProblems = plan.Unresolved
	if len(shown.Moves)+len(shown.Unresolved)+len(shown.Staying) == 0 {
		return plan, nil
	}
	plans.Announce(ctx, l, r.Status, r.Log, shown)
	if len(plan.Moves) == 0 {
		return plan, nil
	}
	return plan, operation.ErrorIfPaused(operation.PauseOf(r.Status))
}

// isDelay reports whether the leader could make the moves later, although it has refused a plan with this error.
func isDelay(err error) bool { return operation.IsRefused(err) || exit.Is(err, exit.Refused) }

// afterRefusal has the stage repeated if the leader may accept another plan. Otherwise it returns the error of a postponed drain.
func (d *Drainer) afterRefusal(ctx context.Context, l Leader, r *operation.Run, err error) error {
	_ = r.Refresh(ctx) // With the old status, the drain is postponed.
	isStale := ft.CauseOf(err) == ft.CauseStalePlan
	if isStale {
		d.confirmed = nil
		d.stalePlans++
	}
	switch {
	case isStale && d.stalePlans < plansMax:
		r.Say("the cluster has changed in the meantime; creating a new plan")
		return operation.Again(err, operation.NoLimit)
	case d.waitsForRunningPlan(ctx, l, r):
		return operation.Again(err, operation.NoLimit)
	}
	message := fmt.Sprintf("%s accepts no new replicas, but its existing replicas have not moved yet; %v", d.Target, err)
	refusal := exit.New(exit.Refused, message, "they will move as soon as possible, and ftctl status shows when; to undo the drain, run ftctl drain --abort "+d.Target)
	refusal.CoversRequest = true // The manual documents this exit code for a drain that has only closed its hosts.
	hasPlanEnded := ft.CauseOf(err) == ft.CauseInPlan && operation.RunningPlan(r.Status) == ""
	if hasPlanEnded || operation.IsUnsettled(err) {
		return operation.Again(&postponedError{refusal, err}, operation.SettleTimeout)
	}
	return &postponedError{refusal, err}
}

// postponedError is the error of a drain that has closed its hosts, but whose plan the leader has refused for now.
type postponedError struct {
	error
	leaderErr error
}

func (p *postponedError) Unwrap() []error { return []error{p.error, p.leaderErr} }
