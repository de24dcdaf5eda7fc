package cluster

import (
	"time"

	"ftagent/internal/leader"
	"ftagent/internal/lease"
)

// goodbyeTimeout is that of the agent.
const goodbyeTimeout = 5 * time.Second

// watchdog is the device that resets a host. It continues when the agent dies, or the host hangs.
type watchdog struct {
	armed  bool
	petted time.Duration
	// timeout is how long after a pet it resets the host. open: an agent's process holds the device.
	timeout time.Duration
	open    bool
	// contact is what the agent stores while it is armed: when a leader last accepted a report (agent.lastContact).
	contact time.Duration
	// promised is for the checks: the last report that a leader has accepted says that it is armed.
	promised bool
}

// pet gives a host another while before its watchdog resets it.
func (h *host) pet(timeout time.Duration) {
	s := h.s
	at := s.now
	h.dog.armed, h.dog.open, h.dog.petted, h.dog.timeout = true, true, at, timeout
	late := s.o.Mutants.watchdogTimeout() - lease.WatchdogTimeout
	s.after(timeout+late, "watchdog", func() {
		if !h.dog.armed || h.dog.petted != at || h.dog.timeout != timeout {
			return
		}
		s.trace.add("%s is reset by its watchdog", h.name)
		s.fig.count("(hosts reset by their watchdog)")
		h.crash()
		s.after(s.between(3*time.Second, 40*time.Second), "host boots", func() {
			if !h.up && h.agent == nil && !h.gone {
				h.boot()
			}
		})
	})
}

// releaseWatchdog is what the kernel does when the agent's process ends and has not disarmed the watchdog: it pets it once more.
func (h *host) releaseWatchdog() {
	if h.dog.open {
		h.pet(h.dog.timeout)
		h.dog.open = false
	}
}

// lastContact returns the last contact with a leader that counts for an agent that starts.
func (h *host) lastContact() time.Duration {
	limit := lease.ResetsAfter(h.s.shape.settings.Failover.FenceAfter, lease.WatchdogTimeout)
	if at := h.dog.contact; h.dog.armed && at > 0 && h.s.now-at <= limit && !h.s.o.Mutants.Crashes {
		return at
	}
	return h.s.now
}

// resetsBefore reports whether the host's watchdog has promised to reset it before writes fail that wait for a replica since then. If a
// leader has heard the host for long after that, writes may fail first. Then no leader starts the replica by itself.
func (h *host) resetsBefore(parted time.Duration) bool {
	return h.dog.promised && h.dog.contact-parted <= h.s.shape.settings.Failover.FenceAfter
}

// minds makes an agent look after its host's watchdog (agent.hostWatchdog).
func (a *agent) minds() {
	a.reset = lease.SelfReset{FenceAfter: a.s.shape.settings.Failover.FenceAfter}
	if !a.s.shape.watchdogs {
		return
	}
	if a.reset.ArmsAtOnce(a.s.now - a.contact) {
		a.pet(lease.WatchdogTimeoutMin)
	}
	var tick func()
	tick = func() {
		a.tendWatchdog()
		a.after(lease.PetEvery, "pets its watchdog", tick)
	}
	a.after(lease.PetEvery, "pets its watchdog", tick)
}

// tendWatchdog does what is needed now, and reports whether the watchdog is armed.
func (a *agent) tendWatchdog() bool {
	now, is := epoch.Add(a.s.now), lease.Lookout{Armed: a.dog.armed, Ends: a.ends, Contact: epoch.Add(a.contact), Newest: a.newest}
	care, report := a.reset.Tend(now, is)
	if report || care == lease.CareArm {
		a.kick()
	}
	if a.dog.armed {
		a.dog.contact = a.contact
	}
	switch care {
	case lease.CareArm:
		a.pet(lease.WatchdogTimeoutMin)
	case lease.CarePet:
		a.pet(a.reset.Timeout(now, is))
	case lease.CareDisarm:
		a.dog = watchdog{}
	case lease.CareNone:
	}
	return a.dog.armed
}

// resetAfter is what the agent's reports say about the watchdog.
func (a *agent) resetAfter() time.Duration {
	if !a.dog.armed {
		return 0
	}
	return a.reset.Promise()
}

// quit stops the agent in an orderly way: it first disarms the watchdog.
func (h *host) quit(then func()) {
	a, until := h.agent, h.s.now+goodbyeTimeout
	a.ends = true
	var tick func()
	tick = func() {
		if a.tendWatchdog() && h.s.now < until {
			a.after(leader.ReportGap, "says goodbye", tick)
			return
		}
		h.fled = h.fled || h.dog.armed // no leader was reached, so this is not guaranteed to be safe
		h.dog = watchdog{}
		h.stopAgent(true)
		then()
	}
	a.after(0, "says goodbye", tick)
}
