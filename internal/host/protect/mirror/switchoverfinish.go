package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/relay"
)

// After a switchover (a live move of a guest to its replica's host), the guest's old QEMU process stays on the source host and
// exports the new replica. This file turns it into a proper replica, and detaches it from the relay that forwarded its writes.
// The leader sends no more requests once the guest runs on the target, so the agent may have been stopped before it finished.
// Each operation that needs the replica therefore completes the missing steps first.

// FinishSwitchover completes a switchover on the host that the guest has left. It is safe to repeat. The guest must already
// have continued on the target.
func (r *Replicas) FinishSwitchover(ctx context.Context, uuid string) error {
	defer r.Workers.Hurry(uuid, readinessRoutine)
	return r.Locked(ctx, uuid, func(ctx context.Context) error {
		g, err := r.Hypervisor.Guest(ctx, uuid)
		if err != nil {
			return err
		}
		if !hasReplicationMetadata(g) { // Someone has just redefined the domain. It is no replica any more, but must not disturb the guest.
			return r.disconnectOldProcess(ctx, g)
		}
		if err := r.finishSwitchover(ctx, g); err != nil || !g.State.Active() || g.Pair.Replication.LocalDiskFailure != "" {
			return err
		}
		r.recordIfHeavy(ctx, g)
		_, _ = r.recordAge(ctx, g) // The readiness check tries again.
		// This is not part of finishSwitchover, which also runs when the guest's host may be dead. QEMU would then wait for the
		// rest of that host's last request.
		if err := r.setCache(ctx, uuid, datapath.BypassCache); err != nil {
			r.Log.Warn().Err(err).Str("guest", g.Name).Msg("the guest's old process still has the guest's cache mode")
		}
		return nil
	})
}

// finishSwitchover redefines the instance that a guest has left as a replica, and disconnects it from the network, the relay
// and shared disks. It changes nothing on a replica that was created in another way. The caller has exclusive access to the
// instance.
func (r *Replicas) finishSwitchover(ctx context.Context, g ft.Guest) error {
	if err := r.redefineAsReplica(ctx, g); err != nil {
		return err
	}
	if g.Pair.Replication.LocalDiskFailure != "" { // The guest left because its disk here has failed.
		return r.endDiskless(ctx, g)
	}
	return r.disconnectOldProcess(ctx, g)
}

// hasReplicationMetadata reports whether a domain still has the metadata of a mirrored guest or a replica.
func hasReplicationMetadata(g ft.Guest) bool { return g.Pair != nil && g.Pair.Replication != nil }

// disconnectOldProcess disconnects the process that a guest has left from the network, the relay and shared disks. It changes
// nothing in any other process.
func (r *Replicas) disconnectOldProcess(ctx context.Context, g ft.Guest) error {
	if err := r.unplug(ctx, g); err != nil {
		r.Log.Warn().Err(err).Str("guest", g.Name).Msg("the guest's old process still has its network interfaces")
	}
	if err := r.leaveRelay(ctx, g); err != nil {
		r.Log.Warn().Err(err).Str("guest", g.Name).Msg("the guest's old process still uses the relay")
	}
	return r.closeSharedDisks(ctx, g)
}

// leaveRelay detaches the process that a guest has left from this host's relay.
func (r *Replicas) leaveRelay(ctx context.Context, g ft.Guest) error {
	if !g.State.Active() {
		return nil
	}
	return r.WithMonitor(ctx, g.UUID, func(m protect.Monitor) error {
		q := protect.On(m)
		if guestLeft, err := disksDetached(ctx, q); err != nil || !guestLeft {
			return err
		}
		if attached, err := r.dropAll(ctx, g.UUID); err != nil || !attached {
			return err
		}
		def, err := r.RunningDefinition(ctx, g.UUID)
		if err != nil {
			return err
		}
		disks, err := datapath.WithVariables(ctx, q, def.Guest().Disks)
		if err == nil {
			err = datapath.Abandon(ctx, q, disks)
		}
		if err != nil {
			return err
		}
		return r.Relay.Detach(ctx, g.UUID)
	})
}

// relayCallsTimeout is how long a running relay may take to answer a few calls.
const relayCallsTimeout = 2 * time.Second

// dropAll drops all replicas of a process from the relay, and reports whether the relay knows the process. They need not be
// outdated, because the guest will never write in that process again. dropAll does not wait for a relay that is down, because a
// failover may be waiting.
func (r *Replicas) dropAll(ctx context.Context, uuid string) (attached bool, err error) {
	ctx, cancel := clock.WithTimeout(ctx, relayCallsTimeout)
	defer cancel()
	all, err := r.Relay.Guests(ctx)
	i := slices.IndexFunc(all, func(g relay.Guest) bool { return g.UUID == uuid })
	if i < 0 {
		return false, err
	}
	for _, replica := range all[i].Replicas {
		err = errors.Join(err, r.Relay.Drop(ctx, uuid, replica.Generation))
	}
	return true, err
}

// unplug disconnects the process that a guest has left from the network, because its interfaces still have the guest's
// addresses.
func (r *Replicas) unplug(ctx context.Context, g ft.Guest) error {
	if !g.State.Active() {
		return nil
	}
	s, err := r.Hypervisor.OpenSession(ctx, g.UUID)
	if err != nil {
		return err
	}
	defer s.Close()
	if st, err := protect.QueryState(ctx, s); err != nil || st.Run != qmp.RunPostMigrate {
		return err
	}
	return s.Unplug(ctx)
}

// redefineAsReplica replaces the persistent definition of a guest that has moved away with that of a replica. If someone then
// starts the domain on this host, its process only waits, instead of running a second copy of the guest.
func (r *Replicas) redefineAsReplica(ctx context.Context, g ft.Guest) error {
	hv := r.Hypervisor
	m := g.Pair.Replication
	if done, err := hv.DefinedAsSecondary(ctx, g.UUID); done || err != nil {
		return err
	}
	doc, err := hv.PortableXML(ctx, g.UUID)
	if err != nil {
		return err
	}
	def, err := hv.ReadSpec(doc)
	if err != nil {
		return err
	}
	// If the process has an embedded original definition, it was started as a replica, and someone has since undefined or
	// replaced it.
	original, err := def.OriginalDefinition(*g.Pair)
	if err != nil || original.Transient {
		if original, err = hv.OriginalDefinition(ctx, g.UUID); err != nil {
			return err
		}
	}
	if original.Definition, err = hv.WithLiveDisks(original.Definition, doc); err != nil {
		return err
	}
	original.Autostart = original.Autostart || m.Autostart
	if doc, err = def.Secondary(*g.Pair, &original, r.Bridge, r.Address, m.Ports); err != nil {
		return err
	}
	if err := r.checkNotStartedSince(ctx, g); err != nil {
		return err
	}
	if err := hv.Retitle(ctx, g.UUID, doc); err != nil {
		return err
	}
	return hv.Define(ctx, doc)
}

// checkNotStartedSince returns an error if an instance that g describes as shut off has a process now. Someone has then started
// the guest from a definition of their own. If that became a replica's definition, the guest's next process would wait for ever.
func (r *Replicas) checkNotStartedSince(ctx context.Context, g ft.Guest) error {
	if g.State.Active() {
		return nil
	}
	current, err := r.Hypervisor.Guest(ctx, g.UUID)
	if err == nil && current.State.Active() {
		return &ft.Fault{Code: ft.FaultUnavailable, Text: fmt.Sprintf("%s was started on %s in the meantime", g.Name, r.Host), Hint: "try again"}
	}
	return err
}

// closeSharedDisks closes the disks on shared storage in the process that a guest has left.
func (r *Replicas) closeSharedDisks(ctx context.Context, g ft.Guest) error {
	isKnownToHaveNone := hasReplicationMetadata(g) && len(g.Pair.Replication.Shared) == 0
	if !g.State.Active() || isKnownToHaveNone {
		return nil
	}
	return r.WithMonitor(ctx, g.UUID, func(m protect.Monitor) error {
		if st, err := protect.QueryState(ctx, m); err != nil || st.Run != qmp.RunPostMigrate {
			return err // Any other process has shared disks only because a guest is about to arrive.
		}
		def, err := r.RunningDefinition(ctx, g.UUID)
		if err != nil {
			return err
		}
		if err := NewPrimary(m).detachShared(ctx, def.Guest().Shared); err != nil {
			return err
		}
		return r.Hypervisor.Disown(ctx, g.UUID)
	})
}

// When a QEMU process exits, libvirt changes the owner of its files on shared storage to root. On NFS, the guest's next write
// on the other host would then fail. libvirt skips this only after a migration that it has performed itself. So the target's
// process opens these files with relabel='no', and the old process gets empty overlays (Disown), because libvirt leaves the
// images below an overlay alone.

// prepareEnd must be called before a replica's process is terminated. It fails if terminating the process would make libvirt
// take files on shared storage away from the guest that has left this process.
func (r *Replicas) prepareEnd(ctx context.Context, g ft.Guest) error {
	err := r.closeSharedDisks(ctx, g)
	if err == nil || r.Hypervisor.Disown(ctx, g.UUID) == nil { // Disown alone is enough. The process may hang, or have no shared files at all.
		return nil
	}
	return fmt.Errorf("the old process of %s on %s was not terminated, because libvirt would revoke the guest's access to its files on shared storage: %w", g.Name, r.Host, err)
}

// detachShared replaces the disks on shared storage with placeholders, in a process whose guest has continued on another host.
// Otherwise, if someone resumed this process, two guests would write to those disks.
func (p *Primary) detachShared(ctx context.Context, disks []ft.SharedDisk) error {
	g, err := p.QEMU.Graph(ctx)
	if err != nil {
		return err
	}
	found, err := p.QEMU.Devices(ctx)
	for _, disk := range disks {
		device, ok := found[disk.Device]
		image := protect.ImageBehind(device.Node)
		if err != nil || !ok || image != device.Node { // Skip a disk that an interrupted agent has already replaced.
			continue
		}
		if err = p.QEMU.DeleteNodes(ctx, protect.PlaceholderOf(image)); err == nil {
			err = p.QEMU.AddPlaceholder(ctx, image, device.Bytes)
		}
		if err == nil {
			err = p.QEMU.Attach(ctx, device, protect.PlaceholderOf(image))
		}
		if err == nil {
			err = p.QEMU.DeleteNodes(ctx, g.Tree(image)...)
		}
	}
	return err
}
