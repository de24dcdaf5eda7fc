package api

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"sync"
	"time"

	"ftagent/internal/ft"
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
// resend a request, so all requests between agents must be idempotent. The methods that take a host only call the corresponding
// method of that host's Client. Most of them are generated.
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

// Close closes the connections that are not in use.
func (p *Peers) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.clients {
		c.Close()
	}
}
