package cluster

import (
	"fmt"
	"time"

	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
	"ftagent/internal/leader"
	"ftagent/internal/sim/qemusim"
	"ftagent/internal/sim/vtime"
)

// shape describes the cluster and the conditions that a seed creates.
type shape struct {
	hosts, racks, voters int
	storm                time.Duration // how long faults last
	interval             time.Duration // between two reports
	lookGap              time.Duration // longest delay before a leader polls
	lease                time.Duration // how long a deposed leader may still believe that it leads
	copyPerGiB           time.Duration
	settings             leader.Settings
	protects             bool          // it has COLO or mirrored pairs
	operations           bool          // the operator switches over and backs up mirrored guests, with faults armed for these operations
	owner                bool          // the owners of its mirrored guests use virsh
	discards             bool          // its mirrored guests may discard blocks
	logs                 bool          // all mirrored guests have activity logs
	watchdogs            bool          // all hosts have a watchdog
	fences               bool          // all hosts have a fence device, and the leader uses it
	wrongClocks          bool          // each host's clock runs at its own rate, and only the data checks and the final checks apply
	twoNetworks          bool          // replication has a network of its own, which some cuts spare
	finishAt             time.Duration // when the operator starts to raise the ledger to the newest version; 0 if it starts with that version
	changesVoters        bool          // voters change
	portLast             int           // the last port of replication.ports; 0 selects a range of 100 ports
	mixed                bool          // some agents are of the previous release
}

// settleWithin is how long the cluster may take to settle after the last fault.
const settleWithin = 10 * time.Minute

func (sh shape) copyFor(g *guest) time.Duration {
	return sh.copyPerGiB * time.Duration(g.demand.MemoryMiB) / 1024
}

func emptySim(o Options, seed uint64) *Sim {
	s := &Sim{o: o, rng: pcg(seed)}
	s.loop = &vtime.Loop{Rand: s.rng}
	s.trace.on, s.trace.sim = o.Trace, s
	s.truth.init(s)
	return s
}

func newSim(o Options) *Sim {
	s := emptySim(o, o.Seed)
	s.shape = s.drawShape()
	s.policy = s.drawPolicy()
	s.drawReserve()
	s.build()
	return s
}

func (s *Sim) drawShape() shape {
	sh := shape{
		hosts: 4 + s.rng.IntN(9), storm: s.between(60*time.Second, 180*time.Second), interval: 5 * time.Second,
		lookGap: 20 * time.Millisecond, lease: 500 * time.Millisecond, copyPerGiB: s.between(300*time.Millisecond, 2*time.Second),
	}
	if s.chance(0.02) && !s.o.Sets && s.o.Mutants == (Mutants{}) {
		sh.hosts = 50 + s.rng.IntN(251)
		sh.storm, sh.lookGap = 45*time.Second, 2*time.Second
	}
	if s.o.Hosts > 0 {
		sh.hosts = s.o.Hosts
	}
	sh.racks = 2 + s.rng.IntN(min(4, sh.hosts/2))
	if sh.hosts > 20 {
		sh.racks = 5 + s.rng.IntN(20)
	}
	sh.voters = []int{1, 3, 3, 3, 5, 5}[s.rng.IntN(6)]
	if sh.voters > sh.hosts {
		sh.voters = 3
	}
	sh.settings = leader.Settings{Attempts: 1 + s.rng.IntN(4), Replan: s.rng.IntN(3)}
	if s.chance(0.3) {
		sh.settings.Auto = leader.Auto{
			On: true, After: s.between(2*time.Second, 20*time.Second), MovesPerHour: 5 + s.rng.IntN(100), Cooldown: s.between(0, time.Minute),
		}
	}
	if s.chance(0.4) {
		sh.lease = s.between(time.Second, 6*time.Second)
	}
	sh.changesVoters, sh.mixed = s.chance(0.4), s.chance(0.25)
	if b := s.o.Mutants; b != (Mutants{}) {
		sh.changesVoters, sh.mixed = b.Damaged || b.Majority, false
		if b.Majority {
			sh.hosts, sh.voters = max(sh.hosts, 5), 5
		}
	}
	if s.o.WrongClocks {
		sh.hosts, sh.mixed = min(sh.hosts, 8), false
	}
	if s.o.Sets {
		sh.hosts = 4 + sh.hosts%3
		sh.mixed = false
		sh.storm = setsBegin + sh.storm*2/3
		sh.racks = 2 + s.rng.IntN(sh.hosts-1)
		if sh.voters > sh.hosts {
			sh.voters = 3
		}
	}
	s.drawProtection(&sh)
	return sh
}

func (s *Sim) drawPolicy() ft.Policy {
	p := ft.DefaultPolicy()
	p.Approach = []ft.Approach{ft.ApproachAuto, ft.ApproachAuto, ft.ApproachOptimal, ft.ApproachSwap, ft.ApproachMove}[s.rng.IntN(5)]
	p.Limits = ft.Limits{Cluster: 1 + s.rng.IntN(6), HostOut: 1 + s.rng.IntN(3), HostIn: 1 + s.rng.IntN(4)}
	if s.chance(0.3) {
		p.Limits.DomainIn = new(1 + s.rng.IntN(3))
	}
	if s.chance(0.3) {
		p.Limits.DomainOut = new(1 + s.rng.IntN(3))
	}
	return p
}

func (s *Sim) build() {
	sh := s.shape
	late := 0
	if s.script == nil && s.chance(0.4) {
		late = 1 + s.rng.IntN(2) // hosts that join later
	}
	n := sh.hosts + late
	s.truth.holds, s.truth.loaded = make([]map[string]promise, n), make([]time.Duration, n)
	s.fig.HostsMost = n
	s.kvm = &qemusim.World{
		Shared:       map[string]bool{},
		Reaches:      func(a, b ft.HostID) bool { return s.replicates(s.host(a), s.host(b)) },
		Acknowledged: s.acknowledged,
		Flushes:      s.flushes,
		Changed:      s.kvmChanged,
		Started:      s.guestBoots,
		Epoch:        vtime.At(0),
		Written:      s.checkWrite,
		Zeroed:       s.zeroed,
		Wrong:        func(q *qemusim.QEMU, text string) { s.fail(checkData, "%s on %s: %s", q.UUID(), q.Host().Name, text) },
	}
	for i := range n {
		h := &host{
			disk: new(statefile.Memory), tmpfs: new(statefile.Memory), s: s, name: ft.HostID(fmt.Sprintf("h%03d", i)), index: i, up: true,
			labels:   []labelling{{0, ft.Labels{Rack: fmt.Sprintf("r%02d", i%sh.racks)}}},
			capacity: ft.Resources{CPU: 64, MemoryMiB: 32768, DiskGiB: 10000, NICMbps: 10000},
		}
		h.kvm = s.kvm.Host(h.name, fmt.Sprintf("10.0.%d.%d", i/250, 1+i%250))
		h.kvm.Released = h.recordStop
		h.kvm.Answers, h.kvm.Clock = h.answers, func() time.Duration { return h.rate.Own(s.now) }
		h.kvm.Relay().Flaws = s.o.Mutants.Without.flaws()
		if sh.wrongClocks {
			h.rate = s.drawRate()
		}
		if i >= sh.hosts {
			h.absent, h.up = true, false
		}
		s.hosts = append(s.hosts, h)
	}
	s.net, s.replCuts = s.newNetwork(), make([]int, n*n)
	for i := range sh.voters {
		s.first = append(s.first, s.hosts[i*sh.hosts/sh.voters])
	}
	s.beginLedger()
	if s.script != nil {
		s.script.fill(s)
	} else {
		s.faults.draw(s)
		s.fill()
	}
	s.kvm.Begin(qemuTime{s})
	if sh.protects {
		s.keepPolling()
	}
	for _, h := range s.hosts {
		if !h.absent {
			h.startAgent()
		}
	}
}

// fill places pairs, some of them in a single fault domain, and guests that are in no pair.
func (s *Sim) fill() {
	pairs := s.shape.hosts + s.rng.IntN(s.shape.hosts+1)
	bad := 0.2 + 0.5*s.rng.Float64()
	full := int64(16000 + s.rng.IntN(10000)) // MiB of each host that may be used
	if s.shape.hosts > 20 {
		bad = 0.1
	}
	most := 1 + s.shape.hosts/2 // protected guests
	if s.o.Sets {               // the replicas need capacity
		pairs, most = pairs/3, 2
	}
	tight := s.chance(0.3)
	for i := range pairs {
		p := s.newGuest(fmt.Sprintf("p%03d-p", i), &ft.PairMetadata{Name: fmt.Sprintf("p%03d", i), Role: ft.RolePrimary})
		q := s.newGuest(fmt.Sprintf("p%03d-s", i), &ft.PairMetadata{Name: fmt.Sprintf("p%03d", i), Role: ft.RoleSecondary})
		q.demand = p.demand
		if s.chance(0.03) {
			p.pair.Pinned, q.pair.Pinned = true, true
		}
		at := s.place(p, full, func(*host) bool { return true })
		if at == nil {
			continue
		}
		wantBad := s.chance(bad)
		if s.place(q, full, func(h *host) bool {
			return h != at && (h.labelsNow() == at.labelsNow()) == wantBad
		}) == nil {
			s.place(q, full, func(h *host) bool { return h != at })
		}
	}
	if s.shape.protects {
		for i := range 1 + s.rng.IntN(most) {
			same := s.chance(bad)
			s.fillProtected(fmt.Sprintf("c%03d", i), full, func(*host) bool { return true }, func(p, h *host) bool { return (h.labelsNow() == p.labelsNow()) == same })
		}
	}
	for i := range s.shape.hosts / 2 {
		s.place(s.newGuest(fmt.Sprintf("x%03d", i), nil), full, func(*host) bool { return true })
	}
	if tight {
		for _, h := range s.hosts {
			h.capacity.MemoryMiB = min(h.capacity.MemoryMiB, h.used().MemoryMiB+int64(6144+s.rng.IntN(8192)))
		}
	}
}

func (s *Sim) newGuest(name string, pair *ft.PairMetadata) *guest {
	g := &guest{uuid: "uuid-" + name, name: name, pair: pair, demand: ft.Resources{CPU: 1, MemoryMiB: 1024 * int64(1+s.rng.IntN(6))}, others: -1}
	s.guests = append(s.guests, g)
	return g
}

func (s *Sim) place(g *guest, full int64, where func(*host) bool) *host {
	var fits []*host
	for _, h := range s.hosts {
		if !h.absent && h.up && where(h) && h.used().MemoryMiB+g.demand.MemoryMiB <= min(full, h.capacity.MemoryMiB) {
			fits = append(fits, h)
		}
	}
	h, ok := pick(s, fits)
	if !ok {
		return nil
	}
	h.define(g, ft.GuestRunning)
	return h
}
