package status

import (
	"fmt"

	"ftagent/internal/leader/reported"
	"ftagent/internal/monitor/summary"
)

// The source of a switchover gets the metadata of a replica before it gets a replica's definition. If the switchover is interrupted in
// between and the process ends, a start without consent makes the guest run there. Nothing turns such a process into the primary.
// No failover begins either, because it would restart a running guest. The guest therefore runs without replicas until an operator
// shuts it down, and this file says so in the status.

// describeRunningReplica shows the guest as running on the host of that replica, and advises how to protect it again
// without losing what it has written there.
func (c *statusBuilder) describeRunningReplica(running reported.Instance) {
	guest, host := &c.guestStatus, running.Host.Host
	guest.Name = running.Guest.Name
	guest.Host = host
	guest.Replica = ""
	guest.Reason = fmt.Sprintf("it was started on %s after an interrupted switchover, and cannot be protected until it is restarted", host)
	guest.Help = virsh("shutdown", running)
	failover := summary.Command("ftctl failover", guest.Name, " --to "+string(host))
	guest.Detail = "shut it down, and then run " + failover
	for _, other := range c.assessment.Record().Ownership.Copies {
		// The cluster state does not know that this copy is missing the new writes, so an automatic failover could choose it.
		if other.Host != host && other.IsCurrent() {
			guest.Detail = "run ftctl pause so that it does not restart from older disks, shut it down, and then run " + failover + " and ftctl resume"
		}
	}
}
