package agent

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/livemigrate"
)

// peers sends requests to the agents of all hosts, for the leader's controller and for this host's protection drivers. In each
// method, at is the host that the request is for. Most requests for this host are handled by a direct call, without using the
// network. In such a call, at is passed as the sender too.
type peers struct {
	*api.Peers
	host     ft.HostID
	guests   *guestAPI
	executor *livemigrate.Executor
}

func newPeers(o api.PeersOptions, here *guestAPI) (*peers, error) {
	p, err := api.NewPeers(o)
	return &peers{Peers: p, host: o.Self, guests: here}, err
}

func (a *Agent) dialer() api.Dialer {
	if a.o.Net == nil {
		return nil
	}
	return a.o.Net.Dial
}

// resolve returns the API address of a host, from gossip or else from the saved contacts.
func (a *Agent) resolve(h ft.HostID) (string, bool) {
	if m, ok := a.Member(h); ok {
		return m.API, true
	}
	addr, ok := a.keys.contacts.address(h)
	return addr, ok
}

// Guest queries a host for one of its guests. It implements livemigrate.Peers.
func (p *peers) Guest(ctx context.Context, at ft.HostID, uuid string) (ft.Guest, error) {
	if at == p.host {
		return p.guests.hypervisor.Guest(ctx, uuid)
	}
	return p.Peers.Guest(ctx, at, uuid)
}

func (p *peers) Order(ctx context.Context, o ft.Order) (ft.OrderStatus, error) {
	if o.ExecutingHost() == p.host {
		return p.executor.Take(ctx, o)
	}
	return p.To(o.ExecutingHost()).Order(ctx, o)
}

// Abort aborts an order on its source host. It is safe to repeat.
func (p *peers) Abort(ctx context.Context, source ft.HostID, o wire.OrderAbort) (ft.OrderStatus, error) {
	if source == p.host {
		return p.executor.Abort(ctx, o)
	}
	return p.To(source).AbortOrder(ctx, o)
}

// Promote tells a host to promote its secondary.
func (p *peers) Promote(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error {
	if at == p.host {
		return p.guests.PromoteSecondary(ctx, at, r)
	}
	return p.To(at).PromoteSecondary(ctx, r)
}

// Withdraw tells a host to abandon a failover to its secondary.
func (p *peers) Withdraw(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error {
	if at == p.host {
		return p.guests.protection.WithdrawSecondary(ctx, at, r)
	}
	return p.To(at).WithdrawSecondary(ctx, r)
}

// Drop tells a host to remove a replica.
func (p *peers) Drop(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error {
	if at == p.host {
		return p.guests.protection.DropSecondary(ctx, at, r)
	}
	return p.DropSecondary(ctx, at, r)
}

// Pause tells a host to pause its primary for a drill, or to switch it over.
func (p *peers) Pause(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error {
	if at == p.host {
		return p.guests.protection.PausePrimary(ctx, at, r)
	}
	return p.To(at).PausePrimary(ctx, r)
}

// Preflight asks the source host of a move, which in turn asks the destination, to run the move's checks.
func (p *peers) Preflight(ctx context.Context, o ft.Order) ([]ft.Check, error) {
	if o.ExecutingHost() == p.host {
		return p.executor.Preflight(ctx, o)
	}
	return p.To(o.ExecutingHost()).CheckOrder(ctx, o)
}

// ReceiveGuest asks the host of a guest's replica to take over the running guest in a switchover.
func (p *peers) ReceiveGuest(ctx context.Context, at ft.HostID, r wire.SwitchoverRequest) (wire.SwitchoverTarget, error) {
	return p.To(at).ReceiveGuest(ctx, r)
}

// ImageSums asks the host of an old image for the digests of its blocks.
func (p *peers) ImageSums(ctx context.Context, at ft.HostID, r wire.DigestRequest) ([]byte, error) {
	return p.To(at).ImageSums(ctx, r)
}

func (p *peers) ReadGuest(ctx context.Context, at ft.HostID, r wire.SecondaryRef) (ft.GuestSpec, error) {
	if at == p.host {
		return p.guests.ReadGuest(ctx, at, r)
	}
	return p.To(at).ReadGuest(ctx, r)
}

func (p *peers) SetPair(ctx context.Context, at ft.HostID, domain string, meta *ft.PairMetadata) error {
	if at == p.host {
		return p.guests.setGuestPair(ctx, domain, meta)
	}
	return p.To(at).SetGuestPair(ctx, domain, meta)
}

// raftNet carries Raft connections over the API port. It implements consensus.StreamLayer.
type raftNet struct {
	resolve  func(ft.HostID) (addr string, ok bool)
	dial     api.Dialer
	tls      *tls.Config
	listener net.Listener // set before consensus runs
}

func (r *raftNet) Accept() (net.Conn, error) { return r.listener.Accept() }
func (r *raftNet) Close() error              { return r.listener.Close() }
func (r *raftNet) Addr() net.Addr            { return r.listener.Addr() }

// Dial connects to a voter by its name.
func (r *raftNet) Dial(ctx context.Context, host ft.HostID) (net.Conn, error) {
	addr, ok := r.resolve(host)
	if !ok {
		return nil, fmt.Errorf("voter %s: not seen by gossip yet", host)
	}
	return r.dial.DialRaft(ctx, addr, host, r.tls)
}

func (p *peers) SetGroup(ctx context.Context, at ft.HostID, uuid string, m *ft.GroupMetadata) error {
	if at == p.host {
		return p.guests.setGuestGroup(ctx, uuid, m)
	}
	return p.To(at).SetGuestGroup(ctx, uuid, m)
}

// Power asks the guest's host to start or stop it.
func (p *peers) Power(ctx context.Context, at ft.HostID, o wire.PowerOrder) error {
	if at == p.host {
		return p.guests.protection.PowerGuest(ctx, at, o)
	}
	if o.Do == wire.PowerReboot {
		return p.To(at).RebootGuest(ctx, o)
	}
	return p.To(at).PowerGuest(ctx, o)
}

// Suspend asks a guest's host to begin, extend or end the suspension of the guest's mirroring.
func (p *peers) Suspend(ctx context.Context, at ft.HostID, r wire.SuspendReplication) error {
	if at == p.host {
		return p.guests.protection.SuspendGuest(ctx, at, r)
	}
	return p.To(at).SuspendGuest(ctx, r)
}

// CancelSwitchover asks a guest's host to cancel a switchover.
func (p *peers) CancelSwitchover(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error {
	if at == p.host {
		return p.guests.protection.CancelSwitchover(ctx, at, r)
	}
	return p.To(at).CancelSwitchover(ctx, r)
}

// GrowDisk asks a guest's host to grow one of its disks.
func (p *peers) GrowDisk(ctx context.Context, at ft.HostID, r wire.GrowDisk) (wire.Resized, error) {
	if at == p.host {
		return p.guests.protection.GrowDisk(ctx, at, r)
	}
	return p.To(at).GrowDisk(ctx, r)
}

// SetSettings asks a host to change the settings of a protected guest or its replica.
func (p *peers) SetSettings(ctx context.Context, at ft.HostID, uuid string, s ft.PairSettings) error {
	if at == p.host {
		return p.guests.SetGuestSettings(ctx, at, uuid, s)
	}
	return p.To(at).SetGuestSettings(ctx, uuid, s)
}

// Verify asks the guest's host to begin or end a verification.
func (p *peers) Verify(ctx context.Context, at ft.HostID, o wire.VerifyOrder) (ft.Verification, error) {
	if at == p.host {
		return p.guests.protection.VerifyGuest(ctx, at, o)
	}
	return p.To(at).VerifyGuest(ctx, o)
}

// TestBoot asks a replica's host to start, stop or report a test boot.
func (p *peers) TestBoot(ctx context.Context, at ft.HostID, o wire.TestBootOrder) (wire.TestBoot, error) {
	if at == p.host {
		return p.guests.protection.BootReplica(ctx, at, o)
	}
	return p.To(at).BootReplica(ctx, o)
}

// ReplicaSums asks the host of a replica for the digests of its blocks.
func (p *peers) ReplicaSums(ctx context.Context, at ft.HostID, r wire.SumsRequest) ([]byte, error) {
	d, err := p.To(at).ReplicaSums(ctx, r)
	return d.Sums, err
}
