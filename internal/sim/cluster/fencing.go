package cluster

import (
	"errors"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ledger"
)

// fencing is a leader's attempt to switch a host off (agent.fencing).
type fencing struct {
	attempt int
	running bool
}

// fenceItself switches off the hosts that the newest Step wants to be off, and aborts what it does not want any more
// (agent.lead.fenceItself).
func (l *lead) fenceItself(wanted map[ft.HostID]int) {
	for _, h := range l.a.s.hosts {
		f, attempt := l.fences[h.name], wanted[h.name]
		if f != nil && f.running && f.attempt != attempt {
			f.running = false
			continue
		}
		if is := l.a.voter.Ledger.Controls.SwitchOff(h.name); attempt > 0 && (f == nil || !f.running) && is != nil && is.Running && is.Attempt == attempt {
			l.switchHostOff(h, attempt)
		}
	}
}

// dropFences aborts the fences of a leader that does not lead any more.
func (l *lead) dropFences() {
	for _, f := range l.fences {
		f.running = false
	}
	l.fences = map[ft.HostID]*fencing{}
}

// switchHostOff carries out one attempt and writes the result to the ledger.
func (l *lead) switchHostOff(h *host, attempt int) {
	f := &fencing{attempt: attempt, running: true}
	l.fences[h.name] = f
	l.a.s.powerOff(h, func(err error) {
		l.a.after(0, "fence has ended", func() {
			if !f.running {
				return
			}
			e := ledger.Entry{Kind: ledger.EntryFenceResult, Target: string(h.name), Attempt: attempt}
			if err == nil || l.a.s.o.Mutants.Fenced {
				e.Detail, e.Seen = "its fence device", new(l.newestStamp(h))
			} else {
				e.Detail = err.Error()
			}
			l.write(e, func(error) { f.running = false })
		})
	})
}

// newestStamp returns the stamp of the newest report of a host, whoever received it.
func (l *lead) newestStamp(h *host) ft.Stamp {
	newest := l.reports[h.name].Report.Availability.Stamp
	if a, ok := h.availabilitySeenBy(l.a.host); ok && a.Stamp.Newer(newest) {
		newest = a.Stamp
	}
	return newest
}

// bootTakes is how long a host that was switched off is off at least.
const bootTakes = 10 * time.Second

var (
	errNoDevice = errors.New("the fence device does not answer")
	errStillOn  = errors.New("the fence device has taken the order, and the host is still on")
)

// powerOff tells a host's fence device to switch it off. The device does so even if nobody waits for its answer any more. It may
// be out of reach, take the order and do nothing, or be late.
func (s *Sim) powerOff(h *host, answer func(error)) {
	takes, err := s.between(time.Second, 6*time.Second), error(nil)
	if !s.calm {
		switch s.rng.IntN(4) {
		case 0:
			err = errNoDevice
		case 1:
			takes, err = s.between(20*time.Second, 40*time.Second), errStillOn
		case 2:
			takes = s.between(10*time.Second, 60*time.Second)
		}
	}
	storm := !s.calm
	s.after(takes, "fence device", func() {
		if storm && s.calm && err == nil { // once faults have ended, no late device ends a host that is back
			err = errNoDevice
		}
		if err != nil {
			s.fig.count("fence device fails")
		} else {
			s.fig.count("(hosts switched off by the leader)")
			s.trace.add("%s is switched off", h.name)
			h.powersOff()
		}
		s.after(s.between(0, 2*time.Second), "fence device answers", func() { answer(err) })
	})
}

// powersOff ends everything on a host. Somebody may switch it on again.
func (h *host) powersOff() {
	h.off = h.s.now
	if h.up || h.agent != nil {
		crash(h.s, h)
	}
}
