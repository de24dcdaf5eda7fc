package lease

import "time"

const (
	// WatchdogTimeout is when a host's watchdog resets it if nobody pets it. It is longer than systemd takes to restart an
	// agent that has crashed.
	WatchdogTimeout = 10 * time.Second
	// WatchdogTimeoutMin is the shortest timeout (SelfReset.Timeout). The watchdog is armed with it.
	WatchdogTimeoutMin = WatchdogTimeout / 2
	// PetEvery is how often the watchdog is petted.
	PetEvery = time.Second
	// HaltMargin is how long halting the primaries may take, beyond failover.fence_after.
	HaltMargin = 5 * time.Second
)

// SelfReset decides when a host's watchdog is armed, petted and disarmed. The watchdog resets the host if a protected guest
// may run there that another host is about to start: no leader has heard the host for failover.fence_after, and its
// primaries were not all seen paused. It only decides; its callers act.
//
// The leader relies on the watchdog only if the host's last report said so. So the watchdog is disarmed only after a leader
// has accepted a report that says that it will be.
type SelfReset struct {
	FenceAfter time.Duration
	leaving    time.Time // since when reports say that it is disarmed; zero: they say that it is armed
}

// Care is what a watchdog needs now.
type Care uint8

// The cares.
const (
	CareNone Care = iota
	CareArm
	CarePet
	CareDisarm
)

// Lookout is what SelfReset must know about a host.
type Lookout struct {
	Armed   bool      // its watchdog is
	Ends    bool      // its agent is ending
	Contact time.Time // when the last report that a leader has accepted was sent
	Newest  Looked
	Bare    bool // the host has no libvirt
}

// Looked is the result of the last successful look at a host's guests.
type Looked struct {
	At        time.Time // when it began
	Primaries bool      // some ran or were paused
	Loose     bool      // one of them must be paused, and is not
}

// ResetsAfter is the longest time from the last report that a leader has accepted until the watchdog resets the host.
func ResetsAfter(fenceAfter, timeout time.Duration) time.Duration {
	return fenceAfter + HaltMargin + timeout
}

// ArmsAtOnce reports whether an agent that starts arms the watchdog, even if there are no guests: an agent that crashed may
// have left it running. But agents that crash again and again must not keep it from resetting the host.
func (r *SelfReset) ArmsAtOnce(silence time.Duration) bool { return silence < r.FenceAfter+HaltMargin }

// Promise is what a report says about an armed watchdog (ft.Report.ResetAfter): this long after the last report that a leader
// has accepted, no protected guest runs here, unless a leader has allowed it since. 0 means no promise.
func (r *SelfReset) Promise() time.Duration {
	if !r.leaving.IsZero() {
		return 0
	}
	return ResetsAfter(r.FenceAfter, WatchdogTimeout)
}

// Timeout returns the timeout for a pet now, in whole seconds. The kernel pets once more when the agent's process ends, which
// may be just before the reset. So two timeouts must fit into what is left of the promise.
func (r *SelfReset) Timeout(now time.Time, s Lookout) time.Duration {
	if r.paused(s) {
		return WatchdogTimeout
	}
	left := ResetsAfter(r.FenceAfter, WatchdogTimeout) - now.Sub(s.Contact)
	return min(WatchdogTimeout, max(WatchdogTimeoutMin, (left/2).Truncate(time.Second)))
}

// paused reports whether each primary was seen paused since this host was cut off, or is one that nobody starts elsewhere.
func (r *SelfReset) paused(s Lookout) bool {
	return !s.Newest.Loose && s.Newest.At.Sub(s.Contact) >= r.FenceAfter
}

// Tend returns what the watchdog needs now, and whether the next report says something else about it and is urgent.
func (r *SelfReset) Tend(now time.Time, s Lookout) (c Care, report bool) {
	unknown := s.Newest.At.IsZero() && !s.Bare // libvirt has not yet said whether there are primaries
	silence, wanted := now.Sub(s.Contact), (s.Newest.Primaries || unknown) && !s.Ends
	stand := r.paused(s)
	if !s.Armed {
		r.leaving = time.Time{}
		if wanted && (silence < r.FenceAfter || stand) {
			return CareArm, false
		}
		return CareNone, false
	}
	switch {
	case wanted == r.leaving.IsZero():
	case wanted:
		r.leaving, report = time.Time{}, true
	default:
		r.leaving, report = now, true
	}
	switch {
	case !r.leaving.IsZero() && s.Contact.After(r.leaving):
		return CareDisarm, report
	case silence < r.FenceAfter+HaltMargin || stand:
		return CarePet, report
	}
	return CareNone, report
}
