package status

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/reported"
	"ftagent/internal/monitor/summary"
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
		guest.State, guest.Reason = ft.ServiceOff, fmt.Sprintf("it is off, and is being moved from %s to %s", f.From, f.To)
	case c.wasHandedToSilentHost():
		guest.State = ft.ServiceUnknown
		guest.Reason = fmt.Sprintf("it was switching to %s, which is %v", f.To, c.stateOf(f.To))
		guest.Detail = fmt.Sprintf("ftagent is waiting until %s responds again, or cannot be running the guest", f.To)
	case c.pairStatus.Status == ft.PairConflict, c.assessment.Record().FailoverInProgress() && (f.Switch || f.Planned): // the guest counts as running
	case c.assessment.Record().FailoverInProgress() && !c.runsOn(f.To):
		guest.State, guest.Reason = ft.ServiceDown, "it is being failed over"+f.FromText()
		if c.stateOf(f.From) == ft.StateDead {
			guest.Cause = f.From
		}
	case inReplica.IsReported():
		c.describeRunningReplica(inReplica)
	// Due means that the guest is about to start with its host.
	case stoppedOnPurpose && !c.domain.Guest.StartDue && !missingOnLiveHost:
		guest.State = ft.ServiceOff
		guest.Reason = fmt.Sprintf("it was %s on %s", stop, guest.Host)
		guest.Since = since
		if (stop == ft.StopPaused || stop == ft.StopSuspended) && c.stateOf(guest.Host) != ft.StateDead {
			guest.State = ft.ServicePaused
		}
		if c.stateOf(guest.Host) == ft.StateDead {
			guest.Cause = guest.Host
			guest.Reason += ", which is dead"
		}
	case guest.Host == "" && c.pairStatus.Primary == nil:
		guest.State, guest.Reason = ft.ServiceUnknown, cmp.Or(c.protection.Reason, c.pairStatus.Reason)
		if c.pairStatus.Lost == ft.LostBoth {
			guest.State = ft.ServiceDown
		}
	case c.assessment.CountsAsDownWithHost():
		guest.State, guest.Cause = ft.ServiceDown, guest.Host
		guest.Reason = fmt.Sprintf("its host, %s, has shut down and may be rebooting", guest.Host)
	case c.stateOf(guest.Host) != ft.StateAlive:
		c.findStateOnSilentHost()
	case missingOnLiveHost && c.pairStatus.Primary == nil: // the guest was deleted, perhaps on purpose, or its host has not reported yet
		guest.State, guest.Reason = ft.ServiceUnknown, cmp.Or(c.protection.Reason, c.pairStatus.Reason)
		if c.hasVanished() && !stoppedOnPurpose {
			guest.Cause = guest.Host // That makes the guest's condition critical.
		}
	case c.domain.IsReported():
		c.findStateOnLiveHost(stop, since)
	}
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
		guest.State, guest.Detail = ft.ServiceUnknown, "the next report of the replica will show whether the guest is still running"
	case inContact:
		guest.State, guest.Reason = ft.ServiceRunning, c.silenceText()+", but its replica is still in contact with the guest"
	case lostContact && guest.State == ft.ServiceUnknown && unreachable:
		guest.State, guest.Reason = ft.ServiceDown, guest.Reason+", and its replica has lost contact with the guest"
	}
}

// silenceText says what does not respond on the guest's host.
func (c *statusBuilder) silenceText() string {
	host := c.guestStatus.Host
	switch {
	case !c.agentResponds():
		return fmt.Sprintf("the agent of %s is not responding", host)
	case c.cluster.View.Host(host).Detail != "":
		return fmt.Sprintf("libvirt on %s is not responding", host)
	}
	return fmt.Sprintf("the report of %s is late", host) // The agent may still be waiting for libvirt.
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
		guest.Reason, guest.Since = fmt.Sprintf("it was found off on %s, possibly after a power failure or a signal; no shutdown was observed", guest.Host), since
	case stop == ft.StopCrashedInPause:
		guest.Reason, guest.Since = fmt.Sprintf("it crashed on %s while it was paused, so it is not restarted", guest.Host), since
	case c.assessment.HasBrokenDown():
		c.describeBreakdown()
	case stop == ft.StopCrashed && c.domain.Guest.Breakdown != ft.BreakdownNone:
		guest.Reason, guest.Since = "it was terminated, because "+c.domain.Guest.Breakdown.Text(guest.Host), since
	case stop == ft.StopCrashed:
		guest.Reason, guest.Since = cmp.Or(c.protection.Crashes.Text(guest.Host), fmt.Sprintf("it crashed on %s", guest.Host)), since
	case !c.domain.Guest.State.Active():
		guest.Reason = fmt.Sprintf("it has stopped on %s", guest.Host)
	case health.RelayDown:
		guest.Reason, guest.Cause = fmt.Sprintf("the relay on %s is not responding, so its writes are blocked", guest.Host), guest.Host
		guest.Recovery, guest.Help = ft.RecoveryRepair, ft.Command{Line: restartRelayCommand, On: guest.Host}
		c.blockedByRelay[guest.Host] = append(c.blockedByRelay[guest.Host], guest.Name)
	case health.LocalDiskError != "" && c.domain.Guest.State == ft.GuestPaused:
		guest.Reason = fmt.Sprintf("it is paused, because its disk on %s is not accepting writes (%s)", guest.Host, health.LocalDiskError)
		guest.Recovery = ft.RecoveryRepair
		guest.Detail = "repair that disk or free up space first"
		guest.Help = virsh("resume", c.domain)
	case health.Paused && c.isStarting(): // The guest is not down, even if the start costs it a replica.
		if c.protection.State != ft.ProtectionProtected {
			guest.Reason = "it has just been started, and waits until its replica is attached or outdated"
		}
		return
	case c.domain.Guest.State == ft.GuestPaused && c.isAttachingSlowly():
		guest.Reason, guest.Recovery = "it has been started, and waits for its replica to be attached", ft.RecoveryAutomatic
	case health.Paused && !pauseIsExpected():
		guest.Reason, guest.Recovery = fmt.Sprintf("the agent of %s has paused it", guest.Host), ft.RecoveryBlocked
		guest.Detail = cmp.Or(c.protection.Reason, "it will resume when the leader confirms that it may run")
	default:
		return
	}
	guest.State = ft.ServiceDown
}

// describeDueStart says whether a guest that should start with its host is going to.
func (c *statusBuilder) describeDueStart() {
	guest, a := &c.guestStatus, c.assessment
	guest.Reason, guest.Recovery = fmt.Sprintf("it has not started since %s booted", guest.Host), ft.RecoveryAutomatic
	holder := ft.LeaseHolder{Host: guest.Host, UUID: c.domain.Guest.UUID}
	if rival := assess.ServedElsewhere(c.cluster.View, a.Record().Ownership, holder); rival != "" {
		guest.Recovery, guest.Detail = ft.RecoveryBlocked, fmt.Sprintf("it is running on %s", rival)
	}
}

// isAttachingSlowly reports whether a mirrored guest is still waiting for its replicas after startWindow. Its host reports no
// verdict on the protection until it has attached or outdated them.
func (c *statusBuilder) isAttachingSlowly() bool {
	health := c.domain.Health()
	isUndecided := health.Protection == ft.ProtectionUnknown && health.For > startWindow
	return isUndecided && c.pairStatus.Mechanism.Has(ft.DiskReplica) && c.domain.StoredState().HasReplica()
}

const restartRelayCommand = "systemctl restart ftagent-relay"

// findOutdating adds to the status of a shut-off guest whether a change to the guest has outdated its replica, and how it will
// get another.
func (c *statusBuilder) findOutdating() {
	guest := &c.guestStatus
	if s := c.domain.Metadata().Suspended; len(c.pairStatus.Secondaries) == 0 && s != nil && s.Why != "" {
		guest.Reason += "; its replica is outdated: " + s.Why
		if c.pairStatus.Off == nil && !c.isHostLost(guest.Host) {
			guest.Detail, guest.Help = "at its next start its disks will be compared, and it will be protected again", virshStart(c.domain)
		}
	}
	if c.pairStatus.Off != nil {
		guest.Sync, guest.Detail = c.syncProgress(), c.cluster.State.Repairs[c.pairStatus.Name].WaitReason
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
			guest.Detail = fmt.Sprintf("to start it on %s, run %s", f.To, summary.Command("ftctl failover", guest.Called(), " --force"))
		}
	}
}

// mayBePausedBySwitchover reports whether the guest may be paused only because of its switchover, in which it becomes the primary before it is
// resumed.
func (c *statusBuilder) mayBePausedBySwitchover() bool {
	return assess.RecentSwitchover(c.cluster.Now, *c.assessment.Record().FailoverRecord) != nil && c.domain.HasEveryWrite()
}
