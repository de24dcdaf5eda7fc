package incident

import (
	"cmp"
	"slices"
	"time"

	"ftagent/internal/ft"
)

const (
	// sameFailure is the longest time between the losses of two hosts that belong to one incident, and between the returns
	// of hosts that share a step.
	sameFailure = 30 * time.Second
	// NoticedWithin is how much earlier than the loss of a host its effects can be in the event log. A replica is outdated, and a
	// failover can end, before the leader has recorded the loss.
	NoticedWithin = 30 * time.Second
	// statusLag is how much later than a guest's recovery the last change of its status can be in the event log.
	statusLag = 10 * time.Second
)

// tracker builds one incident from the events that follow its first one.
type tracker struct {
	Incident
	losses    []ft.Event
	affected  []ft.AffectedGuest
	awaited   map[string]ft.AffectedGuest // by pair: the guests that are not protected again
	recovered map[string]time.Time        // by pair: when the other guests were protected again
	restarted map[string]bool             // by pair
	returns   []Step                      // one for each host that is online again
	shutOff   []string                    // the guests that got their replicas again while they were shut off
	covered   map[uint64]bool             // the numbers of the events that the timeline summarises
}

// follow returns a tracker for each incident, which has seen all of the events.
func follow(events []ft.Event) (all []*tracker) {
	var active []*tracker
	for i, e := range events {
		if e.Presence != ft.PresenceLost {
			active = slices.DeleteFunc(active, func(t *tracker) bool { return !t.Open() && e.At.Sub(t.Ended) > statusLag })
			for _, t := range active {
				t.add(e)
			}
			continue
		}
		if e.Planned {
			continue
		}
		if len(all) == 0 || !all[len(all)-1].includes(e) {
			all = append(all, newTracker(e))
		}
		if !slices.Contains(active, all[len(all)-1]) {
			active = append(active, all[len(all)-1])
		}
		all[len(all)-1].addLoss(e, events[:i])
	}
	return all
}

func newTracker(loss ft.Event) *tracker {
	return &tracker{
		Incident: Incident{ID: loss.Seq, Began: cmp.Or(loss.Since, loss.At), Bounded: !loss.Since.IsZero()},
		awaited:  map[string]ft.AffectedGuest{}, recovered: map[string]time.Time{}, restarted: map[string]bool{}, covered: map[uint64]bool{},
	}
}

// includes reports whether the loss of a host belongs to this incident.
func (t *tracker) includes(loss ft.Event) bool {
	noneIsBack := len(t.Offline) == len(t.Hosts)
	if !loss.Since.IsZero() { // The hosts of a site that has failed return one by one, and only then are their losses recorded.
		isAtSameTime := loss.Since.Sub(t.Began).Abs() <= sameFailure && !slices.Contains(t.Hosts, loss.Host)
		return isAtSameTime && (t.Bounded || noneIsBack)
	}
	return noneIsBack && loss.At.Sub(t.losses[len(t.losses)-1].At) <= sameFailure
}

// addLoss adds a lost host, and those of the earlier events that its loss has caused.
func (t *tracker) addLoss(e ft.Event, earlier []ft.Event) {
	t.losses = append(t.losses, e)
	t.Ended = time.Time{}
	if !e.Since.IsZero() && e.Since.Before(t.Began) {
		t.Began, t.Bounded = e.Since, true
		t.Timeline[0].At = e.Since
	}
	t.Hosts = appendNew(t.Hosts, e.Host)
	t.Offline = appendNew(t.Offline, e.Host)
	t.covered[e.Seq] = true
	t.step(Lost, e, e.Host, "")
	for _, g := range e.Affected {
		t.affected = append(t.affected, g)
		if g.Pair != "" {
			t.awaited[g.Pair] = g
		}
	}
	first := len(earlier)
	for first > 0 && e.At.Sub(earlier[first-1].At) <= NoticedWithin {
		first--
	}
	for _, before := range earlier[first:] {
		isRecovery := before.Presence != "" || before.Milestone != ""
		if !isRecovery && before.Kind != ft.EventMove && !t.covered[before.Seq] {
			t.add(before)
		}
	}
}

// add takes an event into account, if it belongs to the incident.
func (t *tracker) add(e ft.Event) {
	guest, isAwaited := t.awaited[e.Pair]
	isOffline := slices.Contains(t.Offline, e.Host)
	switch {
	case isOffline && e.Presence == ft.PresenceBack:
		t.endOutage(Back, e)
	case isOffline && e.Milestone == ft.MilestoneForgotten:
		t.endOutage(Forgotten, e)
	case isOffline && isAutomaticFence(e):
		t.covered[e.Seq] = e.Outcome != ft.OutcomeFailed
		if e.Outcome == ft.OutcomeDone {
			t.step(Fenced, e, e.Host, "")
		}
	case isAwaited && e.Milestone == ft.MilestoneProtected:
		t.endWait(Protected, e, guest)
		if e.Caveat {
			t.shutOff = appendNew(t.shutOff, guest.Guest)
		}
	case isAwaited && e.Milestone == ft.MilestoneUnprotected:
		t.endWait(Unprotected, e, guest)
	case t.isRestart(e):
		t.restarted[e.Pair] = true
		t.covered[e.Seq] = !e.Caveat
		t.step(Restarted, e, e.Host, e.Guest)
	case isRoutine(e) && t.isRecovering(e):
		t.covered[e.Seq] = true
	}
	if t.Open() && len(t.Offline)+len(t.awaited) == 0 {
		t.Ended = e.At
	}
}

func (t *tracker) endOutage(kind StepKind, e ft.Event) {
	t.Offline = slices.DeleteFunc(t.Offline, func(h ft.HostID) bool { return h == e.Host })
	t.covered[e.Seq] = e.Kind != ft.EventOperator
	if kind == Back {
		t.returns = append(t.returns, Step{Kind: Back, At: cmp.Or(e.Since, e.At), Hosts: []ft.HostID{e.Host}})
		return
	}
	t.step(kind, e, e.Host, "")
}

// returnSteps returns one step for each set of hosts that were online again at about the same time.
func (t *tracker) returnSteps() (steps []Step) {
	slices.SortStableFunc(t.returns, func(a, b Step) int { return a.At.Compare(b.At) })
	var firstAt time.Time
	for _, host := range t.returns {
		if len(steps) == 0 || host.At.Sub(firstAt) > sameFailure {
			firstAt = host.At
			steps = append(steps, Step{Kind: Back})
		}
		last := &steps[len(steps)-1]
		last.At = host.At
		last.Hosts = append(last.Hosts, host.Hosts...)
	}
	return steps
}

func (t *tracker) endWait(kind StepKind, e ft.Event, guest ft.AffectedGuest) {
	delete(t.awaited, e.Pair)
	t.recovered[e.Pair] = e.At
	t.covered[e.Seq] = true
	t.step(kind, e, "", guest.Guest)
}

// isRestart reports whether an event is the successful failover of a guest from one of the lost hosts.
func (t *tracker) isRestart(e ft.Event) bool {
	if e.Remedy != ft.RemedyFailover || e.Outcome != ft.OutcomeDone {
		return false
	}
	_, isAwaited := t.awaited[e.Pair]
	return slices.Contains(t.Offline, e.From) || isAwaited && slices.Contains(t.Hosts, e.From)
}

// isRecovering reports whether an event is about a guest that is recovering from the incident, or has just recovered.
func (t *tracker) isRecovering(e ft.Event) bool {
	if at, ok := t.recovered[e.Pair]; ok {
		return e.Kind != ft.EventFailover && e.At.Sub(at) <= statusLag
	}
	_, isAwaited := t.awaited[e.Pair]
	return isAwaited
}

// isRoutine reports whether an event is one of the expected steps of a guest's recovery. Anything else needs a line of its own.
func isRoutine(e ft.Event) bool {
	if e.Caveat || e.Switch || e.Milestone != "" {
		return false
	}
	if e.Remedy != ft.RemedyNone || e.Outcome == ft.OutcomeFailed {
		return false
	}
	isFailback := e.Kind == ft.EventPair && e.Outcome != ""
	if isFailback {
		return false
	}
	return e.Kind == ft.EventPair || e.Kind == ft.EventMove || e.Kind == ft.EventFailover
}

func isAutomaticFence(e ft.Event) bool { return e.Kind == ft.EventFailover && e.Pair == "" }

// coverPlans adds the start and the successful end of each plan all of whose moves belong to the incident.
func (t *tracker) coverPlans(events []ft.Event) {
	isCovered := map[string]bool{}
	for _, e := range events {
		if e.Kind == ft.EventMove && e.Seq > t.ID {
			allSoFar, seen := isCovered[e.Plan]
			isCovered[e.Plan] = t.covered[e.Seq] && (allSoFar || !seen)
		}
	}
	for _, e := range events {
		if e.Kind == ft.EventPlan && isCovered[e.Plan] && e.Outcome != ft.OutcomeFailed {
			t.covered[e.Seq] = e.Seq > t.ID
		}
	}
}

// step adds a host, a guest or both to the step of a kind.
func (t *tracker) step(kind StepKind, e ft.Event, host ft.HostID, guest string) {
	i := slices.IndexFunc(t.Timeline, func(s Step) bool { return s.Kind == kind })
	if i < 0 {
		i = len(t.Timeline)
		t.Timeline = append(t.Timeline, Step{Kind: kind, At: t.Began})
	}
	s := &t.Timeline[i]
	if kind != Lost && e.At.After(s.At) {
		s.At = e.At
	}
	s.Hosts = appendNew(s.Hosts, host)
	s.Guests = appendNew(s.Guests, guest)
}

// appendNew appends a name unless it is empty or already in the list.
func appendNew[T ~string](all []T, name T) []T {
	if name == "" || slices.Contains(all, name) {
		return all
	}
	return append(all, name)
}
