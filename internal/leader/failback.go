package leader

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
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

// FailbackProgress is the leader's memory of a guest whose failback is open, or that is waiting for an automatic failback.
type FailbackProgress struct {
	Requested time.Time // the time of the open request; zero if there is none
	// Detail says what is being done, or what the guest is waiting for. It is empty while the guest only waits for its turn.
	Detail            string
	StuckSince        time.Time // since when the guest has been unable to move; zero if it is able
	NextPlan          time.Time // when an automatic failback may be planned again, after a plan in which the guest could not return
	IsDue             bool      // an operation may begin the automatic failback now
	Switchovers       int       // the number of switchovers that this leader has begun for the request
	AskedForSecondary uint64    // the revision of the switchover after which this leader has requested a COLO secondary
}

// HasPendingFailbacks reports whether any open failback may take its next step, or end, at any moment.
func (s State) HasPendingFailbacks() bool {
	for _, progress := range s.Failbacks {
		if !progress.Requested.IsZero() && progress.Detail == "" {
			return true
		}
	}
	return false
}

// failbackResult is what one Step has found out about an open failback. The zero value means that the guest waits for its turn.
type failbackResult struct {
	end     ft.FailbackState // the outcome, or empty if the failback stays open
	detail  string           // why the failback has ended, or what it is waiting for
	isStuck bool             // nothing is being done about detail, so the failback fails after failbackStuckTimeout
}

func failbackWaits(format string, args ...any) failbackResult {
	return failbackResult{detail: fmt.Sprintf(format, args...)}
}

func failbackIsStuck(why string) failbackResult { return failbackResult{detail: why, isStuck: true} }

func failbackFails(why string) failbackResult {
	return failbackResult{end: ft.FailbackFailed, detail: why}
}

func failbackIsObsolete(why string) failbackResult {
	return failbackResult{end: ft.FailbackCancelled, detail: why}
}

// failBack is the failback phase of Step. It advances the open failbacks in start order, and finds the automatic ones that are due.
func (d *decision) failBack() {
	d.trackHostHealth()
	if !d.view.Majority {
		return
	}
	d.replaceForgottenPreferences()
	var open []string
	for _, record := range d.state.Ledger.FailoverRecords {
		if record.Failback.Open() {
			open = append(open, record.Pair)
		}
	}
	before := d.state.Failbacks
	d.state.Failbacks = map[string]FailbackProgress{}
	queue := d.newFailbackQueue()
	var ended []ledger.FailbackChange
	for _, pair := range d.inFailbackOrder(open) {
		record, progress := d.state.Ledger.FailoverRecord(pair), before[pair]
		if !progress.Requested.Equal(record.Failback.At) {
			progress = FailbackProgress{Requested: record.Failback.At}
		}
		result := queue.advance(record, &progress)
		if result = progress.update(d.now, result); result.end != "" {
			ended = append(ended, ledger.EndFailback(record, result.end, result.detail))
		}
		d.state.Failbacks[pair] = progress
	}
	if len(ended) > 0 {
		d.propose(ledger.Entry{Kind: ledger.EntryObserved, Failbacks: ended})
	}
	d.findDueFailbacks(before)
	d.recordHostFailures()
}

// update stores a result, and returns it. A failback that has been stuck for too long fails instead.
func (p *FailbackProgress) update(now time.Time, result failbackResult) failbackResult {
	p.Detail = result.detail
	if !result.isStuck {
		p.StuckSince = time.Time{}
		return result
	}
	p.StuckSince = cmp.Or(p.StuckSince, now)
	if now.Sub(p.StuckSince) >= failbackStuckTimeout {
		return failbackFails(result.detail)
	}
	if now.Sub(p.StuckSince) < reportLagMax { // After each step, the hosts' reports disagree for a moment.
		p.Detail = ""
	}
	return result
}

// advance ends an open failback, begins its next step, or says what it is waiting for.
func (q *failbackQueue) advance(record ft.FailoverRecord, progress *FailbackProgress) failbackResult {
	request, p := record.Failback, q.pairNow(record.Pair)
	switch {
	case record.Hosts.Preferred != request.To:
		return failbackIsObsolete("its preferred host was changed")
	case q.record(record.Pair).protectionEnded():
		return failbackIsObsolete("its protection was ended")
	case request.Auto && q.state.Settings.Auto.Failback == 0:
		return failbackIsObsolete("auto.failback was turned off")
	case q.view.ProtectedPair(record.Pair) == nil:
		return failbackIsStuck("no host reports it")
	case hasLeftAgain(record):
		return failbackIsObsolete("it has arrived, and has then been moved away")
	case request.Auto && record.FailedOn == request.To:
		return failbackFails(q.whyNeverAutomatic(record))
	}
	held := q.whyFailbackIsHeld(request)
	if record.Host != request.To && held == "" {
		defer q.keepAhead(record)
	}
	switch {
	case record.FailoverInProgress() && !record.Failover.Kind().Planned():
		return failbackWaits("it is being failed over to %s", record.Failover.To)
	case record.FailoverInProgress():
		return failbackWaits("it is moving to %s", record.Failover.To)
	case q.inRun(record.Pair) && record.Host == request.To: // Its replicas are rejoining, which takes seconds.
		return failbackResult{detail: q.pauseText()}
	case q.inRun(record.Pair):
		return failbackWaits("%s", cmp.Or(q.pauseText(), q.copyingText(record.Pair)))
	}
	q.requestSecondary(record, progress)
	if record.Host == request.To {
		return q.awaitProtection(record, progress)
	}
	if result, hasFailed := q.lastStepFailure(record, progress); hasFailed {
		return result
	}
	if err := q.checkFailbackHost(p, request.To); err != nil {
		if stateOf(q.view, request.To) == ft.StateSuspect {
			return failbackIsStuck(err.Error())
		}
		return failbackFails(err.Error())
	}
	if held != "" {
		return failbackWaits("%s", held)
	}
	if err := q.checkFailbackGuest(record); err != nil {
		return failbackIsStuck(err.Error())
	}
	if pairView := q.view.ProtectedPair(record.Pair); !q.isProtected(pairView) {
		return q.notProtected(pairView, "it is not protected")
	}
	return q.beginNextStep(record, progress)
}

// whyFailbackIsHeld returns why no step of a failback may begin now, or an empty string.
func (d *decision) whyFailbackIsHeld(request ft.Failback) string {
	switch {
	case d.state.HoldReason != "":
		return d.state.HoldReason
	case d.state.Brake != nil:
		return d.state.Brake.Text
	case request.Auto:
		return d.whyNoAutomaticFailback(request.To)
	}
	return ""
}

// copyingText describes the move that the running plan has for a pair.
func (d *decision) copyingText(pair string) string {
	if open := secondaryMoveInProgress(d.run, pair); open != nil && open.move.Destination() != "" {
		return "its disks are being copied to " + string(open.move.To)
	}
	return ""
}

// awaitProtection ends the failback of a guest that has arrived, once the guest has all of its replicas again.
func (d *decision) awaitProtection(record ft.FailoverRecord, progress *FailbackProgress) failbackResult {
	pairView := d.view.ProtectedPair(record.Pair)
	if !d.isProtected(pairView) {
		return d.notProtected(pairView, fmt.Sprintf("it is on %s, but is not protected", record.Host))
	}
	isSettled := missingSecondaries(d.pairNow(record.Pair)) <= 0 && !d.assess(record.Pair).isSwappingRoles()
	// A replica may have been missing before the failback, so the wait is limited.
	hasWaited := !progress.StuckSince.IsZero() && d.ago(progress.StuckSince) >= failbackStuckTimeout/2
	if isSettled || hasWaited {
		return failbackResult{end: ft.FailbackDone}
	}
	return failbackIsStuck("it is waiting for its other replicas")
}

// notProtected returns the result for a guest that has no replica in sync. what describes that state.
func (d *decision) notProtected(pairView *ft.PairView, what string) failbackResult {
	if pairView.Protection.Uncompared {
		return failbackWaits("its replica is being compared")
	}
	if why := cmp.Or(d.state.Repairs[pairView.Pair].WaitReason, pairView.Protection.Reason); why != "" {
		what += "; " + why
	}
	return failbackIsStuck(what)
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
func (d *decision) lastStepFailure(record ft.FailoverRecord, progress *FailbackProgress) (failbackResult, bool) {
	if run := d.state.Ledger.Run; run != nil && run.Failback {
		for i, m := range run.Plan.Moves {
			isOwn := m.Pair == record.Pair && m.BeforeSwitchover && run.Ref(i).Follows(record.Failback.After)
			if isOwn && run.Moves[i].Phase != ft.MoveDone {
				return failbackFails(fmt.Sprintf("it did not get a replica on %s; %s", m.To, run.Moves[i].Detail)), true
			}
		}
	}
	f := lastSwitchover(record)
	if f == nil || f.Phase != ft.FailoverFailed {
		return failbackResult{}, false
	}
	isTemporary := slices.Contains([]string{ft.RefusedBusy, ft.RefusedRestarted, ft.RefusedMember}, f.Refused)
	if !isTemporary || progress.Switchovers >= failbackSwitchoversMax {
		return failbackFails(f.Detail), true
	}
	return failbackWaits("its switchover will be retried; %s", f.Detail), d.ago(f.Ended) < switchoverRetryDelay
}
