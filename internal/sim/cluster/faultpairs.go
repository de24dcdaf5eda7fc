package cluster

import (
	"cmp"
	"time"

	"ftagent/internal/ft"
)

// pairFaults returns the faults that concern only COLO and mirrored pairs.
func pairFaults() []faultKind {
	return []faultKind{
		{"pair: QEMU of a half killed", killInstance},
		{"pair: a secondary's QEMU hangs", hangInstance},
		{"pair: connection of two QEMUs broken", breakLockStep},
		{"pair: a monitor answers late", delayMonitor},
		{"pair: libvirtd restarts", restartLibvirtSome},
		{"pair: primary's host crashes", crashPrimary},
		{"pair: primary's host cut off", isolatePrimary},
		{"pair: secondary's host cut off, then the primary's", cutTwice},
		{"pair: primary's host cut off, and nobody can pause it", isolateUnable},
	}
}

// moveFails randomly decides whether a step of a move fails, and counts the failure.
func (f *injector) moveFails(s *Sim, what string) bool {
	if s.calm || !s.chance(f.bad/2) {
		return false
	}
	s.fig.count("pair: " + what)
	return true
}

// someInstance returns a random active instance whose mode method returns the given mode, or nil.
func (s *Sim) someInstance(mode string) *instance {
	var list []*instance
	for _, h := range s.hosts {
		for _, d := range h.domains {
			if x := d.instance; x != nil && h.up && x.mode() == mode && d.state.Active() {
				list = append(list, x)
			}
		}
	}
	x, _ := pick(s, list)
	return x
}

func killInstance(s *Sim) bool {
	x := s.someInstance([]string{"primary", "secondary"}[s.rng.IntN(2)])
	if x == nil {
		return false
	}
	s.trace.add("QEMU of the %s of %s on %s is killed", x.mode(), x.metadata().Name, x.at.name)
	s.others(x.d.g, x.at)
	x.dom.Killed = !x.mirrored() // crashQEMU does that for a mirrored guest
	x.kill()
	return true
}

func hangInstance(s *Sim) bool {
	x := s.someInstance("secondary")
	if x == nil {
		return false
	}
	s.trace.add("the secondary of %s on %s hangs", x.metadata().Name, x.at.name)
	s.hang(x.qemu(), s.between(2*time.Second, 40*time.Second))
	return true
}

func breakLockStep(s *Sim) bool {
	x := s.someInstance("primary")
	if x == nil || x.qemu().With == nil {
		return false
	}
	s.trace.add("the connection of %s from %s breaks", x.metadata().Name, x.at.name)
	o := x.qemu().With
	x.qemu().Break()
	o.Break()
	return true
}

// delayMonitor delays the commands to a QEMU while its guest runs.
func delayMonitor(s *Sim) bool {
	x := s.someInstance([]string{"primary", "primary", "secondary"}[s.rng.IntN(3)])
	return x != nil && s.delay(x)
}

func (s *Sim) delay(x *instance) bool {
	return s.delayFor(x, s.between(50*time.Millisecond, 12*time.Second))
}

func (s *Sim) delayFor(x *instance, d time.Duration) bool {
	s.trace.add("the monitor of %s on %s answers late", x.metadata().Name, x.at.name)
	q := x.qemu()
	x.late = true
	s.after(d, "monitor answers", func() {
		if x.qemu() == q {
			x.late = false
			s.lockSteps()
		}
	})
	return true
}

func restartLibvirtSome(s *Sim) bool { return restartLibvirt(s, s.primaryHost()) }

func restartLibvirt(s *Sim, h *host) bool {
	if !running(h) || h.frozen {
		return false
	}
	s.trace.add("%s: libvirtd restarts", h.name)
	h.restartLibvirt(s.between(100*time.Millisecond, 6*time.Second))
	return true
}

func (s *Sim) primaryHost() *host {
	x := s.someInstance([]string{"primary", "primary", "none"}[s.rng.IntN(3)])
	if x == nil || x.metadata().Role != ft.RolePrimary || !running(x.at) {
		return nil
	}
	return x.at
}

func crashPrimary(s *Sim) bool   { return crash(s, s.primaryHost()) }
func isolatePrimary(s *Sim) bool { return cutOffLong(s, s.primaryHost()) }

// cutOffLong cuts a host off, usually for longer than a failover waits.
func cutOffLong(s *Sim, h *host) bool {
	if h == nil {
		return false
	}
	s.trace.add("%s is cut off", h.name)
	return cutLinksFor(s, s.between(5*time.Second, 60*time.Second), func(a, b *host) bool { return a == h || b == h })
}

// isolateUnable cuts a primary's host off while its agent crashes repeatedly, stalls, or cannot reach libvirt.
func isolateUnable(s *Sim) bool {
	h := s.primaryHost()
	if h == nil {
		return false
	}
	switch s.rng.IntN(3) {
	case 0:
		crashAgain(s, h, s.now+s.between(0, 40*time.Second))
	case 1:
		d := s.between(5*time.Second, 60*time.Second)
		s.trace.add("%s: agent stalls for %v", h.name, d)
		h.agent.freeze(d)
	case 2:
		s.trace.add("%s: libvirt is frozen", h.name)
		h.frozen = true
		s.after(s.between(5*time.Second, 60*time.Second), "libvirt thaws", func() {
			h.frozen = false
			h.libvirtChanged()
		})
	}
	return cutOffLong(s, h)
}

// crashAgain kills an agent, and each of its successors after a while.
func crashAgain(s *Sim, h *host, until time.Duration) {
	if s.calm || !running(h) {
		return
	}
	s.trace.add("%s: agent is killed", h.name)
	h.stopAgent(false)
	s.after(s.between(500*time.Millisecond, 3*time.Second), "agent starts", func() {
		if !h.up || h.agent != nil || h.gone {
			return
		}
		h.startAgent()
		if s.now < until {
			s.after(s.between(time.Second, 6*time.Second), "agent crashes", func() { crashAgain(s, h, until) })
		}
	})
}

// cutTwice cuts the link between primary and secondary, and a moment later cuts the primary's host off from everybody.
// The primary may be standalone by then.
func cutTwice(s *Sim) bool {
	x := s.someInstance("primary")
	if x == nil || x.qemu().With == nil {
		return false
	}
	p, q := x.at, s.host(x.qemu().With.Host().Name)
	s.trace.add("%s is cut off %s, where the secondary of %s is", p.name, q.name, x.metadata().Name)
	cutLinks(s, func(a, b *host) bool { return a == p && b == q || a == q && b == p })
	s.after(s.between(0, 6*time.Second), "cut off", func() {
		if !s.calm {
			cutOffLong(s, p)
		}
	})
	return true
}

// strikeLater may cause a fault in this stage of a move.
func (s *Sim) strikeLater(t *replacement, st ft.SyncStage) {
	if s.calm || !s.chance(s.faults.midMove) {
		return
	}
	within := 1500 * time.Millisecond
	if st == ft.StageStandalone || st == ft.StageCleaning {
		within = 60 * time.Millisecond
	}
	s.after(time.Duration(s.rng.Int64N(int64(within))), "fault in mid-move", func() {
		if x := t.a.instance(t.c.o.GuestUUID()); !s.calm && !t.a.proc.Dead() && t.carries() && t.stage == st && x != nil && !x.gone() {
			s.strike(t, x)
		}
	})
}

// strike causes a fault that affects a move in progress.
func (s *Sim) strike(t *replacement, x *instance) {
	p, m := x.at, x.metadata().Replication
	var old, to *host
	if m.Peer.Host != "" {
		old = s.host(m.Peer.Host)
	}
	if name := cmp.Or(m.Next, t.c.o.Move.To); name != "" {
		to = s.host(name)
	}
	link := func(o *host) bool {
		return o != nil && o != p && cutLinks(s, func(a, b *host) bool { return a == p && b == o || a == o && b == p })
	}
	strikes := []faultKind{
		{"its agent restarts", func(s *Sim) bool { return restart(s, p) }},
		{"its host crashes", func(s *Sim) bool { return crash(s, p) }},
		{"its host cut off", func(s *Sim) bool { return cutOffLong(s, p) }},
		{"agent of the new host restarts", func(s *Sim) bool { return running(to) && restart(s, to) }},
		{"new host crashes", func(s *Sim) bool { return running(to) && crash(s, to) }},
		{"link to the new host cut", func(*Sim) bool { return link(to) }},
		{"old host crashes", func(s *Sim) bool { return old != to && running(old) && crash(s, old) }},
		{"link to the old host cut", func(*Sim) bool { return link(old) }},
		{"its libvirt frozen", func(s *Sim) bool { return freeze(s, p) }},
		{"its libvirtd restarts", func(s *Sim) bool { return restartLibvirt(s, p) }},
		{"libvirtd of the new host restarts", func(s *Sim) bool { return restartLibvirt(s, to) }},
		{"its monitor answers late", func(s *Sim) bool { return s.delay(x) }},
		{"leader's agent restarts", restartLeader},
		{"leader cut off", isolateLeader},
	}
	k, _ := pick(s, strikes)
	if b := s.o.Mutants; (b.Lease || b.Wait) && s.chance(0.6) { // only a guest in mid-move relies on the clocks
		k = strikes[2]
	}
	s.trace.add("FAULT %s in %v of %s", k.name, t.stage, t.c.o.ID)
	if k.do(s) {
		s.fig.count("pair: in " + t.stage.String() + ": " + k.name)
	}
}

// strikePromotion may stop a host, or only its agent, in the middle of a promotion that the leader has confirmed.
func (s *Sim) strikePromotion(a *agent) {
	if s.calm || !s.chance(s.faults.midPromotion) {
		return
	}
	d, hangs := s.between(5*time.Second, 60*time.Second), s.chance(0.3)
	var stall func()
	stall = func() {
		if s.calm || a.proc.Dead() || !a.up {
			return
		}
		if a.calls > 0 { // libvirt carries out what it was told, even if the agent stalls
			s.after(50*time.Microsecond, "fault in mid-promotion", stall)
			return
		}
		s.fig.count("pair: promotion stalls")
		s.trace.add("FAULT %s stalls for %v in mid-promotion, host hangs: %v", a.name, d, hangs)
		if !hangs {
			a.freeze(d)
			return
		}
		a.hang()
		s.after(d, "host wakes", func() {
			if !a.up && a.agent == a {
				a.wake()
			}
		})
	}
	s.after(s.between(0, 30*time.Millisecond), "fault in mid-promotion", stall)
}
