package assess

import (
	"cmp"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
)

// This file chooses the reasons with which a Verdict explains why a guest cannot be failed over, or what a failover would lose.

// reasonOf returns the reason of the first failed check, or no reason if all checks have passed.
func reasonOf(checks ...error) ft.Reason { return ft.ReasonOf(cmp.Or(checks...)) }

// WhyNoTarget explains to an operator why no secondary can take over.
func (a *Assessment) WhyNoTarget() ft.Reason {
	switch {
	case a.record.Diskless:
		return reasons.DiskFailedWithoutReplica.With(a.firstReplicaProblem())
	case a.canStartOnPrimaryHost():
		return reasons.ShutOffOnLiveHost.With(a.primaryHost)
	case a.pairInView != nil && a.pairInView.Mechanism.Has(ft.DiskReplica):
		return reasons.NoReplicaToTakeOver.With(a.firstReplicaProblem())
	}
	return reasons.NoSecondaryToTakeOver.With(a.firstReplicaProblem())
}

// canStartOnPrimaryHost reports whether a mirrored guest is shut off on a live host that has not reported a failed start.
func (a *Assessment) canStartOnPrimaryHost() bool {
	if a.primary == nil || a.PrimaryActive() {
		return false
	}
	return a.primary.Has(ft.DiskReplica) && a.primary.HostIsAlive() && a.primary.Guest.StartFailure == nil
}

// firstReplicaProblem describes what is wrong with the first replica that cannot take over.
func (a *Assessment) firstReplicaProblem() ft.Reason {
	for _, replica := range a.replicas {
		switch {
		case replica.Guest.ImageMissing:
			return reasons.TargetImageMissing.With(replica.Host.Host)
		case replica.StoredState().Outdated():
			return reasons.TargetOutdated.With(replica.Host.Host)
		case a.record.ProtectionEnded():
			return reasons.TargetOfEndedProtection.With(replica.Host.Host)
		case a.record.Outdated(replica.Generation()):
			return reasons.TargetLeftBehind.With(replica.Host.Host)
		case replica.StaleIn(a.record.Ownership):
			return reasons.TargetStale.With(replica.Host.Host, a.record.Host)
		case replica.Metadata().Uncompared && replica.State.CanTakeOver():
			return reasons.TargetUncompared.With(replica.Host.Host)
		case replica.Guest.State == ft.GuestIncoming:
			return reasons.TargetAwaitsState.With(replica.Host.Host)
		case replica.Has(ft.DiskReplica) && replica.StoredState() == ft.ReplicaSyncing:
			return reasons.TargetIncomplete.With(replica.Host.Host)
		case !replica.Guest.State.Active():
			return reasons.TargetStopped.With(replica.Host.Host)
		case replica.State == ft.ReplicaUnconfirmed:
			return reasons.TargetUnconfirmed.With(replica.Host.Host)
		}
	}
	return reasons.TargetNotFound.With()
}

// deletionReason describes what remains of a guest that its host does not have any more. The host may have been reinstalled, so
// the text does not claim that anyone deleted the guest. subject is the guest's name, or "it".
func (a *Assessment) deletionReason(subject string) ft.Reason {
	target := a.target
	if target.Guest.State.Active() {
		return reasons.NoLongerDefined.With(subject, a.primaryHost, target.Host.Host, target.DisconnectedFor().Round(time.Second))
	}
	return reasons.NoLongerDefinedReplicaStopped.With(subject, a.primaryHost, target.Host.Host)
}

// powerCheckAdvice returns what an operator should check before the guest is started elsewhere. It returns no reason if the
// primary's host was fenced or has an armed watchdog.
func (a *Assessment) powerCheckAdvice() ft.Reason {
	if hv := a.view.Host(a.primaryHost); hv != nil && (hv.Off || hv.ResetAfter > 0) {
		return ft.Reason{}
	}
	name := a.view.Snapshot.Called(a.pair)
	advice := reasons.CheckPower.With(name, a.primaryHost)
	if a.targetIsDiskReplica() && a.state.Settings.Failover.Mode == leader.FailoverAuto {
		return reasons.LeaderStartsAfterFence.With(advice, name)
	}
	return advice
}
