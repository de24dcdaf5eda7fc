package control

import (
	"context"
	"fmt"
	"time"

	"ftagent/internal/cluster/membership"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
)

// This file keeps the ledger (the cluster state that Raft replicates) the same on all voters while they run different versions
// of the agent. The ledger has a format version, from ft.LedgerMinimum to ft.LedgerNewest, and an entry is written only if that
// version supports it (mayWrite).
//
// An agent silently drops the data that it does not know. To align the ledgers is to replace every voter's copy with the
// leader's, which repairs such a loss and is also how the version is raised.

const (
	// minAlignInterval is the minimum time between two attempts to align the ledgers. After this time, every voter has reported the
	// effect of the last attempt.
	minAlignInterval = time.Minute
	// unheardFor is how long the leader waits for the report of a voter, whose ledger may be more complete, before it aligns the
	// ledgers. The wait must end, because the voter may be gone for good.
	unheardFor = 5 * time.Minute
	// versionQueryTimeout limits the questions to the other voters in raiseToMinimum, which delay a failover.
	versionQueryTimeout = time.Second
)

// needsUpgrade is the reason why a host cannot become a voter if its agent does not support the ledger's version.
const needsUpgrade = "its agent must be upgraded to read the cluster state"

// Ledgers summarises what the other voters report about their agents and their copies of the ledger.
type Ledgers struct {
	Unable  []ft.HostID // the voters whose agents cannot read the version of the leader's ledger
	Unheard []ft.HostID // the voters that have not reported to this leader yet
	// Behind is true if a voter's ledger is missing data, because an agent that could not read it ran there for a while.
	Behind bool
	// Ahead is a voter whose ledger has data that this leader's is missing for that reason. It is empty if there is none.
	Ahead ft.HostID
}

// raiseToMinimum gives the ledger a version at which this host can lead. A new cluster starts with the newest version, unless a
// voter answers that it does not support that. It returns an error if the version is still too low, and this host must then
// write nothing.
//
// Leadership goes to another voter instead if raising would overwrite that voter's more complete ledger, or if its agent could
// not read the result.
func (l *Controller) raiseToMinimum(ctx context.Context, term ft.Term) error {
	own := l.Voter.Ledger()
	if own.Version >= ft.LedgerMinimum {
		return nil
	}
	version := ft.LedgerMinimum
	if l.isNewCluster(own) {
		version = ft.LedgerNewest
	}
	for _, voter := range l.askVoters(ctx) {
		switch state := voter.info.Ledger; {
		case voter.err != nil:
		case wire.IsUnsupported(state):
			fault := wire.Unsupported(voter.Host)
			l.log.Error().Err(fault).Str("hint", fault.Hint).Msg("this host cannot lead, because a voter's agent is not supported")
			l.handOverTo(ctx, voter.Host)
			return fault
		case state.Has > own.Version:
			l.handOverTo(ctx, voter.Host)
			return fmt.Errorf("%s has a more complete cluster state", voter.Host)
		default:
			version = min(version, state.Applies)
		}
	}
	return l.shareLedger(ctx, term, version, ft.AuditInfo{})
}

// askVoters asks each other voter for the state of its ledger. A host that does not lead yet has no reports.
func (l *Controller) askVoters(ctx context.Context) (all []otherHost) {
	ctx, cancel := context.WithTimeout(ctx, versionQueryTimeout)
	defer cancel()
	for _, host := range l.Voter.Voters() {
		if host != l.Host {
			all = append(all, otherHost{Member: ft.Member{Host: host}})
		}
	}
	membership.AskEach(all, func(o *otherHost) { o.info, o.err = l.peers.To(o.Host).Version(ctx) })
	return all
}

// align replaces every voter's ledger with the leader's if a voter's is incomplete. If another voter's ledger is more complete
// than the leader's, align hands leadership to that voter instead.
func (l *Controller) align(ctx context.Context, term ft.Term) {
	own := l.Voter.Ledger()
	voters := l.Ledgers(own)
	awaitsReports := len(voters.Unheard) > 0 && time.Since(l.leadingSince) < unheardFor
	switch {
	case awaitsReports, l.alignedRecently():
	case voters.Ahead != "":
		l.handOverTo(ctx, voters.Ahead)
	case voters.Behind:
		if err := l.shareLedger(ctx, term, own.Version, ft.AuditInfo{}); err != nil {
			l.log.Warn().Err(err).Msg("could not send the complete cluster state to the voters")
		}
	}
}

// handOverTo transfers leadership to a voter whose ledger this host must not overwrite.
func (l *Controller) handOverTo(ctx context.Context, voter ft.HostID) {
	ctx, cancel := context.WithTimeout(ctx, leader.ProposeTimeout)
	defer cancel()
	l.recordAligned()
	l.log.Warn().Str("to", string(voter)).Msg("handing over leadership, to keep the cluster state of that voter")
	if err := l.Voter.Transfer(ctx, voter); err != nil {
		l.log.Warn().Err(err).Msg("leadership not handed over")
	}
}

// shareLedger replaces every voter's ledger with this leader's, and sets its version.
func (l *Controller) shareLedger(ctx context.Context, term ft.Term, version int, audit ft.AuditInfo) error {
	ctx, cancel := context.WithTimeout(ctx, leader.ProposeTimeout)
	defer cancel()
	audit.At = time.Now().Truncate(time.Millisecond)
	e := ledger.Entry{Term: term, Leader: l.Host, Applies: ft.LedgerNewest, Release: l.release, AuditInfo: audit, Version: version, Target: string(l.NewID())}
	// If this host knows settings although the ledger cannot have any, that ledger has replaced a lost one. They are stored again,
	// so that a recovery does not silently change the policy. Any other ledger has settings that may be newer than this host's.
	if own := l.Voter.Ledger(); !own.StoresSettings() {
		e.Settings = l.live.State().Values
	}
	if err := l.Voter.Align(ctx, e); err != nil {
		return err
	}
	l.recordAligned()
	l.LearnID()
	l.log.Info().Int("version", e.Version).Msg("every voter has the same cluster state")
	return nil
}

func (l *Controller) recordAligned() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.alignedAt = time.Now()
}

func (l *Controller) alignedRecently() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.alignedAt) < minAlignInterval
}

// incompleteVoterAlarms returns an alarm for each voter that was rolled back after the upgrade was finished. It skips the
// voters that leader.UnsupportedAlarms reports.
func (l *Controller) incompleteVoterAlarms(own ledger.Ledger) (out []ft.Alarm) {
	for _, h := range l.Ledgers(own).Unable {
		l.mu.Lock()
		report := l.reports[h].Report
		l.mu.Unlock()
		if !wire.IsUnsupported(report.Ledger) {
			why := fmt.Sprintf("it is a voter, and its agent (%s) cannot read all of the cluster state; upgrade ftagent on this host", report.Version)
			out = append(out, ft.Alarm{Code: ft.AlarmVersion, Host: h, Text: why})
		}
	}
	return out
}

// damagedVoterAlarms returns an alarm for each voter whose copy of the ledger is unusable. It skips a voter whose disk is full,
// because that has its own alarm.
func (l *Controller) damagedVoterAlarms() (out []ft.Alarm) {
	voters := l.changer.voterSet()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, h := range voters.Want {
		// NotVotingReason is the reason why a voter's copy is unusable, and Full the reason why it cannot write to its disk.
		if state := voters.Hosts[h]; state.NotVotingReason != "" && l.reports[h].Report.Full == "" {
			why := "it does not vote, because its copy of the cluster state cannot be used: " + state.NotVotingReason
			remedy := "it gets a new copy automatically, or immediately with ftctl voters replace " + string(h)
			out = append(out, ft.Alarm{Code: ft.AlarmVoters, Host: h, Text: why + "; " + remedy})
		}
	}
	return out
}

// Ledgers compares what the other voters report about their ledgers with this host's own ledger.
func (c *Core) Ledgers(own ledger.Ledger) (summary Ledgers) {
	voters := c.o.Raft.Voters()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, v := range voters {
		r, reported := c.reports[v]
		switch state := r.Report.Ledger; {
		case v == c.o.Host:
		case !reported:
			summary.Unheard = append(summary.Unheard, v)
		case c.o.Now().Sub(r.At) >= unheardFor: // The report is stale.
		default:
			summary.compare(v, state, own.Version)
			if state.Has == own.Version {
				summary.compareRecord(v, state.RecordBegan, own.Uptime.BeganUnix())
			}
		}
	}
	return summary
}

// compare adds one voter to the summary. version is the version of the leader's ledger.
func (s *Ledgers) compare(voter ft.HostID, state ft.LedgerOf, version int) {
	// Has is the version of the voter's ledger, and Applies the newest version that its agent supports.
	switch {
	case state.Applies < version: // The voter would refuse the leader's ledger, so aligning would not help.
		s.Unable = append(s.Unable, voter)
	case state.Has < version:
		s.Behind = true
	case min(state.Has, state.Applies) > version:
		s.Ahead = voter
	}
}

// compareRecord adds to the summary whose record of the guests goes back further. A copy without a record gets one with the next
// entry, and is compared then.
func (s *Ledgers) compareRecord(voter ft.HostID, began, ownBegan int64) {
	switch {
	case began == 0, ownBegan == 0:
	case began > ownBegan:
		s.Behind = true
	case began < ownBegan:
		s.Ahead = voter
	}
}

// mayWrite returns an error if an entry needs a version that the ledger gets only from FinishUpgrade. Until then, some voter may
// apply such an entry in another way, and the ledgers would diverge.
func (c *Core) mayWrite(e ledger.Entry) error {
	if e.Needs() <= ft.LedgerMinimum || e.Needs() <= c.o.Raft.Ledger().Version {
		return nil
	}
	return &ft.Fault{
		Code: ft.FaultRefused, Text: "this change can be stored only after the cluster's upgrade is finished",
		Hint: "once you no longer need to roll back, run ftctl cluster finish-upgrade", NotApplied: true,
	}
}
