package cluster

import (
	"errors"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
	"ftagent/internal/sim/raftsim"
)

var errStale = errors.New("not the newest report")

// lead is what a voter's agent does while it leads. It corresponds to agent.lead, but uses events.
type lead struct {
	a       *agent
	term    ft.Term // the term in which we lead and have settled; 0: we do not lead
	reports map[ft.HostID]leader.Received
	alive   map[ft.HostID]bool
	since   time.Time
	state   leader.State
	newest  leader.State // of the newest Step, also if its batch is not committed
	replies leader.Replies
	lost    map[ft.HostID]time.Duration // for the checks: since when hosts are silent
	looked  int                         // commit index at the last look
	at      time.Duration               // time of the last look
	busy    bool                        // a batch of actions is in progress
	off     map[ft.HostID]int           // the hosts that this batch wants to be off, by attempt
	fences  map[ft.HostID]*fencing
	urgent  bool // a report has news that cannot wait for the next look
	awake   bool // a look is planned

	arranging bool                     // the voters are being changed
	given     map[string]time.Duration // when hosts were told to give up their seats
	reigns    time.Duration            // when this leader settled
	aligned   time.Duration            // when it last gave all voters the same ledger
}

func newLead(a *agent) *lead { return &lead{a: a} }

func (l *lead) leading() bool { return l.term != 0 }

func (l *lead) tick() {
	if !l.a.votes() {
		l.a.lead = nil
		return
	}
	l.wake()
	l.align()
	l.arrange()
	l.a.after(leader.StepEvery, "leader tick", l.tick)
}

// wake makes the leader look soon. Many reports at once cause only one look.
func (l *lead) wake() {
	if !l.awake {
		l.awake = true
		l.a.after(l.a.s.between(time.Millisecond, l.a.s.shape.lookGap), "leader looks", l.look)
	}
}

func (l *lead) look() {
	l.awake = false
	if l.busy {
		return // the end of the batch wakes us
	}
	v := l.a.voter
	if !v.Leads {
		l.term, l.state = 0, leader.State{}
		l.dropFences()
		return
	}
	if l.term != v.Term {
		if !v.Settled() {
			l.term, l.state = 0, leader.State{}
			return // a commit wakes us
		}
		l.term, l.reports, l.alive = v.Term, map[ft.HostID]leader.Received{}, nil
		l.lost, l.newest = nil, leader.State{}
		l.replies = nil
		l.dropFences()
		l.reigns, l.aligned = l.a.s.now, 0
		l.a.s.settledTerm(l)
	}
	l.noteMembers(l.a.members())
	l.step()
}

// take stores a host's report if it is the newest one. Then a leader with quorum has heard the host.
func (l *lead) take(r ft.Report) error {
	if !l.a.voter.Leads {
		return raftsim.ErrNotLeader
	}
	old, ok := l.reports[r.Availability.Host]
	l.wake()
	if ok && r.Availability.Stamp == old.Report.Availability.Stamp {
		return nil // it came twice
	}
	if ok && !r.Availability.Stamp.Newer(old.Report.Availability.Stamp) {
		l.a.s.fig.count("stale report")
		return errStale
	}
	l.urgent = l.urgent || leader.Urgent(old.Report, r)
	l.reports[r.Availability.Host] = leader.Received{Report: r, At: l.a.clock()}
	l.a.s.host(r.Availability.Host).dog.promised = r.ResetAfter > 0
	return nil
}

// inputs returns what the leader has heard.
func (l *lead) inputs() leader.Inputs {
	a := l.a
	in := leader.Inputs{
		Now: a.clock(), Policy: a.s.policy, Members: a.members(), Settle: leader.SettleFor, MaxAge: leader.MissedReports * a.s.shape.interval,
		Quorum: a.voter.Leads, Run: a.voter.Ledger.Clone().Run, Controls: a.voter.Ledger.Controls, Leadership: ft.Leadership{Leader: a.name, Term: l.term},
		Records: a.voter.Ledger.Records, Record: a.voter.Ledger.Record,
	}
	in.MembersSince = l.noteMembers(in.Members)
	for _, h := range a.s.hosts {
		if av, ok := h.availabilitySeenBy(a.host); ok {
			in.Availabilities = append(in.Availabilities, av)
		}
		if r, ok := l.reports[h.name]; ok {
			in.Reports = append(in.Reports, r)
		}
	}
	return in
}

func (l *lead) view() (ft.View, leader.Inputs) {
	in := l.inputs()
	return leader.BuildView(in), in
}

// noteMembers returns since when the set of live hosts has not changed.
func (l *lead) noteMembers(members []ft.Member) time.Time {
	n, same := 0, l.alive != nil
	for _, m := range members {
		if m.State == ft.StateAlive && !m.Left {
			n++
			same = same && l.alive[m.Host]
		}
	}
	if !same || n != len(l.alive) {
		l.alive, l.since = map[ft.HostID]bool{}, l.a.clock()
		for _, m := range members {
			if m.State == ft.StateAlive && !m.Left {
				l.alive[m.Host] = true
			}
		}
	}
	return l.since
}

// step makes decisions and carries them out.
func (l *lead) step() {
	s := l.a.s
	v := l.a.voter
	running := v.Ledger.Run != nil && v.Ledger.Run.Outcome == ft.RunRunning
	waits := slices.ContainsFunc(v.Ledger.Controls.SwitchOffs, func(o ft.SwitchOff) bool { return o.Running }) ||
		slices.ContainsFunc(v.Ledger.Records, ft.ServeRecord.Failing)
	if !running && !waits && !l.urgent && v.Commit == l.looked && s.now-l.at < leader.LookEvery {
		return
	}
	l.looked, l.at, l.urgent = v.Commit, s.now, false
	state := l.state
	state.Ledger, state.Settings = v.Ledger.Clone(), s.shape.settings
	state.Replies = l.replies
	view, in := l.view()
	next, actions := s.o.Mutants.step(l, in, state, view)
	for _, w := range v.Ledger.Records {
		if w.Failing() && l.newest.Attempt(w).Abandoned.IsZero() && !next.Attempt(w).Abandoned.IsZero() {
			s.ambushGivingUp(s.guest(w.UUID), s.host(w.Failover.To))
		}
	}
	l.newest = next
	s.fig.Steps++
	l.noteLost(&view)
	s.checkRuns(l, in, &view, actions)
	if running {
		s.checkDecision(l, in, &view, state.Ledger.Run, actions)
	}
	l.off = map[ft.HostID]int{}
	l.do(next, actions)
}

// do carries out actions in order. If an entry is not committed, the rest is dropped.
func (l *lead) do(next leader.State, actions []leader.Action) {
	for i, act := range actions {
		switch {
		case act.SwitchOff != nil:
			l.off[act.SwitchOff.Host] = act.SwitchOff.Attempt
			continue
		case act.Order != nil:
			l.send(*act.Order)
			continue
		case act.Abort != nil:
			l.abort(*act.Abort)
			continue
		case act.Promote != nil:
			l.promote(*act.Promote)
			continue
		case act.Pause != nil:
			l.pause(*act.Pause)
			continue
		case act.Restore != nil:
			l.restore(*act.Restore)
			continue
		}
		if l.mayWrite(*act.Propose) != nil {
			continue
		}
		l.busy = true
		l.a.voter.Propose(*act.Propose, func(err error) {
			l.busy = false
			if err = l.a.s.heard(*act.Propose, err); err != nil {
				l.a.s.trace.add("%s: %v not committed: %v", l.a.name, act.Propose.Kind, err)
				l.state = l.a.s.o.Mutants.undone(l.state, next) // what was sent stays recorded
				l.wake()
				return
			}
			l.do(next, actions[i+1:])
		})
		return
	}
	l.state = next
	l.fenceItself(l.off)
	if len(actions) > 0 {
		l.wake()
	}
}

// send sends an order to the host that carries it out. The result comes with that host's reports.
func (l *lead) send(o ft.Order) {
	s := l.a.s
	if !s.calm && s.chance(s.faults.pause) {
		s.fig.count("leader stalls before an order")
		l.a.freeze(s.between(time.Second, 20*time.Second))
		l.a.after(0, "order leaves", func() { l.sendNow(o) })
		return
	}
	l.sendNow(o)
}

func (l *lead) sendNow(o ft.Order) {
	s := l.a.s
	s.checkOrder(l, o)
	s.trace.add("%s: order %s of term %d: %v", l.a.name, o.ID, o.Term, o.Move)
	call(l.a, s.host(o.Carrier()), "order", leader.OrderTimeout, func(b *agent) (ft.OrderStatus, error) { return b.take(o) },
		func(ft.OrderStatus, error) { l.wake() })
}

// abort asks a source to abort an order.
func (l *lead) abort(a leader.Abort) {
	l.a.s.fig.count("(orders aborted)")
	l.a.s.trace.add("%s: abort %s", l.a.name, a.Order.ID)
	call(l.a, l.a.s.host(a.Source), "abort", leader.OrderTimeout, func(b *agent) (ft.OrderStatus, error) { return b.abortOrder(a.Order) },
		func(ft.OrderStatus, error) { l.wake() })
}

// noteLost records, for the checks only, when this leader saw hosts fall silent. Those that an operator has declared gone
// for good do not count, as in the leader's brake.
func (l *lead) noteLost(v *ft.View) {
	was := l.lost
	l.lost = map[ft.HostID]time.Duration{}
	for _, h := range v.Hosts {
		if h.State == ft.StateAlive || h.Left || l.a.voter.Ledger.Controls.Forgot(h.Host) {
			continue
		}
		at, known := was[h.Host]
		if c := l.a.voter.Ledger.Controls; !known && was == nil && (c.Fence(h.Host) != nil || c.SwitchOff(h.Host) != nil) {
			at = -time.Hour // an earlier leader saw it fall silent
		} else if !known {
			at = l.a.s.now
		}
		l.lost[h.Host] = at
	}
}
