package voting

import (
	"context"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/config"
	"ftagent/internal/ft"
)

const (
	// secondVoterFenceDelay is how much longer the voter whose name sorts last waits before it fences its partner. If only the
	// network between the two has failed, the partner has fenced this voter by then. The delay keeps the two from powering each
	// other off.
	secondVoterFenceDelay = 15 * time.Second
	// fenceRetryDelay is the delay before a failed fence is tried again.
	fenceRetryDelay = 30 * time.Second
)

// PartnerWatch handles the loss of the other voter (the partner) in a cluster with exactly two Raft voters. One voter alone has
// no majority, so there is no leader. If allowed, PartnerWatch fences the partner, which means powering it off, and continues
// alone. If the partner has continued alone instead, it rejoins the partner. See "Two voters" in consensus/DESIGN.md.
type PartnerWatch struct {
	VoterAPI
	cfg     func() *config.Config // cfg returns the configuration in effect.
	guests  func(context.Context) ([]ft.Guest, error)
	fenceAt time.Time // fenceAt is when the partner may be fenced. It is zero while the partner is not lost.
}

// NewPartnerWatch returns a watch, which does nothing until Run is called.
func NewPartnerWatch(voter VoterAPI, o Options) *PartnerWatch {
	return &PartnerWatch{VoterAPI: voter, guests: o.Guests, cfg: o.Config.Get}
}

// Run checks the partner periodically until ctx ends.
func (w *PartnerWatch) Run(ctx context.Context) error {
	for clock.Sleep(ctx, voterCheckInterval) == nil {
		if err := w.check(ctx); err != nil && ctx.Err() == nil {
			w.log.Warn().Err(err).Msg("the two voters have no leader")
		}
	}
	return nil
}

// check rejoins or fences the partner if this host has lost its majority and either step is due.
func (w *PartnerWatch) check(ctx context.Context) error {
	partner, hasPartner := w.Voter.Partner()
	bothVote := len(w.Voter.Voters()) == 2
	if !hasPartner || !partner.Votes || w.Voter.HasMajority() {
		w.fenceAt = time.Time{}
		w.partnerHasVoted.Store(hasPartner && bothVote)
		return nil
	}
	member, known := w.Member(partner.Host)
	switch {
	case known && member.State == ft.StateAlive:
		w.fenceAt = time.Time{}
		return w.rejoin(ctx, member)
	case !known || member.State != ft.StateDead || member.Left:
		w.fenceAt = time.Time{}
	case w.fenceAt.IsZero():
		w.fenceAt = time.Now().Add(w.fenceDelay(partner.Host))
	case bothVote && !time.Now().Before(w.fenceAt):
		return w.fence(ctx, partner.Host)
	}
	return nil
}

// rejoin discards this host's ledger if the partner has continued the cluster alone. Nothing is lost, because this host could
// not commit anything without the partner. The leader then makes this host a voter again.
func (w *PartnerWatch) rejoin(ctx context.Context, partner ft.Member) error {
	server := w.Voter.ServerID()
	own := w.Voter.Cluster()
	if !partner.Cluster.Succeeds(own) || !w.recovering.TryLock() {
		return nil
	}
	defer w.recovering.Unlock()
	ctx, cancel := context.WithTimeout(ctx, VoterTimeout)
	defer cancel()
	info, err := w.peers.To(partner.Host).Version(ctx) // Confirm the news from gossip with a request, which checks the partner's certificate.
	if err != nil || info.Ledger.ServerID == "" || !info.Cluster.Succeeds(own) {
		return err
	}
	w.log.Warn().Str("partner", string(partner.Host)).Str("cluster", string(info.Cluster)).Msg("the other voter has continued alone: this host is joining it")
	return w.Follow(ctx, server, info.Cluster, info.Leadership)
}

// fenceDelay returns how long the partner must have been dead before it is fenced.
func (w *PartnerWatch) fenceDelay(partner ft.HostID) time.Duration {
	if w.Host > partner {
		return w.Config.Failover.FenceAfter + secondVoterFenceDelay
	}
	return w.Config.Failover.FenceAfter
}

// fence powers the lost partner off, and then makes this host the only voter. It does so only if mayFence allows it and a guest
// on this host is waiting for a decision.
func (w *PartnerWatch) fence(ctx context.Context, partner ft.HostID) error {
	if !w.mayFence(partner) {
		return nil
	}
	guests, err := w.guests(ctx)
	waiting := slices.IndexFunc(guests, func(g ft.Guest) bool { return waitsFor(g, w.Host, partner) })
	if waiting < 0 {
		return err
	}
	w.log.Warn().Str("partner", string(partner)).Str("guest", guests[waiting].Name).Msg("the other voter is lost, and is switched off")
	by, err := w.PowerOff(ctx, partner)
	w.fenceAt = time.Now().Add(fenceRetryDelay)
	if err != nil {
		return fmt.Errorf("%s was not switched off: %w", partner, err)
	}
	ctx, cancel := context.WithTimeout(ctx, VoterTimeout)
	defer cancel()
	return w.continueAlone(ctx, by, ft.AuditInfo{Reason: fmt.Sprintf("it is lost, and %s is waiting for it", guests[waiting].Name)})
}

// mayFence reports whether this host may power its partner off without an operator. It may not if the partner has not voted
// with it since this agent started. That partner may be the one that fenced this host, and may now be running all guests.
func (w *PartnerWatch) mayFence(partner ft.HostID) bool {
	hasFence := w.AutoFenceCheck()
	pause := w.Voter.Ledger().Controls.Pause
	allowed := w.cfg().Failover.Mode == "auto" && hasFence != nil && hasFence(partner)
	if !allowed || !w.partnerHasVoted.Load() || w.IsShuttingDown() {
		return false
	}
	return pause == nil || pause.Over(time.Now())
}

// waitsFor reports whether a guest on thisHost needs a decision about the unreachable lostHost. That is the case if the guest
// is a secondary that could take over from there, or a primary that has lost its replica there. As long as the primary and the
// secondary still reach each other, only the other host's agent is down, and nothing needs to be fenced.
func waitsFor(g ft.Guest, thisHost, lostHost ft.HostID) bool {
	switch p := g.Pair; {
	case p == nil || !g.State.Active():
		return false
	// In a replicated pair, which consists of two separate guests, only the secondary can be waiting.
	case !p.Mechanism.IsMirroredOrCOLO():
		return p.Role == ft.RoleSecondary
	case p.Replication == nil || !hasPeerOn(p, lostHost) || g.Health == nil:
		return false
	}
	state := ft.StateOf(ft.Ruling{}, *g.Pair, g.Observed(thisHost, time.Time{}))
	if g.Pair.Mechanism.Has(ft.DiskReplica) {
		// Missing heartbeats are not enough, because they also stop when a guest is shut down. The host must not respond at all.
		lostPrimary := state.CanTakeOver() && g.Health.PeerSilent
		lostReplica := state.HasReplica() && g.Health.DisconnectedFor > 0
		return lostPrimary || lostReplica
	}
	return g.Health.Protection != ft.ProtectionProtected && (state.CanTakeOver() || state.HasReplica())
}

// hasPeerOn reports whether an instance has its peer or a current replica on a host. m.Replication must not be nil.
func hasPeerOn(m *ft.PairMetadata, host ft.HostID) bool {
	// On returns the zero value if the host has no replica.
	return m.Replication.Peer.Host == host || m.Replication.Listed().Current().On(host).Host != ""
}
