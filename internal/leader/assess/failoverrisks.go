package assess

import (
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/reported"
)

// A risk is a danger of a failover that the leader cannot rule out, but that an operator can check or accept. A failover with a
// risk needs --force. Each riskOf function returns a warning for the operator, or no reason if its risk is ruled out.
//
// The target is the secondary that would take over. Before a guest continues without its replica ("standalone"), its agent
// normally has that replica marked as outdated in the ledger, the replicated cluster state. Most risks are cases in which this
// may not have happened. A required replica is one for which the guest's writes must wait.

// riskOfStoppedAgent returns a warning if the agent of the primary's host was stopped cleanly before the host became
// unreachable. Guests keep running without their agent, so a failover could cause split brain. The failover is not refused
// outright, because the host may never return. There is no such risk if the agent has stopped as part of the host's shutdown.
func (a *Assessment) riskOfStoppedAgent() ft.Reason {
	if a.IsDownWithHost() {
		return ft.Reason{}
	}
	if primaryHost := a.view.Host(a.primaryHost); primaryHost != nil && primaryHost.Left && !primaryHost.Off {
		return reasons.AgentStoppedBeforeLoss.With(a.primaryHost)
	}
	return ft.Reason{}
}

// riskOfUnseenGuest returns a warning if the guest may still run on a host without an agent. Membership forgets such a host
// after a day, so an unknown host has the same risk unless it was fenced or an operator has declared it gone.
func (a *Assessment) riskOfUnseenGuest() ft.Reason {
	controls := &a.state.Ledger.Controls
	switch {
	case a.view.Host(a.primaryHost) != nil:
		return a.riskOfStoppedAgent()
	case a.primaryHost == "": // checkPrimaryStopped refuses the failover in this case
		return ft.Reason{}
	case controls.Forgot(a.primaryHost), controls.Fence(a.primaryHost) != nil:
		return ft.Reason{}
	}
	return reasons.HostLongUnseen.With(a.primaryHost)
}

// riskOfLostWrites returns a warning if the guest may have kept running without the target and without telling the ledger. The
// target would then be missing acknowledged writes although the ledger lists it as current.
func (a *Assessment) riskOfLostWrites() ft.Reason {
	switch {
	case !a.targetIsDiskReplica():
		return a.riskOfUnfinishedMove()
	case a.TargetIsRequired() && a.hostIsLost(), a.crashedWithCurrentReplica():
		return a.riskOfRestart()
	case !a.target.Guest.State.Active():
		return a.riskOfStoppedReplica()
	case a.neverLeftOldHost():
		return ft.Reason{}
	}
	return a.riskOfEarlyDisconnect()
}

// riskOfUnfinishedMove returns a warning if the secondary of a COLO pair was being replaced. The primary runs standalone during
// part of such a move, so the old secondary may be behind.
func (a *Assessment) riskOfUnfinishedMove() ft.Reason {
	for _, next := range a.replicas {
		if next.Generation() > a.target.Generation() && !next.StoredState().Outdated() {
			return reasons.SecondaryMoveUnfinished.With(next.Host.Host, a.target.Host.Host)
		}
	}
	return ft.Reason{}
}

// riskOfStoppedReplica returns a warning for a replica whose process has exited. If the guest's agent is dead and its writes do
// not wait for the replica, the guest continues alone after a while and nobody tells the ledger.
func (a *Assessment) riskOfStoppedReplica() ft.Reason {
	host := a.target.Host.Host
	switch {
	case a.record.Revision == 0: // the ledger has no record of the guest
		return reasons.NoRecordOfGuest.With(host)
	case a.neverLeftOldHost(), a.inSyncUnderWatchdog():
		return ft.Reason{}
	}
	return reasons.ReplicaStoppedEarlier.With(host, a.primaryHost)
}

// inSyncUnderWatchdog reports whether the last report of the guest's host showed both an armed watchdog and the target in sync.
// The watchdog resets the host before the guest can continue without its agent.
func (a *Assessment) inSyncUnderWatchdog() bool {
	if a.primary == nil || !a.primary.ListsAsCurrent(*a.target) {
		return false
	}
	return a.view.Host(a.primaryHost).ResetAfter > 0 && a.primary.InSyncWith(a.target.Host.Host)
}

// neverLeftOldHost reports whether a switchover was interrupted after it had turned the guest's own disks into a replica, but before
// the guest ran on the other host. The original disks are then the failover target. They have every write, even if the replica
// on the other host has declared itself outdated.
func (a *Assessment) neverLeftOldHost() bool {
	ownDisks := a.target
	if a.primary != nil || a.record.Host != ownDisks.Host.Host {
		return false
	}
	return slices.ContainsFunc(a.replicas, func(other Replica) bool {
		if other.Host.Host != a.primaryHost || !reported.IsReporting(other.Host) {
			return false
		}
		stillReplica := other.StoredState().Synced() && !other.Health().Runs
		return stillReplica && other.Generation() == ownDisks.Generation()
	})
}

// riskOfEarlyDisconnect returns a warning if the replica lost its connection more than fence_after before the guest's host
// stopped reporting. The guest may have continued standalone in between, and the replica would be missing those writes.
func (a *Assessment) riskOfEarlyDisconnect() ft.Reason {
	stop, _ := a.lastStop()
	keepsProcess := stop == ft.StopPaused || stop == ft.StopSuspended
	if stop.Intentional() && !keepsProcess {
		return ft.Reason{} // the connection ended with the guest
	}
	if a.target.Metadata().Copied() == 0 {
		return ft.Reason{} // no disk is mirrored
	}
	if a.record.Diskless {
		return ft.Reason{} // a guest whose own disk has failed cannot write without its replica
	}
	disconnectedFor := a.target.DisconnectedFor()
	silence, heard := a.knownSilence()
	if disconnectedFor <= silence+a.state.Settings.Failover.FenceAfterOrDefault() {
		return ft.Reason{}
	}
	lastContact := reasons.LastResponseUnknown.With(a.primaryHost)
	if heard {
		lastContact = reasons.LastResponded.With(a.primaryHost, silence.Round(time.Second))
	}
	return reasons.ReplicaDisconnectedEarly.With(a.target.Host.Host, disconnectedFor.Round(time.Second), lastContact)
}

// riskOfRestart returns a warning if the guest may have been restarted without its replica. A new QEMU process does not wait
// for the replica, and only the agent on its host would have told the ledger to outdate that replica.
func (a *Assessment) riskOfRestart() ft.Reason {
	target := a.target
	switch {
	case target.Metadata().Copied() == 0: // no disk is mirrored
		return ft.Reason{}
	// A count of zero means that the ledger has no record of the guest.
	case a.record.Revision == 0 && !target.Guest.State.Active():
		return reasons.NoRecordOfGuest.With(target.Host.Host)
	case a.mayHaveRunUnwatched():
		return reasons.MayHaveRunWithoutAgent.With(a.primaryHost, target.Host.Host)
	case a.record.LastKnown.Unwatched:
		return reasons.WasUpWithoutAgent.With(target.Host.Host, a.primaryHost)
	}
	return a.riskOfOpenStart()
}
