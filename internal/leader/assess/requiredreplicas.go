package assess

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/reported"
)

// This file has the failover rules for a mirrored guest with a required replica. Such a guest acknowledges no write until its
// replica has it, and runs only under a short lease that its heartbeats to the replica renew. Before the replica's host (the
// target) starts the guest, it closes the replica's NBD exports and waits until that lease has expired.
//
// The rules therefore need not prove that the old guest has stopped. They have two purposes: to avoid restarting a guest that
// may be healthy, and to detect the one case that bypasses the replica, which is a new QEMU process that no agent has seen. A
// guest for which this may have happened is called "unwatched". DESIGN.md lists the rules in a table.

// unwatchedMax is how long a host may be up without sending heartbeats or reports before its replicas are distrusted. The time
// is too short for a guest to be restarted and serve clients.
const unwatchedMax = 5 * time.Second

// TargetIsRequired reports whether the failover target is a required replica, that is, one for which the guest's writes must wait.
func (a *Assessment) TargetIsRequired() bool {
	return a.target != nil && a.target.Metadata().ReplicaRequired
}

// hostIsFenced reports whether the primary's host was fenced and has not been seen since.
func (a *Assessment) hostIsFenced() bool {
	if hv := a.view.Host(a.primaryHost); hv != nil {
		return hv.Off
	}
	return a.state.Ledger.Controls.Fence(a.primaryHost) != nil
}

// judgeRequired completes the verdict for a guest with a required replica whose host is unreachable. Either membership or the
// leader's probe gets no response, or the guest is stranded: its host is up, but so cut off that its writes are blocked.
func (a *Assessment) judgeRequired(verdict Verdict) Verdict {
	verdict.Alive = false
	verdict.Lost = true
	verdict.Safety = SafetyBy(a.CheckTarget(), a.checkMissedLongEnough())
	err := a.checkKernelSilent()
	if a.addressInDoubt() {
		verdict.ForceReason = reasonOf(err) // needs --force, instead of being refused
	} else {
		verdict.Safety = verdict.and(err)
	}
	if a.requiresWatchdog() {
		verdict.CheckAdvice = a.powerCheckAdvice()
		verdict.Confirm = !verdict.CheckAdvice.IsZero()
	}
	verdict.ForceReason = ft.JoinReasons("; ", verdict.ForceReason, verdict.Changes, a.riskOfRestart())
	if !verdict.Changes.IsZero() { // An operator who uses --force sees only this text, and must not take it for the whole loss.
		verdict.Changes = ft.JoinReasons("; ", verdict.Changes, a.riskOfRestart())
	}
	verdict.MayBeOn = verdict.ForceReason.IsZero() && a.sharedDiskCertainty() == hostSilent
	verdict.ForceReason = ft.JoinReasons("; ", verdict.ForceReason, a.riskOfSharedDisks(), a.riskOfStoppedAgent())
	fenceHelps := verdict.Confirm || a.sharedDiskCertainty() != certainlyOff
	if wait := a.state.FencingWait(a.now, a.primaryHost); wait > 0 && fenceHelps {
		verdict.Wait = wait
		verdict.ForceReason = reasons.BeingSwitchedOff.With(a.primaryHost)
		verdict.MayBeOn = false
	}
	return verdict
}

// addressInDoubt reports whether a probe says little about the guest's host, because its address is unknown or may have been
// given to another machine. An operator may then override the probe with --force.
func (a *Assessment) addressInDoubt() bool {
	if a.state.Ledger.Controls.Forgot(a.primaryHost) {
		return true
	}
	return a.view.Host(a.primaryHost) == nil && !a.kernelAnswers()
}

// checkMissedLongEnough returns nil if the guest's host is fenced, or if both the replica and the leader have had no contact
// with it for long enough. It keeps a short network outage or a slow boot from causing a failover.
func (a *Assessment) checkMissedLongEnough() error {
	target, primaryHost := a.target, a.view.Host(a.primaryHost)
	bootGrace, minSilence := a.state.Settings.Failover.PromoteAfterOrDefault(), target.Tolerance().FailoverDelay()
	stopped := !target.Guest.State.Active()
	mustBeDead := stopped || reported.OnSharedStorage(target.Guest)
	isDead := primaryHost == nil || primaryHost.State == ft.StateDead
	switch {
	case a.hostIsFenced():
		return nil
	case a.primaryHost == "":
		return reasons.PrimaryHostUnknown.With()
	case mustBeDead && !isDead:
		return reasons.HostNotDeadYet.With(a.primaryHost)
	case stopped && a.hostSilence() < bootGrace: // after a power cut of all hosts, some boot later than others
		return reasons.HostMayBeBooting.With(target.Host.Host, a.primaryHost, bootGrace)
	case !stopped && target.DisconnectedFor() < minSilence:
		return reasons.RecentHeartbeat.With(target.Host.Host, minSilence)
	case a.now.Sub(a.lastReport()) < minSilence:
		return reasons.RecentReport.With(a.primaryHost, minSilence)
	}
	return nil
}

// checkKernelSilent returns nil if the kernel of the guest's host answers neither the leader nor the replica's host. If the
// kernel answers, the guest may only be slow, and a failover would reboot it needlessly. The check is skipped if the host is
// fenced or the guest is stranded.
func (a *Assessment) checkKernelSilent() error {
	switch target := a.target; {
	case a.hostIsFenced(), a.isStranded():
		return nil
	case a.kernelAnswers():
		return reasons.KernelResponds.With(a.primaryHost, "the leader")
	case !a.KernelSilent():
		return reasons.KernelNotProbedYet.With(a.primaryHost)
	case target.Guest.State.Active() && !target.Guest.Health.PeerSilent:
		return reasons.KernelResponds.With(a.primaryHost, target.Host.Host)
	}
	return nil
}

// requiresWatchdog reports whether an automatic failover must wait until a watchdog or a fence device has stopped the guest's
// host.
func (a *Assessment) requiresWatchdog() bool {
	return a.state.Settings.Failover.RequireWatchdog || a.target.Metadata().RequireWatchdog
}

// ExtraStartDelay returns how long after the last heartbeat the target of a failover must wait before it starts the guest, or
// zero if the target's usual wait is enough. A longer wait is needed in two cases. The watchdog of the guest's host may have to
// reset that host first. Or the primary's host tolerates a longer silence than the target, which may have forgotten a longer lease
// that it granted.
func (a *Assessment) ExtraStartDelay(f ft.Failover) (wait time.Duration) {
	a = new(*a) // a copy, because the primary's host is replaced
	a.primaryHost = f.From
	if f.Kind() != ft.FailoverAfterLoss || a.hostIsFenced() {
		return 0
	}
	if a.mustAwaitWatchdog(f) {
		wait = a.state.Settings.Failover.Quiet
	}
	if !a.TargetIsRequired() || a.primary == nil || a.primary.Tolerance().Extra() <= a.target.Tolerance().Extra() {
		return wait
	}
	return max(wait, ft.DefaultTolerance.StartDelay()) + a.primary.Tolerance().Extra() - a.target.Tolerance().Extra()
}

// mustAwaitWatchdog reports whether an open failover must wait for the watchdog of the old host. Unlike requiresWatchdog, it
// works when the view has no replica: a new leader may have no report from the target yet, or an interrupted attempt may
// already have defined the guest there.
func (a *Assessment) mustAwaitWatchdog(f ft.Failover) bool {
	target := reported.Find(a.instances, ft.Instance{Host: f.To, UUID: f.UUID})
	if !target.IsReported() {
		recorded := a.record.LastKnown.Settings
		return OfMirroredGuest(f, recorded.Mechanism) && (a.state.Settings.Failover.RequireWatchdog || recorded.RequireWatchdog)
	}
	return target.Metadata().ReplicaRequired && (a.state.Settings.Failover.RequireWatchdog || target.Metadata().RequireWatchdog)
}

// mayHaveRunUnwatched reports whether the guest may have run in a process that did not wait for the replica. It may have if the
// host's last report showed the guest running alone, or if the host was up for more than unwatchedMax after the last heartbeat
// and the last report. For the time before its term, the leader knows only what the replica's host and the ledger say.
func (a *Assessment) mayHaveRunUnwatched() bool {
	target := a.target
	watchedUntil := a.lastReport()
	upUntil := a.state.Probes[a.primaryHost].AnsweredAt
	var lastHeartbeatAt time.Time
	if target.Guest.State.Active() {
		health, missedSince := target.Health(), a.now.Add(-target.Host.Age-target.DisconnectedFor())
		if !health.NoHeartbeatSeen {
			lastHeartbeatAt = missedSince
		}
		if health.PeerAliveFor > 0 { // the replica's host saw the guest's host up for this long after the heartbeats stopped
			upUntil = leader.LaterOf(upUntil, missedSince.Add(health.PeerAliveFor))
		}
	}
	if lastHeartbeatAt.IsZero() && watchedUntil.IsZero() {
		watchedUntil = a.state.MajoritySince
	}
	if watchedUntil.After(lastHeartbeatAt) && a.reportedAlone() {
		return true
	}
	return upUntil.Sub(leader.LaterOf(lastHeartbeatAt, watchedUntil)) > a.upTimeTolerated() && !a.isStranded() // the agent of a stranded guest is alive, and would have noticed a restart
}

// reportedAlone reports whether the guest ran without a replica when its host last reported.
func (a *Assessment) reportedAlone() bool {
	return a.PrimaryActive() && a.primary.HasNoRequiredReplica()
}

// LearnedFromTarget returns the guest's last known state with the news from the replica's host, or nil if there is none. The news is
// a stop, unsent changes, or that the guest's host was up after its heartbeats had stopped, so that the replica may be missing
// writes. A new heartbeat clears that flag, because it shows that the guest's writes still wait for the replica.
func (a *Assessment) LearnedFromTarget() *ft.LastKnownGuest {
	if !a.TargetIsRequired() || a.record.UUID != a.target.Guest.UUID {
		return nil
	}
	target, lastKnown := a.target, a.record.LastKnown
	switch {
	case target.GetsHeartbeats():
		lastKnown.Unwatched = false
	case a.hostIsLost() && !a.hostHoldsWrites() && a.mayHaveRunUnwatched():
		lastKnown.Unwatched = true
	}
	lastKnown.StoppedUnreported = a.hasStoppedUnreported()
	lastKnown.Unsent = a.targetUnsent()
	stored := &a.record.LastKnown
	if lastKnown.Unwatched != stored.Unwatched || lastKnown.StoppedUnreported != stored.StoppedUnreported || lastKnown.Unsent != stored.Unsent {
		return new(lastKnown)
	}
	return nil
}

// OfMirroredGuest reports whether a failover concerns a mirrored guest. It uses only data from the ledger, because the view may
// have neither instance.
func OfMirroredGuest(f ft.Failover, recorded ft.Mechanism) bool {
	return f.Copied || recorded.Has(ft.DiskReplica)
}
