package cluster

import (
	"context"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/control/loop"
)

// This file has the simulated operator's actions on protected guests.

// judge evaluates a pair by what the leader sees now. The verdict on a pair that it does not see is empty.
func (l *lead) judge(pair string) loop.Judgement {
	j, err := l.Judge(pair)
	if err != nil {
		j.Status.Record = l.a.voter.Ledger.FailoverRecord(pair)
	}
	return j
}

// request asks the leader for a failover, and reports whether the leader accepted the request.
func (p *operator) request(l *lead, j loop.Judgement, r wire.FailoverRequest) bool {
	if j.Status.Protection == nil || j.Status.Record.FailoverInProgress() {
		return false
	}
	var err error
	r.Pair, r.By = j.Status.Pair, "sim"
	l.a.run(context.Background(), "failover", func(ctx context.Context) { err = l.BeginFailover(ctx, j, r) })
	p.s.trace.add("%s: operator asks for %+v: %v", l.a.name, r, err)
	return err == nil
}

// failOver corresponds to ftctl failover.
func (p *operator) failOver(l *lead, pair string, force bool) bool {
	j := l.judge(pair)
	f, insists := j.Verdict.Failover, !j.Verdict.ForceReason.IsZero()
	if insists && f.Shared {
		if x := p.s.host(f.From).instance(f.UUID); x != nil && x.qemu() != nil {
			return false // before forcing it, an operator checks that the guest has stopped and that its host is not merely hung
		}
	}
	if !p.request(l, j, wire.FailoverRequest{Force: force}) {
		return false
	}
	if insists {
		p.s.fig.count("operator: failover --force")
	} else {
		p.s.fig.count("operator: failover")
	}
	return true
}

// drill corresponds to ftctl switch for a COLO pair.
func (p *operator) drill(l *lead, g *guest) bool {
	if !p.request(l, l.judge(g.protected.pair), wire.FailoverRequest{Drill: true}) {
		return false
	}
	p.s.fig.count("operator: drill pair")
	p.s.ambush(g, opDrill)
	return true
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

// tend makes the operator act on a random protected guest. It usually confirms an offered failover and occasionally runs a
// drill.
func (p *operator) tend(l *lead) {
	s := p.s
	pairs := l.a.voter.Ledger.FailoverRecords
	if len(pairs) == 0 {
		return
	}
	w := pairs[s.rng.IntN(len(pairs))]
	switch {
	case s.o.Mutants.Lease || s.o.Mutants.Wait: // during a move, only an operator starts the secondary
		p.failOver(l, w.Pair, true)
	case s.chance(0.05):
		p.drill(l, s.named(w.Pair)) // a record that contains only an offer has no UUID
	case s.shape.settings.Failover.Mode != leader.FailoverAuto || s.chance(0.1) || p.asked(l, w.Pair):
		p.failOver(l, w.Pair, s.chance(0.4))
	}
}

// operate makes the operator switch a mirrored guest over, or back it up.
func (p *operator) operate(l *lead) {
	s := p.s
	x := s.someInstance("primary")
	switch {
	case x == nil:
	case !x.mirrored():
		if s.chance(0.1) {
			p.drill(l, x.d.g)
		}
	case s.o.Sets && s.chance(0.4):
		p.switchOver(l, x.d.g, x.anyReplica().at.name)
	case s.chance(0.7):
		p.switchOver(l, x.d.g, "")
	default:
		p.backUp(l, x.d.g, s.between(5*time.Second, 30*time.Second))
	}
}

// asked reports whether the automatic mode waits for the operator.
func (p *operator) asked(l *lead, pair string) bool {
	return l.judge(pair).Verdict.Confirm
}

// forsake makes the operator declare a host permanently gone, although it may have the last writes of a guest.
func (p *operator) forsake(l *lead, h ft.HostID) {
	if l.a.voter.Ledger.Controls.Forgot(h) {
		return
	}
	p.s.host(h).forsaken = true
	p.s.fig.count("operator: " + ledger.EntryForgetHost.String())
	l.write(ledger.Entry{Kind: ledger.EntryForgetHost, Target: string(h), AuditInfo: ft.AuditInfo{By: "sim"}}, nil)
}

// rescue makes the operator, once faults have ended, fail over every guest that does not serve. It reports whether
// there is something to wait for.
func (p *operator) rescue(l *lead) bool {
	s := p.s
	wait := slices.ContainsFunc(l.a.voter.Ledger.FailoverRecords, ft.FailoverRecord.FailoverInProgress) || s.backsUp()
	for _, w := range l.a.voter.Ledger.FailoverRecords {
		switch why := l.Newest().Attempt(w).WaitReason; {
		case why.IsZero():
		case s.host(w.Failover.To).gone:
			p.forsake(l, w.Failover.To)
		case strings.HasSuffix(why.String(), "ftctl forget "+string(w.Failover.From)) && s.host(w.Failover.From).gone:
			p.forsake(l, w.Failover.From)
		}
	}
	for _, g := range s.guests {
		if g.protected != nil && p.repair(l, g) {
			wait = true
			continue
		}
		if g.protected == nil || s.served(g) || s.hopeless(g) {
			continue
		}
		wait = true
		if l.Newest().StartSlots[g.protected.pair].NotYet.IsZero() && !p.revive(l, g) && !p.start(l, g) {
			p.failOver(l, g.protected.pair, true)
		}
	}
	return wait
}
