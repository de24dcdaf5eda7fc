package move

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/plans"
)

// DeletesReplicas is the harm of a goal that cannot know beforehand which replicas it will move. A replica moves by creating a new
// one and deleting the old one.
const DeletesReplicas = "delete the old images of the replicas that it moves"

// DeletesReplica returns the harm of a move that deletes a guest's replica. That is DeletesReplicas if the operator has confirmed it.
func DeletesReplica(s *operation.State, guest string, host ft.HostID) string {
	if slices.Contains(s.Saved.Confirmed, DeletesReplicas) {
		return DeletesReplicas
	}
	return fmt.Sprintf("delete the replica of %s on %s", guest, host)
}

// relocation returns the step that moves a guest's replica to the destination of its route, unless the replica is there. If isNext is
// true, it also looks for a plan that is doing so.
func (move *Move) relocation(ctx context.Context, l Leader, s *operation.State, p overview.PairStatus, isNext bool) []operation.Step {
	step := operation.Step{Name: fmt.Sprintf("the copy of %s to %s", move.Route.Guest, move.To)}
	if !operation.SharesDisks(p) {
		step.Harms = []string{DeletesReplica(s, move.Route.Guest, move.Leaves)}
	}
	running := ""
	if isNext && !move.hasWatchedCopy {
		running = plans.RunningFor(ctx, l, s, func(m ft.Move) bool { return m.Pair == p.Name && m.To == move.To })
	}
	switch {
	case running != "":
		step.Kind = operation.UnderWay
		step.Do = func(ctx context.Context, r *operation.Run) error { return move.watchCopy(ctx, l, r, running) }
	case hasReplicaOn(&p, move.To):
		return nil
	default:
		step.Do = func(ctx context.Context, r *operation.Run) error { return move.copyReplica(ctx, l, r, p) }
	}
	return []operation.Step{step}
}

func hasReplicaOn(p *overview.PairStatus, host ft.HostID) bool {
	return p != nil && slices.Contains(p.SecondaryHosts(), host)
}

// copyReplica starts the plan that moves the replica, and watches it.
func (move *Move) copyReplica(ctx context.Context, l Leader, r *operation.Run, p overview.PairStatus) error {
	if p.MovablePrimary() == nil || len(p.Secondaries) == 0 {
		return move.notYetThere()
	}
	plan, err := plans.Propose(ctx, l, &r.State, wire.PlanRequest{Relocate: &wire.Relocation{Pair: p.Name, Host: move.To}})
	switch {
	case err != nil:
	case len(plan.Moves) == 0: // The replica is there, but the status does not show it yet.
		return move.notYetThere()
	case plan.Moves[0].From != "" && !operation.SharesDisks(p):
		err = operation.CheckConfirmed([]string{DeletesReplica(&r.State, move.Route.Guest, plan.Moves[0].From)}, r.Saved.Confirmed)
	}
	if err == nil {
		err = plans.Start(ctx, l, r, plan.ID)
	}
	if err != nil {
		return plans.Retry(ctx, l, r, err)
	}
	return move.watchCopy(ctx, l, r, plan.ID)
}

// watchCopy follows the plan that moves the replica, until the status shows the replica in its new place.
func (move *Move) watchCopy(ctx context.Context, l Leader, r *operation.Run, plan string) error {
	move.hasWatchedCopy = true
	r.IfInterrupted(move.midway(operation.GuestOf(r.Status, move.Pair).Host, fmt.Sprintf("stopped watching; plan %s continues", plan)))
	warn := sync.OnceFunc(func() {
		r.Done(operation.Guest{}, fmt.Sprintf("the copy of %s is not aborted, because plan %s also works for other guests", move.Route.Guest, plan))
		_ = r.Save(ctx) // The response to the cancellation shows what is saved. The end of the task stores it again.
	})
	// The leader adds the replicas of other guests to a running plan, which can only be cancelled as a whole.
	v, err := plans.FollowPart(ctx, l, r, plan, func(run ft.Run) ft.Run {
		own := plans.PartOf(run, slices.IndexFunc(run.Plan.Moves, func(m ft.Move) bool { return m.Pair == move.Pair }))
		isAborted := r.Cancel != nil && r.Cancel.Abort
		if isAborted && own.Outcome == ft.RunRunning && hasWorkForOthers(run, move.Pair) {
			warn()
		}
		return own
	})
	if err != nil {
		return err
	}
	if result := v.Run.Moves[0]; result.Phase != ft.MoveDone {
		return exit.New(exit.Failed, fmt.Sprintf("%s did not get a replica on %s; %s", move.Route.Guest, move.To, result.Detail), "")
	}
	r.Record(operation.Guest{}, fmt.Sprintf("%s has a replica on %s", move.Route.Guest, move.To))
	_, err = r.Await(ctx, operation.SettleTimeout, func() bool { return hasReplicaOn(operation.PairOf(r.Status, move.Pair), move.To) })
	return err
}

// hasWorkForOthers reports whether a run has an unfinished move for another pair that is not cancelled.
func hasWorkForOthers(run ft.Run, pair string) bool {
	for i, m := range run.Plan.Moves {
		if m.Pair != pair && !run.Moves[i].Phase.Ended() && !run.Cancelled(m.ID) {
			return true
		}
	}
	return false
}
