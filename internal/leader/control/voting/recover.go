package voting

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/text"
	"ftagent/internal/cluster/membership"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/records"
)

// Recovery brings back a cluster that has permanently lost the majority of its Raft voters. One remaining host makes itself the
// only voter, and continues with its copy of the ledger (the replicated cluster state) under a new cluster ID that succeeds the
// old one. An operator starts this with "ftagent recover". In a cluster with two voters, PartnerWatch also starts it after it
// has powered the other voter (the partner) off.

// Recovery describes what would happen if this host continued as the cluster's only voter, without changing anything. The
// result also says if a recovery is refused, for example because a majority of the voters is alive, or another voter has a
// newer ledger.
func (b VoterAPI) Recovery(ctx context.Context) (wire.Recovery, error) {
	r, _, _ := b.assessRecovery(ctx)
	return r, nil
}

// assessRecovery assesses a recovery on this host. It also returns the Raft server IDs of the other voters that are reachable, and
// the answers of all hosts that gossip does not list as dead.
func (b VoterAPI) assessRecovery(ctx context.Context) (wire.Recovery, map[ft.HostID]string, []otherHost) {
	voters := b.Voter.Voters()
	ownLedger := b.LedgerState()
	servers := map[ft.HostID]string{}
	for _, server := range b.Voter.Servers() {
		if server.Votes {
			servers[server.Host] = server.ID
		}
	}
	var electors []ft.HostID // the voters that can take part in an election, as far as this host knows
	// There lists the voters that are present, and Missing those that are not.
	result := wire.Recovery{Host: b.Host, There: []ft.HostID{}, Missing: []ft.HostID{}}
	others := b.askOthers(ctx)
	startsEmpty := ownLedger.ServerID == "" && b.LedgerLost() // This host has no ledger, and would start a new one.
	result.Refused = b.continuedElsewhere(others, startsEmpty).String()
	if result.Refused != "" {
		return result, nil, others
	}
	if startsEmpty {
		result.There = append(result.There, b.Host)
		result.Missing = append(result.Missing, b.MissingHosts()...)
		for _, o := range others {
			if o.err != nil { // A host that does not answer may be undergoing a recovery itself.
				result.Missing = append(result.Missing, o.Host)
			}
		}
		return result, nil, others
	}
	if events := b.Voter.Ledger().Events; len(events) > 0 {
		result.Newest = events[len(events)-1].At
	}
	partner, hasPartner := b.Voter.Partner()
	if hasPartner {
		result.Partner = partner.Host
		result.Unseen = !b.partnerHasVoted.Load()
	}
	for _, v := range voters {
		if v == b.Host {
			result.There = append(result.There, v)
			electors = append(electors, v)
			delete(servers, v)
			continue
		}
		i := slices.IndexFunc(others, func(o otherHost) bool { return o.Host == v })
		if i < 0 {
			result.Missing = append(result.Missing, v)
			delete(servers, v)
			continue
		}
		result.There = append(result.There, v)
		info, err := others[i].info, others[i].err
		// A voter that does not answer, or whose agent is not supported, is assumed to be able to vote.
		if err != nil || wire.IsUnsupported(info.Ledger) || info.Ledger.ServerID == servers[v] {
			electors = append(electors, v)
		}
		switch {
		case err != nil:
			result.Refused = reasons.RecoveryVoterSilent.With(v, err).String()
		case info.Ledger.KnowsMore(ownLedger):
			result.Refused = reasons.RecoveryHasOlderState.With(v).String()
		case info.Ledger.ServerID != "":
			servers[v] = info.Ledger.ServerID
		}
	}
	switch leadership := b.Voter.Leadership(); {
	case ownLedger.ServerID == "" || !hasPartner && !slices.Contains(voters, b.Host):
		result.Refused = reasons.RecoveryOnNonVoter.With(b.Host).String()
	case leadership.Leader != "":
		result.Refused = reasons.RecoveryWithLeader.With(leadership.Leader).String()
	case len(electors) >= ft.Majority(len(voters)):
		result.Refused = reasons.RecoveryWithMajority.With(text.List(electors), len(voters)).String()
	}
	return result, servers, others
}

// otherHost is another host's answer to a request for its version and the state of its ledger.
type otherHost struct {
	ft.Member
	info wire.VersionInfo
	err  error
}

// askOthers queries every other host that gossip does not list as dead. Gossip alone would report too late that another host is
// being recovered.
func (b VoterAPI) askOthers(ctx context.Context) []otherHost {
	ctx, cancel := context.WithTimeout(ctx, VoterTimeout/2) // Use half the timeout, because an operator is waiting.
	defer cancel()
	var all []otherHost
	for _, m := range b.Gossip.Members() {
		if m.Host != b.Host && m.State != ft.StateDead {
			all = append(all, otherHost{Member: m})
		}
	}
	membership.AskEach(all, func(o *otherHost) { o.info, o.err = b.peers.To(o.Host).Version(ctx) })
	return all
}

// continuedElsewhere returns why this host must not be recovered because another host continues the cluster, or is about to.
// Two recoveries would split the cluster. It returns no reason if no other host does. startsEmpty is true if this host
// has no ledger.
func (b VoterAPI) continuedElsewhere(others []otherHost, startsEmpty bool) ft.Reason {
	own := b.Voter.Cluster()
	for _, o := range others {
		switch {
		case o.info.Ledger.Recovering:
			return reasons.RecoveryUnderWayElsewhere.With(o.Host)
		case o.info.Ledger.ServerID != "" && (startsEmpty || o.info.Cluster.Succeeds(own)):
			return reasons.ClusterContinuedElsewhere.With(o.Host)
		}
	}
	return ft.Reason{}
}

// Recover makes this host the only voter. The other voters that are reachable first delete their copies of the ledger. In a
// cluster with two voters, the operator has confirmed that the other one is powered off.
func (b VoterAPI) Recover(ctx context.Context) error {
	return b.continueAlone(ctx, "an operator", ft.AuditInfo{By: "ftagent recover"})
}

// continueAlone makes this host the only voter, under a new cluster ID that succeeds the old one. If this host was one of two
// voters, poweredOffBy names the device or operator that powered the other one off.
func (b VoterAPI) continueAlone(ctx context.Context, poweredOffBy string, audit ft.AuditInfo) error {
	b.recovering.Lock() // While this lock is held, no other host can make this one delete its ledger.
	defer b.recovering.Unlock()
	b.Recovering.Store(true) // Set the flag before asking the others. If two hosts recover at once, at least one of them then learns of the other.
	defer b.Recovering.Store(false)
	assessment, servers, others := b.assessRecovery(ctx)
	if assessment.Refused != "" {
		return &ft.Fault{Code: ft.FaultRefused, Text: assessment.Refused, NotApplied: true}
	}
	// This host has no Raft server, and so no ledger.
	if own := b.Voter.ServerID(); own == "" {
		b.log.Warn().Interface("missing", assessment.Missing).Msg("this host is starting a new cluster state alone, at an operator's request")
		newest, err := b.outrankOthers(cmp.Or(b.Voter.Cluster(), b.ID()), others)
		if err != nil {
			return err
		}
		b.SetID(newest) // The new ledger gets an ID that succeeds this one.
		return b.Voter.Begin()
	}
	oldID := b.Voter.Cluster()
	newest, err := b.outrankOthers(oldID, others)
	if err != nil {
		return err
	}
	for h, server := range servers {
		if _, err := b.peers.To(h).SetVoter(ctx, wire.VoterOrder{Leader: b.Host, Term: b.terms.Highest(), Cluster: oldID, Leave: server}); err != nil {
			return fmt.Errorf("%s did not delete its copy of the old cluster state: %w", h, err)
		}
	}
	b.log.Warn().Interface("missing", assessment.Missing).Msg("this host is made the only voter")
	if err := b.Voter.Recover(ctx, ft.NewClusterID(newest)); err != nil {
		return err
	}
	b.reportSoon()
	return b.recordRecovery(ctx, assessment, poweredOffBy, audit)
}

// recordRecovery waits until this host leads, and then writes to the ledger what the recovery means for failovers. The leader
// runs no step until this is done.
//
// A recovered ledger may be missing entries that marked replicas as outdated, so a failover could start a guest from stale
// disks. The ledger's knowledge of the replicas is therefore distrusted. The exception is one of two voters, which has every
// committed entry, provided that its partner cannot have continued alone. A missing partner is recorded as fenced.
func (b VoterAPI) recordRecovery(ctx context.Context, assessment wire.Recovery, poweredOffBy string, audit ft.AuditInfo) error {
	for !b.core.Leading() {
		if err := clock.Sleep(ctx, leader.ReportGap); err != nil {
			return fmt.Errorf("%s is the only voter, but could not record the effects of the recovery on its guests: %w", b.Host, err)
		}
	}
	var entries []ledger.Entry
	if assessment.Partner == "" || assessment.Unseen {
		entries = records.Distrust(b.Voter.Ledger().FailoverRecords)
	}
	if slices.Contains(assessment.Missing, assessment.Partner) {
		entries = append(entries, ledger.Entry{Kind: ledger.EntryFenceResult, Target: string(assessment.Partner), Detail: poweredOffBy, Seen: new(b.core.NewestReportVersion(assessment.Partner)), AuditInfo: audit})
	}
	for _, e := range entries {
		if err := b.core.Write(ctx, e); err != nil {
			return err
		}
	}
	return nil
}

// outrankOthers makes sure that the other hosts will follow this one. It raises this host's highest term to the highest that
// any of them has, and returns the newest of knownID and their cluster IDs. Their ID is newer if the cluster has been recovered
// in the meantime.
func (b VoterAPI) outrankOthers(knownID ft.ClusterID, others []otherHost) (newest ft.ClusterID, err error) {
	newest = knownID
	term := b.terms.Highest()
	for _, o := range others {
		if o.Cluster != "" && (newest == "" || o.Cluster.Succeeds(newest)) {
			newest = o.Cluster
		}
		if t := o.info.Leadership.Term; t <= termMax {
			term = max(term, t)
		}
	}
	return newest, b.terms.Admit(term)
}
