package cluster

import (
	"context"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/control/loop"
	"ftagent/internal/leader/view"
	"ftagent/internal/sim/raftsim"
	"ftagent/internal/sim/vtime"
)

// lead is what a voter's agent does while it leads: the product's loop.Core, and the loop that calls it.
type lead struct {
	*loop.Core
	a *agent

	awake    bool          // a poll is scheduled
	looked   int           // commit index at the last poll
	stepping *vtime.Thread // carries out a step; nil: none is in progress
	last     step

	// For the checks, and for the changes of the voters.
	reports   map[ft.HostID]ft.Report
	lost      map[ft.HostID]time.Duration // when each unreachable host was lost
	queued    map[string]time.Duration    // since when each pair has waited for its start slot
	changes   int                         // counts the calls of checkSharing
	arranging bool                        // the voters are being changed
	given     map[string]time.Duration    // when each Raft server was told to leave
	reigns    time.Duration               // when this leader settled
	aligned   time.Duration               // when it last gave all voters the same ledger
}

// step describes a call of decide.Step.
type step struct {
	term        ft.Term // the term of the state before the call
	acted       bool
	interrupted bool // one of its entries was not committed
}

func newLead(a *agent) *lead {
	l, settings := &lead{a: a}, a.s.o.Mutants.settings(a.s.shape.settings)
	l.Core = loop.New(loop.Options{
		Host: a.name, Raft: &leaderRaft{l: l}, Agents: agents{l}, Settings: func() leader.Settings { return settings },
		Inputs: a.gossiped, Decide: l.decide, Status: l.status, PowerOff: a.fence, Now: a.clock, Wake: l.wake, Log: a.log(),
		Silent: peers{a}.KernelSilent, Verify: a.verify, GiveWay: func(string) { a.voter.GiveWay() },
		Committed: func(ledger.Entry, *ft.Run) {}, DiskFull: func() string { return "" },
		Go: func(ctx context.Context, request func(context.Context)) { a.run(ctx, "request", request) },
	})
	return l
}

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

// wake schedules a poll of the leader. Many reports that arrive together cause only one poll.
func (l *lead) wake() {
	if !l.awake {
		l.awake = true
		l.a.after(l.a.s.between(time.Millisecond, l.a.s.shape.lookGap), "leader looks", l.poll)
	}
}

// poll runs one step of the leader, after starting or ending its term if its Raft role has changed.
func (l *lead) poll() {
	v := l.a.voter
	switch l.awake = false; {
	case l.stepping != nil:
		return // its end wakes us
	case !v.Leads, l.Term() != v.Term && !v.Settled():
		l.StepDown()
		return // a commit wakes us
	case v.Ledger.Version < ft.LedgerMinimum:
		l.raiseToMinimum()
		return // its commit wakes us
	case l.Term() != v.Term:
		l.Begin(v.Term)
		l.reports = map[ft.HostID]ft.Report{}
		l.lost = nil
		l.reigns = l.a.s.now
		l.aligned = 0
		l.queued = nil
		l.a.s.settledTerm(l)
	}
	l.RecordMembers(l.a.members())
	changed := v.Commit != l.looked
	l.looked, l.last.acted = v.Commit, false
	l.a.run(context.Background(), "step", func(ctx context.Context) {
		l.stepping = vtime.ThreadOf(ctx)
		l.Step(ctx, changed)
		l.stepping = nil
		if l.last.acted {
			l.wake()
		}
	})
}

// decide is decide.Step, or a mutant of it, with the checks of its decisions.
func (l *lead) decide(now time.Time, state leader.State, view ft.View) (leader.State, []leader.Action) {
	s := l.a.s
	if s.o.Mutants.Undone && l.last.interrupted {
		state.Term = l.last.term
	}
	next, actions := s.o.Mutants.step(now, state, view)
	if l.a.old { // the previous release has no such entries
		actions = slices.DeleteFunc(actions, func(a leader.Action) bool { return a.Propose != nil && a.Propose.Needs() > ft.LedgerMinimum })
	}
	l.last = step{term: state.Term, acted: len(actions) > 0}
	for _, w := range state.Ledger.FailoverRecords {
		if w.FailoverInProgress() && l.Newest().Attempt(w).GivingUpSince.IsZero() && !next.Attempt(w).GivingUpSince.IsZero() {
			s.ambushGivingUp(s.guest(w.UUID), s.host(w.Failover.To))
		}
	}
	for _, a := range actions {
		if a.Propose != nil && a.Propose.Kind == ledger.EntryFailover {
			s.checkFailover(l, a.Propose.Failover)
			s.script.cast(a.Propose.Failover, s.instances(s.guest(a.Propose.Failover.UUID)))
			s.script.reaches(momentFailover)
		}
	}
	s.fig.Steps++
	l.recordLost(&view)
	l.checkTurns(next)
	if len(actions) > 0 && l.a.voter.Leads { // a leader that has just stepped down commits nothing
		in := l.Inputs()
		s.checkRuns(l, in, &view, actions)
		if run := state.Ledger.Run; run != nil && run.Outcome == ft.RunRunning {
			s.checkDecision(l, in, &view, run, actions)
		}
	}
	return next, actions
}

// gossiped returns what membership and the configuration add to a view.
func (a *agent) gossiped() view.Inputs {
	in := view.Inputs{Policy: a.s.policy, Members: a.members(), MaxAge: leader.MissedReports * a.s.shape.interval}
	for _, h := range a.s.hosts {
		if av, ok := h.availabilitySeenBy(a.host); ok {
			in.Availabilities = append(in.Availabilities, av)
		}
	}
	return in
}

// take gives the leader a host's report.
func (l *lead) take(r ft.Report) error {
	var err error
	l.checkSharing(func() { err = l.AcceptReport(r) })
	if err == nil {
		l.reports[r.Availability.Host] = r
		l.a.s.host(r.Availability.Host).dog.promised = r.ResetAfter > 0
	}
	return err
}

// grantLease answers a request for a lease.
func (a *agent) grantLease(q wire.LeaseRequest, reply func(wire.LeaseAnswer, error)) {
	if a.lead == nil {
		reply(wire.LeaseAnswer{}, raftsim.ErrNotLeader)
		return
	}
	a.run(context.Background(), "grant", func(ctx context.Context) { reply(a.lead.Grant(ctx, q)) })
}

// write writes an entry for an operator. done may be nil.
func (l *lead) write(e ledger.Entry, done func(error)) {
	l.a.run(context.Background(), "write", func(ctx context.Context) {
		if err := l.Write(ctx, e); done != nil {
			done(err)
		}
	})
}

// leaderRaft implements loop.Raft.
type leaderRaft struct {
	l *lead
	// These fields cache a copy of the ledger, with the server and log index that it came from.
	ledger  ledger.Ledger
	server  string
	applied int
}

func (r *leaderRaft) HasMajority() bool { return r.l.a.voter.Leads }

func (r *leaderRaft) Ledger() ledger.Ledger {
	if v := r.l.a.voter; v.ID != r.server || v.Applied != r.applied {
		r.ledger = v.Ledger.Clone()
		r.server = v.ID
		r.applied = v.Applied
	}
	return r.ledger
}

// Voters returns the other voters.
func (r *leaderRaft) Voters() (hosts []ft.HostID) {
	others, _ := r.l.a.voter.Others()
	for _, o := range others {
		hosts = append(hosts, o.Host)
	}
	return hosts
}

func (r *leaderRaft) Propose(ctx context.Context, e ledger.Entry) error {
	l := r.l
	if l.a.old && e.Needs() > ft.LedgerMinimum {
		return raftsim.ErrUnread
	}
	if l.a.old {
		e.Applies = ft.LedgerMinimum
	}
	_, err := vtime.Await(ctx, func(done func(struct{}, error)) { l.a.voter.Propose(e, func(err error) { done(struct{}{}, err) }) })
	if vtime.ThreadOf(ctx) == l.stepping {
		err = l.a.s.heard(e, err)
		l.last.interrupted = err != nil
	}
	return err
}

// recordLost records, for the checks, when this leader saw each host become unreachable. Like the mass-failure brake, it
// ignores hosts that an operator has declared permanently gone.
func (l *lead) recordLost(v *ft.View) {
	previous := l.lost
	l.lost = map[ft.HostID]time.Duration{}
	for _, h := range v.Hosts {
		if h.State == ft.StateAlive || h.Left || l.a.voter.Ledger.Controls.Forgot(h.Host) {
			continue
		}
		at, known := previous[h.Host]
		if c := l.a.voter.Ledger.Controls; !known && previous == nil && (c.Fence(h.Host) != nil || c.SwitchOff(h.Host) != nil) {
			at = -time.Hour // an earlier leader saw it become unreachable
		} else if !known {
			at = l.a.s.now
		}
		l.lost[h.Host] = at
	}
}
