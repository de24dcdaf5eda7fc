package leader

import (
	"fmt"

	"ftagent/internal/ft"
	"ftagent/internal/monitor/summary"
)

// The source of a switchover gets the metadata of a replica before it gets a replica's definition. If the switchover is interrupted in
// between and the process ends, a start without consent makes the guest run there. Nothing turns such a process into the primary.
// No failover begins either, because it would restart a running guest. The guest therefore runs without replicas until an operator
// shuts it down, and this file says so in the status.

// runningReplica returns the replica in which a mirrored guest runs although no live host has its primary, or the zero value.
// It ignores stale and outdated copies, whose data must not be kept.
func (a *Assessment) runningReplica() reportedInstance {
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

// describeRunningReplica shows the guest as running on the host of that replica, and advises how to protect it again
// without losing what it has written there.
func (c *statusBuilder) describeRunningReplica(running reportedInstance) {
	guest, host := &c.guestStatus, running.host.Host
	guest.Name = running.guest.Name
	guest.Host = host
	guest.Replica = ""
	guest.Reason = fmt.Sprintf("it was started on %s after an interrupted switchover, and cannot be protected until it is restarted", host)
	guest.Help = virsh("shutdown", running)
	failover := summary.Command("ftctl failover", guest.Name, " --to "+string(host))
	guest.Detail = "shut it down, and then run " + failover
	for _, other := range c.assessment.record.ownership.Copies {
		// The cluster state does not know that this copy is missing the new writes, so an automatic failover could choose it.
		if other.Host != host && other.IsCurrent() {
			guest.Detail = "run ftctl pause so that it does not restart from older disks, shut it down, and then run " + failover + " and ftctl resume"
		}
	}
}
