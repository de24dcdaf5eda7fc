package hostloss

import (
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/round"
)

// probeInterval is how often the leader tries to connect to a host whose guests may have to be failed over.
const probeInterval = time.Second

// Prober gathers the evidence of whether a silent host is still up.
type Prober struct {
	*round.Round
}

// NewProber returns a Prober for one Step.
func NewProber(r *round.Round) *Prober {
	return &Prober{Round: r}
}

// RequestProbe requests a probe of a host, at most once per probeInterval. lastProbed holds the time of each host's last probe.
func (p *Prober) RequestProbe(h ft.HostID, lastProbed map[ft.HostID]time.Time) {
	if _, done := p.State.Probing[h]; done {
		return
	}
	p.State.Probing[h] = lastProbed[h]
	if p.Now.Sub(lastProbed[h]) >= probeInterval {
		p.State.Probing[h] = p.Now
		p.Request(leader.Action{Probe: h})
	}
}

// ProbeHostsOfUnpairedGuests probes each unreachable host that has run guests that are in no pair, until that host is known to have
// stopped.
func (p *Prober) ProbeHostsOfUnpairedGuests(lastProbed map[ft.HostID]time.Time) {
	isUnpaired := func(g ft.Guest) bool { return g.Pair == nil && g.State.Active() }
	for i := range p.View.Hosts {
		h := &p.View.Hosts[i]
		if h.State == ft.StateAlive || HasStopped(p.Cluster, h) {
			continue
		}
		if h.Ordinary > 0 || slices.ContainsFunc(h.Guests, isUnpaired) {
			p.RequestProbe(h.Host, lastProbed)
		}
	}
}

// HasStopped reports whether a host was fenced, has shut down, or has left a probe unanswered since its last report. Its guests count as
// stopped even if it answers later probes, because it may have booted.
func HasStopped(c *assess.Cluster, h *ft.HostView) bool {
	return h.Off || h.ShutsDown || c.State.Probes[h.Host].UnansweredAt.After(LastReportOf(c, h.Host))
}
