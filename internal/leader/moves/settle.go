package moves

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/retry"
)

// This file follows the moves of the running plan that have begun. A move begins with an intent, an entry in the ledger (the
// replicated cluster state). The leader then sends an order to the host that executes the move. The answer to an order can be
// lost, so the outcome is always taken from the hosts' reports. PLANS.md describes this under "The course of a move". Here,
// "switchover" is the moment of a live migration at which the guest changes hosts.

// settleMove determines the outcome of a move with an open intent, and sends the move's order if its host does not have it yet.
// It passes mirrored guests and COLO pairs to settleProtected, and handles live migrations itself. For those, the source's
// statement that the order has ended counts only if the guest lists of both hosts agree with it.
func (x *Executor) settleMove(m ft.Move, progress ft.MoveRun) {
	source, dest := x.View.Host(m.From), x.View.Host(m.To)
	pair := x.PairOfRun(m.Pair)
	switch {
	case pair == nil:
		return
	case pair.Mechanism.IsMirroredOrCOLO() && pair.Primary != nil:
		x.settleProtected(m, progress, *pair)
		return
	case len(pair.Secondaries) == 0:
		return
	}
	sourceIsUnknown := source == nil
	if source == nil || dest == nil {
		if !x.doubtHasLasted(m) && !x.bothHostsForgotten(source, dest, m) {
			return // the membership of this leader is not complete yet
		}
		// A host that no current member knows died before the others started.
		source, dest = reported.OrDead(source, m.From), reported.OrDead(dest, m.To)
	}
	uuid := pair.FirstSecondary().UUID
	id := ft.OrderID(x.Run, m.ID, progress.Attempt)
	orderStatus := source.Order(id)
	reports := migrationReports{source: source, dest: dest, uuid: uuid, order: orderStatus}
	atDest := reported.RunsOn(dest, uuid)
	sourceDead, destDead := source.State == ft.StateDead, dest.State == ft.StateDead
	reportedSinceOrder := source.Known && x.reportedAfterOrder(source, id)

	switch {
	case reports.onBothHosts(): // in transit, or a conflict, for which the view raises an alarm
	case atDest && (reports.orderEnded() || reportedSinceOrder):
		x.proposeResult(m, ft.MoveDone, "", ft.Reason{})
	case atDest && sourceDead:
		x.proposeResult(m, ft.MoveDone, "", reasons.DiedAfterSwitchover.With(m.From))
	case reports.sourceSawItLeave() && destDead:
		x.proposeResult(m, ft.MoveDone, "", reasons.DiedAfterSwitchover.With(m.To))
	case reports.sourceSawItLeave() && reports.destCannotList(): // libvirt may stay unresponsive for long, and other plans must not wait for it
		x.proposeResult(m, ft.MoveDone, "", reasons.LeftForSilentLibvirt.With(m.From, m.To))
	case reports.failedAndStayed():
		x.failAttempt(m, progress, orderStatus.Code, ft.Verbatim(orderStatus.Detail))
	case reports.lostWithSource() && (sourceIsUnknown || x.longDead(source, dest)):
		x.proposeResult(m, ft.MoveFailed, retry.CodeHostDown, reasons.DiedBeforeSwitchover.With(m.From))
	case x.bothHostsForgotten(source, dest, m):
		x.proposeResult(m, ft.MoveFailed, retry.CodeForgotten, reasons.MoveHostsForgotten.With(m.From, m.To))
	case reports.undecidedAtSource() && destDead && x.IsForgotten(m.To):
		x.proposeResult(m, ft.MoveFailed, retry.CodeForgotten, reasons.DestinationForgotten.With(m.From, m.To))
	case reports.orderIs(ft.OrderChecking), reports.orderIs(ft.OrderMigrating):
		x.abortOrderIfCancelled(m, source, id)
	case reports.orderIs(ft.OrderFailed) && reports.goneFromSource() && reports.absentFromDest():
		// An administrator has moved the guest to a third host, or stopped it.
		x.proposeResult(m, ft.MoveFailed, orderStatus.Code, ft.Verbatim(orderStatus.Detail))
	case reports.awaitsOrder() && !x.closeUnsentOrder(m, source, id):
		x.sendOrder(m, progress, *pair, id)
	case liveAndListed(source) && (destDead || reports.absentFromLiveDest()):
		x.settleMissingGuest(m, orderStatus, reported.UsesMemoryOn(source, uuid), destDead)
		return
	}
	delete(x.State.DoubtSince, m.ID)
}

// settleMissingGuest closes an intent if the source is not executing it, and the guest is not known to be at the destination.
// There are three cases: the move succeeded and was undone since; it never began and the guest was moved or stopped by hand; or
// the guest left for a host that is dead now. The first case also appears for an instant in every migration, so the observation
// must last for LostTimeout.
func (x *Executor) settleMissingGuest(m ft.Move, orderStatus *ft.OrderStatus, atSource, destDead bool) {
	orderSucceeded := orderStatus != nil && orderStatus.Phase == ft.OrderDone
	// libvirt releases a guest from its source only when it runs at its destination.
	leftForDeadHost := destDead && orderStatus != nil && orderStatus.Phase == ft.OrderUnknown
	hasLeft := !atSource && leftForDeadHost
	neverMigrated := orderStatus == nil || destDead && orderStatus.Phase == ft.OrderFailed
	neverBegan := !atSource && neverMigrated
	switch {
	case !orderSucceeded && !hasLeft && !neverBegan:
		delete(x.State.DoubtSince, m.ID)
	case !x.doubtHasLasted(m):
	case hasLeft:
		x.proposeResult(m, ft.MoveDone, "", reasons.LeftForDeadHost.With(m.From, m.To))
	case orderSucceeded:
		x.proposeResult(m, ft.MoveDone, "", reasons.GoneFromDestination.With(m.To))
	default:
		x.proposeResult(m, ft.MoveFailed, ft.RefusedNotHere, reasons.GoneFromBothMoveHosts.With(m.Domain, m.From, m.To))
	}
}

// longDead reports whether the destination has reported at least deadTimeout after the source was lost, when no migration can
// begin any more. It is not enough that membership considers the source dead. If only this leader is cut off from the source,
// the source continues, and the guest appears at the destination a moment later.
func (x *Executor) longDead(source, dest *ft.HostView) bool {
	lost, ok := x.State.LostSince[source.Host]
	return ok && x.Now.Add(-dest.Age).Sub(lost) >= deadTimeout
}

// reportedAfterOrder reports whether the host's report is newer than the time at which this leader last sent the order. If this leader
// has not sent it, any report qualifies, because all reports in a view were made to this leader.
func (x *Executor) reportedAfterOrder(h *ft.HostView, id string) bool {
	sent, ok := x.State.SentAt[id]
	return !ok || x.Now.Add(-h.Age).After(sent)
}

// sendOrder sends the order of a committed intent, or sends it again. An intent of an earlier leader is
// taken over first, so that the order has this leader's term.
func (x *Executor) sendOrder(m ft.Move, progress ft.MoveRun, pair ft.Pair, id string) {
	term := x.View.Leadership.Term
	if progress.Term != term {
		x.ProposeForRun(ledger.Entry{Kind: ledger.EntryIntent, Move: m.ID, Attempt: progress.Attempt})
		return
	}
	if sent, ok := x.State.SentAt[id]; ok && x.Now.Sub(sent) < leader.ResendInterval {
		return
	}
	if current := x.PairNow(m.Pair); current != nil && current.Primary != nil && !pair.Mechanism.IsMirroredOrCOLO() {
		pair.Primary = current.Primary // for a mirrored or COLO pair, the primary also says where the order is sent
	}
	level, keys := pair.Level(x.View.Snapshot.Policy), pair.Keys(x.View.Snapshot.Policy)
	if now := x.PairNow(m.Pair); now != nil && now.Replicas > 0 { // for a guest with several replicas, their number may have changed since the plan
		pair.Replicas = now.Replicas
		level, keys = Separation(x.View, now, m)
	}
	x.State.SentAt[id] = x.Now
	x.Request(leader.Action{Order: &ft.Order{
		ID: id, Term: term, Leader: x.View.Leadership.Leader, Move: m.Bare(), Pair: pair,
		Level: level, Keys: keys, Relay: m.Kind == ft.KindRelay,
		Restart: m.Restart, Strict: pair.Strict, Reserve: x.View.Snapshot.Policy.ReservePolicy(),
		KeepEarlier: x.mustKeepEarlier(m),
	}})
}

// doubtHasLasted reports whether a suspicious observation about a move has lasted for LostTimeout. The first call for the move starts the
// timer in State.DoubtSince.
func (x *Executor) doubtHasLasted(m ft.Move) bool {
	since, ok := x.State.DoubtSince[m.ID]
	if !ok {
		since = x.Now
		x.State.DoubtSince[m.ID] = since
	}
	return x.Now.Sub(since) >= leader.LostTimeout
}

// bothHostsForgotten reports whether an operator has declared both hosts of a move gone for good, so that nobody
// can tell its outcome.
func (x *Executor) bothHostsForgotten(source, dest *ft.HostView, m ft.Move) bool {
	gone := func(h *ft.HostView) bool { return h == nil || h.State == ft.StateDead }
	bothDead := gone(source) && gone(dest)
	return bothDead && x.IsForgotten(m.From) && x.IsForgotten(m.To)
}

// deadTimeout is how long after the loss of a source its order may still begin. It is longer than all
// of the source's checks and requests together.
const deadTimeout = time.Minute
