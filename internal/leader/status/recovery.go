package status

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/leader/failover"
	"ftagent/internal/leader/reported"
)

// findRecovery sets how a guest that is down will be recovered, or what the operator must do.
func (c *statusBuilder) findRecovery() {
	guest := &c.guestStatus
	stoppedOnLiveHost := c.domain.IsReported() && c.stateOf(guest.Host) == ft.StateAlive && !c.assessment.Record().FailoverInProgress()
	if c.assessment.Record().Diskless { // the guest cannot be started on its host, whose images are stale
		stoppedOnLiveHost = false
	}
	switch failure := reported.StartFailureOn(c.cluster.View.Host(c.assessment.Record().Host), guest.UUID); {
	case failure != nil:
		c.findStartRecovery(*failure)
	case guest.Recovery != "": // findState has already set the recovery
	case stoppedOnLiveHost && c.protection.Crashes.Remedy != ft.RemedyNone && !c.protection.Crashes.NeedsOperator():
		guest.Recovery = overview.RecoveryAutomatic
	case stoppedOnLiveHost && c.isStartedByFtctl():
		guest.Recovery, guest.Help.Line = overview.RecoveryRepair, failover.StartCommand(guest.Name)
	case stoppedOnLiveHost && (c.pairStatus.Mechanism.Has(ft.DiskReplica) || len(c.pairStatus.Secondaries) == 0):
		guest.Recovery, guest.Help = overview.RecoveryRepair, virshStart(c.domain)
	case c.status.Leader != nil && !c.assessment.Record().FailoverInProgress() && c.pairStatus.FailureImpact(c.hasSecondary()) == overview.ImpactManual:
		guest.Recovery = overview.RecoveryManual
	case c.assessment.PairInView() != nil:
		guest.SetRecovery(c.assessment.Recovery())
	case !c.hasSecondary(): // without a view there is no verdict
		guest.Recovery = overview.RecoveryNone
	default:
		guest.Recovery = overview.RecoveryCheck
	}
}

// isStartedByFtctl reports whether ftctl start works for the guest. Unlike virsh start, it falls back to a replica if the host
// cannot start the guest.
func (c *statusBuilder) isStartedByFtctl() bool {
	return c.pairStatus.Mechanism.Has(ft.DiskReplica) && c.assessment.Primary().IsReported() && !c.assessment.PrimaryActive()
}

// hasSecondary reports whether the guest has a secondary on a host that is not dead.
func (c *statusBuilder) hasSecondary() bool {
	return c.guestStatus.Replica != "" && c.stateOf(c.guestStatus.Replica) != ft.StateDead
}
