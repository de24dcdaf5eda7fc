package assess

import (
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader/reported"
)

// A risk is a danger of a failover that the leader cannot rule out, but that an operator can check or accept. A failover with a
// risk needs --force. Each riskOf function returns a warning for the operator, or an empty string if its risk is ruled out.
//
// The target is the secondary that would take over. Before a guest continues without its replica ("standalone"), its agent
// normally has that replica marked as outdated in the ledger, the replicated cluster state. Most risks are cases in which this
// may not have happened. A required replica is one for which the guest's writes must wait.

// riskOfStoppedAgent returns a warning if the agent of the primary's host was stopped cleanly before the host became
// unreachable. Guests keep running without their agent, so a failover could cause split brain. The failover is not refused
// outright, because the host may never return. There is no such risk if the agent has stopped as part of the host's shutdown.
func (a *Assessment) riskOfStoppedAgent() string {
	if a.IsDownWithHost() {
		return ""
	}
	if primaryHost := a.view.Host(a.primaryHost); primaryHost != nil && primaryHost.Left && !primaryHost.Off {
		return fmt.Sprintf("the agent of %s was stopped before it was lost, so the guest may still be running there", a.primaryHost)
	}
	return ""
}

// riskOfUnseenGuest returns a warning if the guest may still run on a host without an agent. Membership forgets such a host
// after a day, so an unknown host has the same risk unless it was fenced or an operator has declared it gone.
func (a *Assessment) riskOfUnseenGuest() string {
	controls := &a.state.Ledger.Controls
	switch {
	case a.view.Host(a.primaryHost) != nil:
		return a.riskOfStoppedAgent()
	case a.primaryHost == "": // checkPrimaryStopped refuses the failover in this case
		return ""
	case controls.Forgot(a.primaryHost), controls.Fence(a.primaryHost) != nil:
		return ""
	}
	return fmt.Sprintf("%s has not responded for a day, or since the other agents started, and the guest may still be running there", a.primaryHost)
}

// riskOfLostWrites returns a warning if the guest may have kept running without the target and without telling the ledger. The
// target would then be missing acknowledged writes although the ledger lists it as current.
func (a *Assessment) riskOfLostWrites() string {
	switch {
	case !a.targetIsDiskReplica():
		return a.riskOfUnfinishedMove()
	case a.TargetIsRequired() && a.hostIsLost(), a.crashedWithCurrentReplica():
		return a.riskOfRestart()
	case !a.target.Guest.State.Active():
		return a.riskOfStoppedReplica()
	case a.neverLeftOldHost():
		return ""
	}
	return a.riskOfEarlyDisconnect()
}

// riskOfUnfinishedMove returns a warning if the secondary of a COLO pair was being replaced. The primary runs standalone during
// part of such a move, so the old secondary may be behind.
func (a *Assessment) riskOfUnfinishedMove() string {
	for _, next := range a.replicas {
		if next.Generation() > a.target.Generation() && !next.StoredState().Outdated() {
			return fmt.Sprintf("its secondary was being moved to %s. The guest would lose its connections, and all changes since it stopped replicating to %s",
				next.Host.Host, a.target.Host.Host)
		}
	}
	return ""
}

// riskOfStoppedReplica returns a warning for a replica whose process has exited. If the guest's agent is dead and its writes do
// not wait for the replica, the guest continues alone after a while and nobody tells the ledger.
func (a *Assessment) riskOfStoppedReplica() string {
	host := a.target.Host.Host
	switch {
	case a.record.Revision == 0: // the ledger has no record of the guest
		return noRecordText(host)
	case a.neverLeftOldHost(), a.inSyncUnderWatchdog():
		return ""
	}
	return fmt.Sprintf("the replica on %s has stopped, as in a reboot. It has all flushed writes, unless the guest kept running without the agent of %s", host, a.primaryHost)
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
func (a *Assessment) riskOfEarlyDisconnect() string {
	stop, _ := a.lastStop()
	keepsProcess := stop == ft.StopPaused || stop == ft.StopSuspended
	if stop.Intentional() && !keepsProcess {
		return "" // the connection ended with the guest
	}
	if a.target.Metadata().Copied() == 0 {
		return "" // no disk is mirrored
	}
	if a.record.Diskless {
		return "" // a guest whose own disk has failed cannot write without its replica
	}
	disconnectedFor := a.target.DisconnectedFor()
	silence, heard := a.knownSilence()
	if disconnectedFor <= silence+a.state.Settings.Failover.FenceAfterOrDefault() {
		return ""
	}
	lastContactText := "it is not known when " + string(a.primaryHost) + " last responded"
	if heard {
		lastContactText = fmt.Sprintf("%s last responded %v ago", a.primaryHost, silence.Round(time.Second))
	}
	return fmt.Sprintf("the replica on %s was disconnected %v ago, and %s. Everything written in between would be lost",
		a.target.Host.Host, disconnectedFor.Round(time.Second), lastContactText)
}

// riskOfRestart returns a warning if the guest may have been restarted without its replica. A new QEMU process does not wait
// for the replica, and only the agent on its host would have told the ledger to outdate that replica.
func (a *Assessment) riskOfRestart() string {
	target := a.target
	switch {
	case target.Metadata().Copied() == 0: // no disk is mirrored
		return ""
	// A count of zero means that the ledger has no record of the guest.
	case a.record.Revision == 0 && !target.Guest.State.Active():
		return noRecordText(target.Host.Host)
	case a.mayHaveRunUnwatched():
		return fmt.Sprintf("%s may have been up without its agent, so the replica on %s is missing writes if the guest was restarted in that time",
			a.primaryHost, target.Host.Host)
	case a.record.LastKnown.Unwatched:
		return fmt.Sprintf("the replica on %s may be missing writes, because %s was up without its agent, or the cluster state was recovered",
			target.Host.Host, a.primaryHost)
	}
	return a.riskOfOpenStart()
}
