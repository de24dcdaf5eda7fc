package api

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"sync"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// PeersOptions configure Peers. Self and Resolve are required.
type PeersOptions struct {
	// Self is the name of this host. It must be in the host's certificate.
	Self ft.HostID
	// TLS is the client configuration from LoadTLS. If it is nil, the clients use no TLS and connect only to loopback
	// addresses.
	TLS *tls.Config
	// Cluster returns the cluster ID to send with each request. If it is nil, no ID is sent.
	Cluster func() ft.ClusterID
	// Resolve returns a host's current API address, as known from gossip.
	Resolve func(ft.HostID) (addr string, ok bool)
	// Timeout limits each call, and defaults to 10 s.
	Timeout time.Duration
	// Dial replaces the network in tests.
	Dial Dialer
}

// Peers sends requests to the agents of other hosts, addressed by host name. It keeps one Client per host. These clients may
// resend a request, so all requests between agents must be idempotent. The methods after To only call the corresponding method
// of that host's Client.
type Peers struct {
	o       PeersOptions
	mu      sync.Mutex
	clients map[ft.HostID]*Client
}

// NewPeers validates the options and returns a Peers without any connections.
func NewPeers(o PeersOptions) (*Peers, error) {
	var errs []error
	if o.Self == "" {
		errs = append(errs, errors.New("self: missing"))
	}
	if o.Resolve == nil {
		errs = append(errs, errors.New("resolve: missing"))
	}
	if len(errs) > 0 {
		return nil, fmt.Errorf("api peers options: %w", errors.Join(errs...))
	}
	return &Peers{o: o, clients: map[ft.HostID]*Client{}}, nil
}

// To returns the client for a host. If the host's address is not known, its calls return an unavailable error.
func (p *Peers) To(host ft.HostID) *Client {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.clients[host]
	if c == nil {
		c = newClient(Options{Host: host, TLS: p.o.TLS, Self: p.o.Self, Cluster: p.o.Cluster, Timeout: p.o.Timeout, Dial: p.o.Dial}, func() (string, error) {
			addr, ok := p.o.Resolve(host)
			if !ok || addr == "" {
				return "", unavailable("no address of %s is known", host)
			}
			return addr, nil
		})
		c.mayResend = true
		p.clients[host] = c
	}
	return c
}

// Reserve asks the destination of a move to reserve capacity for the guest.
func (p *Peers) Reserve(ctx context.Context, at ft.HostID, r wire.ReservationRequest) (wire.Reservation, error) {
	return p.To(at).Reserve(ctx, r)
}

// Checks asks the destination of a move to run the checks for a reservation without making it.
func (p *Peers) Checks(ctx context.Context, at ft.HostID, r wire.ReservationRequest) ([]ft.Check, error) {
	return p.To(at).CheckArrival(ctx, r)
}

// Release releases the reservation of an order.
func (p *Peers) Release(ctx context.Context, at ft.HostID, orderID string) error {
	return p.To(at).Release(ctx, orderID)
}

// Guest asks a host for one of its guests.
func (p *Peers) Guest(ctx context.Context, at ft.HostID, uuid string) (ft.Guest, error) {
	return p.To(at).Guest(ctx, uuid)
}

// Autostart enables autostart for a guest that has moved to the host.
func (p *Peers) Autostart(ctx context.Context, at ft.HostID, uuid string) error {
	return p.To(at).Autostart(ctx, uuid)
}

// BuildSecondary asks a host to create a secondary that waits for its primary to connect.
func (p *Peers) BuildSecondary(ctx context.Context, at ft.HostID, b wire.CreateSecondary) (wire.Endpoint, error) {
	return p.To(at).BuildSecondary(ctx, b)
}

// DropSecondary makes a host remove one of its secondaries.
func (p *Peers) DropSecondary(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error {
	return p.To(at).DropSecondary(ctx, r)
}

// OutdateSecondary marks a secondary (a replica) as outdated, so that its host never promotes it.
func (p *Peers) OutdateSecondary(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error {
	return p.To(at).OutdateSecondary(ctx, r)
}

// Heartbeat asks a replica's host for the same lease that a heartbeat through the relay grants.
func (p *Peers) Heartbeat(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error {
	return p.To(at).Heartbeat(ctx, r)
}

// LogAttestation sets, withdraws or returns the attestation with which a replica's host confirms that an activity log is valid.
func (p *Peers) LogAttestation(ctx context.Context, at ft.HostID, r wire.AttestationRequest) (wire.LogAttestation, error) {
	return p.To(at).LogAttestation(ctx, r)
}

// RotateRecent starts or ends the periods in which a replica tracks its recent writes.
func (p *Peers) RotateRecent(ctx context.Context, at ft.HostID, r wire.RecentRequest) (wire.RecentAnswer, error) {
	return p.To(at).RotateRecent(ctx, r)
}

// MarkCompared records that a replica that has caught up is identical to its guest's disks.
func (p *Peers) MarkCompared(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error {
	return p.To(at).MarkCompared(ctx, r)
}

// ReopenReplica prepares a replica for a new connection of the relay.
func (p *Peers) ReopenReplica(ctx context.Context, at ft.HostID, r wire.ReopenRequest) error {
	return p.To(at).ReopenReplica(ctx, r)
}

// GrowReplica asks the host of a replica to grow one of its images.
func (p *Peers) GrowReplica(ctx context.Context, at ft.HostID, r wire.GrowReplica) (wire.Grown, error) {
	return p.To(at).GrowReplica(ctx, r)
}

// ReplicaMap returns the ranges of a replica's image that contain data.
func (p *Peers) ReplicaMap(ctx context.Context, at ft.HostID, r wire.MapRequest) (wire.DataMap, error) {
	return p.To(at).ReplicaMap(ctx, r)
}

// BudgetShare returns the bandwidth that a replica's host allows for the replica's resync or verification.
func (p *Peers) BudgetShare(ctx context.Context, at ft.HostID, r wire.ShareRequest) (wire.Share, error) {
	return p.To(at).BudgetShare(ctx, r)
}

// PromoteSecondary promotes a secondary on the given host to primary.
func (p *Peers) PromoteSecondary(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error {
	return p.To(at).PromoteSecondary(ctx, r)
}

// Close closes the connections that are not in use.
func (p *Peers) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.clients {
		c.Close()
	}
}
