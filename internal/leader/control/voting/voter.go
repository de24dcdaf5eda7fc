package voting

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/rs/zerolog"

	"ftagent/internal/cluster/membership"
	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/control/fencing"
	"ftagent/internal/leader/control/loop"
)

// VoterAPI implements the requests that this host answers as a Raft voter, whether or not it leads: starting and stopping its
// Raft server, fencing (powering off) a host on behalf of the leader, and recovery from a lost majority.
type VoterAPI struct {
	*membership.Cluster
	fencing.Devices
	terms           Terms
	hasCertificate  bool // hasCertificate is true if this host has a certificate, without which it cannot vote together with other hosts.
	help            *fencing.Helper
	peers           Peers
	core            *loop.Core
	partnerHasVoted *atomic.Bool // partnerHasVoted is true if the other one of two voters has voted with this host since this agent started.
	reportSoon      func()
	recovering      *sync.Mutex // recovering is held while this host becomes the only voter, or stops its Raft server.
	log             zerolog.Logger
}

// NewVoterAPI returns the handler of a voter's requests. It powers no host off for the leader until ServeFences is called.
func NewVoterAPI(o Options) VoterAPI {
	return VoterAPI{
		Cluster: o.Cluster, Devices: o.Devices, terms: o.Terms, hasCertificate: o.Config.Get().TLS.On(), help: fencing.NewHelper(o.Devices),
		peers: o.Peers, reportSoon: o.Report, recovering: new(sync.Mutex), core: o.Core, partnerHasVoted: new(atomic.Bool), log: o.Log,
	}
}

// ServeFences executes the fences that the leader has asked this voter for, until ctx ends.
func (b VoterAPI) ServeFences(ctx context.Context) error { return b.help.Run(ctx) }

// SetVoter starts a Raft server on this host at the leader's order. If o.Leave is set, it stops the server with that ID
// instead. It refuses an order from an older term or from another cluster.
func (b VoterAPI) SetVoter(ctx context.Context, peer ft.HostID, o wire.VoterOrder) (wire.VoterAnswer, error) {
	if err := b.terms.Admit(o.Term); err != nil {
		return wire.VoterAnswer{}, err
	}
	if own := b.ID(); own.Apart(o.Cluster) {
		return wire.VoterAnswer{}, &ft.Fault{Code: ft.FaultRefused, Text: ft.ApartText(peer, o.Cluster, b.Host, own)}
	}
	if !b.hasCertificate {
		return wire.VoterAnswer{}, reasons.VoterWithoutCertificate.With(b.Host).Fault(ft.FaultRefused)
	}
	if o.Leave != "" {
		if !b.recovering.TryLock() {
			return wire.VoterAnswer{}, reasons.VoterIsRecovering.With(b.Host).Fault(ft.FaultRefused)
		}
		defer b.recovering.Unlock()
		b.KeepID(o.Cluster)
		return wire.VoterAnswer{}, b.Voter.Leave(ctx, o.Leave)
	}
	server, err := b.Voter.Join(ctx, o.Cluster)
	b.reportSoon() // The leader continues once a report names the new Raft server.
	return wire.VoterAnswer{ServerID: server}, err
}

// RunFence starts to power off a host on behalf of the leader. When the same order is repeated, it returns the progress.
func (b VoterAPI) RunFence(_ context.Context, peer ft.HostID, o wire.FenceOrder) (wire.FenceOutcome, error) {
	if err := b.terms.Admit(o.Term); err != nil {
		return wire.FenceOutcome{}, err
	}
	if err := b.RequireLeader(peer, "requests fencing"); err != nil {
		return wire.FenceOutcome{}, err
	}
	if o.Host == b.Host || len(b.DevicesOf(o.Host)) == 0 {
		return wire.FenceOutcome{}, reasons.VoterHasNoFenceDevice.With(b.Host, o.Host).Fault(ft.FaultRefused)
	}
	return b.help.StartOrPoll(o), nil
}
