package voting

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/consensus"
	"ftagent/internal/cluster/membership"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/control/loop"
	"ftagent/internal/leader/voters"
)

const (
	// voterCheckInterval is how often the leader checks whether the right hosts are voting.
	voterCheckInterval = time.Second
	// VoterTimeout limits each step of a change of voters, such as a host setting its Raft log aside, or the commit of a
	// change.
	VoterTimeout = 10 * time.Second
)

// Changer changes Raft's configuration, one server at a time, until the wanted hosts are the voters. It acts only while
// this host leads. The ledger (the replicated cluster state) lists the wanted voters, and voters.Set.Next chooses each
// step. A new voter is first invited to start a Raft server, which receives the ledger as a learner and then gets its vote.
//
// Changer also repairs two problems of hosts that once ran alone: a Raft term that is higher than the cluster's
// (raiseTerm), and an unused ledger of their own (giveWay).
type Changer struct {
	*membership.Cluster
	hasCertificate bool // hasCertificate is true if this host has a certificate, without which no other host can vote.
	cfg            func() *config.Config
	peers          Peers
	lead           *loop.Core
	log            zerolog.Logger
	kicks          loop.Signal
	progressText   chan string             // progressText always holds one element, which describes the current change or what it is waiting for.
	lostSince      map[ft.HostID]time.Time // lostSince is since when this leader has considered each host lost. Only Run uses it.

	mu              sync.Mutex
	refused         map[ft.HostID]refusedVoter // refused holds the hosts that failed to start a Raft server. mu guards it.
	higherTermSince time.Time                  // higherTermSince is since when some host has been reporting a higher term than this leader's. Only Run uses it.

	renewing     sync.Mutex           // renewing ensures that only one host at a time is told to stop its Raft server.
	toldToStopAt map[string]time.Time // toldToStopAt maps the ID of a Raft server to when its host was told to stop it. mu guards it.
}

// NewChanger returns a changer, which does nothing until Run is called.
func NewChanger(o Options) *Changer {
	s := &Changer{
		Cluster: o.Cluster, hasCertificate: o.Config.Get().TLS.On(), cfg: o.Config.Get, peers: o.Peers, lead: o.Core,
		log: o.Log.With().Str("component", "voters").Logger(), kicks: loop.NewSignal(), progressText: make(chan string, 1),
		toldToStopAt: map[string]time.Time{}, refused: map[ft.HostID]refusedVoter{},
	}
	s.progressText <- "" // The channel must always hold one element.
	return s
}

// Wake makes the changer compare the voters with the wanted ones soon. It does not block.
func (s *Changer) Wake() { s.kicks.Kick() }

// HasCertificate reports whether this host has a certificate, without which no other host can vote.
func (s *Changer) HasCertificate() bool { return s.hasCertificate }

// refusedVoter records when and why a host failed to start a Raft server.
type refusedVoter struct {
	at     time.Time
	reason string
}

// refusalCooldown is how long other hosts are preferred as voters after a host has failed to start a Raft server.
const refusalCooldown = 30 * time.Second

// stopOrderValidity is how long a Raft server counts as gone after its host was told to stop it, whatever that host last reported.
const stopOrderValidity = 30 * time.Second

// setProgress stores the description of the current change, and logs it if it is new.
func (s *Changer) setProgress(text string) {
	if previous := <-s.progressText; previous != text && text != "" {
		s.log.Info().Str("detail", text).Msg("the voters are changing")
	}
	s.progressText <- text
}

// Progress returns the description of the current change.
func (s *Changer) Progress() string {
	text := <-s.progressText
	s.progressText <- text
	return text
}

// Run makes one change of the voters after another, until ctx ends.
func (s *Changer) Run(ctx context.Context) error {
	tick := time.NewTicker(voterCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-s.kicks:
		case <-tick.C:
		}
		if s.lead.Leading() {
			if err := s.giveWay(ctx); err != nil {
				s.log.Warn().Err(err).Msg("could not yet discard the cluster state that this host started alone")
			}
			stepCtx, cancel := context.WithTimeout(ctx, VoterTimeout)
			if err := s.raiseTerm(stepCtx); err != nil {
				s.log.Warn().Err(err).Msg("the term has not been raised yet")
			}
			s.reconcile(stepCtx)
			cancel()
		} else {
			s.lostSince = nil
			s.higherTermSince = time.Time{}
		}
	}
}

// raiseTermDelay is how long a host must have reported a higher term before this leader raises its own. If that term belonged
// to another leader of this cluster, this one would have stepped down by then.
const raiseTermDelay = 10 * time.Second

// termMax is the highest plausible term. A higher one must come from a damaged file, and is ignored.
const termMax = 1 << 48

// raiseTerm makes the voters continue in a higher term if a host has seen one, for example in another cluster or while it ran
// alone. That host would otherwise refuse all of this leader's orders for ever.
func (s *Changer) raiseTerm(ctx context.Context) error {
	highest := ft.Term(0)
	highestHost := ft.HostID("")
	for h, r := range s.lead.LiveReports() {
		if r.HighestTerm > highest && r.HighestTerm <= termMax {
			highest = r.HighestTerm
			highestHost = h
		}
	}
	term := s.lead.Term()
	if term == 0 || highest <= term {
		s.higherTermSince = time.Time{}
		return nil
	}
	if s.higherTermSince.IsZero() {
		s.higherTermSince = time.Now()
	}
	if time.Since(s.higherTermSince) < raiseTermDelay {
		return nil
	}
	s.higherTermSince = time.Time{}
	s.log.Warn().Str("host", string(highestHost)).Uint64("term", uint64(term)).Uint64("seen", uint64(highest)).Msg("a host has seen a higher term elsewhere, and refuses orders: the voters are raising their term above it")
	return s.Voter.RaiseTerm(ctx, highest)
}

// Set returns what this leader knows about the actual and the wanted voters, and about the ledger of each live host. If
// the ledger names no voters, the current ones are the wanted ones.
func (s *Changer) Set() voters.Set {
	own := s.Voter.Ledger()
	set := voters.Set{Self: s.Host, Servers: s.Voter.Servers(), Want: own.Voters, Hosts: map[ft.HostID]ft.LedgerOf{}, Index: s.Voter.Applied(), Cannot: map[ft.HostID]ft.Reason{}}
	if len(set.Want) == 0 {
		for _, server := range set.Servers {
			set.Want = append(set.Want, server.Host)
		}
		slices.Sort(set.Want)
		set.Want = slices.Compact(set.Want)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for h, r := range s.lead.LiveReports() {
		state := r.Ledger
		if at, gone := s.toldToStopAt[state.ServerID]; gone && time.Since(at) < stopOrderValidity {
			state.ServerID = ""
		}
		set.Hosts[h] = state
		if why := r.Full; why != "" {
			set.Cannot[h] = ft.Verbatim(why)
		} else if refusal := s.refused[h]; refusal.reason != "" && time.Since(refusal.at) < refusalCooldown {
			set.Cannot[h] = ft.Verbatim(refusal.reason)
		} else if state.ServerID == "" && state.Applies < own.Version {
			set.Cannot[h] = reasons.VoterNeedsUpgrade.With()
		}
	}
	set.Hosts[s.Host] = s.LedgerState()
	return set
}

// reconcile takes the next step towards the wanted voters. Once they are reached, it stops Raft servers that are no longer
// needed, and chooses new voters if that is automatic.
func (s *Changer) reconcile(ctx context.Context) {
	committed := s.Voter.Ledger()
	if !s.hasCertificate {
		s.setProgress("")
		return
	}
	voters := s.Set()
	if len(voters.Servers) == 0 {
		return // Raft has just stopped on this host. It knows no servers, which does not mean that there are none.
	}
	if len(committed.Voters) == 0 {
		if listed := s.newlyListed(voters); listed != nil {
			if err := s.lead.Write(ctx, ledger.Entry{Kind: ledger.EntryVoters, Voters: listed, AuditInfo: ft.AuditInfo{Reason: "cluster.voters of " + string(s.Host)}}); err != nil {
				s.log.Warn().Err(err).Msg("the configured voters are not active yet")
			}
			return
		}
	}
	step := voters.Next()
	if step.Remove != "" {
		voters = s.refreshVoters(ctx, voters, consensus.HostOf(step.Remove))
		step = voters.Next()
	}
	s.setProgress(describeVoterChange(step).String())
	var err error
	switch {
	case step.Invite != "":
		var answer wire.VoterAnswer
		if answer, err = s.peers.To(step.Invite).SetVoter(ctx, s.order(committed, "")); err == nil {
			err = s.Voter.Change(ctx, answer.ServerID, consensus.AddLearner)
		} else {
			s.mu.Lock()
			s.refused[step.Invite] = refusedVoter{time.Now(), err.Error()}
			s.mu.Unlock()
		}
	case step.Vote != "":
		err = s.Voter.Change(ctx, step.Vote, consensus.AddVoter)
	case step.Demote != "":
		err = s.Voter.Change(ctx, step.Demote, consensus.DemoteVoter)
	case step.Remove != "":
		err = s.Voter.Change(ctx, step.Remove, consensus.RemoveServer)
	case step.HandOver:
		err = s.Voter.Transfer(ctx, "")
	default:
		if err = s.stopRemovedServers(ctx, committed, voters); err == nil {
			err = s.chooseVoters(ctx, committed, voters)
		}
	}
	if err != nil {
		s.log.Warn().Err(err).Msg("the voters have not changed yet")
	}
}

// chooseVoters commits a new list of wanted voters, if the leader chooses them automatically and a better list exists. In any case,
// it updates since when each host has been lost.
func (s *Changer) chooseVoters(ctx context.Context, committed ledger.Ledger, set voters.Set) error {
	auto := committed.AutoVoters || len(committed.Voters) == 0 && s.cfg().Cluster.AutoVoters
	lost := map[ft.HostID]time.Time{}
	var all []voters.Candidate
	members := s.Gossip.Members()
	for _, h := range set.Want { // After a restart of this agent, gossip does not know the hosts that are lost.
		if !slices.ContainsFunc(members, func(m ft.Member) bool { return m.Host == h }) {
			members = append(members, ft.Member{Host: h, State: ft.StateDead})
		}
	}
	for _, m := range members {
		c := voters.Candidate{Host: m.Host, Domain: m.Labels.Domain(m.Host, s.cfg().Policy.Separation)}
		alive := m.State == ft.StateAlive && !m.Left
		state, reported := set.Hosts[m.Host]
		// Hurt and Cannot hold the reasons why a host cannot vote.
		usable := reported && state.NotVotingReason == "" && set.Cannot[m.Host].IsZero()
		if !alive || !usable {
			c.Lost = time.Now()
			if since, known := s.lostSince[m.Host]; known {
				c.Lost = since
			}
			lost[m.Host] = c.Lost
		}
		all = append(all, c)
	}
	s.lostSince = lost
	if !auto {
		return nil
	}
	want := set.Choose(time.Now(), all)
	if want == nil {
		return nil
	}
	return s.lead.Write(ctx, ledger.Entry{Kind: ledger.EntryVoters, Voters: want, Auto: true})
}

// newlyListed returns the voters from the configuration if they differ from the current voters, and all of them are alive and have
// supported agents. Otherwise it returns nil. It applies only once, if the configuration was changed before the ledger had a list
// of voters.
func (s *Changer) newlyListed(set voters.Set) []ft.HostID {
	listed := slices.Clone(s.ConfiguredVoters())
	slices.Sort(listed)
	if slices.Equal(listed, set.Want) {
		return nil
	}
	for _, h := range listed {
		if state, reported := set.Hosts[h]; !reported || wire.IsUnsupported(state) {
			return nil
		}
	}
	return listed
}

// stopRemovedServers tells the hosts that have been removed from Raft's configuration to stop their Raft servers.
func (s *Changer) stopRemovedServers(ctx context.Context, committed ledger.Ledger, set voters.Set) error {
	for h, state := range set.Hosts {
		if state.ServerID == "" || slices.ContainsFunc(set.Servers, func(server ft.RaftServer) bool { return server.ID == state.ServerID }) {
			continue
		}
		if err := s.Voter.Settle(ctx); err != nil { // Make sure that the removal is committed.
			return err
		}
		if _, err := s.peers.To(h).SetVoter(ctx, s.order(committed, state.ServerID)); err != nil {
			return err
		}
	}
	return nil
}

// Renew makes a voter delete its copy of the ledger. The host then gets a new Raft server with a fresh copy. It is refused if
// the other voters would not be a majority. If the host is the leader itself, renew hands leadership over and asks the client
// to try again.
func (s *Changer) Renew(ctx context.Context, h ft.HostID) error {
	s.renewing.Lock()
	defer s.renewing.Unlock()
	voters := s.refreshVoters(ctx, s.Set(), h)
	state := voters.Hosts[h]
	notReported := s.CheckReported(voters, s.Voter.Voters()...)
	switch {
	case state.ServerID == "":
		return nil // The host has no Raft server, and gets one automatically.
	case !voters.HasMajorityWithout(h) && notReported != nil:
		return notReported
	case !voters.HasMajorityWithout(h):
		return reasons.RenewalCostsMajority.With(h).Fault(ft.FaultRefused)
	case api.IsDryRun(ctx):
		return api.StopDryRun(ctx)
	case h == s.Host:
		if err := s.Voter.Transfer(ctx, ""); err != nil {
			return reasons.RenewalOfLeader.With(h, err).Fault(ft.FaultRefused)
		}
		return reasons.RenewalAfterHandover.With(h).Fault(ft.FaultUnavailable).Unapplied()
	}
	s.mu.Lock()
	s.toldToStopAt[state.ServerID] = time.Now()
	s.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, VoterTimeout)
	defer cancel()
	_, err := s.peers.To(h).SetVoter(ctx, s.order(s.Voter.Ledger(), state.ServerID))
	if fault := new(ft.Fault); errors.As(err, &fault) && fault.Code == ft.FaultRefused {
		s.mu.Lock()
		delete(s.toldToStopAt, state.ServerID) // The host keeps its Raft server.
		s.mu.Unlock()
	}
	return err
}

// refreshVoters returns the voter set with fresh answers from all voters except this host and skipHost. Voters that do not
// answer are removed from it. It is called before a Raft server is removed, because another voter may have lost its ledger
// since its last report. Removing a second server then could cost the cluster its majority for good.
func (s *Changer) refreshVoters(ctx context.Context, set voters.Set, skipHost ft.HostID) voters.Set {
	ctx, cancel := context.WithTimeout(ctx, VoterTimeout/2)
	defer cancel()
	var all []otherHost
	for _, server := range set.Servers {
		_, reported := set.Hosts[server.Host]
		isOther := server.Host != s.Host && server.Host != skipHost
		if reported && server.Votes && isOther {
			all = append(all, otherHost{Member: ft.Member{Host: server.Host}})
		}
	}
	membership.AskEach(all, func(o *otherHost) { o.info, o.err = s.peers.To(o.Host).Version(ctx) })
	for _, o := range all {
		set.Hosts[o.Host] = o.info.Ledger
		if o.err != nil {
			delete(set.Hosts, o.Host)
		}
	}
	return set
}

// order returns an order to start a Raft server. If leave is not empty, the order stops the server with that ID instead.
func (s *Changer) order(committed ledger.Ledger, leave string) wire.VoterOrder {
	return wire.VoterOrder{Leader: s.Host, Term: s.lead.Term(), Cluster: committed.Cluster, Leave: leave}
}

// describeVoterChange returns a sentence about a step in the change of voters, for operators.
func describeVoterChange(s voters.Change) ft.Reason {
	switch {
	case s.Invite != "":
		return reasons.VoterCatchingUp.With(s.Invite)
	case s.Vote != "":
		return reasons.PromotingVoter.With(consensus.HostOf(s.Vote))
	case s.Demote != "":
		return reasons.DemotingVoter.With(consensus.HostOf(s.Demote))
	case s.Remove != "":
		return reasons.RemovingVoter.With(consensus.HostOf(s.Remove))
	case s.HandOver:
		return reasons.VoterChangeNeedsHandover.With()
	}
	return s.Wait
}

// giveWay discards a ledger that this host started alone and that has never been used, as soon as the host finds a cluster with
// a ledger of its own. If two hosts have each started an unused ledger, the one whose cluster ID sorts first keeps it. The
// caller must be the leader, because until then this host may not have read its whole ledger.
func (s *Changer) giveWay(ctx context.Context) error {
	server := s.Voter.ServerID()
	own := s.Voter.Cluster()
	only := []ft.HostID{s.Host}
	isOnlyVoter := slices.Equal(s.ConfiguredVoters(), only) && slices.Equal(s.Voter.Voters(), only)
	if !s.hasCertificate || own == "" {
		return nil
	}
	if !isOnlyVoter || !s.LedgerState().Unused {
		return nil
	}
	for _, m := range s.Gossip.Members() {
		if m.Host == s.Host || m.State != ft.StateAlive {
			continue
		}
		if !m.HasLedger || !own.Apart(m.Cluster) {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, VoterTimeout)
		defer cancel()
		info, err := s.peers.To(m.Host).Version(ctx) // Only a host with a certificate of this cluster can answer.
		if err != nil {
			return err
		}
		oursWins := info.Ledger.Unused && own < m.Cluster
		if info.Ledger.ServerID == "" || oursWins || !s.LedgerState().Unused {
			continue
		}
		s.log.Warn().Str("cluster", string(m.Cluster)).Str("heard_from", string(m.Host)).Msg("this host started a cluster state of its own, but belongs to an existing cluster: joining that cluster")
		return s.Follow(ctx, server, m.Cluster, info.Leadership)
	}
	return nil
}

// CheckReported returns a temporary fault if one of the given hosts is alive but has not reported yet. This leader may have
// been elected only a moment ago.
func (s *Changer) CheckReported(set voters.Set, hosts ...ft.HostID) error {
	for _, h := range hosts {
		if s.IsAlive(h) {
			if _, reported := set.Hosts[h]; !reported {
				return reasons.VoterUnreported.With(h, s.Host).Fault(ft.FaultUnavailable).Unapplied()
			}
		}
	}
	return nil
}
