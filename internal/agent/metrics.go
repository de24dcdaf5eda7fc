package agent

import (
	"context"
	"net"
	"time"

	"ftagent/internal/cluster/pki"
	"ftagent/internal/ft"
	"ftagent/internal/monitor/metrics"
)

// metricsRetryDelay is how long to wait before trying again to open the metrics port.
const metricsRetryDelay = 10 * time.Second

// serveMetrics serves the metrics for Prometheus until ctx is cancelled. If the port is in use or its address does not exist
// yet, the agent keeps running and retries.
func (a *Agent) serveMetrics(ctx context.Context) error {
	for ctx.Err() == nil {
		if err := a.openMetrics(ctx); err != nil {
			a.log.Error().Err(err).Str("address", a.cfg.Metrics.Bind).Msg("metrics.bind: cannot serve metrics for Prometheus")
		}
		select {
		case <-ctx.Done():
		case <-time.After(metricsRetryDelay):
		}
	}
	return nil
}

func (a *Agent) openMetrics(ctx context.Context) error {
	ln, err := a.listenMetrics()
	if err != nil {
		return err
	}
	return a.server.ServeMetrics(ctx, ln, a.ownNames())
}

func (a *Agent) listenMetrics() (net.Listener, error) {
	if a.o.Net != nil {
		return a.o.Net.ListenMetrics()
	}
	return net.Listen("tcp", a.cfg.Metrics.Bind)
}

// metricsAddress returns the address at which other machines can read a host's metrics, given the host's metrics.bind and its
// advertised API address. It returns an empty string if they cannot.
func metricsAddress(bind, api string) string {
	host, port, err := net.SplitHostPort(bind)
	if err != nil || port == "0" {
		return ""
	}
	apiHost, _, err := net.SplitHostPort(api)
	if err != nil {
		return ""
	}
	bindIP, apiIP := net.ParseIP(host), net.ParseIP(apiHost)
	switch {
	case bindIP != nil && bindIP.IsUnspecified():
		return net.JoinHostPort(apiHost, port)
	case (host == "localhost" || bindIP.IsLoopback()) && !apiIP.IsLoopback():
		return "" // only a Prometheus on the same host can connect
	}
	return bind
}

// sample returns this agent's metrics.
func (a *Agent) sample(ctx context.Context) metrics.Sample {
	s := metrics.Sample{Version: a.o.Version, Term: a.Leadership().Term, Certificates: a.keys.certificateExpiry()}
	if last := a.health.lastReport.Load(); last != nil {
		s.LibvirtUp = last.Availability.Hypervisor == ""
		if last.GuestsKnown {
			s.Guests = countActive(last.Guests)
			s.Pools = last.Pools
			s.Domains = last.Guests
		}
	}
	if a.Voter.ServerID() != "" {
		s.Voter = &metrics.Voter{Majority: a.Voter.HasMajority(), LedgerVersion: max(a.Voter.Ledger().Version, 1)}
	}
	if a.relay != nil {
		guests, err := a.relay.Guests(ctx)
		s.Relay = &metrics.Relay{Up: err == nil, Guests: guests}
	}
	if a.lead.Leading() {
		s.Leads = true
		s.Cluster = a.lead.Sample()
	}
	return s
}

// countActive counts the guests that run here by their role in a pair.
func countActive(guests []ft.Guest) map[ft.Role]int {
	n := map[ft.Role]int{}
	for i := range guests {
		g := &guests[i]
		switch {
		case !g.State.Active():
		case g.Pair == nil:
			n[ft.RoleUnset]++
		default:
			n[g.Pair.Role]++
		}
	}
	return n
}

// certificateExpiry returns when this host's certificate expires ("host"), and when the first of its trusted CAs expires
// ("authority").
func (b *keysAPI) certificateExpiry() map[string]time.Time {
	expiry := map[string]time.Time{}
	if c := b.Certificate(); c != nil {
		expiry["host"] = c.NotAfter
	}
	if b.store == nil {
		return expiry
	}
	authorities, err := b.store.Authorities()
	if err != nil {
		return expiry // ftctl doctor reports the reason
	}
	for _, c := range pki.ParseCertificates(authorities) {
		if first, known := expiry["authority"]; !known || c.NotAfter.Before(first) {
			expiry["authority"] = c.NotAfter
		}
	}
	return expiry
}
