package cluster

import (
	"errors"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
	"ftagent/internal/ledger"
)

// voter is a member of raft. Logs, terms and votes work as in the paper, but each message carries the whole log. Terms,
// votes and logs are on disk, the rest is in memory.
type voter struct {
	h *host

	// On disk.
	seat  string // "": this host has none
	term  ft.Term
	voted ft.Term // last term in which it voted
	log   []logEntry
	kept  *kept // from an older agent

	// In memory, lost with the agent.
	leads   bool
	leader  *host         // the host that it follows
	heard   time.Duration // when it last heard from a leader
	patient time.Duration // how long it waits for one
	commit  int
	applied int
	ledger  ledger.Ledger
	ticks   *agent // the agent in which tick runs
	// Only for a leader, by seat.
	match  map[string]int
	acked  map[string]time.Duration
	noop   int // length of the log including the first entry of this leader's term
	asking []asking
}

type logEntry struct {
	term  ft.Term
	e     *ledger.Entry   // nil: the first entry of a leader's term, or a change of the seats
	seats []ft.RaftServer // who votes or learns from here on
	at    int             // length of the log up to the entry that last changed them
}

// seats returns who votes or learns, according to the newest entry of a log, and the length of the log up to the change.
func seats(log []logEntry) ([]ft.RaftServer, int) {
	if len(log) == 0 {
		return nil, 0
	}
	return log[len(log)-1].seats, log[len(log)-1].at
}

// add appends an entry to the log.
func (v *voter) add(e *ledger.Entry) {
	all, at := seats(v.log)
	v.log = append(slices.Clip(v.log), logEntry{term: v.term, e: e, seats: all, at: at})
}

// asking is a proposal that waits to be committed.
type asking struct {
	length int // length of the log including it
	term   ft.Term
	done   func(error)
}

var (
	errNotLeader error = &ft.Fault{Code: ft.FaultUnavailable, Text: "not the leader", Undone: true}
	errUnknown         = errors.New("outcome unknown")
)

// patience returns the shortest time that a voter waits for a leader; the longest is twice that. Every other seed has the
// time of the released version: leaders change more often there when messages are lost.
func (s *Sim) patience() time.Duration {
	if s.o.Seed%2 == 0 {
		return time.Second
	}
	return 500 * time.Millisecond
}

// heartbeat returns the time between two messages from a leader.
func (s *Sim) heartbeat() time.Duration { return s.patience() * 2 / 5 }

// start is called when the voter's agent starts.
func (v *voter) start() {
	a := v.h.agent
	s := v.h.s
	v.leads, v.leader, v.commit, v.applied, v.ledger, v.asking = false, nil, 0, 0, ledger.Ledger{}, nil
	v.restore()
	v.heard, v.patient = s.now, s.between(s.patience(), 2*s.patience())
	v.term = max(v.term, a.terms.Highest())
	if all, _ := seats(v.log); len(all) == 1 {
		v.patient = s.between(0, 200*time.Millisecond)
	}
	if v.ticks != a {
		v.ticks = a
		v.tick()
	}
}

// tick runs regularly. A leader sends heartbeats and checks its lease. A follower checks whether there is a leader.
func (v *voter) tick() {
	a, s := v.h.agent, v.h.s
	if v.seat == "" {
		v.ticks = nil
		return
	}
	if v.leads {
		if !v.lease() {
			v.resign()
		} else {
			v.replicate()
		}
	} else if s.now-v.heard >= v.patient {
		v.leader = nil
		v.stand(false)
	}
	a.after(s.heartbeat(), "raft tick", v.tick)
}

// others returns the other voters, and how many votes are a majority.
func (v *voter) others() (all []ft.RaftServer, majority int) {
	now, _ := seats(v.log)
	n := 0
	for _, seat := range now {
		if !seat.Votes {
			continue
		}
		if n++; seat.ID != v.seat {
			all = append(all, seat)
		}
	}
	return all, ft.Majority(n)
}

// votes reports whether a seat has a vote, according to a log.
func votes(log []logEntry, seat string) bool {
	all, _ := seats(log)
	return slices.ContainsFunc(all, func(o ft.RaftServer) bool { return o.ID == seat && o.Votes })
}

// lease reports whether a majority has answered recently. With a long lease, a leader may believe for a while that it
// still leads.
func (v *voter) lease() bool {
	n := 1
	others, majority := v.others()
	for _, seat := range others {
		if at, known := v.acked[seat.ID]; known && v.h.s.now-at <= v.h.s.shape.lease {
			n++
		}
	}
	return n >= majority
}

func (v *voter) resign() {
	if !v.leads {
		return
	}
	v.leads, v.leader = false, nil
	v.heard = v.h.s.now
	asking := v.asking
	v.asking = nil
	for _, q := range asking {
		q.done(errUnknown)
	}
	v.h.s.trace.add("%s: no longer leads term %d", v.h.name, v.term)
	v.h.agent.roleChanged()
}

// learn takes a term from a message. A higher one ends our leadership.
func (v *voter) learn(t ft.Term) {
	if t > v.term {
		v.resign()
		v.term, v.leader = t, nil
	}
}

// newer reports whether our log is more up to date than another's.
func (v *voter) newer(o *voter) bool {
	mine, other := v.lastTerm(), o.lastTerm()
	return mine > other || mine == other && len(v.log) > len(o.log)
}

func (v *voter) lastTerm() ft.Term {
	if len(v.log) == 0 {
		return 0
	}
	return v.log[len(v.log)-1].term
}

// stand starts an election: first a pre-vote, to see whether it can succeed, then the vote in a new term. All of this
// is one event. With handed, the leader has asked for it.
func (v *voter) stand(handed bool) {
	s := v.h.s
	v.heard, v.patient = s.now, s.between(s.patience(), 2*s.patience())
	if !votes(v.log, v.seat) {
		return
	}
	var would []*voter
	term := v.term
	others, majority := v.others()
	for _, seat := range others {
		h := s.host(seat.Host)
		o := h.voter
		if o == nil || o.seat != seat.ID || !h.talks() || !s.net.link(v.h, h) {
			continue
		}
		term = max(term, o.term)
		// A log that lacks the newest changes may not say that we vote (consensus.candidates).
		heeds := len(o.log) == 0 || votes(o.log, v.seat) || votes(o.log, o.seat)
		if !o.newer(v) && heeds && (handed || !o.leads && (o.leader == nil || s.now-o.heard >= s.patience())) {
			would = append(would, o)
		}
	}
	if len(would)+1 < majority {
		return
	}
	term++
	v.term, v.voted = term, term
	for _, o := range would {
		o.learn(term)
		o.voted, o.heard = term, s.now
	}
	s.trace.add("%s: leads term %d", v.h.name, term)
	v.leads, v.leader = true, v.h
	v.match, v.acked = map[string]int{}, map[string]time.Duration{}
	for _, seat := range others {
		v.acked[seat.ID] = s.now
	}
	v.add(nil)
	v.noop = len(v.log)
	s.elected(v)
	v.replicate()
	v.advance()
	v.h.agent.roleChanged()
}

// replicate sends the log to every other voter.
func (v *voter) replicate() {
	s := v.h.s
	term, log, commit := v.term, slices.Clip(v.log), v.commit
	all, _ := seats(log)
	for _, seat := range all {
		h := s.host(seat.Host)
		if h == v.h || !s.net.link(v.h, h) || s.chance(s.net.loss) {
			continue
		}
		a := v.h.agent
		s.after(s.net.delay(), "append", func() {
			if h.agent == nil || !s.net.way(v.h, h) {
				return
			}
			h.agent.after(0, "append", func() {
				if h.voter == nil || h.voter.seat != seat.ID {
					return // each connection begins with the seat
				}
				h.voter.take(v.h, term, log, commit)
				now, matched := h.voter.term, len(log)
				s.after(s.net.delay(), "append answered", func() {
					if s.net.way(h, v.h) {
						a.after(0, "append answered", func() { v.answered(seat.ID, now, term, matched) })
					}
				})
			})
		})
	}
}

// take handles the log on a follower.
func (v *voter) take(from *host, term ft.Term, log []logEntry, commit int) {
	if term < v.term {
		return
	}
	v.learn(term)
	if v.leads {
		v.h.s.fail(checkRaft, "two leaders in term %d: %s and %s", term, from.name, v.h.name)
		return
	}
	if v.leader != from {
		v.leader = from
		v.h.agent.roleChanged()
	}
	v.heard = v.h.s.now
	if n := len(log); n > len(v.log) || n > 0 && v.log[n-1].term != log[n-1].term {
		v.log = log
	} // otherwise it is an older message, or a prefix of our log
	v.committed(min(commit, len(log)))
}

// answered handles a follower's answer on the leader: the follower has the log up to this length.
func (v *voter) answered(seat string, theirs, term ft.Term, matched int) {
	if theirs > v.term {
		v.learn(theirs)
		return
	}
	if !v.leads || v.term != term || theirs != term {
		return
	}
	v.acked[seat] = v.h.s.now
	v.match[seat] = max(v.match[seat], matched)
	v.advance()
}

// advance commits what a majority has, if it is from the leader's own term.
func (v *voter) advance() {
	others, majority := v.others()
	have := []int{len(v.log)}
	for _, seat := range others {
		have = append(have, v.match[seat.ID])
	}
	slices.Sort(have)
	n := have[len(have)-majority]
	if n > v.commit && v.log[n-1].term == v.term {
		v.h.s.commits(v.log[:n])
		v.committed(n)
	}
}

// committed applies the log up to a length.
func (v *voter) committed(n int) {
	if n <= v.commit {
		return
	}
	v.commit = n
	for v.applied < n {
		e := v.log[v.applied]
		v.applied++
		var err error
		if e.e != nil {
			err = v.apply(e)
		}
		v.h.s.applied(v, v.applied, err)
		for i := 0; i < len(v.asking); {
			q := v.asking[i]
			if q.length != v.applied {
				i++
				continue
			}
			v.asking = slices.Delete(v.asking, i, i+1)
			if e.term != q.term {
				err = errUnknown // overwritten by another leader's entry
			}
			q.done(err)
		}
	}
	v.h.agent.roleChanged()
}

// propose corresponds to Consensus.Propose. done is called once, unless the agent dies.
func (v *voter) propose(e ledger.Entry, done func(error)) {
	a := v.h.agent
	if !v.leads {
		done(errNotLeader)
		return
	}
	if e.Term != v.term {
		done(ledger.ErrStaleTerm)
		return
	}
	ended := false
	end := func(err error) {
		if !ended {
			ended = true
			done(err)
		}
	}
	a.after(leader.ProposeTimeout, "propose times out", func() { end(errUnknown) })
	v.h.s.checkWrites(v, e)
	v.add(&e)
	v.asking = append(v.asking, asking{len(v.log), v.term, end})
	v.replicate()
	v.advance()
}

// settled reports whether the first entry of this leader's term is committed, and with it everything that earlier
// leaders have committed, and whether a majority still answers.
func (v *voter) settled() bool { return v.leads && v.commit >= v.noop && v.lease() }
