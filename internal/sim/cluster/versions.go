package cluster

import (
	"fmt"
	"reflect"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader/control"
	"ftagent/internal/leader/voters"
)

// This file models clusters in which some agents are of the previous release. Such an agent ignores the ledger entries that it
// does not know. Leaders repair this as in voting.Aligner.Align.

const (
	// unheardFor and alignAgain have the same values as in the real agent.
	unheardFor = 5 * time.Minute
	alignAgain = time.Minute
)

// unfinishedVersion is the ledger's version in a cluster that has never finished an upgrade.
const unfinishedVersion = 3

// finishesUpgradeAt returns when the operator starts trying ftctl cluster finish-upgrade, or 0 for a new cluster. One in eight
// seeds never finishes its upgrade. Another one in eight finishes it during the faults, as do the clusters that start with
// agents of the previous release.
func (s *Sim) finishesUpgradeAt(olderAgents bool) time.Duration {
	const never = 1000 * time.Hour
	kind := s.o.Seed / 2 % 8 // the lowest bit chooses raft's patience
	switch {
	case kind == 3:
		return never
	case kind == 7, olderAgents:
		return time.Duration(10+s.o.Seed*7%90) * time.Second
	}
	return 0
}

// wantedVersion returns the version that the ledger gets from this leader, or from an operator who finishes the upgrade.
func (l *lead) wantedVersion() int {
	s, version := l.a.s, l.a.voter.Ledger.Version
	due := version < ft.LedgerNewest && s.now >= s.shape.finishAt
	if due && control.MayFinishUpgrade(l.voterSet(), version) == nil {
		return ft.LedgerNewest
	}
	return version
}

// raiseToMinimum proposes the ledger's first supported version, as a leader does before its term begins.
func (l *lead) raiseToMinimum() {
	if v := l.a.voter; v.Applied == len(v.Log) {
		l.shareLedger(ft.LedgerMinimum)
	}
}

// align gives every voter the same ledger, of the wanted version.
func (l *lead) align() {
	v, s := l.a.voter, l.a.s
	if !l.Leading() || !v.Leads || l.a.old || l.stepping != nil {
		return
	}
	ledgers := l.Ledgers(v.Ledger)
	if len(ledgers.Unheard) > 0 && s.now-l.reigns < unheardFor || l.aligned != 0 && s.now-l.aligned < alignAgain {
		return
	}
	if ledgers.Ahead != "" {
		l.aligned = s.now
		s.fig.count("(handed over to a complete ledger)")
		_ = v.Transfer(ledgers.Ahead) // tried again
		return
	}
	version := l.wantedVersion()
	if v.Ledger.Version >= version && !ledgers.Behind || v.Applied < len(v.Log) { // nothing may come between reading and writing
		return
	}
	l.shareLedger(version)
}

// shareLedger proposes to replace every voter's ledger with this one, at the given version.
func (l *lead) shareLedger(version int) {
	v, s := l.a.voter, l.a.s
	all := v.Ledger.Clone()
	e := ledger.Entry{Kind: ledger.EntryLedger, Term: v.Term, Leader: l.a.name, Applies: ft.LedgerNewest, Version: version, Target: "sim", Ledger: &all}
	e.At = l.a.clock()
	l.aligned = s.now
	s.fig.count("(ledgers aligned)")
	s.trace.add("%s: aligns the ledgers at version %d", l.a.name, version)
	v.Propose(e, func(error) { l.wake() })
}

// Proposed checks that every running voter that has reported to the leader understands a proposed entry.
func (s raftChecks) Proposed(leader ft.HostID, e ledger.Entry) {
	by := s.host(leader)
	if e.Needs() <= ft.LedgerMinimum || by.agent.lead == nil {
		return
	}
	others, _ := by.voter.Others()
	for _, server := range others {
		h := s.host(server.Host)
		if r, heard := by.agent.lead.reports[h.name]; heard && running(h) && h.old && r.Availability.ReportVersion.Epoch == h.epoch {
			s.fail(checkLedger, "%s writes %v, which the agent of %s does not know", leader, e.Kind, h.name)
		}
	}
}

// checkAligned is called when a leader's ledger replaces all others. Nothing that was committed may be missing.
func (s *Sim) checkAligned(before, after ledger.Ledger) {
	before.Version = after.Version
	before.Cluster = after.Cluster
	before.Events = after.Events
	before.Leader = after.Leader
	before.Term = after.Term
	before.New = after.New
	for i := range before.FailoverRecords { // a guest prefers its current host unless it prefers another
		r := &before.FailoverRecords[i]
		if !r.Replicated && r.Hosts.Preferred == "" {
			r.Hosts.Preferred = r.Host
		}
	}
	if !reflect.DeepEqual(before, after) {
		s.fail(checkLedger, "what was in the ledger is lost: voters %v, then %v; %d notices, then %d", before.Voters, after.Voters, len(before.Notified), len(after.Notified))
	}
}

// changeVersion restarts an agent of another version.
func changeVersion(s *Sim) bool {
	older := s.chance(0.4)
	h := s.some(func(h *host) bool { return running(h) && h.old != older && (older || h.old) })
	if h == nil || !s.shape.mixed {
		return false
	}
	h.stopAgent(false)
	h.old = !h.old
	s.trace.add("%s: its agent is replaced, older %v", h.name, h.old)
	h.startAgentLater(s.between(200*time.Millisecond, 5*time.Second))
	return true
}

// notify makes a leader write an entry while the voters or their versions change.
func notify(s *Sim) bool {
	l := s.op.leader()
	if l == nil {
		return false
	}
	l.write(ledger.Entry{Kind: ledger.EntryNotified, Notified: &ft.Notified{Target: fmt.Sprintf("t%d", s.rng.IntN(4)), Keys: []string{fmt.Sprint(s.now)}}}, func(err error) {
		if err == nil {
			s.fig.count("(newer entries written)")
		}
	})
	return true
}

// voterFaults returns the faults that concern the voters.
func voterFaults() []faultKind {
	return []faultKind{
		{"voters changed", changeVoters},
		{"voter's ledger damaged", damageLedger},
		{"agent upgraded or rolled back", changeVersion},
		{"newer entry", notify},
	}
}

// voterFaults returns the faults that a mutant may turn into a violation.
func (b Mutants) voterFaults() []faultKind {
	crashVoter := func(s *Sim) bool {
		return crash(s, s.some(func(h *host) bool { return running(h) && h.votes() && !h.voter.Leads }))
	}
	change, damage, write := voterFaults()[0], voterFaults()[1], voterFaults()[3]
	dies := faultKind{"leader's host crashes", crashLeader}
	cut := faultKind{"leader cut off", isolateLeader}
	crashes := faultKind{"a voter's host crashes", crashVoter}
	if b.Majority {
		return []faultKind{change, change, crashes}
	}
	return []faultKind{damage, damage, write, dies, cut, crashes, {"partition", partition}}
}

// changeVoters is an operator with ftctl voters.
func changeVoters(s *Sim) bool {
	l := s.op.leader()
	if l == nil || !s.shape.changesVoters {
		return false
	}
	now := l.voterSet()
	want, e := slices.Clone(now.Want), ledger.Entry{Kind: ledger.EntryVoters}
	var free []ft.HostID
	for _, h := range s.hosts {
		if _, there := now.Hosts[h.name]; there && !slices.Contains(want, h.name) {
			free = append(free, h.name)
		}
	}
	add, some := pick(s, free)
	without, _ := pick(s, want)
	switch k := s.rng.IntN(6); {
	case k == 0:
		e.Auto = true
	case k == 1 && of(now, without) != "" && without != l.a.name && now.HasMajorityWithout(without): // it gets a new copy
		s.trace.add("%s: operator replaces %s by itself", l.a.name, without)
		l.renew(now, without)
		return true
	case k <= 3 && some:
		want = append(want, add)
		if k == 3 || len(want) > ft.VotersMax {
			want = slices.DeleteFunc(want, func(h ft.HostID) bool { return h == without })
		}
	default:
		want = slices.DeleteFunc(want, func(h ft.HostID) bool { return h == without })
	}
	there := 0
	for _, h := range want {
		if _, ok := now.Hosts[h]; ok {
			there++
		}
	}
	if len(want) == 0 || there < ft.Majority(len(want)) {
		return false
	}
	slices.Sort(want)
	s.trace.add("%s: operator wants the voters %v, auto %v", l.a.name, want, e.Auto)
	e.Voters = want
	l.write(e, func(err error) {
		if err != nil {
			s.trace.add("%s: voters not written: %v", l.a.name, err)
		}
	})
	return true
}

func of(now voters.Set, h ft.HostID) string { return now.Hosts[h].ServerID }

// damageLedger destroys a voter's copy of the ledger. It then needs a new raft server.
func damageLedger(s *Sim) bool {
	for _, h := range s.hosts { // a majority must not lose it
		if !h.votes() {
			continue
		}
		others, _ := h.voter.Others()
		if len(others) < 2 {
			return false
		}
		for _, server := range others {
			if o := s.host(server.Host); !o.votes() || o.voter.ID != server.ID {
				return false
			}
		}
	}
	h := s.some(func(h *host) bool { return running(h) && h.votes() })
	if h == nil || !s.shape.changesVoters {
		return false
	}
	h.loseLedger()
	return true
}

func (h *host) loseLedger() {
	s := h.s
	s.trace.add("%s: its copy of the ledger is damaged", h.name)
	h.stopAgent(false)
	server := ""
	if s.o.Mutants.Damaged {
		server = h.voter.ID
	}
	h.voter.Reset(server)
	h.lostLedger = s.now
	h.startAgentLater(s.between(200*time.Millisecond, 12*time.Second))
}

// strikeVoters may cause a fault while the voters change.
func (s *Sim) strikeVoters() {
	if s.calm || !s.chance(s.faults.midVoters) {
		return
	}
	k, _ := pick(s, []faultKind{
		{"leader's agent restarts", restartLeader},
		{"leader's host crashes", crashLeader},
		{"leader cut off", isolateLeader},
		{"a host crashes", crashSome},
	})
	s.after(s.between(0, time.Second), "fault while voters change", func() {
		s.trace.add("FAULT while voters change: %s", k.name)
		if !s.calm && k.do(s) {
			s.fig.count("while voters change: " + k.name)
		}
	})
}

// voterSet returns what a leader knows about the voters, or makes it count every one of them as alive.
func (b Mutants) voterSet(now voters.Set) voters.Set {
	if b.Majority {
		for _, server := range now.Servers {
			if _, there := now.Hosts[server.Host]; !there {
				now.Hosts[server.Host] = ft.LedgerOf{Applies: ft.LedgerNewest, ServerID: server.ID, Index: now.Index}
			}
		}
	}
	return now
}

// settleVoters waits, once faults have ended, until the voters are the wanted ones and all have the same ledger. Hosts
// that are gone for good are not wanted any more. It reports whether there is something to wait for.
func (p *operator) settleVoters(l *lead) bool {
	s := p.s
	if why := s.votersOpen(l); why == "" {
		return false
	}
	now := l.voterSet()
	want := slices.DeleteFunc(slices.Clone(now.Want), func(h ft.HostID) bool { return !s.host(h).up })
	if len(want) > 0 && len(want) < len(now.Want) {
		l.write(ledger.Entry{Kind: ledger.EntryVoters, Voters: want}, nil)
	}
	return true
}

// votersOpen returns what is still to do about the voters, or "".
func (s *Sim) votersOpen(l *lead) string {
	now := l.voterSet()
	if step := now.Next(); !step.IsZero() {
		return fmt.Sprintf("the voters are %v, want %v: next %+v", now.Servers, now.Want, step)
	}
	for _, server := range now.Servers {
		if v := s.host(server.Host).voter; !reflect.DeepEqual(v.Ledger, s.truth.ledger) {
			return fmt.Sprintf("%s has another ledger: %d of %d entries, version %d, voters %v", server.Host, v.Applied, len(s.truth.entries), v.Ledger.Version, v.Ledger.Voters)
		}
	}
	return ""
}
