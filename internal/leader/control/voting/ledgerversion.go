package voting

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/cluster/membership"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/control/loop"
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
	// versionQueryTimeout limits the questions to the other voters in RaiseToMinimum, which delay a failover.
	versionQueryTimeout = time.Second
)

// Aligner keeps the ledgers of all voters equal, and raises their version. It works on the leader.
type Aligner struct {
	*membership.Cluster
	core    *loop.Core
	changer *Changer
	live    *config.Live
	peers   Peers
	release string // release is the version of this agent.
	log     zerolog.Logger

	mu        sync.Mutex
	alignedAt time.Time // alignedAt is when this host last made all voters' ledgers equal, or tried to hand over for that purpose.
}

// NewAligner returns an aligner.
func NewAligner(changer *Changer, o Options) *Aligner {
	log := o.Log.With().Str("component", "leader").Logger()
	return &Aligner{Cluster: o.Cluster, core: o.Core, changer: changer, live: o.Config, peers: o.Peers, release: o.Release, log: log}
}

// RaiseToMinimum gives the ledger a version at which this host can lead. A new cluster starts with the newest version, unless a
// voter answers that it does not support that. It returns an error if the version is still too low, and this host must then
// write nothing.
//
// Leadership goes to another voter instead if raising would overwrite that voter's more complete ledger, or if its agent could
// not read the result.
func (a *Aligner) RaiseToMinimum(ctx context.Context, term ft.Term) error {
	own := a.Voter.Ledger()
	if own.Version >= ft.LedgerMinimum {
		return nil
	}
	version := ft.LedgerMinimum
	if a.isNewCluster(own) {
		version = ft.LedgerNewest
	}
	for _, voter := range a.askVoters(ctx) {
		switch state := voter.info.Ledger; {
		case voter.err != nil:
		case wire.IsUnsupported(state):
			fault := wire.Unsupported(voter.Host)
			a.log.Error().Err(fault).Str("hint", fault.Hint).Msg("this host cannot lead, because a voter's agent is not supported")
			a.handOverTo(ctx, voter.Host)
			return fault
		case state.Has > own.Version:
			a.handOverTo(ctx, voter.Host)
			return fmt.Errorf("%s has a more complete cluster state", voter.Host)
		default:
			version = min(version, state.Applies)
		}
	}
	return a.ShareLedger(ctx, term, version, ft.AuditInfo{})
}

// askVoters asks each other voter for the state of its ledger. A host that does not lead yet has no reports.
func (a *Aligner) askVoters(ctx context.Context) (all []otherHost) {
	ctx, cancel := context.WithTimeout(ctx, versionQueryTimeout)
	defer cancel()
	for _, host := range a.Voter.Voters() {
		if host != a.Host {
			all = append(all, otherHost{Member: ft.Member{Host: host}})
		}
	}
	membership.AskEach(all, func(o *otherHost) { o.info, o.err = a.peers.To(o.Host).Version(ctx) })
	return all
}

// Align replaces every voter's ledger with the leader's if a voter's is incomplete. If another voter's ledger is more complete
// than the leader's, align hands leadership to that voter instead.
func (a *Aligner) Align(ctx context.Context, term ft.Term, leadingSince time.Time) {
	own := a.Voter.Ledger()
	voters := a.core.Ledgers(own)
	awaitsReports := len(voters.Unheard) > 0 && time.Since(leadingSince) < loop.UnheardFor
	switch {
	case awaitsReports, a.alignedRecently():
	case voters.Ahead != "":
		a.handOverTo(ctx, voters.Ahead)
	case voters.Behind:
		if err := a.ShareLedger(ctx, term, own.Version, ft.AuditInfo{}); err != nil {
			a.log.Warn().Err(err).Msg("could not send the complete cluster state to the voters")
		}
	}
}

// handOverTo transfers leadership to a voter whose ledger this host must not overwrite.
func (a *Aligner) handOverTo(ctx context.Context, voter ft.HostID) {
	ctx, cancel := context.WithTimeout(ctx, leader.ProposeTimeout)
	defer cancel()
	a.recordAligned()
	a.log.Warn().Str("to", string(voter)).Msg("handing over leadership, to keep the cluster state of that voter")
	if err := a.Voter.Transfer(ctx, voter); err != nil {
		a.log.Warn().Err(err).Msg("leadership not handed over")
	}
}

// ShareLedger replaces every voter's ledger with this leader's, and sets its version.
func (a *Aligner) ShareLedger(ctx context.Context, term ft.Term, version int, audit ft.AuditInfo) error {
	ctx, cancel := context.WithTimeout(ctx, leader.ProposeTimeout)
	defer cancel()
	audit.At = time.Now().Truncate(time.Millisecond)
	e := ledger.Entry{Term: term, Leader: a.Host, Applies: ft.LedgerNewest, Release: a.release, AuditInfo: audit, Version: version, Target: string(a.NewID())}
	// If this host knows settings although the ledger cannot have any, that ledger has replaced a lost one. They are stored again,
	// so that a recovery does not silently change the policy. Any other ledger has settings that may be newer than this host's.
	if own := a.Voter.Ledger(); !own.StoresSettings() {
		e.Settings = a.live.State().Values
	}
	if err := a.Voter.Align(ctx, e); err != nil {
		return err
	}
	a.recordAligned()
	a.LearnID()
	a.log.Info().Int("version", e.Version).Msg("every voter has the same cluster state")
	return nil
}

func (a *Aligner) recordAligned() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.alignedAt = time.Now()
}

func (a *Aligner) alignedRecently() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return time.Since(a.alignedAt) < minAlignInterval
}

// IncompleteVoterAlarms returns an alarm for each voter that was rolled back after the upgrade was finished. It skips the
// voters that status.UnsupportedAlarms reports.
func (a *Aligner) IncompleteVoterAlarms(own ledger.Ledger) (out []ft.Alarm) {
	for _, h := range a.core.Ledgers(own).Unable {
		report := a.core.ReportOf(h)
		if !wire.IsUnsupported(report.Ledger) {
			why := reasons.VoterRolledBack.With(report.Version)
			out = append(out, ft.Alarm{Code: ft.AlarmVersion, Host: h, Text: why.String()})
		}
	}
	return out
}

// DamagedVoterAlarms returns an alarm for each voter whose copy of the ledger is unusable. It skips a voter whose disk is full,
// because that has its own alarm.
func (a *Aligner) DamagedVoterAlarms() (out []ft.Alarm) {
	voters := a.changer.Set()
	for _, h := range voters.Want {
		// NotVotingReason is the reason why a voter's copy is unusable, and Full the reason why it cannot write to its disk.
		if state := voters.Hosts[h]; state.NotVotingReason != "" && a.core.ReportOf(h).Full == "" {
			why := ft.JoinReasons("; ", reasons.VoterDamaged.With(state.NotVotingReason), reasons.VoterGetsNewCopy.With(h))
			out = append(out, ft.Alarm{Code: ft.AlarmVoters, Host: h, Text: why.String()})
		}
	}
	return out
}

// isNewCluster reports whether the cluster has never run another version, so that there is nothing to roll back to. A ledger that
// replaces a lost one is new too, but in that case this host already knows a cluster ID.
func (a *Aligner) isNewCluster(own ledger.Ledger) bool { return own.IsNew() && a.ID() == "" }
