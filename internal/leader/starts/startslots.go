package starts

import (
	"cmp"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/round"
)

// Guests that start together, after a failover or after their hosts have booted, start in order of their dependencies and
// priorities. A guest is "due" while it is waiting to start for one of these reasons. In each Step, GiveTurns decides which due
// guests get their turn, which is the permission to start now. Waiting for a turn only delays a start that is already allowed,
// and every wait has a time limit. DESIGN.md lists the waits under "The order of starts".

const (
	// startsAtOnce is how many failovers may be starting their guests on one host at once. It does not apply after a boot, when
	// the host itself starts one guest at a time.
	startsAtOnce = 4
	// turnTimeout is how long a guest that has been given its turn may delay other guests while it is not running yet.
	turnTimeout = 10 * time.Second
	// gatherTimeout is how long a guest waits for another guest that may be about to join the queue, because their hosts report at
	// different moments.
	gatherTimeout = 2 * time.Second
	// unorderedWaitMax is the longest time for which a guest without start-order settings waits for guests with a higher priority.
	// In a failover, two of these seconds would be spent waiting for the old guest's lease to expire anyway.
	unorderedWaitMax = 5 * time.Second
)

// stage is how far a guest has got towards being up.
type stage uint8

const (
	stageOff      stage = iota // the guest is down, and nothing will start it
	stageExpected              // the guest may become due soon, because its host is unreachable or it has crashed
	stageDue                   // the guest is waiting for its turn, or is being started
	stageBooting               // the guest runs, but is not up yet
	stageUp                    // its guest agent is connected, or it has run for StartSettings.Delay
)

// dueGuest is a guest that is due to start.
type dueGuest struct {
	pair string
	to   ft.HostID // the target of the guest's failover; empty if the guest starts with its host
	// byOperator is true if an operator has requested the failover. The guest then waits only briefly for guests that are not
	// being started.
	byOperator bool
}

// startQueue holds the state with which one Step decides which guests may start.
type startQueue struct {
	*round.Round
	orders       ft.StartOrders
	starting     map[ft.HostID]int // by target host, the number of failovers that are starting their guests
	nextPair     string            // the pair name of the highest-priority guest that is about to start
	expectedPair string            // the pair name of the highest-priority guest that is not due yet but may be soon (stageExpected)
}

// GiveTurns decides which of the guests that are due may start now, and records the result in State.StartSlots.
func GiveTurns(r *round.Round) {
	before := r.State.StartSlots
	q := &startQueue{Round: r, orders: assess.StartOrders(r.State.Ledger.FailoverRecords), starting: map[ft.HostID]int{}}
	r.State.StartSlots, r.State.Ordered = nil, len(q.orders) > 0
	if !r.State.Ordered && !slices.ContainsFunc(r.State.Ledger.FailoverRecords, ft.FailoverRecord.FailoverInProgress) {
		return
	}
	r.State.StartSlots = map[string]leader.StartSlot{}
	due := q.dueGuests()
	for _, guest := range due {
		failed := r.State.Replies.LastError(r.State.Ledger.FailoverRecord(guest.pair)) != ""
		q.starting[guest.to] += leader.OneIf(delaysOthers(q.Cluster, before[guest.pair]) && !failed)
	}
	for _, s := range due {
		slot := before[s.pair]
		slot.Since = cmp.Or(slot.Since, r.Now)
		dependencyWait := q.whyAwaitsDependency(s, r.Now.Sub(slot.Since))
		if slot.GrantedAt.IsZero() {
			slot.NotYet = ft.FirstReason(dependencyWait, q.whyYields(s, r.Now.Sub(slot.Since)))
			if slot.NotYet.IsZero() {
				slot.GrantedAt = r.Now
				q.starting[s.to]++
			}
		}
		// A guest that waits for its dependencies must not delay them, so it cannot be first.
		isNext := slot.GrantedAt.IsZero() && dependencyWait.IsZero()
		if q.nextPair == "" && (delaysOthers(q.Cluster, slot) || isNext) {
			q.nextPair = s.pair
		}
		r.State.StartSlots[s.pair] = slot
	}
}

// dueGuests returns the guests that are due, sorted by priority, and sets q.expectedPair.
func (q *startQueue) dueGuests() (due []dueGuest) {
	for _, pairView := range q.View.Protected {
		switch stage, guest := stageOf(q.Cluster, pairView.Pair); {
		case stage == stageDue:
			due = append(due, guest)
		case stage == stageExpected && (q.expectedPair == "" || q.orders.Compare(pairView.Pair, q.expectedPair) < 0):
			q.expectedPair = pairView.Pair
		}
	}
	slices.SortFunc(due, func(a, b dueGuest) int { return q.orders.Compare(a.pair, b.pair) })
	return due
}

// delaysOthers reports whether a guest was given its turn so recently that other guests still wait for it.
func delaysOthers(c *assess.Cluster, slot leader.StartSlot) bool {
	return !slot.GrantedAt.IsZero() && c.Now.Sub(slot.GrantedAt) < turnTimeout
}

// UnderWay reports whether a failover is starting its guest now. New replicas wait during that time, because creating one
// loads the hosts as much as several starts do.
func UnderWay(c *assess.Cluster) bool {
	for pair, slot := range c.State.StartSlots {
		if record := c.State.Ledger.FailoverRecord(pair); delaysOthers(c, slot) && record.FailoverInProgress() && c.State.Replies.LastError(record) == "" {
			return true
		}
	}
	return false
}

// whyAwaitsDependency returns a reason if the guest must still wait for a guest that it starts after.
func (q *startQueue) whyAwaitsDependency(guest dueGuest, waited time.Duration) ft.Reason {
	limit := q.State.Settings.Start.Timeout
	for _, other := range q.orders[guest.pair].After {
		switch stage, _ := stageOf(q.Cluster, other); {
		case waited >= limit, stage == stageOff, stage == stageUp:
		case stage == stageExpected && guest.byOperator && waited >= gatherTimeout:
		default:
			return reasons.StartAwaitsDependency.With(q.View.Snapshot.Called(guest.pair), q.View.Snapshot.Called(other), limit)
		}
	}
	return ft.Reason{}
}

// whyYields returns a reason if the guest must let others start first, because they have a higher priority or its target is busy.
func (q *startQueue) whyYields(guest dueGuest, waited time.Duration) ft.Reason {
	order := q.orders[guest.pair]
	mayWait := !order.IsZero() || waited < unorderedWaitMax
	yieldsTo := func(other string) bool { return mayWait && other != "" && q.orders[other].Priority > order.Priority }
	switch {
	case waited >= q.State.Settings.Start.Timeout:
	case yieldsTo(q.nextPair):
		return reasons.StartAwaitsPriority.With(q.View.Snapshot.Called(guest.pair), q.View.Snapshot.Called(q.nextPair))
	case yieldsTo(q.expectedPair) && waited < gatherTimeout:
		return reasons.StartAwaitsPriority.With(q.View.Snapshot.Called(guest.pair), q.View.Snapshot.Called(q.expectedPair))
	case guest.to != "" && q.starting[guest.to] >= startsAtOnce:
		return reasons.StartAwaitsOthers.With(q.View.Snapshot.Called(guest.pair), startsAtOnce, guest.to)
	}
	return ft.Reason{}
}

// stageOf returns how far a guest has got towards being up. For a guest that is due, it also returns how the guest starts.
func stageOf(c *assess.Cluster, pair string) (stage, dueGuest) {
	a := c.Assess(pair)
	record, lastKnown := a.Record(), a.Record().LastKnown
	if f := record.Failover; record.FailoverInProgress() && !f.Kind().Planned() && lastKnown.Settings.Mechanism.Has(ft.DiskReplica) {
		return stageDue, dueGuest{pair: pair, to: f.To, byOperator: f.By != ""}
	}
	if a.IsReplicatedPair() || a.LacksRecentReport() {
		if lastKnown.Protected() && (lastKnown.Settings.Autostart || !lastKnown.Stopped.Intentional()) {
			return stageExpected, dueGuest{}
		}
		return stageOff, dueGuest{}
	}
	g := a.Primary().Guest
	recordedRunning := lastKnown.Host == a.PrimaryHost() && lastKnown.Stopped == ft.StopNone
	switch {
	case g.StartDue:
		return stageDue, dueGuest{pair: pair}
	case !g.State.Active() && lastKnown.StopOf(*g) == ft.StopCrashed && !lastKnown.Crashes.NeedsOperator():
		return stageExpected, dueGuest{}
	case !g.State.Active():
		return stageOff, dueGuest{}
	case g.AgentConnected, recordedRunning && c.Ago(lastKnown.Since) >= c.State.Settings.Start.Delay:
		return stageUp, dueGuest{}
	}
	return stageBooting, dueGuest{}
}
