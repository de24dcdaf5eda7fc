package control

import (
	"context"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
)

// This file keeps the ledger (the cluster state that Raft replicates) the same on all voters while they run different versions
// of the agent. The ledger has a format version: ft.LedgerReleased, LedgerMirrors (mirrored guests), LedgerSets (several
// replicas per guest, called a set), LedgerOwnership and LedgerSettings, in that order. An entry is written only if every voter
// can apply it (mayWrite).
//
// An older agent silently drops the data that it does not know. To align the ledgers is to replace every voter's copy with the
// leader's, which repairs such a loss and is also how the version is raised.

// minAlignInterval is the minimum time between two attempts to align the ledgers, unless the version is being raised. After this
// time, every voter has reported the effect of the last attempt.
const minAlignInterval = time.Minute

// Ledgers summarises what the other voters report about their agents and their copies of the ledger.
type Ledgers struct {
	WithoutMirrors   []ft.HostID // the voters whose agents cannot apply entries of ft.LedgerMirrors
	WithoutSets      []ft.HostID // the voters whose agents cannot apply entries of ft.LedgerSets
	WithoutOwnership []ft.HostID // the voters whose agents cannot read a ledger of ft.LedgerOwnership
	WithoutSettings  []ft.HostID // the voters whose agents cannot read a ledger of ft.LedgerSettings
	WithoutEvents    []ft.HostID // the voters whose agents ignore ledger.Entry.Events
	Unheard          []ft.HostID // the voters that have not reported to this leader yet
	// Behind is true if a voter's ledger is missing newer data, because an older agent ran there for a while.
	Behind bool
	// Ahead is a voter whose ledger has data that this leader's is missing, because an older agent ran here. It is empty if there is none.
	Ahead ft.HostID
}

// versionFor returns the version that the leader gives the ledger automatically. A new cluster starts with the newest version
// that all voters support. Any other cluster gets ft.LedgerMirrors, and ft.LedgerSets only once an entry needs it, so that its
// voters can still be rolled back. Only FinishUpgrade raises such a cluster further. The call may clear setsNeeded.
func (l *Controller) versionFor(own ledger.Ledger, voters Ledgers) int {
	switch {
	case l.isNewCluster(own) && len(voters.WithoutSettings) == 0:
		return ft.LedgerSettings
	case l.isNewCluster(own) && len(voters.WithoutOwnership) == 0:
		return ft.LedgerOwnership
	case l.setsNeeded.Swap(false) && len(voters.WithoutSets) == 0:
		return max(own.Version, ft.LedgerSets)
	}
	return max(own.Version, ft.LedgerMirrors)
}

// align replaces every voter's ledger with the leader's when that is necessary: to raise the version, to give the cluster its
// ID, or to repair a voter that has run an older agent for a while. If another voter's ledger is more complete than the
// leader's, align hands leadership to that voter instead.
func (l *Controller) align(ctx context.Context, term ft.Term) {
	own := l.Voter.Ledger()
	voters := l.Ledgers(own)
	version := l.versionFor(own, voters)
	// An older agent that loads a snapshot drops the sets of replicas, but still reports the snapshot's version. So remember
	// that such an agent was there, and align again once it has been upgraded.
	l.voterWasRolledBack = l.voterWasRolledBack || own.Version >= ft.LedgerSets && len(voters.WithoutSets) > 0
	voters.Behind = voters.Behind || l.voterWasRolledBack && len(voters.WithoutSets) == 0
	awaitsReports := len(voters.Unheard) > 0 && time.Since(l.leadingSince) < leader.UnheardFor
	if len(voters.WithoutMirrors) > 0 || awaitsReports {
		return
	}
	raisesVersion := version > own.Version && voters.Ahead == ""
	if !raisesVersion && l.alignedRecently() {
		return
	}
	if voters.Ahead != "" {
		l.handOverTo(ctx, voters.Ahead)
		return
	}
	if !raisesVersion && own.Cluster != "" && !voters.Behind {
		return
	}
	if err := l.shareLedger(ctx, term, version, ft.AuditInfo{}); err != nil {
		l.log.Warn().Err(err).Msg("could not upgrade the version of the cluster state")
		return
	}
	l.voterWasRolledBack = false
}

// handOverTo transfers leadership to a voter whose ledger has data that this leader's is missing.
func (l *Controller) handOverTo(ctx context.Context, voter ft.HostID) {
	ctx, cancel := context.WithTimeout(ctx, leader.ProposeTimeout)
	defer cancel()
	l.recordAligned()
	l.log.Warn().Str("to", string(voter)).Msg("an older agent has run here: handing over to a voter with the complete cluster state")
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
	if version >= ft.LedgerSettings && l.Voter.Ledger().Version < ft.LedgerSettings {
		e.Settings = l.live.State().Values // These are empty unless an earlier ledger was lost. See adoptSettings.
	}
	if err := l.Voter.Align(ctx, e); err != nil {
		return err
	}
	l.adoptSettings()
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

// raiseVersionFor asks the leader's loop to raise the ledger to ft.LedgerSets if an entry needs that, and waits briefly. It is not an
// error if the version stays as it is, because Write then explains why.
func (l *Controller) raiseVersionFor(ctx context.Context, e ledger.Entry) error {
	if e.Needs() < ft.LedgerSets || e.Needs() >= ft.LedgerSettings || l.Voter.Ledger().Version >= ft.LedgerSets {
		return nil
	}
	if err := api.StopDryRun(ctx); err != nil {
		return err
	}
	l.setsNeeded.Store(true)
	l.Wake()
	l.awaitReports(ctx, func(*ft.View) bool { return l.Voter.Ledger().Version >= ft.LedgerSets })
	return nil
}

// olderVoterAlarms returns an alarm for each voter whose agent is so old that it blocks a feature or cannot read the ledger. A voter
// that merely does not support several replicas per guest gets an alarm only once a guest has several.
func (l *Controller) olderVoterAlarms(v *ft.View) (out []ft.Alarm) {
	own := l.Voter.Ledger()
	voters := l.Ledgers(own)
	// Pair.Replicas is 0 unless the guest has a set of replicas.
	hasSets := slices.ContainsFunc(v.Snapshot.Pairs, func(p ft.Pair) bool { return p.Replicas > 0 })
	for _, h := range voters.WithoutSettings {
		var consequence string
		switch {
		case slices.Contains(voters.WithoutMirrors, h):
			consequence = "newer features such as mirrored guests and fencing are not available"
		case hasSets && slices.Contains(voters.WithoutSets, h):
			consequence = "only the newest of a guest's replicas can take over"
		case own.Version >= ft.LedgerSettings, own.Version >= ft.LedgerOwnership && slices.Contains(voters.WithoutOwnership, h):
			consequence = "its copy of the cluster state is incomplete"
		default:
			continue
		}
		l.mu.Lock()
		version := l.reports[h].Report.Version
		l.mu.Unlock()
		out = append(out, ft.Alarm{
			Code: ft.AlarmVersion, Host: h,
			Text: fmt.Sprintf("it is a voter, and its agent (%s) is older than that of %s, so %s until you upgrade ftagent on this host", version, l.Host, consequence),
		})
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
		case c.o.Now().Sub(r.At) >= leader.UnheardFor: // The report is too old to count.
		default:
			summary.compare(v, state, own.Version)
		}
	}
	return summary
}

// compare adds one voter to the summary. version is the version of the leader's ledger.
func (s *Ledgers) compare(voter ft.HostID, state ft.LedgerOf, version int) {
	if !state.KeepsEvents {
		s.WithoutEvents = append(s.WithoutEvents, voter)
	}
	if state.CanApply() < ft.LedgerSettings {
		s.WithoutSettings = append(s.WithoutSettings, voter)
	}
	if state.CanApply() < ft.LedgerOwnership {
		s.WithoutOwnership = append(s.WithoutOwnership, voter)
	}
	if state.CanApply() < ft.LedgerSets {
		s.WithoutSets = append(s.WithoutSets, voter)
	}
	switch {
	case state.CanApply() < ft.LedgerMirrors:
		s.WithoutMirrors = append(s.WithoutMirrors, voter)
	case state.CanApply() < version: // The voter would refuse the leader's ledger, so aligning would not help.
	// Has is the version of the voter's ledger, and CanApply the newest version that its agent supports.
	case state.Has < version:
		s.Behind = true
	case min(state.Has, state.CanApply()) > version:
		s.Ahead = voter
	}
}

// compatibleEntry adjusts an entry so that all voters apply it in the same way. If the entry outdates only some replicas of a guest
// and a voter cannot represent that, the result outdates all of them. If a voter would ignore the entry's events, they are
// dropped, because all voters must give each event the same number.
func (c *Core) compatibleEntry(e ledger.Entry) ledger.Entry {
	if e.Instance != nil && e.Instance.Keep != nil && len(c.Ledgers(c.o.Raft.Ledger()).WithoutSets) > 0 {
		e.Instance = new(*e.Instance)
		e.Instance.Keep = nil
	}
	if e.Events != nil && !c.allVotersKeepEvents() {
		e.Events = nil
	}
	return e
}

// allVotersKeepEvents reports whether every voter that is reporting stores the events of ledger.Entry.Events.
func (c *Core) allVotersKeepEvents() bool {
	return len(c.Ledgers(c.o.Raft.Ledger()).WithoutEvents) == 0
}

// mayWrite returns an error unless every voter will apply an entry in the same way. Otherwise their ledgers would diverge.
//
// A voter that is not reporting is assumed to support the ledger's current version, as it did when that version was set. An
// entry that continues or ends a fence or failover is always allowed, even if a voter has since been rolled back to an older
// agent.
func (c *Core) mayWrite(e ledger.Entry) error {
	if e.Needs() <= ft.LedgerReleased {
		return nil
	}
	committed := c.o.Raft.Ledger()
	if e.Kind == ledger.EntryFenceResult || e.Failover != nil && committed.FailoverRecord(e.Failover.Pair).FailoverInProgress() {
		return nil
	}
	voters := c.Ledgers(committed)
	switch {
	case e.Needs() >= ft.LedgerSettings:
		if err := checkFinishedUpgrade(&committed, e.Needs(), "this change"); err != nil {
			return err
		}
		voters.WithoutMirrors = voters.WithoutSettings
	case e.Needs() >= ft.LedgerSets:
		voters.WithoutMirrors = voters.WithoutSets
	}
	fault := &ft.Fault{Code: ft.FaultUnavailable, Text: "the cluster state is being upgraded to a new version", Hint: "try again", NotApplied: true}
	switch {
	case len(voters.WithoutMirrors) > 0:
		fault.Code = ft.FaultRefused
		fault.Hint = "upgrade ftagent on that voter"
		fault.Text = fmt.Sprintf("the agent of a voter is too old to store this in the cluster state: %s", text.List(voters.WithoutMirrors))
	case committed.Version >= e.Needs():
		return nil
	case len(voters.Unheard) > 0:
		fault.Hint = fmt.Sprintf("try again when it is online, or after it has been offline for %v", leader.UnheardFor)
		fault.Text = fmt.Sprintf("it is not known whether every voter can store this in the cluster state, because the agent of %s has not reported", text.List(voters.Unheard))
	}
	return fault
}
