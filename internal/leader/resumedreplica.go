package leader

import (
	"fmt"

	"ftagent/internal/ft"
	"ftagent/internal/monitor/summary"
)

// An interrupted switchover can leave the guest's memory in the paused process of its target, which still has the metadata of a
// replica. virsh resume makes the guest run there. Only a request from the switchover's source turns such a process into the
// primary, and none comes once the switchover has ended. No failover begins either, because it would restart a running guest.
// The guest therefore runs without replicas until an operator shuts it down, and this file says so in the status.

// resumedReplica returns the replica in which a mirrored guest runs although no live host has its primary, or the zero value.
// It ignores stale and outdated copies, whose data must not be kept.
func (a *Assessment) resumedReplica() reportedInstance {
	if a.record.FailoverInProgress() || a.activeOnLiveHost() {
		return notReported
	}
	for _, r := range a.Replicas {
		runs := isReporting(r.host) && r.guest.State.Active() && r.health().Runs
		if !runs || !r.has(ft.DiskReplica) || a.ofAnotherGuest(r.reportedInstance) {
			continue
		}
		if r.storedState().CanTakeOver() && !r.staleIn(a.record.ownership) {
			return r.reportedInstance
		}
	}
	return notReported
}

// describeResumedReplica shows the guest as running on the host of a resumed replica, and advises how to protect it again
// without losing what it has written there.
func (c *statusBuilder) describeResumedReplica(resumed reportedInstance) {
	guest, host := &c.guestStatus, resumed.host.Host
	guest.Name = resumed.guest.Name
	guest.Host = host
	guest.Replica = ""
	guest.Reason = fmt.Sprintf("it was resumed on %s after an interrupted switchover, and cannot be protected until it is restarted", host)
	guest.Help = virsh("shutdown", resumed)
	failover := summary.Command("ftctl failover", guest.Name, " --to "+string(host))
	guest.Detail = "shut it down, and then run " + failover
	for _, other := range c.assessment.record.ownership.Copies {
		// The cluster state does not know that this copy is missing the new writes, so an automatic failover could choose it.
		if other.Host != host && other.IsCurrent() {
			guest.Detail = "run ftctl pause so that it does not restart from older disks, shut it down, and then run " + failover + " and ftctl resume"
		}
	}
}
