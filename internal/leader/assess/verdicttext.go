package assess

import (
	"cmp"
	"fmt"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
)

// This file has the texts with which a Verdict explains to an operator why a guest cannot be failed over, or what a failover
// would lose. In these texts, "it" is the guest, and "the one" is one of its replicas.

// reasonOf returns the text of the first failed check, or an empty string if all checks have passed.
func reasonOf(checks ...error) string {
	if err := cmp.Or(checks...); err != nil {
		return err.Error()
	}
	return ""
}

// WhyNoTarget explains to an operator why no secondary can take over.
func (a *Assessment) WhyNoTarget() string {
	switch {
	case a.record.Diskless:
		return "its own disk has failed, and it has no current replica; " + a.firstReplicaProblem()
	case a.canStartOnPrimaryHost():
		return shutOffText(a.primaryHost)
	case a.pairInView != nil && a.pairInView.Mechanism.Has(ft.DiskReplica):
		return "it has no current replica; " + a.firstReplicaProblem()
	}
	return "it has no secondary that is in sync; " + a.firstReplicaProblem()
}

// canStartOnPrimaryHost reports whether a mirrored guest is shut off on a live host that has not reported a failed start.
func (a *Assessment) canStartOnPrimaryHost() bool {
	if a.primary == nil || a.PrimaryActive() {
		return false
	}
	return a.primary.Has(ft.DiskReplica) && a.primary.HostIsAlive() && a.primary.Guest.StartFailure == nil
}

// firstReplicaProblem describes what is wrong with the first replica that cannot take over.
func (a *Assessment) firstReplicaProblem() string {
	for _, replica := range a.replicas {
		switch {
		case replica.Guest.ImageMissing:
			return fmt.Sprintf("an image of the one on %s does not exist", replica.Host.Host)
		case replica.StoredState().Outdated():
			return fmt.Sprintf("the one on %s is outdated", replica.Host.Host)
		case a.record.ProtectionEnded():
			return fmt.Sprintf("the one on %s is outdated, because the protection was ended", replica.Host.Host)
		case a.record.Outdated(replica.Generation()):
			return fmt.Sprintf("the one on %s is outdated, because the guest kept running without it", replica.Host.Host)
		case replica.StaleIn(a.record.Ownership):
			return fmt.Sprintf("the one on %s dates from before the guest ran on %s", replica.Host.Host, a.record.Host)
		case replica.Metadata().Uncompared && replica.State.CanTakeOver():
			return fmt.Sprintf("the one on %s has not been compared yet", replica.Host.Host)
		case replica.Guest.State == ft.GuestIncoming:
			return fmt.Sprintf("the one on %s is still waiting for the guest's state", replica.Host.Host)
		case replica.Has(ft.DiskReplica) && replica.StoredState() == ft.ReplicaSyncing:
			return fmt.Sprintf("the one on %s is not complete", replica.Host.Host)
		case !replica.Guest.State.Active():
			return fmt.Sprintf("the one on %s has stopped, and may be missing writes", replica.Host.Host)
		case replica.State == ft.ReplicaUnconfirmed:
			return fmt.Sprintf("%s has not confirmed that its copy is receiving the guest's writes", replica.Host.Host)
		}
	}
	return "none was found"
}

// deletedText describes what remains of a guest that its host does not have any more. The host may have been reinstalled, so
// the text does not claim that anyone deleted the guest.
func (a *Assessment) deletedText() string {
	target, until := a.target, "the replica's process ended"
	if target.Guest.State.Active() {
		until = fmt.Sprintf("%v ago", target.DisconnectedFor().Round(time.Second))
	}
	return fmt.Sprintf("is no longer defined on %s; its replica on %s has everything that it wrote until %s", a.primaryHost, target.Host.Host, until)
}

func beingSwitchedOffText(h ft.HostID) string {
	return string(h) + " is being switched off, which also stops the guest; wait until it is off"
}

func noRecordText(host ft.HostID) string {
	return fmt.Sprintf("the process of the replica on %s has ended, and the cluster state has no record of the guest, so the replica may be old", host)
}

// shutOffText returns the message for a mirrored guest that is shut off on a live host, and so needs a start instead of a
// failover.
func shutOffText(h ft.HostID) string {
	return fmt.Sprintf("%s is alive, and the guest is shut off there; use ftctl start", h)
}

// powerCheckAdvice returns what an operator should check before the guest is started elsewhere. It returns an empty string if the
// primary's host was fenced or has an armed watchdog.
func (a *Assessment) powerCheckAdvice() string {
	if hv := a.view.Host(a.primaryHost); hv != nil && (hv.Off || hv.ResetAfter > 0) {
		return ""
	}
	text := fmt.Sprintf("%[2]s may still be running on %[1]s. First check whether %[1]s has power, or use ftctl fence %[1]s", a.primaryHost, a.view.Snapshot.Called(a.pair))
	if a.targetIsDiskReplica() && a.state.Settings.Failover.Mode == leader.FailoverAuto {
		text += ": the leader then starts " + a.view.Snapshot.Called(a.pair)
	}
	return text
}
