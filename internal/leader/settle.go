package leader

import (
	"fmt"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
)

// This file follows the moves of the running plan that have begun. A move begins with an intent, an entry in the ledger (the
// replicated cluster state). The leader then sends an order to the host that executes the move. The answer to an order can be
// lost, so the outcome is always taken from the hosts' reports. PLANS.md describes this under "The course of a move". Here,
// "switchover" is the moment of a live migration at which the guest changes hosts.

// settleMove determines the outcome of a move with an open intent, and sends the move's order if its host does not have it yet.
// It passes mirrored guests and COLO pairs to settleProtected, and handles live migrations itself. For those, the source's
// statement that the order has ended counts only if the guest lists of both hosts agree with it.
func (d *decision) settleMove(m ft.Move, progress ft.MoveRun) {
	source, dest := d.view.Host(m.From), d.view.Host(m.To)
	pair := d.pairOfRun(m.Pair)
	switch {
	case pair == nil:
		return
	case pair.Mechanism.IsMirroredOrCOLO() && pair.Primary != nil:
		d.settleProtected(m, progress, *pair)
		return
	case len(pair.Secondaries) == 0:
		return
	}
	sourceIsUnknown := source == nil
	if source == nil || dest == nil {
		if !d.doubtHasLasted(m) && !d.bothHostsForgotten(source, dest, m) {
			return // the membership of this leader is not complete yet
		}
		// A host that no current member knows died before the others started.
		source, dest = orDead(source, m.From), orDead(dest, m.To)
	}
	uuid := pair.FirstSecondary().UUID
	id := ft.OrderID(d.run, m.ID, progress.Attempt)
	orderStatus := source.Order(id)
	reports := migrationReports{source: source, dest: dest, uuid: uuid, order: orderStatus}
	atDest := runsOn(dest, uuid)
	sourceDead, destDead := source.State == ft.StateDead, dest.State == ft.StateDead
	reportedSinceOrder := source.Known && d.reportedAfterOrder(source, id)

	switch {
	case reports.onBothHosts(): // in transit, or a conflict, for which the view raises an alarm
	case atDest && (reports.orderEnded() || reportedSinceOrder):
		d.proposeResult(m, ft.MoveDone, "", "")
	case atDest && sourceDead:
		d.proposeResult(m, ft.MoveDone, "", fmt.Sprintf("%s died after the switchover", m.From))
	case reports.sourceSawItLeave() && destDead:
		d.proposeResult(m, ft.MoveDone, "", fmt.Sprintf("%s died after the switchover", m.To))
	case reports.sourceSawItLeave() && reports.destCannotList(): // libvirt may stay unresponsive for long, and other plans must not wait for it
		d.proposeResult(m, ft.MoveDone, "", fmt.Sprintf("it has left %s; libvirt on %s has not responded since then", m.From, m.To))
	case reports.failedAndStayed():
		d.failAttempt(m, progress, orderStatus.Code, orderStatus.Detail)
	case reports.lostWithSource() && (sourceIsUnknown || d.longDead(source, dest)):
		d.proposeResult(m, ft.MoveFailed, codeHostDown, fmt.Sprintf("%s died before the switchover", m.From))
	case d.bothHostsForgotten(source, dest, m):
		d.proposeResult(m, ft.MoveFailed, codeForgotten, fmt.Sprintf("abandoned, because %s and %s are permanently lost; the result is unknown", m.From, m.To))
	case reports.undecidedAtSource() && destDead && d.isForgotten(m.To):
		d.proposeResult(m, ft.MoveFailed, codeForgotten, fmt.Sprintf("abandoned, because it is running on %s, and %s is permanently lost", m.From, m.To))
	case reports.orderIs(ft.OrderChecking), reports.orderIs(ft.OrderMigrating):
		d.abortOrderIfCancelled(m, source, id)
	case reports.orderIs(ft.OrderFailed) && reports.goneFromSource() && reports.absentFromDest():
		// An administrator has moved the guest to a third host, or stopped it.
		d.proposeResult(m, ft.MoveFailed, orderStatus.Code, orderStatus.Detail)
	case reports.awaitsOrder() && !d.closeUnsentOrder(m, source, id):
		d.sendOrder(m, progress, *pair, id)
	case liveAndListed(source) && (destDead || reports.absentFromLiveDest()):
		d.settleMissingGuest(m, orderStatus, usesMemoryOn(source, uuid), destDead)
		return
	}
	delete(d.state.DoubtSince, m.ID)
}

// settleMissingGuest closes an intent if the source is not executing it, and the guest is not known to be at the destination.
// There are three cases: the move succeeded and was undone since; it never began and the guest was moved or stopped by hand; or
// the guest left for a host that is dead now. The first case also appears for an instant in every migration, so the observation
// must last for lostTimeout.
func (d *decision) settleMissingGuest(m ft.Move, orderStatus *ft.OrderStatus, atSource, destDead bool) {
	orderSucceeded := orderStatus != nil && orderStatus.Phase == ft.OrderDone
	// libvirt releases a guest from its source only when it runs at its destination.
	leftForDeadHost := destDead && orderStatus != nil && orderStatus.Phase == ft.OrderUnknown
	hasLeft := !atSource && leftForDeadHost
	neverMigrated := orderStatus == nil || destDead && orderStatus.Phase == ft.OrderFailed
	neverBegan := !atSource && neverMigrated
	switch {
	case !orderSucceeded && !hasLeft && !neverBegan:
		delete(d.state.DoubtSince, m.ID)
	case !d.doubtHasLasted(m):
	case hasLeft:
		d.proposeResult(m, ft.MoveDone, "", fmt.Sprintf("it has left %s, and %s died after the switchover", m.From, m.To))
	case orderSucceeded:
		d.proposeResult(m, ft.MoveDone, "", fmt.Sprintf("it is no longer on %s; it was moved or stopped in the meantime", m.To))
	default:
		d.proposeResult(m, ft.MoveFailed, ft.RefusedNotHere, fmt.Sprintf("%s is not running on %s, and apparently not on %s either; it was moved or stopped in the meantime", m.Domain, m.From, m.To))
	}
}

// longDead reports whether the destination has reported at least deadTimeout after the source was lost, when no migration can
// begin any more. It is not enough that membership considers the source dead. If only this leader is cut off from the source,
// the source continues, and the guest appears at the destination a moment later.
func (d *decision) longDead(source, dest *ft.HostView) bool {
	lost, ok := d.state.LostSince[source.Host]
	return ok && d.now.Add(-dest.Age).Sub(lost) >= deadTimeout
}

// reportedAfterOrder reports whether the host's report is newer than the time at which this leader last sent the order. If this leader
// has not sent it, any report qualifies, because all reports in a view were made to this leader.
func (d *decision) reportedAfterOrder(h *ft.HostView, id string) bool {
	sent, ok := d.state.SentAt[id]
	return !ok || d.now.Add(-h.Age).After(sent)
}

// sendOrder sends the order of a committed intent, or sends it again. An intent of an earlier leader is
// taken over first, so that the order has this leader's term.
func (d *decision) sendOrder(m ft.Move, progress ft.MoveRun, pair ft.Pair, id string) {
	term := d.view.Leadership.Term
	if progress.Term != term {
		d.proposeForRun(ledger.Entry{Kind: ledger.EntryIntent, Move: m.ID, Attempt: progress.Attempt})
		return
	}
	if sent, ok := d.state.SentAt[id]; ok && d.now.Sub(sent) < resendInterval {
		return
	}
	if current := d.pairNow(m.Pair); current != nil && current.Primary != nil && !pair.Mechanism.IsMirroredOrCOLO() {
		pair.Primary = current.Primary // for a mirrored or COLO pair, the primary also says where the order is sent
	}
	level, keys := pair.Level(d.view.Snapshot.Policy), pair.Keys(d.view.Snapshot.Policy)
	if now := d.pairNow(m.Pair); now != nil && now.Replicas > 0 { // for a guest with several replicas, their number may have changed since the plan
		pair.Replicas = now.Replicas
		level, keys = Separation(d.view, now, m)
	}
	d.state.SentAt[id] = d.now
	d.actions = append(d.actions, Action{Order: &ft.Order{
		ID: id, Term: term, Leader: d.view.Leadership.Leader, Move: m.Bare(), Pair: pair,
		Level: level, Keys: keys, Relay: m.Kind == ft.KindRelay,
		Restart: m.Restart, Strict: pair.Strict, Reserve: d.view.Snapshot.Policy.ReservePolicy(),
		KeepEarlier: d.mustKeepEarlier(m),
	}})
}

// doubtHasLasted reports whether a suspicious observation about a move has lasted for lostTimeout. The first call for the move starts the
// timer in State.DoubtSince.
func (d *decision) doubtHasLasted(m ft.Move) bool {
	since, ok := d.state.DoubtSince[m.ID]
	if !ok {
		since = d.now
		d.state.DoubtSince[m.ID] = since
	}
	return d.now.Sub(since) >= lostTimeout
}

// bothHostsForgotten reports whether an operator has declared both hosts of a move gone for good, so that nobody
// can tell its outcome.
func (d *decision) bothHostsForgotten(source, dest *ft.HostView, m ft.Move) bool {
	gone := func(h *ft.HostView) bool { return h == nil || h.State == ft.StateDead }
	bothDead := gone(source) && gone(dest)
	return bothDead && d.isForgotten(m.From) && d.isForgotten(m.To)
}

// isForgotten reports whether an operator has declared a host gone for good.
func (d *decision) isForgotten(h ft.HostID) bool { return d.state.Ledger.Controls.Forgot(h) }

// orDead returns h, or a placeholder for a dead host of the given name if h is nil.
func orDead(h *ft.HostView, name ft.HostID) *ft.HostView {
	if h == nil {
		return &ft.HostView{Host: name, State: ft.StateDead}
	}
	return h
}
