package cluster

import (
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
)

// With Options.Sets, the operator gives mirrored guests one to three replicas. Other seeds draw no random numbers for this.

const (
	// setsBegin is how much later the faults begin, so that most guests have their replicas by then.
	setsBegin = 25 * time.Second

	countResized = "operator: protect --replicas"
	countLostTwo = "set: the hosts of a guest and of one replica are lost"
)

// beginSets asks the first leader for more replicas of most guests.
func (p *operator) beginSets() {
	s, l := p.s, p.leader()
	if l == nil || !l.View().Unsettled.IsZero() {
		s.after(time.Second, "operator", p.beginSets)
		return
	}
	for _, g := range s.guests {
		if g.protected != nil {
			p.want(l, ft.ReplicaSpec{Pair: g.protected.pair, Count: []int{1, 2, 2, 2, 3, 3}[s.rng.IntN(6)]})
		}
	}
}

// resize changes how many replicas some guest is to have.
func (p *operator) resize(l *lead) {
	if x := p.s.someMirrored(); x != nil {
		p.want(l, ft.ReplicaSpec{Pair: x.d.g.protected.pair, Count: 1 + p.s.rng.IntN(ft.MaxReplicas)})
	}
}

// want corresponds to ftctl protect --replicas.
func (p *operator) want(l *lead, w ft.ReplicaSpec) {
	if ft.PairByName(l.View().Snapshot.Pairs, w.Pair) == nil {
		return
	}
	p.s.fig.count(countResized)
	p.s.trace.add("%s: operator wants %d replicas of %s", l.a.name, w.Count, w.Pair)
	l.write(ledger.Entry{Kind: ledger.EntryObserved, AuditInfo: ft.AuditInfo{By: "sim"}, Specs: []ft.ReplicaSpec{w}}, nil)
}

// replicas returns the instances that a mirrored guest writes to.
func (x *instance) replicas() []*instance {
	return slices.DeleteFunc(x.s.instances(x.d.g), func(o *instance) bool {
		goes, _ := x.writesTo(o)
		return o == x || !goes
	})
}

// anyReplica returns one of the replicas that a mirrored guest writes to, or nil.
func (x *instance) anyReplica() *instance {
	if !x.s.o.Sets {
		return x.replica()
	}
	o, _ := pick(x.s, x.replicas())
	return o
}

// setFaults returns the faults that only a guest with several replicas survives.
func setFaults() []faultKind {
	return []faultKind{
		{countLostTwo, loseTwo},
		{"set: the host of a replica crashes", func(s *Sim) bool { o := s.someReplica(); return o != nil && running(o.at) && crash(s, o.at) }},
	}
}

// loseTwo crashes or cuts off the host of a guest and that of a replica: in the same instant, or at any moment of the takeover.
func loseTwo(s *Sim) bool {
	x := s.someMirrored()
	if x == nil || len(x.replicas()) < 2 {
		return false
	}
	lose := func(h *host) bool {
		how, _ := pick(s, []func(*Sim, *host) bool{crash, crash, cutOffLong})
		return !s.calm && running(h) && how(s, h)
	}
	second := x.anyReplica().at
	s.after(max(0, s.between(0, 12*time.Second)-3*time.Second), "a second host is lost", func() { lose(second) })
	return lose(x.at)
}
