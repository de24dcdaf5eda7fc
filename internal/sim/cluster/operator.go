package cluster

import (
	"fmt"
	"reflect"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/moves"
	"ftagent/internal/planner"
)

// operator is the simulated user of ftctl. While the faults last, it plans and applies at random. Afterwards it works until
// nothing is left to do.
type operator struct {
	s        *Sim
	finished bool
	plans    int
	rounds   int           // number of plans since the faults ended
	waits    time.Duration // until when it waits for its last plan to begin, or for repaired hosts
}

// roundsMax is how many plans in a row may be needed once the faults have ended.
const roundsMax = 8

// returnsWithin is how long a host that was repaired may take to boot and to report.
const returnsWithin = 15 * time.Second

// keptFor is how long capacity may stay reserved for a guest that does not arrive (livemigrate.Reservations).
const keptFor = 70 * time.Second

func (p *operator) begin(s *Sim) {
	s.after(s.between(6*time.Second, 12*time.Second), "operator", p.act)
}

func (p *operator) act() {
	s := p.s
	if s.calm {
		return
	}
	s.after(s.between(500*time.Millisecond, 4*time.Second), "operator", p.act)
	l := p.leader()
	switch {
	case l == nil:
	case s.o.Sets && s.chance(0.06):
		p.resize(l)
	case s.chance(0.15):
		p.say(l)
	case s.shape.operations && s.chance(0.25):
		p.operate(l)
	case s.shape.operations && s.chance(0.1):
		p.reorder(l)
	case s.shape.protects && s.chance(0.3):
		p.tend(l)
	default:
		p.rebalance(l)
	}
}

// say makes the operator set or end a control, or cancel the current run.
func (p *operator) say(l *lead) {
	s := p.s
	e := ledger.Entry{AuditInfo: ft.AuditInfo{By: "sim"}}
	h, _ := pick(s, s.hosts)
	e.Target = string(h.name)
	if s.chance(0.2) {
		e.Target = fmt.Sprintf("rack=%s", h.labelsNow().Rack)
	}
	committed := &l.a.voter.Ledger
	what := "operator: "
	switch k := s.rng.IntN(6); {
	case k == 0:
		e.Kind = ledger.EntryPause
		e.Until = l.a.clock().Add(s.between(time.Second, 20*time.Second))
	case k == 1 && committed.Controls.Pause != nil:
		e.Kind = ledger.EntryResume
	case k <= 3 && committed.Run != nil && committed.Run.Outcome == ft.RunRunning:
		e.Kind, e.RunName, e.Abort = ledger.EntryCancel, committed.Run.Name(), s.chance(0.5)
		if e.Abort {
			what = "operator: abort, "
		}
	case k == 4 && !h.up:
		// The host may still come back, as after a power failure.
		e.Kind, e.Target = ledger.EntryForgetHost, string(h.name)
	case k == 4:
		e.Kind, e.Target = ledger.EntryCordon, string(h.name)
		if len(committed.Controls.Cordons) > 0 {
			e.Kind, e.Target = ledger.EntryUncordon, committed.Controls.Cordons[0].Target
		}
	default:
		e.Kind = ledger.EntryDrain
		if len(committed.Controls.Drains) > 0 {
			e.Kind, e.Target = ledger.EntryUndrain, committed.Controls.Drains[0].Target
		}
	}
	s.fig.count(what + e.Kind.String())
	s.trace.add("%s: operator says %v %s", l.a.name, e.Kind, e.Target)
	l.write(e, nil)
}

// leader returns one of the agents that believe that they lead.
func (p *operator) leader() *lead {
	var all []*lead
	for _, h := range p.s.hosts {
		if h.agent != nil && h.agent.lead != nil && h.Talks() && h.agent.lead.Leading() {
			all = append(all, h.agent.lead)
		}
	}
	l, _ := pick(p.s, all)
	return l
}

// rebalance proposes a plan, as ftctl rebalance does, and applies it a moment later.
func (p *operator) rebalance(l *lead) {
	s := p.s
	if r := l.a.voter.Ledger.Run; r != nil && r.Outcome == ft.RunRunning && !s.chance(0.1) {
		return
	}
	if p.plans > 40 || s.shape.hosts > 20 && p.plans > 5 {
		return // planning is most of the cost
	}
	p.plans++
	plan, pairs, ok := p.propose(l)
	if ok && len(plan.Moves) == 0 && s.chance(0.7) {
		s.makeWork()
	}
	if !ok || len(plan.Moves) == 0 || s.now < p.waits {
		return
	}
	p.waits = s.now + s.between(time.Second, 5*time.Second)
	think := s.between(0, 3*time.Second)
	if s.chance(0.2) {
		think = s.between(3*time.Second, 30*time.Second) // the plan may be stale by then
	}
	l.a.after(think, "apply", func() { p.apply(l, plan, pairs) })
}

func (p *operator) propose(l *lead) (ft.Plan, []ft.Pair, bool) {
	s := p.s
	v, in := l.View(), l.Inputs()
	if !v.Unsettled.IsZero() {
		s.fig.count("plan refused: view not settled")
		return ft.Plan{}, nil, false
	}
	s.checkPlanned(l, in)
	o, err := planner.OptionsOf(v.Snapshot.Policy, wire.PlanRequest{})
	if err != nil {
		s.fail(checkPlan, "options: %v", err)
		return ft.Plan{}, nil, false
	}
	plan, err := planner.Plan(v.Snapshot, o)
	if err == nil && len(plan.Moves) == 0 && s.repaired && !s.shape.settings.Reprotect.Always { // ftctl protect --all
		o = planner.Options{Protect: planner.ProtectOptions{Only: true}}
		plan, err = planner.Plan(v.Snapshot, o)
	}
	if err != nil {
		s.fail(checkPlan, "%s plans: %v", l.a.name, err)
		return ft.Plan{}, nil, false
	}
	if s.calm || s.chance(0.2) {
		p.twice(v.Snapshot, plan, o)
	}
	pairs := slices.DeleteFunc(slices.Clone(v.Snapshot.Pairs), func(q ft.Pair) bool {
		return !slices.ContainsFunc(plan.Moves, func(m ft.Move) bool { return m.Pair == q.Name })
	})
	return plan, pairs, true
}

// makeWork simulates external moves that put some secondaries next to their primaries, so that the planner has work to do.
func (s *Sim) makeWork() {
	for range 1 + s.rng.IntN(5) {
		h, d := s.settledGuest(func(d *domain) bool { return d.g.pair != nil && d.g.pair.Role == ft.RoleSecondary })
		if d == nil {
			return
		}
		p := s.primaryOf(d.g.pair.Name)
		to := s.some(func(t *host) bool {
			return p != nil && t.up && t != p && t != h && t.domain(d.g.uuid) == nil && t.labelsNow() == p.labelsNow() &&
				d.g.demand.Short(t.capacity.Sub(t.used())) == ""
		})
		if to == nil {
			continue
		}
		s.trace.add("others move %s from %s to %s", d.g.name, h.name, to.name)
		s.others(d.g, h, to)
		h.undefine(d.g.uuid)
		to.define(d.g, ft.GuestRunning)
	}
}

// twice checks guarantee 10: the same snapshot gives the same plan, and planning again on the plan's result gives no moves.
func (p *operator) twice(snap ft.Snapshot, plan ft.Plan, o planner.Options) {
	again, err := planner.Plan(snap, o)
	if err != nil || !reflect.DeepEqual(plan, again) {
		p.s.fail(checkPlan, "the same snapshot gives two plans, %s and %s (%v)", plan.ID, again.ID, err)
	}
	snap = planner.Apply(snap, plan)
	after, err := planner.Plan(snap, o)
	for n := 1; n < ft.MaxReplicas && err == nil && resizesAgain(plan, after); n++ {
		plan, snap = after, planner.Apply(snap, after)
		after, err = planner.Plan(snap, o)
	}
	if err != nil || len(after.Moves) > 0 {
		p.s.fail(checkPlan, "plan %v on its own result has the moves %v (%v)", plan.Moves, after.Moves, err)
	}
}

// apply corresponds to ftctl apply.
func (p *operator) apply(l *lead, plan ft.Plan, pairs []ft.Pair) {
	s := p.s
	if !l.Leading() {
		return
	}
	v, in := l.View(), l.Inputs()
	if err := moves.CheckPlan(&v, plan, pairs); err != nil {
		s.fig.count("plan refused: stale")
		return
	}
	s.checkPlanned(l, in)
	if !s.calm && s.chance(0.3) {
		s.squeeze(plan, pairs)
	}
	run := &ft.Run{Plan: plan, Pairs: pairs, By: "sim", Term: v.Leadership.Term}
	s.trace.add("%s: applies %s, %d moves", l.a.name, plan.ID, len(plan.Moves))
	l.write(ledger.Entry{Kind: ledger.EntryRun, AuditInfo: ft.AuditInfo{By: "sim"}, Run: run}, func(err error) {
		if err == nil {
			s.fig.Plans++
		}
	})
}

// clear ends one control, and reports whether there was one.
func (p *operator) clear(l *lead) bool {
	e := ledger.Entry{AuditInfo: ft.AuditInfo{By: "sim"}}
	switch sw := l.a.voter.Ledger.Controls; {
	case sw.Pause != nil:
		e.Kind = ledger.EntryResume
	case len(sw.Drains) > 0:
		e.Kind, e.Target = ledger.EntryUndrain, sw.Drains[0].Target
	case len(sw.Cordons) > 0:
		e.Kind, e.Target = ledger.EntryUncordon, sw.Cordons[0].Target
	default:
		return false
	}
	l.write(e, nil)
	return true
}

// giveUp forgets the hosts of open moves that are down.
func (p *operator) giveUp(l *lead, r *ft.Run) {
	for i, m := range r.Moves {
		for _, h := range []ft.HostID{r.ExecutingHost(r.Plan.Moves[i]), r.Plan.Moves[i].From, r.Plan.Moves[i].To} {
			if m.Phase == ft.MoveIntent && h != "" && !p.s.host(h).up && !l.a.voter.Ledger.Controls.Forgot(h) {
				p.forsake(l, h)
			}
		}
	}
}

// rest is called when nothing is left to do. It ends the run, or begins the repairs.
func (p *operator) rest(l *lead) {
	s := p.s
	if !s.repaired {
		s.fig.Settled = append(s.fig.Settled, s.now-s.shape.storm)
	}
	s.checkPromise(l)
	s.checkAgreement(l)
	if s.needsRepairs(l) {
		s.repair()
		p.rounds, p.waits = 0, s.now+returnsWithin
		return
	}
	p.finished = true
	s.checkRest()
	s.checkWhole(l)
}

// finish brings the cluster to rest once faults have ended.
func (p *operator) finish() {
	s := p.s
	if p.finished || s.bad != nil {
		return
	}
	s.after(3*time.Second, "operator", p.finish)
	l := p.leader()
	if l != nil && s.shape.wrongClocks {
		p.endBackups(l)
	}
	if l == nil || s.repaired && s.now < p.waits || len(s.jobs) > 0 || p.clear(l) || p.rescue(l) || p.settleVoters(l) {
		return
	}
	if p.discardUniqueCopies(l) {
		return
	}
	if r := l.a.voter.Ledger.Run; r != nil && r.Outcome == ft.RunRunning {
		p.giveUp(l, r)
		return
	}
	if len(s.unprotectedYet(l)) > 0 || s.awaitsVerification() || len(s.replaysLeft()) > 0 || s.suspendedYet(l) {
		return
	}
	plan, pairs, ok := p.propose(l)
	switch {
	case !ok:
	case len(plan.Moves) == 0:
		p.rest(l)
	case p.rounds >= roundsMax && s.now-s.shape.storm > keptFor:
		s.fail(checkLive, "after %d plans without a fault there are still %d moves to make, first %v: %s", p.rounds, len(plan.Moves), plan.Moves[0], plan.Moves[0].Reason)
	default:
		p.rounds++
		p.apply(l, plan, pairs)
	}
}
