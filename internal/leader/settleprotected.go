package leader

import (
	"fmt"
	"time"

	"ftagent/internal/ft"
)

// This file follows a move that creates, relocates or removes the secondary of a mirrored guest or COLO pair. Such a move
// begins with an intent, an entry in the ledger (the replicated cluster state). The leader then sends an order to the primary's
// host, and takes the outcome from the hosts' reports. Reports may disagree for a moment, so a doubtful observation counts only
// when it has lasted for a while (doubtHasLasted).

// executingHost returns the host that executes a move of the running plan.
func (d *decision) executingHost(m ft.Move) ft.HostID { return d.run.ExecutingHost(m) }

// settleProtected determines the outcome of an open intent for a mirrored guest or a COLO pair, and sends the order if
// necessary. The primary's host executes the move and takes part in every step, so its report of a failure is enough. Its
// report of success counts once the view shows that the secondary protects the guest.
func (d *decision) settleProtected(m ft.Move, progress ft.MoveRun, pair ft.Pair) {
	executor := d.view.Host(d.executingHost(m))
	if executor == nil {
		if d.executingHostLost(m, progress) || d.isForgotten(d.executingHost(m)) {
			d.proposeResult(m, ft.MoveFailed, codeHostDown, fmt.Sprintf("%s, which was to execute the move, is gone", d.executingHost(m)))
		}
		return
	}
	id := ft.OrderID(d.run, m.ID, progress.Attempt)
	orderStatus := executor.Order(id)
	hasGuest := runsOn(executor, pair.Primary.UUID) || pair.Off != nil && isPrimary(executor.Guest(pair.Off.UUID))
	lacksOrder := orderStatus == nil && liveAndListed(executor)
	awaitsOrder := lacksOrder && hasGuest
	orderDone := orderStatus != nil && orderStatus.Phase == ft.OrderDone
	switch {
	case orderDone && d.isCarriedOut(m, pair):
		d.closeSuccessfulMove(m, orderStatus, "")
	case (orderStatus == nil || orderStatus.Phase.Ended()) && wasDeleted(&d.state.Ledger, d.view, d.state.Ledger.FailoverRecord(m.Pair)):
		d.proposeResult(m, ft.MoveFailed, ft.RefusedNotHere, fmt.Sprintf("%s was deleted on %s", pair.Primary.Domain, executor.Host))
	case orderDone && m.To != "" && isUndone(executor.Guest(pair.Primary.UUID)):
		d.proposeResult(m, ft.MoveFailed, ft.RefusedBusy, fmt.Sprintf("%s has dropped its new replica in the meantime", pair.Primary.Domain))
	case orderDone:
		if d.doubtHasLasted(m) {
			d.closeSuccessfulMove(m, orderStatus, fmt.Sprintf("%s reports success, but the result is no longer visible", executor.Host))
		}
		return
	case orderStatus != nil && orderStatus.Phase == ft.OrderFailed:
		d.failAttempt(m, progress, orderStatus.Code, orderStatus.Detail)
	case d.wasFailedOverMeanwhile(m):
		d.proposeResult(m, ft.MoveFailed, codeHostDown, fmt.Sprintf("%s was failed over from %s meanwhile", m.Pair, executor.Host))
	case orderStatus != nil && (orderStatus.Phase == ft.OrderChecking || orderStatus.Phase == ft.OrderMigrating):
		d.abortOrderIfCancelled(m, executor, id)
		if executor.State == ft.StateDead && d.executingHostLost(m, progress) {
			d.proposeResult(m, ft.MoveFailed, codeHostDown, fmt.Sprintf("%s, which was executing the move, died", executor.Host))
		}
		if executor.State == ft.StateDead {
			return
		}
	case executor.State == ft.StateDead:
		if d.executingHostLost(m, progress) {
			d.proposeResult(m, ft.MoveFailed, codeHostDown, fmt.Sprintf("%s, which was to execute the move, died", executor.Host))
		}
		return
	case awaitsOrder && m.Auto && executor.Guest(pair.Primary.UUID).Pair == nil: // the order would protect the guest again
		if d.cannotArrive(executor, id) || d.reportedAfterOrder(executor, id) && d.doubtHasLasted(m) {
			d.proposeResult(m, ft.MoveFailed, ft.RefusedNotHere, fmt.Sprintf("%s no longer has ftagent's metadata", pair.Primary.Domain))
		}
		return
	case awaitsOrder && !d.closeUnsentOrder(m, executor, id):
		d.sendOrder(m, progress, pair, id)
	case lacksOrder && !hasGuest && d.reportedAfterOrder(executor, id):
		if d.doubtHasLasted(m) {
			d.proposeResult(m, ft.MoveFailed, ft.RefusedNotHere, fmt.Sprintf("%s is no longer running on %s; it was moved or stopped in the meantime", pair.Primary.Domain, executor.Host))
		}
		return
	}
	delete(d.state.DoubtSince, m.ID)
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
	listed := reportedInstance{guest: g}.metadata().Listed()
	return g.Pair.State().Standalone() && len(listed) == 0
}

// executingHostWaitMax is the longest wait for an unreachable host that was executing a copy. The move keeps its slot during the
// wait.
const executingHostWaitMax = 10 * time.Minute

// executingHostLost reports whether the leader should stop waiting for the unreachable host that executes a move. The copy of a
// mirrored guest continues after a network outage or a restart of the agent. So the leader waits for as long as the copy had
// already taken, up to executingHostWaitMax.
func (d *decision) executingHostLost(m ft.Move, progress ft.MoveRun) bool {
	if !d.doubtHasLasted(m) {
		return false
	}
	host, since := d.executingHost(m), d.state.DoubtSince[m.ID]
	if orDead(d.view.Host(host), host).Off || d.isForgotten(host) {
		return true
	}
	if d.wasFailedOverMeanwhile(m) || d.run.Cancelled(m.ID) {
		return true
	}
	return !d.pairOfRun(m.Pair).Mechanism.Has(ft.DiskReplica) || d.now.Sub(since) >= min(since.Sub(progress.Started), executingHostWaitMax)
}

// closeSuccessfulMove closes a successful move of a mirrored guest or COLO pair, and records for how long the move left the pair unprotected.
func (d *decision) closeSuccessfulMove(m ft.Move, orderStatus *ft.OrderStatus, detail string) {
	d.unprotectedMS = orderStatus.Unprotected.Milliseconds()
	code := ""
	if view := d.view.ProtectedPair(m.Pair); view != nil && (view.Protection.Uncompared || view.Protection.ReplicaOn(m.To).Reason == ft.BeingCompared(m.To)) {
		code, detail = ft.CodeCaughtUp, ft.BeingCompared(m.To)
	}
	d.proposeResult(m, ft.MoveDone, code, detail)
	d.unprotectedMS = 0
}

// isCarriedOut reports whether the view shows the result of an order: the new secondary protects, or the
// guest is no longer in a pair.
func (d *decision) isCarriedOut(m ft.Move, pair ft.Pair) bool {
	if m.Kind == ft.KindUnprotect {
		h := d.view.Host(pair.Primary.Host)
		g := h.Guest(pair.Primary.UUID)
		return h.Known && (g == nil || g.Pair == nil)
	}
	current, view := d.pairNow(m.Pair), d.view.ProtectedPair(m.Pair)
	if current == nil || view == nil {
		return false
	}
	if !current.HasSecondaryOn(m.To) || current.HasSecondaryOn(m.From) {
		return false
	}
	if current.Off != nil {
		return d.isCopiedOff(current, m.To)
	}
	// Replicas is set only for a guest with a replica set.
	if current.Replicas > 0 && !findInstance(d.instances(m.Pair), ft.Instance{Host: m.To, UUID: view.UUID}).storedState().CanTakeOver() {
		return false // the guest's protection comes from another replica
	}
	// The primary's host reports that a COLO pair is protected before the secondary's host does, so wait for the latter.
	if current.Mechanism.Has(ft.LockStep) && view.Protection.State == ft.ProtectionProtected {
		return d.assess(m.Pair).withTargetOn(m.To) != nil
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
func (d *decision) wasFailedOverMeanwhile(m ft.Move) bool {
	f := d.state.Ledger.FailoverRecord(m.Pair).Failover
	if f == nil || f.Phase != ft.FailoverDone {
		return false
	}
	return f.From == d.executingHost(m) && f.Ended.After(d.run.Started)
}
