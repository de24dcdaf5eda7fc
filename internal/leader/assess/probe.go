package assess

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
	"ftagent/internal/leader/reported"
)

// A probe is an attempt by the leader to connect to a host's API port. It shows within a second or two whether the host's
// kernel is running, which is much sooner than the gossip-based membership notices a loss. The leader probes a host when the
// replica of one of its guests stops receiving heartbeats. Only guests with a required replica, for which their writes must
// wait, can be failed over on this evidence. It also probes an unreachable host that has run guests without a replica, because nothing
// else shows whether they may still be running.

// probeValidity is how long an unanswered probe counts as evidence that the host is down.
const probeValidity = 5 * time.Second

// WantsProbe reports whether the host of a guest with a required replica may be lost. Missing heartbeats alone justify probes
// only briefly, because a guest that is shut off sends none either.
func (a *Assessment) WantsProbe() bool {
	if !a.TargetIsRequired() || a.primaryHost == "" || a.hostIsFenced() {
		return false
	}
	target, hostReports := a.target, reported.HasReported(a.view.Host(a.primaryHost))
	if !target.Guest.State.Active() {
		return !hostReports
	}
	if target.DisconnectedFor() <= 0 {
		return false
	}
	if target.DisconnectedFor() < target.EarlyProbePeriod() { // the heartbeats have just stopped
		return true
	}
	// PeerSilent means that the replica's host cannot connect to the guest's host either.
	return target.Guest.Health.PeerSilent || !hostReports || a.hostHoldsWrites()
}

// lastHeard returns when the primary's host last sent a report or answered a probe, or the zero time if it never has.
func (a *Assessment) lastHeard() time.Time {
	return leader.LaterOf(a.state.Probes[a.primaryHost].AnsweredAt, a.lastReport())
}

// lastReport returns when this leader last received a report from the primary's host, or the zero time if it never has.
func (a *Assessment) lastReport() time.Time {
	if hv := a.view.Host(a.primaryHost); hv != nil && hv.ReportVersion != (ft.ReportVersion{}) {
		return a.now.Add(-hv.Age)
	}
	return time.Time{}
}

// KernelSilent reports whether a recent probe of the primary's host went unanswered, and the host has not responded since.
func (a *Assessment) KernelSilent() bool {
	p := a.state.Probes[a.primaryHost]
	return p.UnansweredAt.After(a.lastHeard()) && a.now.Sub(p.UnansweredAt) <= probeValidity
}

// kernelAnswers reports whether the newest probe of the primary's host was answered.
func (a *Assessment) kernelAnswers() bool {
	p := a.state.Probes[a.primaryHost]
	return p.AnsweredAt.After(p.UnansweredAt)
}

// LacksRecentReport reports whether there is no recent information about the guest from its own host, which may be lost. This includes a
// running guest whose replica has had no contact with it since before that host's last report.
func (a *Assessment) LacksRecentReport() bool {
	if a.primary == nil || !reported.IsReporting(a.primary.Host) || a.KernelSilent() {
		return true
	}
	if !a.TargetIsRequired() || !a.PrimaryActive() {
		return false
	}
	return a.target.DisconnectedFor() > a.primary.Host.Age && a.primary.InSyncWith(a.target.Host.Host)
}

// FenceAllowsFailover reports whether fencing the primary's host would allow an automatic failover. A bound primary needs no
// fencing.
func (a *Assessment) FenceAllowsFailover() bool {
	if a.target == nil || a.primaryIsBound() || a.HostReturnWait() > 0 {
		return false
	}
	return a.CheckTarget() == nil && a.riskOfLostWrites().IsZero() && a.riskOfIntendedStop().IsZero()
}
