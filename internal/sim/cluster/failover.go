package cluster

import (
	"context"
	"errors"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
	"ftagent/internal/ledger"
	"ftagent/internal/sim/raftsim"
	"ftagent/internal/wire"
)

const (
	promoteTimeout = 10 * time.Second
	pauseTimeout   = 15 * time.Second
)

// promote asks the host of a secondary to promote it (agent.lead.promote).
func (l *lead) promote(h leader.HalfRequest) {
	s := l.a.s
	if !s.calm && s.chance(s.faults.pause) {
		s.fig.count("leader stalls before a promotion")
		l.a.freeze(s.between(time.Second, 20*time.Second))
	}
	l.a.after(0, "promotion leaves", func() {
		s.checkAsked(l, h.Request, h.At)
		s.guest(h.Request.UUID).protected.asked = h.Count + 1
		s.trace.add("%s: promote %s on %s, generation %d", l.a.name, h.Request.Pair, h.At, h.Request.Generation)
		callLong(l.a, s.host(h.At), "promote", promoteTimeout, func(b *agent, reply func(struct{}, error)) { b.promote(l.a.host, h.Request, reply) }, func(_ struct{}, err error) {
			no, _ := errors.AsType[*ft.Refusal](err)
			switch {
			case no != nil && (no.Code == ft.RefusedFenced || no.Code == ft.RefusedNotHere || no.Code == ft.RefusedNotSecondary):
				s.fig.count("(promotions refused)")
				l.refuses(h, no)
			case err != nil && (no == nil || no.Code != ft.RefusedStaleTerm):
				l.fails(h, err)
			}
			l.wake()
		})
	})
}

// restore asks a host to write the metadata of a guest that has lost them (agent.lead.restore).
func (l *lead) restore(m leader.Restore) {
	l.a.s.trace.add("%s: %s on %s gets its metadata again, generation %d", l.a.name, m.Metadata.Name, m.Guest.Host, m.Metadata.Replication.Generation)
	callLong(l.a, l.a.s.host(m.Guest.Host), "mark", pauseTimeout, func(b *agent, reply func(struct{}, error)) {
		b.run(context.Background(), "mark", func(ctx context.Context) {
			g, err := b.kvm.Guest(ctx, m.Guest.UUID)
			if err == nil && !leader.Overtaken(&m.Metadata, g.Pair) {
				b.watch.Anew(g.UUID)
				err = b.kvm.SetPair(ctx, g.UUID, &m.Metadata)
			}
			b.kick()
			reply(struct{}{}, err)
		})
	}, func(struct{}, error) { l.wake() })
}

// refuses remembers a definite refusal for the next Step.
func (l *lead) refuses(h leader.HalfRequest, no *ft.Refusal) {
	l.a.s.trace.add("%s: %s refuses for %s: %v", l.a.name, h.At, h.Request.Pair, no)
	l.replies = l.replies.Refused(h, no)
}

// fails remembers why a guest could not be started on its new host.
func (l *lead) fails(h leader.HalfRequest, err error) {
	l.replies = l.replies.Failed(h, err)
}

// pause asks the host of a primary to pause it, or to hand it to its replica.
func (l *lead) pause(h leader.HalfRequest) {
	callLong(l.a, l.a.s.host(h.At), "pause", pauseTimeout, func(b *agent, reply func(struct{}, error)) { b.pauseFor(l.a.host, h.Request, reply) },
		func(_ struct{}, err error) {
			if no, ok := errors.AsType[*ft.Refusal](err); ok && h.Request.To != "" && no.Code != ft.RefusedStaleTerm {
				l.refuses(h, no)
			}
			l.wake()
		})
}

// mayServe answers a primary from the ledger (agent.backend.MayServe).
func (b *agent) mayServe(ask wire.LeaseRequest, reply func(wire.LeaseAnswer, error)) {
	l := b.lead
	if l == nil || !l.leading() || !b.voter.Leads {
		reply(wire.LeaseAnswer{}, raftsim.ErrNotLeader)
		return
	}
	record := func() ft.ServeRecord { return b.voter.Ledger.ServeRecord(ask.Half.Pair) }
	superseded := func() {
		v, _ := l.view()
		if may, ok := leader.Superseded(record(), ask, &v); ok {
			reply(wire.LeaseAnswer{May: may, Record: record()}, nil)
			return
		}
		reply(wire.LeaseAnswer{}, errors.New("a failover is under way"))
	}
	if ask.Standalone && ask.Down { // it is about to be started with its host
		if v, _ := l.view(); leader.ServedElsewhere(&v, ask.Half) != "" {
			reply(wire.LeaseAnswer{May: ft.LeaseWait, Record: record()}, nil)
			return
		}
		ask.Down = false
	}
	if l.newest.Abandons(record(), ask.Half) {
		reply(wire.LeaseAnswer{May: ft.LeaseWait, Record: record()}, nil)
		return
	}
	e := leader.Asked(record(), ask)
	switch {
	case e == nil && ask.Down:
		superseded()
		return
	case e == nil:
		reply(wire.LeaseAnswer{May: ft.LeaseGranted, Record: record()}, nil)
		return
	}
	if v, _ := l.view(); leader.KeepsWaiting(record(), ask, &v) {
		reply(wire.LeaseAnswer{May: ft.LeaseWait, Record: record()}, nil)
		return
	}
	e.Term, e.Leader, e.At = l.term, b.name, b.clock()
	b.voter.Propose(*e, func(err error) {
		l.wake()
		switch {
		case err == nil:
			reply(wire.LeaseAnswer{May: ft.LeaseGranted, Record: record()}, nil)
		case errors.Is(err, ledger.ErrSuperseded):
			superseded()
		default:
			reply(wire.LeaseAnswer{}, err)
		}
	})
}

// judge evaluates a pair by what the leader sees now.
func (l *lead) judge(pair string) (leader.Verdict, ft.View, ft.ServeRecord) {
	v, _ := l.view()
	state := l.newest
	state.Ledger, state.Settings = l.a.voter.Ledger.Clone(), l.a.s.o.Mutants.settings(l.a.s.shape.settings)
	return leader.Judge(l.a.clock(), state, &v, pair), v, state.Ledger.ServeRecord(pair)
}

// failOver corresponds to ftctl failover (agent.leaderAPI.StartFailover).
func (p *operator) failOver(l *lead, pair string, force bool) bool {
	s := p.s
	is, v, record := l.judge(pair)
	f := is.Failover
	if record.Failing() || v.ProtectedPair(pair) == nil || is.Unsafe != "" || !force && (is.Insist != "" || s.shape.settings.Failover.Mode == leader.FailoverOff) {
		return false
	}
	if from := s.host(f.From); is.Insist != "" && f.Shared && (from.up || from.agent != nil) {
		return false // whoever insists has looked whether the host is off, and does not only hang
	}
	if f.Detail = is.Insist; is.Insist != "" {
		s.fig.count("operator: failover --force")
	} else {
		s.fig.count("operator: failover")
	}
	p.enter(l, f)
	return true
}

// drill corresponds to ftctl drill pair.
func (p *operator) drill(l *lead, g *guest) bool {
	if !p.planned(l, g.protected.pair, ft.MechanismCOLO) {
		return false
	}
	p.s.fig.count("operator: drill pair")
	p.s.ambush(g, opDrill)
	return true
}

// planned begins the drill of a COLO pair, or the switchover of a mirrored one, if the pair is of this kind and protected.
func (p *operator) planned(l *lead, name string, kind ft.Mechanism) bool {
	is, v, record := l.judge(name)
	f, c, pair := is.Failover, v.ProtectedPair(name), ft.PairByName(v.Snapshot.Pairs, name)
	if record.Failing() || c == nil || pair == nil || pair.Mechanism != kind || v.Unsettled != "" || !is.Alive || f.To == "" ||
		c.Protection.State != ft.ProtectionProtected || f.Generation != c.Protection.Generation || l.moving(name) {
		return false
	}
	f.Planned, f.Switch, f.Detail = true, kind == ft.MechanismMirror, is.Insist
	p.enter(l, f)
	return true
}

func (p *operator) enter(l *lead, f ft.Failover) {
	p.s.trace.add("%s: operator says failover of %s to %s, generation %d (planned %v, insists %q)", l.a.name, f.Pair, f.To, f.Generation, f.Planned, f.Detail)
	l.a.voter.Propose(ledger.Entry{Kind: ledger.EntryFailover, Term: l.term, Leader: l.a.name, Stamped: ft.Stamped{By: "sim", At: l.a.clock()}, Failover: &f}, func(error) { l.wake() })
}

// moving reports whether a move of a pair is in progress or still to come.
func (l *lead) moving(pair string) bool {
	run := l.a.voter.Ledger.Run
	if run == nil || run.Outcome != ft.RunRunning {
		return false
	}
	for i, m := range run.Plan.Moves {
		if m.Pair == pair && !run.Moves[i].Phase.Ended() {
			return true
		}
	}
	return false
}

// tend makes the operator look after a COLO or mirrored pair: usually a failover that is offered, now and then a drill.
func (p *operator) tend(l *lead) {
	s := p.s
	pairs := l.a.voter.Ledger.Records
	if len(pairs) == 0 {
		return
	}
	w := pairs[s.rng.IntN(len(pairs))]
	switch {
	case s.o.Mutants.Lease || s.o.Mutants.Wait: // in mid-move, only a person starts the secondary
		p.failOver(l, w.Pair, true)
	case s.chance(0.05):
		p.drill(l, s.guest(w.UUID))
	case s.shape.settings.Failover.Mode != leader.FailoverAuto || s.chance(0.1) || p.asked(l, w.Pair):
		p.failOver(l, w.Pair, s.chance(0.4))
	}
}

// operate makes the operator switch a mirrored guest over, or back it up.
func (p *operator) operate(l *lead) {
	s := p.s
	x := s.someHalf("primary")
	switch {
	case x == nil:
	case !x.mirrored():
		if s.chance(0.1) {
			p.drill(l, x.d.g)
		}
	case s.chance(0.7):
		p.switchOver(l, x.d.g)
	default:
		p.backUp(l, x.d.g, s.between(5*time.Second, 30*time.Second))
	}
}

// asked reports whether the automatic mode waits for the operator.
func (p *operator) asked(l *lead, pair string) bool {
	is, _, _ := l.judge(pair)
	return is.Confirm
}

// forsake makes the operator declare a host gone for good that may have the last writes of a guest.
func (p *operator) forsake(l *lead, h ft.HostID) {
	if l.a.voter.Ledger.Controls.Forgot(h) {
		return
	}
	p.s.host(h).forsaken = true
	p.s.fig.count("operator: " + ledger.EntryForgetHost.String())
	l.a.voter.Propose(ledger.Entry{Kind: ledger.EntryForgetHost, Target: string(h), Term: l.term, Leader: l.a.name, Stamped: ft.Stamped{By: "sim", At: l.a.clock()}}, func(error) { l.wake() })
}

// rescue makes the operator, once faults have ended, fail over every guest that does not serve. It reports whether
// there is something to wait for.
func (p *operator) rescue(l *lead) bool {
	s := p.s
	wait := slices.ContainsFunc(l.a.voter.Ledger.Records, ft.ServeRecord.Failing) || s.backsUp()
	for _, w := range l.a.voter.Ledger.Records {
		if l.newest.Attempt(w).Waits != "" && s.host(w.Failover.To).gone {
			p.forsake(l, w.Failover.To)
		}
	}
	for _, g := range s.guests {
		if g.protected != nil && p.mend(l, g) {
			wait = true
			continue
		}
		if g.protected == nil || s.served(g) || s.hopeless(g) {
			continue
		}
		if wait = true; !p.start(l, g) {
			p.failOver(l, g.protected.pair, true)
		}
	}
	return wait
}
