package rebalance

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/move"
	"ftagent/internal/operation/plans"
)

// This file has the step that executes the plan.

// stepsOfPlan returns the step that starts the plan or watches its run, unless that is over. The step names no guests, because it
// must watch the run to its end even after it has released all of them.
func (g *Rebalance) stepsOfPlan(ctx context.Context, l Leader, s *operation.State) ([]operation.Step, error) {
	if errors.Is(g.planErr, operation.ErrStopped) {
		return nil, g.planErr
	}
	if g.PlanID == "" || g.isPlanOver {
		return nil, nil
	}
	step := operation.Step{Name: "the execution of plan " + g.PlanID, OnFailure: g.continueAfterFailedMoves}
	own, isLatest, err := g.findRun(ctx, l)
	switch {
	case err != nil:
		return nil, err
	case own != nil && s.Phase == operation.Running:
		step.Kind = operation.UnderWay
		step.Do = func(ctx context.Context, r *operation.Run) error {
			if !isLatest {
				return g.reportSummary(r, *own)
			}
			return g.watch(ctx, l, r, own.Plan)
		}
		return []operation.Step{step}, nil
	case g.plan.ID == "":
		if g.plan, err = l.Plan(ctx, g.PlanID); err != nil {
			return nil, err
		}
	}
	for _, m := range plans.Deletions(s.Status, g.plan) {
		step.Harms = append(step.Harms, move.DeletesReplica(s, m.Domain, m.From))
	}
	step.Do = func(ctx context.Context, r *operation.Run) error {
		if err := plans.Start(ctx, l, r, g.PlanID); err != nil {
			return err
		}
		return g.watch(ctx, l, r, g.PlanID)
	}
	return []operation.Step{step}, nil
}

// findRun returns the run of the goal's plan, or the last one with which the leader has continued it. It returns nil if the plan has
// not started. isLatest is false if another plan has started since then.
func (g *Rebalance) findRun(ctx context.Context, l Leader) (own *ft.RunSummary, isLatest bool, _ error) {
	list, err := l.Plans(ctx)
	if err != nil || list.Run == nil {
		return nil, false, err
	}
	for _, run := range append(slices.Clone(list.History), *list.Run) {
		switch {
		case run.Name == g.LastRun:
			own = nil
		case run.Plan == g.PlanID, own != nil && run.Follows == own.Name:
			own = &run
		}
	}
	return own, own != nil && own.Name == list.Run.Name, nil
}

// watch follows a run to its end, unless the goal is detached.
func (g *Rebalance) watch(ctx context.Context, l Leader, r *operation.Run, plan string) error {
	if g.Detach {
		r.ShowDetached(plan)
		g.endWith(r, "plan "+plan+" has started")
		return nil
	}
	results := newResults(g)
	err := plans.WatchEach(ctx, l, r, plan, func(run ft.Run) { results.record(ctx, r, run) })
	g.isPlanOver = err == nil || r.Cancel != nil
	if err != nil && r.Cancel != nil && !results.areAllDone { // A cancellation during the last move prevents nothing.
		g.planErr = operation.ErrStopped
	}
	return err
}

// reportSummary ends the step for a run of which the leader has kept only the summary.
func (g *Rebalance) reportSummary(r *operation.Run, run ft.RunSummary) error {
	if run.Outcome != ft.RunDone {
		why := fmt.Sprintf("plan %s: %d of %s not completed", run.Plan, run.Moves-run.Done, phrase.Count(run.Moves, "move"))
		return exit.New(exit.Failed, why, "run ftctl rebalance to plan the remaining moves")
	}
	r.ShowResult(run, "plan "+run.Plan+" is done")
	g.endWith(r, "plan "+run.Plan+" is done")
	return nil
}

// endWith ends the step, and makes a line the result for each guest that has none.
func (g *Rebalance) endWith(r *operation.Run, line string) {
	g.isPlanOver = true
	for _, guest := range g.Guests {
		if r.Result(guest) == nil {
			r.Record(guest, guest.Name+": "+line)
		}
	}
}

// continueAfterFailedMoves lets the switchovers follow a plan in which moves have failed. A move that fails each time would otherwise
// keep other guests outside their allowed hosts for good.
func (g *Rebalance) continueAfterFailedMoves(r *operation.Run, err error) error {
	if _, haveMovesFailed := errors.AsType[*plans.FailedMovesError](err); !haveMovesFailed {
		return err
	}
	g.isPlanOver, g.planErr = true, err
	pairs := r.Status.PairsByName()
	g.mover.Moves = slices.DeleteFunc(g.mover.Moves, func(m *move.Move) bool {
		p := pairs[m.Pair]
		return p == nil || !slices.Contains(p.SecondaryHosts(), m.To)
	})
	return nil
}

// cancelPlan cancels the goal's run, if it has one.
func (g *Rebalance) cancelPlan(ctx context.Context, l Leader, r *operation.Run) error {
	own, isLatest, err := g.findRun(ctx, l)
	if !isLatest {
		return err
	}
	_, err = l.Operate(ctx, wire.Operation{Do: ledger.EntryCancel, Target: own.Plan, Abort: r.Cancel.Abort, By: r.By, Reason: r.Reason})
	return err
}
