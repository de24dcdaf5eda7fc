package cluster

import (
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
	"ftagent/internal/leader/voters"
	"ftagent/internal/sim/netsim"
	"ftagent/internal/sim/raftsim"
)

// This file models the execution of voter changes, each step of which voters.Set decides. It covers package control on the
// leader, and the host that starts or removes its Raft server.

// These timeouts have the same values as in the real agent.
const (
	voterTimeout = 10 * time.Second
	givenFor     = 30 * time.Second
)

// votes reports whether a host has a raft server.
func (h *host) votes() bool { return h.voter != nil && h.voter.ID != "" }

// beginLedger gives the first voters their raft servers.
func (s *Sim) beginLedger() {
	s.raft = &raftsim.Cluster{Loop: s.loop, Net: s.net, Patience: 500 * time.Millisecond, Lease: s.shape.lease, Observer: raftChecks{s}, Trace: s.trace.add}
	if s.o.Seed%2 == 0 { // leaders then change more often when messages are lost
		s.raft.Patience = time.Second
	}
	var all []ft.RaftServer
	for _, h := range s.first {
		all = append(all, ft.RaftServer{ID: string(h.name), Host: h.name, Votes: true})
	}
	older := 0.0
	if s.shape.mixed {
		older = []float64{0, 0.3, 0.6}[s.rng.IntN(3)]
	}
	for _, h := range s.hosts {
		h.old = s.chance(older)
	}
	s.shape.finishAt = s.finishesUpgradeAt(older > 0)
	version := ft.LedgerNewest
	if s.shape.finishAt > 0 {
		version = unfinishedVersion
	}
	first := &ledger.Entry{Kind: ledger.EntryLedger, Applies: ft.LedgerNewest, Version: version, Target: "sim", Ledger: &ledger.Ledger{}}
	log := raftsim.Bootstrap(all, first)
	for _, h := range s.first {
		h.voter = s.raft.Add(h.name, h, string(h.name), log)
	}
}

// startServer gives this host a raft server, if it has none.
func (a *agent) startServer() string {
	v := a.voter
	if v == nil {
		v = a.s.raft.Add(a.name, a.host, "", nil)
		a.voter = v
	}
	if v.ID != "" {
		return v.ID
	}
	a.s.newServers++
	v.Reset(fmt.Sprintf("%s/%d", a.name, a.s.newServers))
	a.startVoting()
	return v.ID
}

// startVoting starts the host's part in raft, and its agent's part as a leader.
func (a *agent) startVoting() {
	if a.lead == nil {
		a.lead = newLead(a)
		a.after(leader.StepEvery, "leader tick", a.lead.tick)
	}
	a.voter.Start(a.terms.Highest())
}

// ledgerOf returns what a host reports about its copy of the ledger.
func (a *agent) ledgerOf() (of ft.LedgerOf) {
	of.Applies = ft.LedgerNewest
	if a.old {
		of.Applies = ft.LedgerMinimum
	}
	if v := a.voter; a.votes() {
		of.ServerID = v.ID
		of.Has = v.Ledger.Version
		of.Index = uint64(v.Applied)
		of.Stored = uint64(len(v.Log))
	}
	return of
}

// voterSet returns what this leader knows about the voters.
func (l *lead) voterSet() voters.Set {
	v := l.a.voter
	now := v.Servers()
	set := voters.Set{Self: l.a.name, Servers: now, Want: v.Ledger.Voters, Hosts: map[ft.HostID]ft.LedgerOf{}, Index: uint64(v.Applied)}
	if len(set.Want) == 0 {
		for _, server := range now {
			set.Want = append(set.Want, server.Host)
		}
		slices.Sort(set.Want)
		set.Want = slices.Compact(set.Want)
	}
	for h, r := range l.reports {
		if m, _ := l.a.Member(h); m.State != ft.StateAlive || m.Left {
			continue
		}
		of := r.Ledger
		if at, gone := l.given[of.ServerID]; gone && l.a.s.now-at < givenFor {
			of.ServerID = ""
		}
		set.Hosts[h] = of
	}
	set.Hosts[l.a.name] = l.a.ledgerOf()
	return l.a.s.o.Mutants.voterSet(set)
}

// arrange makes the next change of the voters.
func (l *lead) arrange() {
	v, s := l.a.voter, l.a.s
	if !l.Leading() || !v.Leads || l.arranging {
		return
	}
	l.arranging = true
	ended := false
	done := func(err error) {
		if ended {
			return
		}
		ended = true
		l.arranging = false
		if err != nil {
			s.trace.add("%s: the voters have not changed yet: %v", l.a.name, err)
		}
	}
	l.a.after(voterTimeout, "change of voters times out", func() { done(netsim.ErrTimeout) })
	now := l.voterSet()
	if gone := now.Next().Remove; gone != "" {
		l.askVoters(now, hostOf(now.Servers, gone), func() { l.changeVoter(now, done) })
	} else {
		l.changeVoter(now, done)
	}
}

func (l *lead) changeVoter(now voters.Set, done func(error)) {
	v, s, step := l.a.voter, l.a.s, now.Next()
	if !l.Leading() || !v.Leads {
		done(nil)
		return
	}
	if !step.IsZero() {
		s.trace.add("%s: voters: %+v", l.a.name, step)
	}
	switch {
	case step.Invite != "":
		l.askServer(step.Invite, "", func(server string, err error) {
			if err != nil {
				done(err)
				return
			}
			v.Change(ft.RaftServer{ID: server, Host: step.Invite}, true, done)
		})
	case step.Vote != "":
		v.Change(ft.RaftServer{ID: step.Vote, Host: hostOf(now.Servers, step.Vote), Votes: true}, true, done)
	case step.Remove != "":
		v.Change(ft.RaftServer{ID: step.Remove}, false, done)
	case step.HandOver:
		done(v.Transfer(""))
	default:
		l.dismiss(now, done)
	}
	if step.Invite+ft.HostID(step.Vote)+ft.HostID(step.Remove) != "" {
		s.strikeVoters()
	}
}

func hostOf(all []ft.RaftServer, id string) ft.HostID {
	return all[slices.IndexFunc(all, func(o ft.RaftServer) bool { return o.ID == id })].Host
}

// askServer asks a host to start a raft server, or to give one up.
func (l *lead) askServer(at ft.HostID, leave string, done func(string, error)) {
	term := l.Term()
	call(l.a, l.a.s.host(at), "server", leader.OrderTimeout, func(b *agent) (string, error) {
		b.sees(term)
		if err := b.terms.Admit(term); err != nil {
			return "", err
		}
		if leave == "" {
			return b.startServer(), nil
		}
		if b.votes() && b.voter.ID == leave {
			b.s.trace.add("%s: does not vote any more", b.name)
			b.voter.Reset("")
		}
		return "", nil
	}, done)
}

// renew makes a host give up its raft server, if the other voters still have theirs.
func (l *lead) renew(now voters.Set, h ft.HostID) {
	l.askVoters(now, h, func() {
		if !now.HasMajorityWithout(h) || !l.Leading() {
			return
		}
		if l.given == nil {
			l.given = map[string]time.Duration{}
		}
		l.given[of(now, h)] = l.a.s.now
		l.askServer(h, of(now, h), func(string, error) {})
	})
}

// askVoters corrects what is known of the voters, except for one host, by asking them.
func (l *lead) askVoters(now voters.Set, except ft.HostID, then func()) {
	asked := 1
	next := func() {
		asked--
		if asked == 0 {
			then()
		}
	}
	for _, server := range now.Servers {
		if _, there := now.Hosts[server.Host]; !there || !server.Votes || server.Host == l.a.name || server.Host == except {
			continue
		}
		asked++
		call(l.a, l.a.s.host(server.Host), "its server", leader.OrderTimeout, func(b *agent) (ft.LedgerOf, error) { return b.ledgerOf(), nil }, func(reported ft.LedgerOf, err error) {
			now.Hosts[server.Host] = reported
			if err != nil {
				delete(now.Hosts, server.Host)
			}
			next()
		})
	}
	next()
}

// dismiss tells a host whose Raft server has been removed from the cluster to discard it. If there is no such host, it calls
// choose.
func (l *lead) dismiss(now voters.Set, done func(error)) {
	v := l.a.voter
	for _, h := range l.a.s.hosts {
		of := now.Hosts[h.name]
		if of.ServerID == "" || slices.ContainsFunc(now.Servers, func(server ft.RaftServer) bool { return server.ID == of.ServerID }) {
			continue
		}
		if v.Changing() || !v.Settled() { // the removal must be committed
			done(raftsim.ErrUnknown)
			return
		}
		l.askServer(h.name, of.ServerID, func(_ string, err error) { done(err) })
		return
	}
	l.choose(now, done)
}

// choose changes the voters if the leader is configured to choose them automatically.
func (l *lead) choose(now voters.Set, done func(error)) {
	if !l.a.voter.Ledger.AutoVoters {
		done(nil)
		return
	}
	var all []voters.Candidate
	for _, m := range l.a.members() {
		c := voters.Candidate{Host: m.Host, Domain: m.Labels.Domain(m.Host, l.a.s.policy.Separation)}
		if _, there := now.Hosts[m.Host]; !there || m.State != ft.StateAlive || m.Left {
			c.Lost = l.a.clock()
		}
		all = append(all, c)
	}
	want := now.Choose(l.a.clock(), all)
	if want == nil {
		done(nil)
		return
	}
	l.write(ledger.Entry{Kind: ledger.EntryVoters, Voters: want, Auto: true}, done)
}

// Changed checks that a majority of the voters is still alive after a leader has changed the Raft servers.
func (s raftChecks) Changed(leader ft.HostID, previous, next []ft.RaftServer) {
	by := s.host(leader)
	s.fig.count("(changes of a raft server)")
	count := func(all []ft.RaftServer) (there, voters int) {
		for _, server := range all {
			if !server.Votes {
				continue
			}
			voters++
			// What has just changed, or has changed while the leader stalled, could not be known.
			if h := s.host(server.Host); (h.votes() && h.voter.ID == server.ID || s.now-h.lostLedger < 15*time.Second) &&
				s.now-max(s.net.HeardUntil(by, h), by.agent.proc.FrozenUntil) < netsim.SuspectAfter+3*time.Second {
				there++
			}
		}
		return there, voters
	}
	before, of := count(previous)
	there, voters := count(next)
	if before >= ft.Majority(of) && there < ft.Majority(voters) {
		s.fail(checkVoters, "%s changes the voters to %v: %d of them are there", leader, next, there)
	}
}

const checkVoters Check = "no change of the voters loses their majority"
