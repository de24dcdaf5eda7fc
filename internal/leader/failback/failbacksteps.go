package failback

import (
	"cmp"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/movecapacity"
	"ftagent/internal/leader/starts"
	"ftagent/internal/leader/switchover"
	"ftagent/internal/planner"
)

// This file begins the steps of failbacks. A guest switches over to its replica on its preferred host. If it has none there, a
// replica is moved there first. If the preferred host is in the guest's own fault domain, the guest begins with a switchover to
// a replica elsewhere.
//
// A step begins only when it fits into policy.limits, so no move of a failback is queued in a plan. Moves that protect guests
// therefore never wait behind such a queue, and a failback that ends leaves nothing behind.

// failbackQueue holds the state with which one Step decides whose turn it is. The guests are visited in start order.
type failbackQueue struct {
	*Driver
	// ahead has the guests that were visited and have yet to reach their preferred hosts. aheadPriority is the highest of their
	// priorities.
	ahead         map[string]bool
	aheadPriority int
	// isFull has the preferred hosts for which an earlier guest is waiting to get a replica.
	isFull map[ft.HostID]bool
}

func (d *Driver) newFailbackQueue() *failbackQueue {
	return &failbackQueue{Driver: d, ahead: map[string]bool{}, aheadPriority: -ft.PriorityMax, isFull: map[ft.HostID]bool{}}
}

// keepAhead records that a guest has yet to reach its preferred host.
func (q *failbackQueue) keepAhead(record ft.FailoverRecord) {
	q.ahead[record.Pair] = true
	q.aheadPriority = max(q.aheadPriority, record.Start.Priority)
}

// yields reports whether a guest must let a guest with a higher priority, or one that it starts after, arrive first.
func (q *failbackQueue) yields(order ft.StartOrder) bool {
	return order.Priority < q.aheadPriority || slices.ContainsFunc(order.After, func(pair string) bool { return q.ahead[pair] })
}

// beginNextStep begins the next step of a protected guest's failback, if it is the guest's turn. One Step begins at most one, so
// that the checks of the next one see it in the ledger.
func (q *failbackQueue) beginNextStep(record ft.FailoverRecord, progress *leader.FailbackProgress) failbackResult {
	p, to := q.PairNow(record.Pair), record.Failback.To
	if q.HasActions() || q.MissesHost() || starts.UnderWay(q.Cluster) {
		return failbackResult{}
	}
	if err := q.advisor.checkLeavesNoSnapshots(record); err != nil { // A snapshot may have been taken since the request.
		return failbackFails(ft.ReasonOf(err))
	}
	route, hasReplica := planner.Route{To: to}, p.HasSecondaryOn(to)
	var snapshot ft.Snapshot
	if !hasReplica {
		if result, mayCopy := q.reserveCopy(record); !mayCopy {
			return result
		}
		snapshot = movecapacity.Left(q.Round)
		var err error
		if route, err = planner.RouteBack(snapshot, p.Name, to); err != nil {
			return failbackFails(switchover.WhyRefused(err))
		}
	}
	hasTakenDetour := lastSwitchover(record) != nil && lastSwitchover(record).Phase == ft.FailoverDone
	switch leg := route.NextLeg(hasReplica, hasTakenDetour); {
	case leg == planner.LegDetour:
		return q.beginSwitchover(record, route.Via, progress)
	case leg == planner.LegCopy:
		return q.beginRelocation(record, snapshot)
	case q.yields(record.Start):
		return failbackResult{}
	}
	return q.beginSwitchover(record, to, progress)
}

// reserveCopy reports whether it is a guest's turn to get a replica on its preferred host, and then keeps later guests from doing so.
// Finding a route takes much longer than these checks.
func (q *failbackQueue) reserveCopy(record ft.FailoverRecord) (_ failbackResult, mayCopy bool) {
	to := record.Failback.To
	if !q.mayAddMove() {
		return q.awaitsPlan(), false
	}
	if q.isFull[to] || !q.fitsLimits(ft.Move{From: q.PairNow(record.Pair).Primary.Host, To: to}) {
		return failbackResult{}, false
	}
	if _, err := q.advisor.checkOldCopy(record, record.Failback.Overwrite); err != nil { // The copy may have changed since the request.
		return failbackIsStuck(ft.ReasonOf(err)), false
	}
	q.isFull[to] = true
	return failbackResult{}, true
}

// beginSwitchover begins the switchover of a guest to its replica on a host, if the limits allow it.
func (q *failbackQueue) beginSwitchover(record ft.FailoverRecord, to ft.HostID, progress *leader.FailbackProgress) failbackResult {
	if record.Failback.Auto { // A host checks the guest's address hook only once it has a replica, which may be new.
		if why := q.WhyClientsWouldLose(record.Pair, to); !why.IsZero() {
			return failbackFails(why)
		}
		if q.AddressOf(record.Pair).IsUnchecked(to) {
			return failbackIsStuck(reasons.TargetHookUnchecked.With(to))
		}
	}
	if !q.fitsLimits(ft.Move{From: record.Host, To: to}) || q.leavesTooManyUnprotected(record.Pair) {
		return failbackResult{}
	}
	f, err := q.switchovers.To(record.Pair, to)
	switch {
	case ft.CauseOf(err) == ft.CauseInPlan: // For example, another member of its group is being moved.
		return failbackResult{}
	case err != nil:
		return failbackIsStuck(switchover.WhyRefused(err))
	}
	progress.Switchovers++
	q.Propose(ledger.Entry{Kind: ledger.EntryFailover, Failover: &f, AuditInfo: q.failbackAuthor(record)})
	return failbackWaits(reasons.FailbackSwitching.With(to))
}

// beginRelocation moves one of a guest's replicas to its preferred host, if the limits allow it.
func (q *failbackQueue) beginRelocation(record ft.FailoverRecord, snapshot ft.Snapshot) failbackResult {
	options := planner.Options{Approach: snapshot.Policy.Approach, Relocate: &wire.Relocation{Pair: record.Pair, Host: record.Failback.To}}
	plan, err := planner.Plan(snapshot, options)
	if err != nil {
		return failbackFails(switchover.WhyRefused(err))
	}
	if len(plan.Moves) > 0 && q.fitsLimits(plan.Moves[0]) {
		q.BeginRun(plan, nil, ft.Run{By: q.failbackAuthor(record).By, Failback: true})
	}
	return failbackResult{}
}

// mayAddMove reports whether a failback may start a plan, or add a move to the running one. It joins only a plan of failbacks, and
// lets that plan end if a drain is waiting.
func (d *Driver) mayAddMove() bool {
	if d.Run == nil {
		return true
	}
	if !d.Run.Failback || d.Run.Cancel != nil {
		return false
	}
	return len(d.State.Ledger.Controls.Drains) == 0 || len(d.plans.PairsToDrain()) == 0
}

// awaitsPlan returns the result for a guest whose replica cannot be moved until the running plan has ended.
func (d *Driver) awaitsPlan() failbackResult {
	if d.Run.Failback {
		return failbackResult{}
	}
	return failbackWaits(reasons.FailbackAwaitsPlan.With(d.Run.Plan.ID))
}

// fitsLimits reports whether a move or a switchover fits into policy.limits, in addition to all moves and switchovers that are under
// way. In a plan of failbacks, the moves that have not started yet count too.
func (q *failbackQueue) fitsLimits(m ft.Move) bool {
	underWay := slices.Clone(q.OpenMoves)
	for i := 0; q.Run != nil && q.Run.Failback && i < len(q.Run.Moves); i++ {
		if q.Run.Moves[i].Phase == ft.MoveWaiting {
			underWay = append(underWay, q.Run.Plan.Moves[i])
		}
	}
	return q.FitsBeside(append(underWay, q.switchovers.PlannedFailoversUnderWay()...), m)
}

// leavesTooManyUnprotected reports whether the switchover of a COLO pair, which loses its secondary, must wait until other pairs
// with an open failback are protected again.
func (d *Driver) leavesTooManyUnprotected(pair string) bool {
	if !d.PairNow(pair).Mechanism.Has(ft.LockStep) {
		return false
	}
	unprotected := 0
	for i := range d.View.Protected {
		other := &d.View.Protected[i]
		record := d.State.Ledger.FailoverRecord(other.Pair)
		if record.Failback.Open() && lastSwitchover(record) != nil && d.PairNow(other.Pair).Mechanism.Has(ft.LockStep) {
			unprotected += leader.OneIf(record.FailoverInProgress() || !d.IsProtected(other))
		}
	}
	return unprotected >= d.State.Settings.UnprotectedMax()
}

// requestSecondary requests a new secondary for a COLO pair that has lost its own in a switchover of its failback, as ftctl switch
// does.
func (d *Driver) requestSecondary(record ft.FailoverRecord, progress *leader.FailbackProgress) {
	f, p := lastSwitchover(record), d.PairNow(record.Pair)
	if f == nil || f.End() != ft.EndPromoted || progress.AskedForSecondary == f.RecordRevision {
		return
	}
	if p.Primary == nil || len(p.Secondaries) > 0 || d.OpenRequest(record.Pair).Open() {
		return
	}
	spec := ft.ReplicaSpec{Pair: record.Pair}
	if record.Host != record.Failback.To {
		spec.Host = record.Failback.To
	}
	progress.AskedForSecondary = f.RecordRevision
	d.Propose(ledger.Entry{Kind: ledger.EntryObserved, Specs: []ft.ReplicaSpec{spec}, AuditInfo: d.failbackAuthor(record)})
}

// failbackAction is operation.ActionFailback, as the ledger stores it.
const failbackAction = "failback"

// failbackAuthor returns to whom and to what the events attribute a step of a failback. An operator's request stays open when a newer
// operation replaces the one that has made it, so the remaining steps belong to the newer one.
func (d *Driver) failbackAuthor(record ft.FailoverRecord) ft.AuditInfo {
	author := record.Failback.AuditInfo
	failbacks := slices.DeleteFunc(slices.Clone(d.State.Ledger.Tasks), func(t ledger.Task) bool { return t.Action != failbackAction })
	if task := ledger.TaskHolding(failbacks, record.UUID); task != nil && !record.Failback.Auto {
		author = task.AuditInfo
	}
	return ft.AuditInfo{By: author.By, Reason: cmp.Or(author.Reason, "failback")}
}
