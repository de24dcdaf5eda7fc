package leader

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
)

// Guests that start together, after a failover or after their hosts have booted, start in order of their dependencies and
// priorities. A guest is "due" while it is waiting to start for one of these reasons. In each Step, giveTurns decides which due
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

// StartSettings limit how long a guest waits for the guests that it must start after.
type StartSettings struct {
	Delay   time.Duration // how long a guest must have run to count as up if no guest agent connects
	Timeout time.Duration // the time after which a waiting guest starts regardless
}

// StartSlot is the queue entry of a guest that is waiting to start.
type StartSlot struct {
	Since     time.Time // when this leader first saw the guest waiting
	GrantedAt time.Time // when the guest was allowed to start; zero if it is still waiting
	NotYet    string    // why the guest must still wait
}

// NotYet returns why a guest must not start now, or an empty string if it may. If any guest has start-order settings, a guest
// must also wait until a Step has put it in the queue.
func (s State) NotYet(pair string) string {
	if slot, seen := s.StartSlots[pair]; seen || !s.Ordered && s.Term != 0 { // Term is zero before the first Step
		return slot.NotYet
	}
	return "the leader has not placed it in the start order yet"
}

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
	*decision
	orders       ft.StartOrders
	starting     map[ft.HostID]int // by target host, the number of failovers that are starting their guests
	nextPair     string            // the pair name of the highest-priority guest that is about to start
	expectedPair string            // the pair name of the highest-priority guest that is not due yet but may be soon (stageExpected)
}

// giveTurns decides which of the guests that are due may start now, and records the result in State.StartSlots.
func (d *decision) giveTurns() {
	before := d.state.StartSlots
	q := &startQueue{decision: d, orders: StartOrders(d.state.Ledger.FailoverRecords), starting: map[ft.HostID]int{}}
	d.state.StartSlots, d.state.Ordered = nil, len(q.orders) > 0
	if !d.state.Ordered && !slices.ContainsFunc(d.state.Ledger.FailoverRecords, ft.FailoverRecord.FailoverInProgress) {
		return
	}
	d.state.StartSlots = map[string]StartSlot{}
	due := q.dueGuests()
	for _, guest := range due {
		failed := d.state.Replies.LastError(d.state.Ledger.FailoverRecord(guest.pair)) != ""
		q.starting[guest.to] += oneIf(q.delaysOthers(before[guest.pair]) && !failed)
	}
	for _, s := range due {
		slot := before[s.pair]
		slot.Since = cmp.Or(slot.Since, d.now)
		dependencyWait := q.whyAwaitsDependency(s, d.now.Sub(slot.Since))
		if slot.GrantedAt.IsZero() {
			slot.NotYet = cmp.Or(dependencyWait, q.whyYields(s, d.now.Sub(slot.Since)))
			if slot.NotYet == "" {
				slot.GrantedAt = d.now
				q.starting[s.to]++
			}
		}
		// A guest that waits for its dependencies must not delay them, so it cannot be first.
		isNext := slot.GrantedAt.IsZero() && dependencyWait == ""
		if q.nextPair == "" && (q.delaysOthers(slot) || isNext) {
			q.nextPair = s.pair
		}
		d.state.StartSlots[s.pair] = slot
	}
}

// StartOrders returns the start-order settings of the protected guests that have any, by pair.
func StartOrders(records []ft.FailoverRecord) ft.StartOrders {
	all := ft.StartOrders{}
	for _, record := range records {
		if ended := record.Unprotected || record.LastKnown.EndedGeneration > 0 && !record.LastKnown.Protected(); !record.Start.IsZero() && !ended {
			all[record.Pair] = record.Start
		}
	}
	return all
}

// dueGuests returns the guests that are due, sorted by priority, and sets q.expectedPair.
func (q *startQueue) dueGuests() (due []dueGuest) {
	for _, pairView := range q.view.Protected {
		switch stage, guest := q.stageOf(pairView.Pair); {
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
func (d *decision) delaysOthers(slot StartSlot) bool {
	return !slot.GrantedAt.IsZero() && d.now.Sub(slot.GrantedAt) < turnTimeout
}

// startsGuests reports whether a failover is starting its guest now. New replicas wait during that time, because creating one
// loads the hosts as much as several starts do.
func (d *decision) startsGuests() bool {
	for pair, slot := range d.state.StartSlots {
		if record := d.state.Ledger.FailoverRecord(pair); d.delaysOthers(slot) && record.FailoverInProgress() && d.state.Replies.LastError(record) == "" {
			return true
		}
	}
	return false
}

// whyAwaitsDependency returns a message if the guest must still wait for a guest that it starts after, and otherwise an empty string.
func (q *startQueue) whyAwaitsDependency(guest dueGuest, waited time.Duration) string {
	limit := q.state.Settings.Start.Timeout
	for _, other := range q.orders[guest.pair].After {
		switch stage, _ := q.stageOf(other); {
		case waited >= limit, stage == stageOff, stage == stageUp:
		case stage == stageExpected && guest.byOperator && waited >= gatherTimeout:
		default:
			return fmt.Sprintf("%s starts after %s, which is not up yet; it waits at most %v", guest.pair, other, limit)
		}
	}
	return ""
}

// whyYields returns a message if the guest must let others start first, because they have a higher priority or its target is busy.
// Otherwise it returns an empty string.
func (q *startQueue) whyYields(guest dueGuest, waited time.Duration) string {
	order := q.orders[guest.pair]
	mayWait := !order.IsZero() || waited < unorderedWaitMax
	yieldsTo := func(other string) bool { return mayWait && other != "" && q.orders[other].Priority > order.Priority }
	const text = "%s starts after %s, which has a higher priority"
	switch {
	case waited >= q.state.Settings.Start.Timeout:
	case yieldsTo(q.nextPair):
		return fmt.Sprintf(text, guest.pair, q.nextPair)
	case yieldsTo(q.expectedPair) && waited < gatherTimeout:
		return fmt.Sprintf(text, guest.pair, q.expectedPair)
	case guest.to != "" && q.starting[guest.to] >= startsAtOnce:
		return fmt.Sprintf("%s starts after %d other guests on %s", guest.pair, startsAtOnce, guest.to)
	}
	return ""
}

// stageOf returns how far a guest has got towards being up. For a guest that is due, it also returns how the guest starts.
func (d *decision) stageOf(pair string) (stage, dueGuest) {
	a := d.assess(pair)
	record, lastKnown := a.record, a.record.LastKnown
	if f := record.Failover; record.FailoverInProgress() && !f.Kind().Planned() && lastKnown.Settings.Mechanism.Has(ft.DiskReplica) {
		return stageDue, dueGuest{pair: pair, to: f.To, byOperator: f.By != ""}
	}
	if a.isReplicatedPair() || a.lacksRecentReport() {
		if lastKnown.Protected() && (lastKnown.Settings.Autostart || !lastKnown.Stopped.Intentional()) {
			return stageExpected, dueGuest{}
		}
		return stageOff, dueGuest{}
	}
	g := a.primary.guest
	recordedRunning := lastKnown.Host == a.primaryHost && lastKnown.Stopped == ft.StopNone
	switch {
	case g.StartDue:
		return stageDue, dueGuest{pair: pair}
	case !g.State.Active() && lastKnown.StopOf(*g) == ft.StopCrashed && !lastKnown.Crashes.NeedsOperator():
		return stageExpected, dueGuest{}
	case !g.State.Active():
		return stageOff, dueGuest{}
	case g.AgentConnected, recordedRunning && d.ago(lastKnown.Since) >= d.state.Settings.Start.Delay:
		return stageUp, dueGuest{}
	}
	return stageBooting, dueGuest{}
}

// lacksRecentReport reports whether there is no recent information about the guest from its own host, which may be lost. This includes a
// running guest whose replica has had no contact with it since before that host's last report.
func (a *Assessment) lacksRecentReport() bool {
	if a.primary == nil || !isReporting(a.primary.host) || a.kernelSilent() {
		return true
	}
	if !a.targetIsRequired() || !a.primaryActive() {
		return false
	}
	return a.target.disconnectedFor() > a.primary.host.Age && a.primary.inSyncWith(a.target.host.Host)
}
