package mirror

import (
	"context"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
)

// A guest's writes reach its replicas through the relay, which holds each write until all required replicas have it. So a
// required replica is dropped only after the leader has outdated it, by recording that no failover may use it. Replicas are
// numbered by generation, and outdating one generation also outdates all older ones.

// unprotect ends a guest's protection. It outdates and removes the replicas, removes the relay and the metadata, and leaves the
// guest running as an ordinary libvirt domain.
func (j *Job) unprotect(ctx context.Context) error {
	j.Stage(ft.StageCleaning, "the guest's protection is being removed")
	if err := j.dropAllReplicas(ctx); err != nil {
		return err
	}
	m := j.Metadata.Replication
	newest := j.maxPossibleGeneration()
	hosts := []ft.HostID{m.Peer.Host, m.Next} // Include Next, because an interrupted order may have left a second replica there.
	for _, r := range m.Listed().NotOn(m.Peer.Host) {
		hosts = append(hosts, r.Host)
	}
	for _, host := range hosts {
		requestCtx, cancel := clock.WithTimeout(ctx, protect.DropWithin) // The leader later removes whatever a slow or unreachable host keeps.
		j.reportOutdated(requestCtx, host, newest)
		if !hasInheritedCopy(*m, host) { // Such a copy may hold unique writes, which only the leader can rule out.
			j.DropSecondary(requestCtx, host, newest)
		}
		cancel()
	}
	if err := j.disconnect(ctx); err != nil {
		return err
	}
	if err := datapath.Forget(ctx, j.primary.QEMU, 0); err != nil { // Keep the bitmaps of no generation.
		return err
	}
	if err := retryWhileRelayDown(ctx, func() error { return j.driver.Relay.Detach(ctx, j.Order.GuestUUID()) }); err != nil {
		return err
	}
	return j.Unprotect(ctx, j.Order.GuestUUID(), j.Metadata)
}

// hasInheritedCopy reports whether a host has images from before the takeover of a guest with a replica set, and no order has
// begun to resync them.
func hasInheritedCopy(m ft.Replication, host ft.HostID) bool {
	member := m.Set.On(host)
	return member.Host != "" && isInherited(member) && host != m.Next
}

// dropAllReplicas has the leader outdate all of the guest's required replicas, and then drops every replica from the relay. The
// guest continues without protection.
func (j *Job) dropAllReplicas(ctx context.Context) error {
	if err := j.leaveQuorums(ctx); err != nil {
		return err
	}
	g, err := j.ensureRelayRecord(ctx)
	if err != nil {
		return err
	}
	requiredUpTo := 0
	for _, r := range g.Replicas {
		if r.Required {
			requiredUpTo = r.Generation
		}
	}
	if requiredUpTo > 0 {
		err = j.OutdateUpTo(ctx, requiredUpTo)
	} else {
		err = j.Apply(ctx, ft.GoStandalone{})
	}
	for _, r := range g.Replicas {
		if err == nil {
			err = j.Drop(ctx, r.Generation)
		}
	}
	return err
}
