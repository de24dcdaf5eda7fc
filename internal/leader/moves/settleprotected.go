package moves

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/retry"
)

// This file follows a move that creates, relocates or removes the secondary of a mirrored guest or COLO pair. Such a move
// begins with an intent, an entry in the ledger (the replicated cluster state). The leader then sends an order to the primary's
// host, and takes the outcome from the hosts' reports. Reports may disagree for a moment, so a doubtful observation counts only
// when it has lasted for a while (doubtHasLasted).

// settleProtected determines the outcome of an open intent for a mirrored guest or a COLO pair, and sends the order if
// necessary. The primary's host executes the move and takes part in every step, so its report of a failure is enough. Its
// report of success counts once the view shows that the secondary protects the guest.
func (x *Executor) settleProtected(m ft.Move, progress ft.MoveRun, pair ft.Pair) {
	executor := x.View.Host(x.ExecutingHost(m))
	if executor == nil {
		if x.executingHostLost(m, progress) || x.IsForgotten(x.ExecutingHost(m)) {
			x.proposeResult(m, ft.MoveFailed, retry.CodeHostDown, reasons.ExecutingHostGone.With(x.ExecutingHost(m)))
		}
		return
	}
	id := ft.OrderID(x.Run, m.ID, progress.Attempt)
	orderStatus := executor.Order(id)
	hasGuest := reported.RunsOn(executor, pair.Primary.UUID) || pair.Off != nil && reported.IsPrimary(executor.Guest(pair.Off.UUID))
	lacksOrder := orderStatus == nil && liveAndListed(executor)
	awaitsOrder := lacksOrder && hasGuest
	orderDone := orderStatus != nil && orderStatus.Phase == ft.OrderDone
	switch {
	case orderDone && x.isCarriedOut(m, pair):
		x.closeSuccessfulMove(m, orderStatus, ft.Reason{})
	case (orderStatus == nil || orderStatus.Phase.Ended()) && reported.WasDeleted(&x.State.Ledger, x.View, x.State.Ledger.FailoverRecord(m.Pair)):
		x.proposeResult(m, ft.MoveFailed, ft.RefusedNotHere, reasons.DeletedDuringMove.With(pair.Primary.Domain, executor.Host))
	case orderDone && m.To != "" && isUndone(executor.Guest(pair.Primary.UUID)):
		x.proposeResult(m, ft.MoveFailed, ft.RefusedBusy, reasons.NewReplicaDropped.With(pair.Primary.Domain))
	case orderDone:
		if x.doubtHasLasted(m) {
			x.closeSuccessfulMove(m, orderStatus, reasons.MoveResultNotVisible.With(executor.Host))
		}
		return
	case orderStatus != nil && orderStatus.Phase == ft.OrderFailed:
		x.failAttempt(m, progress, orderStatus.Code, whyFailed(orderStatus))
	case x.wasFailedOverMeanwhile(m):
		x.proposeResult(m, ft.MoveFailed, retry.CodeHostDown, reasons.FailedOverDuringMove.With(pair.Called(), executor.Host))
	case orderStatus != nil && (orderStatus.Phase == ft.OrderChecking || orderStatus.Phase == ft.OrderMigrating):
		x.abortOrderIfCancelled(m, executor, id)
		if executor.State == ft.StateDead && x.executingHostLost(m, progress) {
			x.proposeResult(m, ft.MoveFailed, retry.CodeHostDown, reasons.DiedDuringMove.With(executor.Host))
		}
		if executor.State == ft.StateDead {
			return
		}
	case executor.State == ft.StateDead:
		if x.executingHostLost(m, progress) {
			x.proposeResult(m, ft.MoveFailed, retry.CodeHostDown, reasons.DiedBeforeMove.With(executor.Host))
		}
		return
	case awaitsOrder && m.Auto && executor.Guest(pair.Primary.UUID).Pair == nil: // the order would protect the guest again
		if x.cannotArrive(executor, id) || x.reportedAfterOrder(executor, id) && x.doubtHasLasted(m) {
			x.proposeResult(m, ft.MoveFailed, ft.RefusedNotHere, reasons.MetadataLostDuringMove.With(pair.Primary.Domain))
		}
		return
	case awaitsOrder && !x.closeUnsentOrder(m, executor, id):
		x.sendOrder(m, progress, pair, id)
	case lacksOrder && !hasGuest && x.reportedAfterOrder(executor, id):
		if x.doubtHasLasted(m) {
			x.proposeResult(m, ft.MoveFailed, ft.RefusedNotHere, reasons.GoneDuringMove.With(pair.Primary.Domain, executor.Host))
		}
		return
	}
	delete(x.State.DoubtSince, m.ID)
}

// isUndone reports whether a guest's metadata list no replica at all, although its host reports the order as done. The
// protection has then been ended since, and may have begun again. The old order must not count as fulfilling a request of the
// new protection.
func isUndone(g *ft.Guest) bool {
	switch {
	case g == nil:
		return false
	case g.Pair == nil:
		return true
	}
	listed := reported.Instance{Guest: g}.Metadata().Listed()
	return g.Pair.State().Standalone() && len(listed) == 0
}

// executingHostWaitMax is the longest wait for an unreachable host that was executing a copy. The move keeps its slot during the
// wait.
const executingHostWaitMax = 10 * time.Minute

// executingHostLost reports whether the leader should stop waiting for the unreachable host that executes a move. The copy of a
// mirrored guest continues after a network outage or a restart of the agent. So the leader waits for as long as the copy had
// already taken, up to executingHostWaitMax.
func (x *Executor) executingHostLost(m ft.Move, progress ft.MoveRun) bool {
	if !x.doubtHasLasted(m) {
		return false
	}
	host, since := x.ExecutingHost(m), x.State.DoubtSince[m.ID]
	if reported.OrDead(x.View.Host(host), host).Off || x.IsForgotten(host) {
		return true
	}
	if x.wasFailedOverMeanwhile(m) || x.Run.Cancelled(m.ID) {
		return true
	}
	return !x.PairOfRun(m.Pair).Mechanism.Has(ft.DiskReplica) || x.Now.Sub(since) >= min(since.Sub(progress.Started), executingHostWaitMax)
}

// closeSuccessfulMove closes a successful move of a mirrored guest or COLO pair, and records for how long the move left the pair unprotected.
func (x *Executor) closeSuccessfulMove(m ft.Move, orderStatus *ft.OrderStatus, detail ft.Reason) {
	x.unprotectedMS = orderStatus.Unprotected.Milliseconds()
	code := ""
	if view := x.View.ProtectedPair(m.Pair); view != nil && (view.Protection.Uncompared || view.Protection.ReplicaOn(m.To).Why.Has(reasons.BeingCompared)) {
		code, detail = ft.CodeCaughtUp, reasons.BeingCompared.With(m.To)
	}
	x.proposeResult(m, ft.MoveDone, code, detail)
	x.unprotectedMS = 0
}

// isCarriedOut reports whether the view shows the result of an order: the new secondary protects, or the
// guest is no longer in a pair.
func (x *Executor) isCarriedOut(m ft.Move, pair ft.Pair) bool {
	if m.Kind == ft.KindUnprotect {
		h := x.View.Host(pair.Primary.Host)
		g := h.Guest(pair.Primary.UUID)
		return h.Known && (g == nil || g.Pair == nil)
	}
	current, view := x.PairNow(m.Pair), x.View.ProtectedPair(m.Pair)
	if current == nil || view == nil {
		return false
	}
	if !current.HasSecondaryOn(m.To) || current.HasSecondaryOn(m.From) {
		return false
	}
	if current.Off != nil {
		return x.IsCopiedOff(current, m.To)
	}
	// Replicas is set only for a guest with a replica set.
	if current.Replicas > 0 && !reported.Find(x.Instances(m.Pair), ft.Instance{Host: m.To, UUID: view.UUID}).StoredState().CanTakeOver() {
		return false // the guest's protection comes from another replica
	}
	// The primary's host reports that a COLO pair is protected before the secondary's host does, so wait for the latter.
	if current.Mechanism.Has(ft.LockStep) && view.Protection.State == ft.ProtectionProtected {
		return x.Assess(m.Pair).WithTargetOn(m.To) != nil
	}
	switch view.Protection.State {
	case ft.ProtectionProtected, ft.ProtectionDegraded:
		return true
	case ft.ProtectionUnknown, ft.ProtectionSeeding, ft.ProtectionMoving, ft.ProtectionUnprotected:
	}
	return view.Protection.Uncompared // the comparison needs no order, and delays no other move
}

// wasFailedOverMeanwhile reports whether the pair of a move has been failed over since the run began, according to
// the ledger.
func (x *Executor) wasFailedOverMeanwhile(m ft.Move) bool {
	f := x.State.Ledger.FailoverRecord(m.Pair).Failover
	if f == nil || f.Phase != ft.FailoverDone {
		return false
	}
	return f.From == x.ExecutingHost(m) && f.Ended.After(x.Run.Started)
}

// whyFailed returns the reason that a host reports for the failure of an order.
func whyFailed(order *ft.OrderStatus) ft.Reason {
	if order.Parts.Host != "" {
		return reasons.FailedOnHost.With(order.Parts.Host, ft.Verbatim(order.Parts.Problem))
	}
	return ft.Reported(order.Parts.ReasonCode, order.Detail)
}
