package status

import (
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/reported"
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
	guest.SetReason(reasons.RunsInReplica.With(host))
	guest.Help = virsh("shutdown", running)
	guest.SetDetail(reasons.ShutDownAndFailOver.With(guest.Name, host))
	for _, other := range c.assessment.Record().Ownership.Copies {
		// The cluster state does not know that this copy is missing the new writes, so an automatic failover could choose it.
		if other.Host != host && other.IsCurrent() {
			guest.SetDetail(reasons.PauseAndFailOver.With(guest.Name, host))
		}
	}
}
