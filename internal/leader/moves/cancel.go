package moves

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/retry"
	"ftagent/internal/leader/round"
)

// This file applies an operator's ftctl cancel to the running plan (d.run). A move begins with an intent, which is committed to
// the cluster state, and then the leader sends an order to the move's source host. A move that is still waiting is skipped. A
// move with an intent is closed if its order was never sent. If the order is running, the move continues unless the operator
// has used --abort-running.

// skipCancelledMoves ends the waiting moves. It does not depend on the view, because an operator's command takes
// effect at once.
func (x *Executor) skipCancelledMoves() {
	for i := range x.Run.Moves {
		if progress := x.Run.Moves[i]; progress.Phase == ft.MoveWaiting && x.Run.Cancelled(progress.Move) {
			x.proposeResult(x.Run.Plan.Moves[i], ft.MoveSkipped, retry.CodeCancelled, round.CancellationText(x.Run.Cancel))
		}
	}
}

// cannotArrive reports whether the order with the given ID, which the source host has not received, is certain never to reach
// it. This requires that this leader has not sent the order, and that the source has seen this leader's term, so that it would
// refuse a delayed order from an earlier leader.
func (x *Executor) cannotArrive(source *ft.HostView, id string) bool {
	_, sent := x.State.SentAt[id]
	return !sent && source.HighestTerm >= x.View.Leadership.Term
}

// closeUnsentOrder closes the intent of a cancelled move if its order can never arrive, and reports whether it did.
func (x *Executor) closeUnsentOrder(m ft.Move, source *ft.HostView, id string) bool {
	if !x.Run.Cancelled(m.ID) || !x.cannotArrive(source, id) {
		return false
	}
	x.proposeResult(m, ft.MoveFailed, retry.CodeCancelled, reasons.CancelledBeforeOrder.With(round.CancellationText(x.Run.Cancel)))
	return true
}

// abortOrderIfCancelled asks the source to abort a running order if the operator has cancelled the plan with --abort-running. It repeats the
// request until the order has ended. The move's outcome is then determined from the reports, as usual.
func (x *Executor) abortOrderIfCancelled(m ft.Move, source *ft.HostView, id string) {
	if !x.Run.Cancelled(m.ID) || !x.Run.Cancel.Abort {
		return
	}
	if source.State != ft.StateAlive {
		return
	}
	if orderStatus := source.Order(id); orderStatus == nil || orderStatus.Phase.Ended() {
		return
	}
	if at, ok := x.State.Aborted[id]; ok && x.Now.Sub(at) < leader.ResendInterval {
		return
	}
	x.State.Aborted[id] = x.Now
	x.Request(leader.Action{Abort: &leader.Abort{
		Source: x.ExecutingHost(m), Order: wire.OrderAbort{ID: id, Term: x.View.Leadership.Term, Leader: x.View.Leadership.Leader},
	}})
}
