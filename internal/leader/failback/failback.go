package failback

import (
	"cmp"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/plans"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/round"
	"ftagent/internal/leader/switchover"
)

// This file works on the open failbacks, which are requests in the ledger (the replicated cluster state) to return guests to
// their preferred hosts. Each Step derives a guest's next step from where its copies are now, so a new leader simply continues.
// failbacksteps.go begins the steps, which are ordinary switchovers and moves of replicas.

const (
	// failbackStuckTimeout is how long a failback waits for a guest that cannot be moved, if nothing is being done about that.
	failbackStuckTimeout = time.Minute
	// failbackSwitchoversMax is the number of switchovers after which a failback does not retry one that was refused.
	failbackSwitchoversMax = 4
)

// failbackResult is what one Step has found out about an open failback. The zero value means that the guest waits for its turn.
type failbackResult struct {
	end     ft.FailbackState // the outcome, or empty if the failback stays open
	detail  ft.Reason        // why the failback has ended, or what it is waiting for
	isStuck bool             // nothing is being done about detail, so the failback fails after failbackStuckTimeout
}

// Driver takes the next step of each open failback.
type Driver struct {
	*round.Round
	advisor     *advisor
	health      *healthTracker
	plans       *plans.Planner
	switchovers *switchover.Checker
}

// NewDriver returns a Driver for one Step.
func NewDriver(r *round.Round) *Driver {
	return &Driver{Round: r, advisor: newAdvisor(r), health: newHealthTracker(r), plans: plans.NewPlanner(r), switchovers: switchover.NewChecker(r.Cluster)}
}

func failbackWaits(why ft.Reason) failbackResult { return failbackResult{detail: why} }

func failbackIsStuck(why ft.Reason) failbackResult { return failbackResult{detail: why, isStuck: true} }

func failbackFails(why ft.Reason) failbackResult {
	return failbackResult{end: ft.FailbackFailed, detail: why}
}

func failbackIsObsolete(why ft.Reason) failbackResult {
	return failbackResult{end: ft.FailbackCancelled, detail: why}
}

// FailBack is the failback phase of Step. It advances the open failbacks in start order, and finds the automatic ones that are due.
func (d *Driver) FailBack() {
	d.health.trackHostHealth()
	if !d.View.Majority {
		return
	}
	d.replaceForgottenPreferences()
	var open []string
	for _, record := range d.State.Ledger.FailoverRecords {
		if record.Failback.Open() {
			open = append(open, record.Pair)
		}
	}
	before := d.State.Failbacks
	d.State.Failbacks = map[string]leader.FailbackProgress{}
	queue := d.newFailbackQueue()
	var ended []ledger.FailbackChange
	for _, pair := range d.advisor.inFailbackOrder(open) {
		record, progress := d.State.Ledger.FailoverRecord(pair), before[pair]
		if !progress.Requested.Equal(record.Failback.At) {
			progress = leader.FailbackProgress{Requested: record.Failback.At}
		}
		result := queue.advance(record, &progress)
		if result = update(&progress, d.Now, result); result.end != "" {
			ended = append(ended, ledger.EndFailback(record, result.end, result.detail.String()))
		}
		d.State.Failbacks[pair] = progress
	}
	if len(ended) > 0 {
		d.Propose(ledger.Entry{Kind: ledger.EntryObserved, Failbacks: ended})
	}
	d.findDueFailbacks(before)
	d.health.recordHostFailures()
}

// update stores a result, and returns it. A failback that has been stuck for too long fails instead.
func update(p *leader.FailbackProgress, now time.Time, result failbackResult) failbackResult {
	p.Detail = result.detail
	if !result.isStuck {
		p.StuckSince = time.Time{}
		return result
	}
	p.StuckSince = cmp.Or(p.StuckSince, now)
	if now.Sub(p.StuckSince) >= failbackStuckTimeout {
		return failbackFails(result.detail)
	}
	if now.Sub(p.StuckSince) < leader.ReportLagMax { // After each step, the hosts' reports disagree for a moment.
		p.Detail = ft.Reason{}
	}
	return result
}

// advance ends an open failback, begins its next step, or says what it is waiting for.
func (q *failbackQueue) advance(record ft.FailoverRecord, progress *leader.FailbackProgress) failbackResult {
	request, p := record.Failback, q.PairNow(record.Pair)
	switch {
	case record.Hosts.Preferred != request.To:
		return failbackIsObsolete(reasons.PreferredHostChanged.With())
	case q.Record(record.Pair).ProtectionEnded():
		return failbackIsObsolete(reasons.RequestEndedWithProtection.With())
	case request.Auto && q.State.Settings.Auto.Failback == 0:
		return failbackIsObsolete(reasons.AutoFailbackTurnedOff.With())
	case q.View.ProtectedPair(record.Pair) == nil:
		return failbackIsStuck(reasons.FailbackGuestUnreported.With())
	case hasLeftAgain(record):
		return failbackIsObsolete(reasons.LeftPreferredHost.With())
	case request.Auto && record.FailedOn == request.To:
		return failbackFails(q.WhyNeverAutomatic(record))
	}
	held := q.advisor.whyFailbackIsHeld(request)
	if record.Host != request.To && held.IsZero() {
		defer q.keepAhead(record)
	}
	switch {
	case record.FailoverInProgress() && !record.Failover.Kind().Planned():
		return failbackWaits(reasons.FailbackAwaitsFailover.With(record.Failover.To))
	case record.FailoverInProgress():
		return failbackWaits(reasons.FailbackSwitching.With(record.Failover.To))
	case q.InRun(record.Pair) && record.Host == request.To: // Its replicas are rejoining, which takes seconds.
		return failbackWaits(q.PauseText())
	case q.InRun(record.Pair):
		return failbackWaits(ft.FirstReason(q.PauseText(), q.copyInProgress(record.Pair)))
	}
	q.requestSecondary(record, progress)
	if record.Host == request.To {
		return q.awaitProtection(record, progress)
	}
	if result, hasFailed := q.lastStepFailure(record, progress); hasFailed {
		return result
	}
	if err := q.advisor.checkFailbackHost(p, request.To); err != nil {
		if reported.StateOf(q.View, request.To) == ft.StateSuspect {
			return failbackIsStuck(ft.ReasonOf(err))
		}
		return failbackFails(ft.ReasonOf(err))
	}
	if !held.IsZero() {
		return failbackWaits(held)
	}
	if err := q.switchovers.CheckMovable(record); err != nil {
		return failbackIsStuck(ft.ReasonOf(err))
	}
	if pairView := q.View.ProtectedPair(record.Pair); !q.IsProtected(pairView) {
		return q.notProtected(pairView, reasons.NotProtected.With())
	}
	return q.beginNextStep(record, progress)
}

// whyFailbackIsHeld returns why no step of a failback may begin now, or no reason.
func (a *advisor) whyFailbackIsHeld(request ft.Failback) ft.Reason {
	switch {
	case !a.State.HoldReason.IsZero():
		return a.State.HoldReason
	case a.State.Brake != nil:
		return a.State.Brake.Text
	case request.Auto:
		return a.whyNoAutomaticFailback(request.To)
	}
	return ft.Reason{}
}

// copyInProgress describes the move that the running plan has for a pair.
func (d *Driver) copyInProgress(pair string) ft.Reason {
	if open := reported.SecondaryMoveInProgress(d.Run, pair); open != nil && open.Move.Destination() != "" {
		return reasons.FailbackCopying.With(open.Move.To)
	}
	return ft.Reason{}
}

// awaitProtection ends the failback of a guest that has arrived, once the guest has all of its replicas again.
func (d *Driver) awaitProtection(record ft.FailoverRecord, progress *leader.FailbackProgress) failbackResult {
	pairView := d.View.ProtectedPair(record.Pair)
	if !d.IsProtected(pairView) {
		return d.notProtected(pairView, reasons.ArrivedUnprotected.With(record.Host))
	}
	isSettled := reported.MissingSecondaries(d.PairNow(record.Pair)) <= 0 && !d.Assess(record.Pair).IsSwappingRoles()
	// A replica may have been missing before the failback, so the wait is limited.
	hasWaited := !progress.StuckSince.IsZero() && d.Ago(progress.StuckSince) >= failbackStuckTimeout/2
	if isSettled || hasWaited {
		return failbackResult{end: ft.FailbackDone}
	}
	return failbackIsStuck(reasons.FailbackAwaitsReplicas.With())
}

// notProtected returns the result for a guest that has no replica in sync. what describes that state.
func (d *Driver) notProtected(pairView *ft.PairView, what ft.Reason) failbackResult {
	if pairView.Protection.Uncompared {
		return failbackWaits(reasons.FailbackAwaitsComparison.With())
	}
	why := ft.FirstReason(d.State.Repairs[pairView.Pair].WaitReason, pairView.Protection.Why())
	return failbackIsStuck(ft.JoinReasons("; ", what, why))
}

// lastSwitchover returns the guest's latest switchover if it has begun since its failback was requested, and otherwise nil.
func lastSwitchover(record ft.FailoverRecord) *ft.Failover {
	if f := record.Failover; f != nil && f.Kind().Planned() && f.RecordRevision >= record.Failback.Revision {
		return f
	}
	return nil
}

// hasLeftAgain reports whether a switchover has moved a guest off its preferred host before its failback has ended. That is not a
// failure, which would delay the next automatic failback.
func hasLeftAgain(record ft.FailoverRecord) bool {
	f := lastSwitchover(record)
	return f != nil && f.Phase == ft.FailoverDone && f.From == record.Failback.To
}

// lastStepFailure returns the result for a failback whose latest step has failed. It returns false if no step has failed, or if the
// step is due to be retried. A plan has already retried its moves, so a failed move is final.
func (d *Driver) lastStepFailure(record ft.FailoverRecord, progress *leader.FailbackProgress) (failbackResult, bool) {
	if run := d.State.Ledger.Run; run != nil && run.Failback {
		for i, m := range run.Plan.Moves {
			isOwn := m.Pair == record.Pair && m.BeforeSwitchover && run.Ref(i).Follows(record.Failback.After)
			if isOwn && run.Moves[i].Phase != ft.MoveDone {
				return failbackFails(reasons.FailbackGotNoReplica.With(m.To, run.Moves[i].Detail)), true
			}
		}
	}
	f := lastSwitchover(record)
	if f == nil || f.Phase != ft.FailoverFailed {
		return failbackResult{}, false
	}
	isTemporary := slices.Contains([]string{ft.RefusedBusy, ft.RefusedRestarted, ft.RefusedMember}, f.Refused)
	if !isTemporary || progress.Switchovers >= failbackSwitchoversMax {
		return failbackFails(ft.Verbatim(f.Detail)), true
	}
	return failbackWaits(reasons.SwitchoverRetried.With(f.Detail)), d.Ago(f.Ended) < switchover.RetryDelay
}
