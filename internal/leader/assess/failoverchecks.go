package assess

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/reported"
)

// The checks in this file prevent two instances of a guest from serving at once (split brain), so no operator can override
// them. verdict.go combines them to decide whether a failover may begin. Each check returns nil if the failover may proceed,
// and otherwise an error for the operator. All checks require that Assessment.target, the secondary that would take over, is
// set.
//
// Membership (the gossip protocol) sees each host as alive, suspect or dead. A switchover is a live migration of a guest to its
// replica's host, after which the two swap roles.

// CheckTarget returns nil if the cluster is ready for a failover and the target has lost contact with the primary.
func (a *Assessment) CheckTarget() error {
	if err := a.checkCluster(); err != nil {
		return err
	}
	return a.checkDisconnected()
}

// checkCluster returns an error for an obstacle that waiting for the primary's host would not remove, such as a missing
// majority, an unreachable target, or a guest that already runs on a third host.
func (a *Assessment) checkCluster() error {
	target, pair := a.target, a.pairInView
	switch {
	case !a.view.Majority:
		return reasons.LeaderWithoutMajority.With()
	case a.record.FailoverInProgress():
		return reasons.FailoverUnderWay.With(a.record.Failover.To)
	case pair == nil && a.view.DeletedPair(a.pair) == nil:
		return reasons.NotProtected.With()
	case pair != nil && pair.Conflict != "":
		return reasons.ConflictBlocksAction.With(pair.Conflict)
	case target.Host.State != ft.StateAlive || !target.Host.Fresh:
		return reasons.TargetHostSilent.With(target.Host.Host, phrase.Secondary(a.Kind()))
	}
	if host := a.activeElsewhere(); host != "" {
		return reasons.RunsElsewhere.With(host)
	}
	return nil
}

// activeElsewhere returns a host that is not dead and on which the guest is active without being the pair's primary, or an
// empty string. A failover would start a second instance beside it. A paused, superseded primary does not count, because it
// will never be resumed.
func (a *Assessment) activeElsewhere() ft.HostID {
	if a.activeOnLiveHost() && !a.KernelSilent() {
		return "" // checkPrimaryStopped refuses the failover anyway, so there is no need to search the cluster
	}
	return reported.ActiveOn(a.view, a.target.Guest.UUID, func(s reported.Instance) bool {
		isThePrimary := a.primary != nil && s.Host == a.primary.Host
		pausedForGood := reported.IsPausedPrimary(s.Guest) && s.StaleIn(a.record.Ownership)
		return isThePrimary || pausedForGood
	})
}

// checkDisconnected returns nil if the target's own host confirms that nothing arrives from the primary, or if the target
// cannot receive anything. A target that is still connected suggests that the primary runs, and that only the leader is cut off
// from it.
func (a *Assessment) checkDisconnected() error {
	target := a.target
	canReceive := target.Guest.Health != nil && target.Guest.State.Active() && !target.StoredState().Outdated()
	if !canReceive {
		return nil
	}
	switch target.Guest.Health.Protection { // as the target's host sees it; degraded or unprotected means that the connection is lost
	case ft.ProtectionDegraded, ft.ProtectionUnprotected:
		return nil
	case ft.ProtectionProtected, ft.ProtectionMoving:
		if a.targetIsDiskReplica() && a.bothHostsHaveReplicas() {
			return nil // the connection is a remnant of the interrupted switchover
		}
		return a.connectedError()
	case ft.ProtectionSeeding, ft.ProtectionUnknown:
	}
	return reasons.ContactUnknown.With(phrase.Secondary(a.Kind()), target.Host.Host, phrase.ByKind(a.Kind(), "the guest", "the primary"))
}

// connectedError is the refusal for a target that still has a connection to the primary.
func (a *Assessment) connectedError() error {
	host := a.target.Host.Host
	switch {
	case !a.targetIsDiskReplica():
		return reasons.SecondaryGetsCheckpoints.With(host)
	case a.activeOnLiveHost():
		return reasons.RunsWithReplica.With(a.primaryHost, host)
	case a.shutOffOnPrimaryHost():
		return a.shutOffError()
	}
	// If the guest's host was reset, the connection may look alive for hours.
	return reasons.ReplicaStillConnected.With(host)
}

// checkPrimaryStopped returns nil if the primary's host is dead, is unknown to membership, or has reported that the guest has
// stopped. For a dead host this is not sufficient: checkWaitedLongEnough checks that it has been unreachable for long enough, and
// riskOfUnseenGuest checks whether it may still be powered on.
func (a *Assessment) checkPrimaryStopped() error {
	primaryHost := a.view.Host(a.primaryHost)
	switch {
	case primaryHost == nil && a.primaryHost == "":
		return reasons.PrimaryHostUnknown.With()
	case primaryHost == nil:
		return nil
	case a.agentJustLeft(primaryHost):
		return reasons.AgentJustStopped.With(a.primaryHost)
	case primaryHost.State == ft.StateSuspect:
		return reasons.HostNotDeadYet.With(a.primaryHost)
	case primaryHost.State == ft.StateDead:
		return nil
	}
	return a.checkEndReported(primaryHost)
}

// agentJustLeft reports whether the agent of the primary's host has left the cluster cleanly and may return soon, as during an
// upgrade. Guests keep running while their agent is stopped.
func (a *Assessment) agentJustLeft(primaryHost *ft.HostView) bool {
	if !primaryHost.Left {
		return false
	}
	silence, _ := a.knownSilence()
	return primaryHost.State != ft.StateDead || silence <= leader.AgentRestartGrace
}

// checkEndReported checks a failover away from a live host. It returns nil if the guest has crashed there, cannot be started
// there, or has not been running for goneConfirmDelay according to the host's reports.
func (a *Assessment) checkEndReported(primaryHost *ft.HostView) error {
	switch {
	case a.crashedWithCurrentReplica():
		return nil
	case a.PrimaryActive() && a.primary.Guest.State == ft.GuestPaused:
		return reasons.PausedOnLiveHost.With(phrase.Primary(a.Kind()), a.primaryHost)
	case a.PrimaryActive():
		return reasons.PrimaryRuns.With(phrase.Primary(a.Kind()), a.primaryHost)
	case a.startWasWithdrawn():
		return nil
	case a.isGoneFromPrimaryHost():
		target := ft.LeaseHolder{Host: a.target.Host.Host, UUID: a.target.Guest.UUID}
		if host := ServedElsewhere(a.view, a.record.Ownership, target); host != "" {
			return reasons.RunsElsewhere.With(host)
		}
	case a.shutOffOnPrimaryHost():
		return a.shutOffError()
	case !primaryHost.Known || !primaryHost.Fresh:
		return reasons.GuestsNotReportedYet.With(a.primaryHost)
	}
	if since, gone := a.state.GoneSince[a.pair]; gone && a.now.Sub(since) >= goneConfirmDelay {
		return nil
	}
	return reasons.JustDisappeared.With(phrase.Primary(a.Kind()), a.primaryHost)
}

// isGoneFromPrimaryHost reports whether a mirrored guest is absent from the current report of its primary host.
func (a *Assessment) isGoneFromPrimaryHost() bool {
	hv := a.view.Host(a.primaryHost)
	return a.targetIsDiskReplica() && reported.IsReporting(hv) && hv.Guest(a.target.Guest.UUID) == nil
}

// shutOffOnPrimaryHost reports whether a mirrored guest is shut off on its live primary host, and should be started there
// instead of being failed over. A guest that has crashed, has a failed disk or cannot be started there may still be failed
// over.
func (a *Assessment) shutOffOnPrimaryHost() bool {
	if !a.targetIsDiskReplica() || a.hostIsLost() {
		return false
	}
	primaryHost := a.view.Host(a.primaryHost)
	if !primaryHost.Known || a.hasReplica(primaryHost) {
		return false
	}
	if g := primaryHost.Guest(a.target.Guest.UUID); g == nil || g.State.Active() {
		return false
	}
	if a.record.Diskless || a.crashedWithCurrentReplica() || a.startWasWithdrawn() {
		return false
	}
	return !a.leavesEmptyPrimaryHost()
}

// leavesEmptyPrimaryHost reports whether an operator may start the guest from an outdated copy because the primary host has
// lost the guest or one of its images. A guest with shared disks never leaves a running host: an administrator could start it
// there again, and two processes would write to the same disks.
func (a *Assessment) leavesEmptyPrimaryHost() bool {
	isOutdated := !a.IsCurrent(Replica{*a.target, a.target.State(a.record)})
	return isOutdated && a.PrimaryHostHasNoImages() && !reported.OnSharedStorage(a.target.Guest)
}

// shutOffError returns the refusal for a guest that is shut off on its primary host.
func (a *Assessment) shutOffError() error {
	if failure := reported.StartFailureOn(a.view.Host(a.primaryHost), a.target.Guest.UUID); failure != nil {
		return ft.JoinReasons(", and ", StartFailureReason(*failure, a.primaryHost), a.WhyOnlyOnPrimaryHost())
	}
	return reasons.ShutOffOnLiveHost.With(a.primaryHost)
}

// hasReplica reports whether a host has a replica of the guest instead of the guest itself. Both instances of a mirrored guest
// can be replicas if a host was lost during a switchover.
func (a *Assessment) hasReplica(hv *ft.HostView) bool {
	g := hv.Guest(a.target.Guest.UUID)
	return g != nil && g.Pair != nil && g.Pair.Role == ft.RoleSecondary
}

// bothHostsHaveReplicas reports whether an interrupted switchover has left a replica on both hosts, so that the guest runs on neither.
func (a *Assessment) bothHostsHaveReplicas() bool {
	primaryHost := a.view.Host(a.primaryHost)
	if !reported.IsReporting(primaryHost) || !a.hasReplica(primaryHost) {
		return false
	}
	switch g := primaryHost.Guest(a.target.Guest.UUID); {
	case !g.State.Active():
		return true
	case g.Health == nil:
		return false
	case g.Health.Mode == "secondary": // its QEMU acts as a replica
		return true
	default: // an outdated replica has no mode
		return g.State == ft.GuestPaused && !g.Health.Runs
	}
}

// goneConfirmDelay is how long a host must report that a primary is not running before the secondary may take over. The time covers
// two reports.
const goneConfirmDelay = 10 * time.Second

// IsKnownToServe reports whether a guest runs on a host that is in contact, so that no failover can be due or imminent.
func (a *Assessment) IsKnownToServe() bool {
	if a.IsReplicatedPair() || !a.activeOnLiveHost() || a.target == nil {
		return false
	}
	return !a.hostIsUnreachable() && !a.LacksRecentReport() && !a.startWasWithdrawn()
}
