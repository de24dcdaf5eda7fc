package lease

import (
	"slices"
	"time"

	"ftagent/internal/ft"
)

const (
	// watchdogTimeoutMin is the shortest timeout that is ever set. The watchdog is armed with this timeout.
	watchdogTimeoutMin = ft.WatchdogTimeout / 2
	// petEvery is how often the watchdog is petted.
	petEvery = time.Second
)

// resetPolicy decides when a host's watchdog is armed, petted and disarmed. It does no I/O; the type Watchdog executes its
// decisions. The watchdog must reset the host if a guest may be running there that another host is about to start, which means
// that the guest's lease (its time-limited right to run) has ended and it was not seen paused. A lease comes either from the
// leader, or from the heartbeats that the guest's replicas answer.
//
// The leader relies on the watchdog if the host's last report said that it is armed. So the watchdog is disarmed only after a
// leader has accepted a report that announces this.
type resetPolicy struct {
	fenceAfter     time.Duration // how long the leader's lease lasts after a contact
	disarmingSince time.Time     // since when reports announce the disarming; zero while they say that it is armed
	// armingPostponed is true while a new agent waits for an overdue lease before it arms the watchdog. An agent that crashed
	// may have left the watchdog running, so it must be armed afterwards even if there are no primaries. It would otherwise
	// reset a healthy host.
	armingPostponed bool
}

// command is what to do with a watchdog now.
type command uint8

const (
	doNothing command = iota
	arm
	pet
	disarm
)

// hostState is what a resetPolicy must know about a host.
type hostState struct {
	armed             bool
	agentExiting      bool      // the agent is exiting
	contactAt         time.Time // when the last report that a leader has accepted was sent
	heartbeatLeaseEnd time.Time // the earliest end of a heartbeat lease whose guest is not paused; zero if there is none
	noneNeedsLeader   bool      // no primary needs the leader's lease
	lastCheck         checkResult
	noLibvirt         bool
}

// checkResult is the result of the last check that could list a host's guests.
type checkResult struct {
	beganAt          time.Time // when the check began
	withheld         []string  // the UUIDs of the guests that libvirt could not describe
	hasPrimaries     bool      // at least one primary was running or paused
	needLeader       bool      // at least one primary needs the leader's lease
	hasUnpausedGuest bool      // a primary that must be paused when no leader is reachable is not paused
}

// mayHaveMissed reports whether the check may have missed a guest, because libvirt withheld it or because no check has succeeded yet.
func (r checkResult) mayHaveMissed(uuid string) bool {
	return r.beganAt.IsZero() || slices.Contains(r.withheld, uuid)
}

// armsAtOnce reports whether a starting agent arms the watchdog immediately, even if there are no guests. It normally does,
// because an agent that crashed may have left the watchdog running. It does not if a lease is overdue, because arming restarts
// the timer, and an agent that crashes repeatedly would prevent the reset. The arming is then postponed until an armed watchdog
// would be petted again.
func (r *resetPolicy) armsAtOnce(now time.Time, s hostState) bool {
	return r.overdueLessThan(ft.PauseMargin, now, s)
}

// earliestLeaseEnd returns the earliest end of a lease whose guest may be running. The time may be in the past. It returns the zero time if
// there is no such lease.
func (r *resetPolicy) earliestLeaseEnd(s hostState) time.Time {
	if s.noneNeedsLeader || r.allSeenPaused(s) {
		return s.heartbeatLeaseEnd
	}
	return earliest(s.heartbeatLeaseEnd, s.contactAt.Add(r.fenceAfter))
}

// overdueLessThan reports whether every guest that may be running has been without a lease for less than margin.
func (r *resetPolicy) overdueLessThan(margin time.Duration, now time.Time, s hostState) bool {
	leaseEnd := r.earliestLeaseEnd(s)
	return leaseEnd.IsZero() || now.Sub(leaseEnd) < margin
}

// promise returns the value of ft.Report.ResetAfter for an armed watchdog, or 0 while it is being disarmed.
//
// With that value the host promises the leader the following: once this time has passed since the last accepted report, no
// guest that needs the leader's lease runs here, unless a leader has allowed it since. For a guest whose lease comes from
// heartbeats, ft.QuietAfter applies instead.
func (r *resetPolicy) promise() time.Duration {
	if !r.disarmingSince.IsZero() {
		return 0
	}
	return ft.ResetsAfter(r.fenceAfter, ft.WatchdogTimeout)
}

// timeout returns the timeout to set when the watchdog is petted now, in whole seconds. The kernel pets it once more when the
// agent's process exits, which may be just before the reset. So two timeouts must fit into the time that remains of the
// promise.
func (r *resetPolicy) timeout(now time.Time, s hostState) time.Duration {
	leaseEnd := r.earliestLeaseEnd(s)
	if leaseEnd.IsZero() {
		return ft.WatchdogTimeout
	}
	remaining := ft.PauseMargin + ft.WatchdogTimeout - now.Sub(leaseEnd)
	return min(ft.WatchdogTimeout, max(watchdogTimeoutMin, (remaining/2).Truncate(time.Second)))
}

// allSeenPaused reports whether a check after the end of the leader's lease has seen every primary paused that needs that lease.
func (r *resetPolicy) allSeenPaused(s hostState) bool {
	return !s.lastCheck.hasUnpausedGuest && s.lastCheck.beganAt.Sub(s.contactAt) >= r.fenceAfter
}

// next returns what to do with the watchdog now. changed is true if the promise has changed, which makes the next report
// urgent.
func (r *resetPolicy) next(now time.Time, s hostState) (c command, changed bool) {
	primariesUnknown := s.lastCheck.beganAt.IsZero() && !s.noLibvirt // libvirt has not yet said whether there are primaries
	shouldBeArmed := (s.lastCheck.hasPrimaries || primariesUnknown) && !s.agentExiting
	if !s.armed {
		r.disarmingSince = time.Time{}
		if r.armingPostponed && r.armsAtOnce(now, s) {
			r.armingPostponed = false
			return arm, false
		}
		if shouldBeArmed && r.overdueLessThan(0, now, s) {
			return arm, false
		}
		return doNothing, false
	}
	reportedArmed := r.disarmingSince.IsZero()
	changed = shouldBeArmed != reportedArmed
	switch {
	case changed && shouldBeArmed:
		r.disarmingSince = time.Time{}
	case changed:
		r.disarmingSince = now
	}
	switch {
	case !r.disarmingSince.IsZero() && s.contactAt.After(r.disarmingSince): // a leader has accepted a report that announced the disarming
		return disarm, changed
	case r.overdueLessThan(ft.PauseMargin, now, s):
		return pet, changed
	}
	return doNothing, changed
}
