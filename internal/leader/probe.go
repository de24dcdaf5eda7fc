package leader

import (
	"maps"
	"slices"
	"time"

	"ftagent/internal/ft"
)

// A probe is an attempt by the leader to connect to a host's API port. It shows within a second or two whether the host's
// kernel is running, which is much sooner than the gossip-based membership notices a loss. The leader probes a host when the
// replica of one of its guests stops receiving heartbeats. Only guests with a required replica, for which their writes must
// wait, can be failed over on this evidence. It also probes an unreachable host that has run guests without a replica, because nothing
// else shows whether they may still be running.

const (
	// probeInterval is how often the leader tries to connect to a host whose guests may have to be failed over.
	probeInterval = time.Second
	// probeValidity is how long an unanswered probe counts as evidence that the host is down.
	probeValidity = 5 * time.Second
)

// earlyProbePeriod returns for how long after a replica's last heartbeat the leader probes the guest's host without any other
// sign of trouble. The result is then ready by the time the replica's host reports the result of its own probe.
func (s reportedInstance) earlyProbePeriod() time.Duration { return s.tolerance().StallTimeout() }

// Probes holds the results of this leader's attempts to connect to each host. A running kernel accepts or refuses the
// connection even if the agent is dead or slow. The results arrive between Steps, so the agent collects them.
type Probes map[ft.HostID]probeTimes

// probeTimes holds the times of the newest answered and the newest unanswered connection attempt.
type probeTimes struct{ answeredAt, unansweredAt time.Time }

// With returns a copy of p that includes the result of a probe made at the given time. p may be nil.
func (p Probes) With(h ft.HostID, at time.Time, silent bool) Probes {
	result := p[h]
	if silent {
		result.unansweredAt = laterOf(result.unansweredAt, at)
	} else {
		result.answeredAt = laterOf(result.answeredAt, at)
	}
	all := Probes{}
	maps.Copy(all, p)
	all[h] = result
	return all
}

func laterOf(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// requestProbe requests a probe of a host, at most once per probeInterval. lastProbed holds the time of each host's last probe.
func (d *decision) requestProbe(h ft.HostID, lastProbed map[ft.HostID]time.Time) {
	if _, done := d.state.Probing[h]; done {
		return
	}
	d.state.Probing[h] = lastProbed[h]
	if d.now.Sub(lastProbed[h]) >= probeInterval {
		d.state.Probing[h] = d.now
		d.actions = append(d.actions, Action{Probe: h})
	}
}

// probeHostsOfUnpairedGuests probes each unreachable host that has run guests that are in no pair, until that host is known to have
// stopped.
func (d *decision) probeHostsOfUnpairedGuests(lastProbed map[ft.HostID]time.Time) {
	isUnpaired := func(g ft.Guest) bool { return g.Pair == nil && g.State.Active() }
	for i := range d.view.Hosts {
		h := &d.view.Hosts[i]
		if h.State == ft.StateAlive || d.hasStopped(h) {
			continue
		}
		if h.Ordinary > 0 || slices.ContainsFunc(h.Guests, isUnpaired) {
			d.requestProbe(h.Host, lastProbed)
		}
	}
}

// hasStopped reports whether a host was fenced, has shut down, or has left a probe unanswered since its last report. Its guests count as
// stopped even if it answers later probes, because it may have booted.
func (d *decision) hasStopped(h *ft.HostView) bool {
	return h.Off || h.ShutsDown || d.state.Probes[h.Host].unansweredAt.After(d.lastReportOf(h.Host))
}

// hasLostOnlyAgent reports whether a host seems to have kept running since its last report: its kernel answers, or its agent has
// left the cluster in order.
func (d *decision) hasLostOnlyAgent(host ft.HostID) bool {
	h := d.view.Host(host)
	if h == nil || d.hasStopped(h) {
		return false
	}
	return h.Left || d.state.Probes[host].answeredAt.After(d.lastReportOf(host))
}

// wantsProbe reports whether the host of a guest with a required replica may be lost. Missing heartbeats alone justify probes
// only briefly, because a guest that is shut off sends none either.
func (a *Assessment) wantsProbe() bool {
	if !a.targetIsRequired() || a.primaryHost == "" || a.hostIsFenced() {
		return false
	}
	target, hostReports := a.target, hasReported(a.view.Host(a.primaryHost))
	if !target.guest.State.Active() {
		return !hostReports
	}
	if target.disconnectedFor() <= 0 {
		return false
	}
	if target.disconnectedFor() < target.earlyProbePeriod() { // the heartbeats have just stopped
		return true
	}
	// PeerSilent means that the replica's host cannot connect to the guest's host either.
	return target.guest.Health.PeerSilent || !hostReports || a.hostHoldsWrites()
}

// missesHost reports whether any host that membership considers alive has not responded since an unanswered probe. Planning
// waits in that case, because it could place a guest's next replica on the host that has just failed.
func (d *decision) missesHost() bool {
	for h := range d.state.Probes {
		a := Assessment{now: d.now, state: &d.state, view: d.view, primaryHost: h}
		if hasReported(d.view.Host(h)) && d.state.Probes[h].unansweredAt.After(a.lastHeard()) {
			return true
		}
	}
	return false
}

// lastHeard returns when the primary's host last sent a report or answered a probe, or the zero time if it never has.
func (a *Assessment) lastHeard() time.Time {
	return laterOf(a.state.Probes[a.primaryHost].answeredAt, a.lastReport())
}

// lastReport returns when this leader last received a report from the primary's host, or the zero time if it never has.
func (a *Assessment) lastReport() time.Time {
	if hv := a.view.Host(a.primaryHost); hv != nil && hv.ReportVersion != (ft.ReportVersion{}) {
		return a.now.Add(-hv.Age)
	}
	return time.Time{}
}

// kernelSilent reports whether a recent probe of the primary's host went unanswered, and the host has not responded since.
func (a *Assessment) kernelSilent() bool {
	p := a.state.Probes[a.primaryHost]
	return p.unansweredAt.After(a.lastHeard()) && a.now.Sub(p.unansweredAt) <= probeValidity
}

// kernelAnswers reports whether the newest probe of the primary's host was answered.
func (a *Assessment) kernelAnswers() bool {
	p := a.state.Probes[a.primaryHost]
	return p.answeredAt.After(p.unansweredAt)
}
