package cluster

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
	"ftagent/internal/sim/qemusim"
)

// mirrors returns the share of pairs that are mirrored.
func (s *Sim) mirrors() float64 {
	switch {
	case s.o.Mutants.Mirrored, s.o.Mutants.Without != "", s.shape.wrongClocks, s.o.Sets:
		return 1
	case s.o.Mutants.protection():
		return 0
	}
	return 0.4
}

// drawProtection decides whether a cluster has COLO or mirrored pairs, and how its leaders handle failovers.
func (s *Sim) drawProtection(sh *shape) {
	sh.protects = s.chance(0.5) && sh.hosts <= 20 && !s.o.Mutants.voters() || s.o.Mutants.protection() || s.o.WrongClocks || s.o.Sets
	if !sh.protects {
		return
	}
	sh.operations = s.o.Mutants == Mutants{} || s.o.Mutants.Nothing
	sh.wrongClocks = sh.operations && s.chance(0.25) && !s.o.Mutants.Nothing || s.o.WrongClocks
	sh.owner, sh.twoNetworks = sh.operations && s.chance(0.4) && !sh.wrongClocks, s.chance(0.3)
	fence := s.between(4*time.Second, 15*time.Second)
	if s.o.Mutants.Wait {
		fence += 15 * time.Second // a host counts as dead long before it has paused its guests
	}
	sh.settings.Failover = leader.FailoverSettings{
		Mode:         []leader.FailoverMode{leader.FailoverAuto, leader.FailoverAuto, leader.FailoverConfirm, leader.FailoverOff}[s.rng.IntN(4)],
		FenceAfter:   fence,
		PromoteAfter: fence + s.between(5*time.Second+time.Millisecond, 8*time.Second),
		ResetAfter:   ft.ResetsAfter(fence, ft.WatchdogTimeout),
		Quiet:        ft.QuietAfter,
	}
	// Three of four seeds restore protection automatically. Seeds with a mutant do not, so that a lost secondary stays lost for
	// long enough to reveal the mutant.
	if s.o.Seed%4 != 0 && (s.o.Mutants == Mutants{} || s.o.Mutants.Nothing) {
		sh.settings.Reprotect = leader.Reprotection{Always: true, RebuildAfter: []time.Duration{0, 10 * time.Second, time.Minute}[s.o.Seed%4-1]}
	}
	sh.settings.Reprotect.Always = sh.settings.Reprotect.Always || s.o.Sets
	if sh.operations {
		sh.settings.Start = leader.StartSettings{Delay: s.between(0, 15*time.Second), Timeout: s.between(15*time.Second, time.Minute)}
		sh.discards = s.chance(0.4)
		sh.settings.Verify.Every = []time.Duration{0, 20 * time.Second, time.Minute}[s.rng.IntN(3)]
	}
	sh.fences = s.chance(0.5) && !s.o.Mutants.protection() || s.o.Mutants.Fenced
	if sh.fences {
		sh.settings.Failover.Mode, sh.settings.Failover.HasFence = leader.FailoverAuto, func(ft.HostID) bool { return true }
	}
	sh.watchdogs = s.chance(0.5) && !s.o.Mutants.protection() || s.o.Mutants.watchdogs()
	sh.settings.Failover.RequireWatchdog = sh.watchdogs && s.chance(0.5) || s.o.Mutants.watchdogs() && !s.o.Mutants.Nothing
	if s.o.Mutants.protection() {
		sh.settings.Failover.Mode = leader.FailoverAuto
		if !sh.watchdogs {
			sh.settings.Failover.ResetAfter = 0 // new leaders would wait so long that a mutant is hardly noticed
		}
	}
	// raft's lease is half a second: a leader that is cut off accepts reports for no longer than that. The margin
	// between FenceAfter and PromoteAfter relies on this, so the lease must stay short here, too.
	sh.lease = min(sh.lease, 2*time.Second)
}

// fillProtected places a COLO or mirrored pair, protected by its first secondary.
func (s *Sim) fillProtected(name string, full int64, where func(*host) bool, beside func(primary, h *host) bool) {
	g := s.newGuest(name, nil)
	g.protected = &protectedGuest{pair: name, generation: 1, written: history{strays: map[*qemusim.QEMU]bool{}}}
	strict := s.chance(0.3)
	at := s.place(g, full, where)
	if at == nil {
		return
	}
	peer := s.place(g, full, func(h *host) bool { return h != at && beside(at, h) })
	if peer == nil {
		peer = s.place(g, full, func(h *host) bool { return h != at })
	}
	def, kind := qemusim.Ordinary(g.uuid, name, 1, 1), ft.MechanismCOLO
	if s.chance(s.mirrors()) {
		kind = ft.MechanismMirror
	}
	if s.script != nil {
		kind = s.script.kindOf(name)
	}
	switch {
	case kind == ft.MechanismMirror && (s.chance(0.2) && !s.o.Mutants.protection() && !s.shape.wrongClocks && !s.asWritten() || s.o.Mutants.Shared || s.o.Mutants.Fenced):
		def = s.onShared(g)
	case s.chance(0.15):
		def = qemusim.Ordinary(g.uuid, name, 2, 2)
	case s.chance(0.15) && kind == ft.MechanismCOLO:
		def = def.InTheOldWay()
	}
	def.Discards = s.shape.discards
	g.protected.plain, g.protected.shared = def.Doc(), len(def.Shared) > 0
	if peer == nil {
		m := def.ReplicationMetadata()
		m.Generation = 1
		m.State = ft.ProtectionUnprotected
		m.Strict = strict
		def.Pair = &ft.PairMetadata{Name: name, Role: ft.RolePrimary, Mechanism: kind, Replication: &m}
	}
	at.kvm.Run(def).Autostart = kind == ft.MechanismMirror
	if peer != nil {
		s.protect(g, at, peer, strict, kind)
	}
}

// onShared returns the definition of a guest with a disk on storage that all hosts see. Half of these guests have no other disk.
func (s *Sim) onShared(g *guest) qemusim.Definition {
	def, path := qemusim.Ordinary(g.uuid, g.name, s.rng.IntN(2), 1), "/shared/"+g.name
	def.Shared, s.kvm.Shared[path] = []ft.SharedDisk{{Target: "vdz", Path: path}}, true
	return def
}
