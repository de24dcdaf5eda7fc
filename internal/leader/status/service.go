package status

import (
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/reported"
)

// This file decides for the status whether a protected guest is serving, and if not, why. It distinguishes a guest that was
// stopped on purpose (off or paused) from one that should run but does not (down). If the guest's host is unreachable, the
// replica's host may still know, because it receives the guest's heartbeats. FailoverRecord.FailoverInProgress reports whether a failover
// or switchover is open.

// findState sets whether the guest is running, paused, off, down or unknown. The first matching case decides, and the default
// is running.
func (c *statusBuilder) findState() {
	guest, f := &c.guestStatus, c.assessment.Record().Failover
	stop, since := c.assessment.StopOf(c.domain, guest.Host)
	missingOnLiveHost := !c.domain.IsReported() && c.stateOf(guest.Host) == ft.StateAlive
	stoppedOnPurpose := stop.Intentional() && !stop.Accidental()
	inReplica := c.assessment.RunningReplica()
	switch {
	case c.assessment.Record().FailoverInProgress() && f.Off:
		guest.State = overview.ServiceOff
		guest.SetReason(reasons.MovedWhileOff.With(f.From, f.To))
	case c.wasHandedToSilentHost():
		guest.State = overview.ServiceUnknown
		guest.SetReason(reasons.SwitchedToSilentHost.With(f.To, c.stateOf(f.To)))
		guest.SetDetail(reasons.AwaitsSwitchoverTarget.With(f.To))
	case c.pairStatus.Status == ft.PairConflict, c.assessment.Record().FailoverInProgress() && (f.Switch || f.Planned): // the guest counts as running
	case c.assessment.Record().FailoverInProgress() && !c.runsOn(f.To):
		guest.State = overview.ServiceDown
		guest.SetReason(failoverInProgress(*f))
		if c.stateOf(f.From) == ft.StateDead {
			guest.Cause = f.From
		}
	case inReplica.IsReported():
		c.describeRunningReplica(inReplica)
	// Due means that the guest is about to start with its host.
	case stoppedOnPurpose && !c.domain.Guest.StartDue && !missingOnLiveHost:
		guest.State = overview.ServiceOff
		guest.SetReason(reasons.StoppedOnPurpose.With(stop, guest.Host))
		guest.Since = since
		if (stop == ft.StopPaused || stop == ft.StopSuspended) && c.stateOf(guest.Host) != ft.StateDead {
			guest.State = overview.ServicePaused
		}
		if c.stateOf(guest.Host) == ft.StateDead {
			guest.Cause = guest.Host
			guest.SetReason(reasons.StoppedOnDeadHost.With(stop, guest.Host))
		}
	case guest.Host == "" && c.pairStatus.Primary == nil:
		guest.State = overview.ServiceUnknown
		guest.SetReason(ft.FirstReason(c.protection.Why(), c.pairReason()))
		if c.pairStatus.Lost == overview.LostBoth {
			guest.State = overview.ServiceDown
		}
	case c.assessment.CountsAsDownWithHost():
		guest.State, guest.Cause = overview.ServiceDown, guest.Host
		guest.SetReason(reasons.HostShutDown.With(guest.Host))
	case c.stateOf(guest.Host) != ft.StateAlive:
		c.findStateOnSilentHost()
	case missingOnLiveHost && c.pairStatus.Primary == nil: // the guest was deleted, perhaps on purpose, or its host has not reported yet
		guest.State = overview.ServiceUnknown
		guest.SetReason(ft.FirstReason(c.protection.Why(), c.pairReason()))
		if c.hasVanished() && !stoppedOnPurpose {
			guest.Cause = guest.Host // That makes the guest's condition critical.
		}
	case c.domain.IsReported():
		c.findStateOnLiveHost(stop, since)
	}
}

func failoverInProgress(f ft.Failover) ft.Reason {
	if f.From == "" {
		return reasons.BeingFailedOver.With()
	}
	return reasons.BeingFailedOverFrom.With(f.From)
}

// hasVanished reports whether the guest's host no longer has the guest, although nobody was seen to delete it. That is so after a
// reinstallation.
func (c *statusBuilder) hasVanished() bool {
	a := c.assessment
	pairView := c.cluster.View.ProtectedPair(a.PairName())
	if pairView == nil {
		return false
	}
	lastHost := pairView.DeletedOn
	if lastHost == "" && a.Record().LastKnown.Protected() { // No replica may be left to name the host.
		lastHost = c.guestStatus.Host
	}
	host := c.cluster.View.Host(lastHost)
	return reported.IsReporting(host) && host.Guest(pairView.UUID) == nil && !slices.Contains(host.Deleted, pairView.UUID)
}

// wasHandedToSilentHost reports whether a switchover has taken the guest from its host, and the destination has stopped responding
// before it has reported the guest.
func (c *statusBuilder) wasHandedToSilentHost() bool {
	record := c.assessment.Record()
	if !record.FailoverInProgress() || !record.Failover.Switch || c.pairStatus.Status == ft.PairConflict {
		return false
	}
	return c.pairStatus.Primary == nil && c.stateOf(record.Failover.To) != ft.StateAlive
}

// runsOn reports whether the guest is the primary on a host, and not paused. A failover starts a guest paused.
func (c *statusBuilder) runsOn(host ft.HostID) bool {
	return c.pairStatus.Primary != nil && c.guestStatus.Host == host && c.domain.Guest.State != ft.GuestPaused
}

// findStateOnSilentHost sets the state of a guest whose host is unreachable. It relies on the replica's report, because the replica
// stays in contact with the guest even if the agent on the guest's host is dead.
func (c *statusBuilder) findStateOnSilentHost() {
	guest := &c.guestStatus
	c.markIfHostUnreachable(guest)
	if !c.replica.IsReported() || !c.replica.HostIsAlive() {
		return
	}
	health := c.replica.Health()
	unreachable := !c.domain.IsReported() || !c.domain.HostIsAlive() // if false, only the host's libvirt is not responding
	canDetect := c.replica.Metadata().ReplicaRequired || c.pairStatus.Mechanism.Has(ft.LockStep)
	inContact := canDetect && health.ReceivesFromGuest()
	lostContact := canDetect && health.Protection == ft.ProtectionDegraded
	switch {
	case inContact && c.replicaMayLag():
		guest.State = overview.ServiceUnknown
		guest.SetDetail(reasons.AwaitsReplicaReport.With())
	case inContact:
		guest.State = overview.ServiceRunning
		guest.SetReason(reasons.ReplicaInContact.With(c.silenceReason()))
	case lostContact && guest.State == overview.ServiceUnknown && unreachable:
		guest.State = overview.ServiceDown
		guest.SetReason(reasons.HostAndGuestSilent.With(guest.Explanation.Reason))
	}
}

// silenceReason says what does not respond on the guest's host.
func (c *statusBuilder) silenceReason() ft.Reason {
	host := c.guestStatus.Host
	switch {
	case !c.agentResponds():
		return reasons.AgentSilent.With(host)
	case c.cluster.View.Host(host).Detail != "":
		return reasons.LibvirtSilent.With(host)
	}
	return reasons.ReportLate.With(host) // The agent may still be waiting for libvirt.
}

// agentResponds reports whether the agent on the guest's host takes part in gossip, even if it cannot report its guests.
func (c *statusBuilder) agentResponds() bool {
	host := c.cluster.View.Host(c.guestStatus.Host)
	return host != nil && host.State == ft.StateAlive
}

// replicaMayLag reports whether the guest's host became unreachable so recently that the replica's last report could not yet
// show missed heartbeats.
func (c *statusBuilder) replicaMayLag() bool {
	if host := c.cluster.View.Host(c.guestStatus.Host); host == nil || host.State == ft.StateAlive || host.Left {
		return false
	}
	lostAt, ok := c.cluster.State.LostSince[c.guestStatus.Host]
	return !ok || c.cluster.Now.Add(-c.replica.Host.Age).Before(lostAt.Add(ft.OverdueAfter))
}

// findStateOnLiveHost marks a guest as down if something keeps it from serving although its host is alive.
func (c *statusBuilder) findStateOnLiveHost(stop ft.Stop, since time.Time) {
	guest, health := &c.guestStatus, c.domain.Health()
	// A COLO guest is paused while its memory is copied.
	isBeingCopied := c.protection.State == ft.ProtectionSeeding || c.protection.State == ft.ProtectionMoving
	pauseIsExpected := func() bool { return isBeingCopied || c.mayBePausedBySwitchover() || c.domain.Guest.Saving }
	switch {
	case c.domain.Guest.StartDue:
		c.describeDueStart()
	case stop == ft.StopFoundOff:
		guest.SetReason(reasons.FoundOff.With(guest.Host))
		guest.Since = since
	case stop == ft.StopCrashedInPause:
		guest.SetReason(reasons.CrashedWhilePaused.With(guest.Host))
		guest.Since = since
	case c.assessment.HasBrokenDown():
		c.describeBreakdown()
	case stop == ft.StopCrashed && c.domain.Guest.Breakdown != ft.BreakdownNone:
		guest.SetReason(reasons.Terminated.With(c.domain.Guest.Breakdown.Text(guest.Host)))
		guest.Since = since
	case stop == ft.StopCrashed:
		guest.SetReason(c.crashReason())
		guest.Since = since
	case !c.domain.Guest.State.Active():
		guest.SetReason(reasons.StoppedUnexpectedly.With(guest.Host))
	case health.RelayDown:
		guest.SetReason(reasons.RelayBlocksWrites.With(guest.Host))
		guest.Cause = guest.Host
		guest.Recovery, guest.Help = overview.RecoveryRepair, overview.Command{Line: commandOf(guest.Explanation.Reason), On: guest.Host}
		c.blockedByRelay[guest.Host] = append(c.blockedByRelay[guest.Host], guest.Name)
	case health.LocalDiskError != "" && c.domain.Guest.State == ft.GuestPaused:
		guest.SetReason(reasons.PausedByDiskError.With(guest.Host, health.LocalDiskError))
		guest.Recovery = overview.RecoveryRepair
		guest.SetDetail(reasons.RepairDiskFirst.With())
		guest.Help = virsh("resume", c.domain)
	case health.Paused && c.isStarting(): // The guest is not down, even if the start costs it a replica.
		if c.protection.State != ft.ProtectionProtected {
			guest.SetReason(reasons.StartAwaitsReplica.With())
		}
		return
	case c.domain.Guest.State == ft.GuestPaused && c.isAttachingSlowly():
		guest.SetReason(reasons.StartAwaitsSlowReplica.With())
		guest.Recovery = overview.RecoveryAutomatic
	case health.Paused && !pauseIsExpected():
		guest.SetReason(reasons.PausedByAgent.With(guest.Host))
		guest.Recovery = overview.RecoveryBlocked
		guest.SetDetail(ft.FirstReason(c.protection.Why(), reasons.ResumesWhenConfirmed.With()))
	default:
		return
	}
	guest.State = overview.ServiceDown
}

// crashReason says that the guest has crashed, and what the leader does about it if that is decided.
func (c *statusBuilder) crashReason() ft.Reason {
	if crash := c.protection.Crashes.Text(c.guestStatus.Host); crash != "" {
		return reasons.ProcessCrashed.With(crash)
	}
	return reasons.Crashed.With(c.guestStatus.Host)
}

// describeDueStart says whether a guest that should start with its host is going to.
func (c *statusBuilder) describeDueStart() {
	guest, a := &c.guestStatus, c.assessment
	guest.SetReason(reasons.NotStartedSinceBoot.With(guest.Host))
	guest.Recovery = overview.RecoveryAutomatic
	holder := ft.LeaseHolder{Host: guest.Host, UUID: c.domain.Guest.UUID}
	if rival := assess.ServedElsewhere(c.cluster.View, a.Record().Ownership, holder); rival != "" {
		guest.Recovery = overview.RecoveryBlocked
		guest.SetDetail(reasons.RunsElsewhere.With(rival))
	}
}

// isAttachingSlowly reports whether a mirrored guest is still waiting for its replicas after startWindow. Its host reports no
// verdict on the protection until it has attached or outdated them.
func (c *statusBuilder) isAttachingSlowly() bool {
	health := c.domain.Health()
	isUndecided := health.Protection == ft.ProtectionUnknown && health.For > startWindow
	return isUndecided && c.pairStatus.Mechanism.Has(ft.DiskReplica) && c.domain.StoredState().HasReplica()
}

// findOutdating adds to the status of a shut-off guest whether a change to the guest has outdated its replica, and how it will
// get another.
func (c *statusBuilder) findOutdating() {
	guest := &c.guestStatus
	if s := c.domain.Metadata().Suspended; len(c.pairStatus.Secondaries) == 0 && s != nil && s.Why != "" {
		guest.AddReason(reasons.OutdatedWhileOff.With(s.Why))
		if c.pairStatus.Off == nil && !c.isHostLost(guest.Host) {
			guest.SetDetail(reasons.ComparedAtNextStart.With())
			guest.Help = virshStart(c.domain)
		}
	}
	if c.pairStatus.Off != nil {
		guest.Sync = c.syncProgress()
		guest.SetDetail(c.cluster.State.Repairs[c.pairStatus.Name].WaitReason)
	}
}

// offerStartOfStoppedGuest replaces the alarm about a possible failover if the guest was stopped on purpose. Such a guest is not down,
// so its status only says how to start it. The command is not its Help, because nothing needs to be done.
func (c *statusBuilder) offerStartOfStoppedGuest() {
	guest := &c.guestStatus
	if !guest.State.Rests() || c.assessment.Record().FailoverInProgress() {
		return
	}
	for _, offer := range c.cluster.State.Offers {
		if f := offer.Failover; f.Pair == guest.Pair {
			c.dropAlarm(ft.AlarmFailover, f.From)
			guest.SetDetail(reasons.MayStartElsewhere.With(f.To, guest.Called()))
		}
	}
}

// mayBePausedBySwitchover reports whether the guest may be paused only because of its switchover, in which it becomes the primary before it is
// resumed.
func (c *statusBuilder) mayBePausedBySwitchover() bool {
	return assess.RecentSwitchover(c.cluster.Now, *c.assessment.Record().FailoverRecord) != nil && c.domain.HasEveryWrite()
}
