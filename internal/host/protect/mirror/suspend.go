package mirror

import (
	"context"
	"slices"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/host/worker"
	"ftagent/internal/relay"
)

// While a disk is connected to the relay, the process that forwards its writes to the replicas, QEMU refuses some libvirt
// operations on it: blockcommit, blockcopy and blockresize. So an operator can suspend the mirroring. The replicas become
// outdated (unfit for a failover), the block graph is restored to what libvirt expects, and QEMU records changes on libvirt's
// own nodes. Afterwards the replicas get only what has changed.

// Suspend suspends the mirroring of a guest on this host, or extends a suspension. If the given suspension is already over, it
// ends the current one, and the leader then creates a new replica. A refusal means that nothing has changed.
func (d *Driver) Suspend(ctx context.Context, lease protect.Lease, ref wire.SecondaryRef, suspension ft.Suspension) error {
	err := d.Workers.Do(ctx, ref.UUID, worker.Command, func(ctx context.Context) error { return d.suspend(ctx, lease, ref, suspension) })
	return protect.RefuseIfBusy(ref.Pair, err)
}

func (d *Driver) suspend(ctx context.Context, lease protect.Lease, ref wire.SecondaryRef, suspension ft.Suspension) error {
	if g, err := d.Hypervisor.Guest(ctx, ref.UUID); err == nil && !g.State.Active() {
		return d.suspendOff(ctx, g, suspension)
	}
	job, err := d.Open(ctx, lease, ref)
	if err != nil {
		return err
	}
	defer func() { job.Session.Close() }()
	if job.Stored == nil { // Continuing would write metadata for a guest that has never had a replica.
		return protect.Refuse(ft.RefusedMechanism, "%s has no mirroring metadata on %s; see ftctl status", ref.Pair, d.Host)
	}
	m := job.Metadata.Replication
	if job.Metadata.Mechanism != ft.MechanismMirror || job.Metadata.Role != ft.RolePrimary {
		return protect.Refuse(ft.RefusedMechanism, "%s is not a mirrored guest on %s", ref.Pair, d.Host)
	}
	if err := job.checkOwnDisks(); err != nil {
		return err
	}
	if err := job.closeGap(ctx); err != nil {
		return err
	}
	mirrored, err := job.isMirrored(ctx)
	switch {
	case err != nil:
		return err
	case m.Suspended == nil && suspension.Over(clock.Now(ctx)):
		return nil
	case suspension.Over(clock.Now(ctx)) || !mirrored:
		return job.Apply(ctx, ft.SetSuspension{Suspension: suspension})
	}
	return job.suspend(ctx, suspension)
}

// isMirrored reports whether a suspension has to drop replicas of the guest, or remove the relay from under its disks.
//
// A guest whose disks are all on shared storage has no relay under them, but must also drop its replicas, which would look for
// the disks at their old paths. That includes a replica from a failed order, which only the relay knows.
func (j *Job) isMirrored(ctx context.Context) (bool, error) {
	_, withoutRelay, err := j.disksWithoutRelay(ctx)
	switch {
	case err != nil:
		return false, err
	case !withoutRelay, len(j.Definition.Guest().Disks) > 0:
		return !withoutRelay, nil
	case j.Metadata.Replication.State != ft.ProtectionUnprotected:
		return true, nil
	}
	g, err := relayRecord(ctx, j.driver.Relay, j.Order.GuestUUID())
	return len(g.Replicas) > 0, err
}

// suspendOff extends or ends the suspension of a guest that is shut off. It never begins one, because such a guest has no relay
// under its disks. If the operator's work modifies the images, checkOffline outdates the replica.
func (d *Driver) suspendOff(ctx context.Context, g ft.Guest, suspension ft.Suspension) error {
	if g.Pair == nil || g.Pair.Replication == nil {
		return nil
	}
	existing := g.Pair.Replication.Suspended
	if existing == nil || existing.Over(clock.Now(ctx)) {
		return nil
	}
	suspension.Why = existing.Why
	_, err := d.Store().Update(ctx, g.UUID, *g.Pair, ft.SetSuspension{Suspension: suspension})
	return err
}

// suspend records the suspension, outdates and drops the replicas, moves the bitmaps of changes to libvirt's nodes, and removes
// the relay.
func (j *Job) suspend(ctx context.Context, suspension ft.Suspension) error {
	if err := j.primary.CheckNoJob(ctx); err != nil {
		return err
	}
	g, err := j.ensureRelayRecord(ctx)
	if err != nil {
		return err
	}
	generation := j.Metadata.Replication.Generation
	if slices.ContainsFunc(g.Replicas, func(r relay.Replica) bool { return r.Generation > generation }) {
		return protect.Refuse(ft.RefusedBusy, "the replica of %s is being moved; try again when that has finished", j.Called())
	}
	// Record the suspension first. If the agent is stopped after that, the probe drops the replica.
	if err := j.Apply(ctx, ft.SetSuspension{Suspension: suspension}); err != nil {
		return err
	}
	if err := j.dropAllReplicas(ctx); err != nil {
		return err
	}
	for _, generation := range j.trackedGenerations() {
		if err := datapath.MarkEnds(ctx, j.primary.QEMU, j.Definition.Guest().Disks, generation); err != nil {
			return err
		}
		if err := datapath.TrackBelow(ctx, j.primary.QEMU, j.Definition.Guest().Disks, generation); err != nil {
			return err
		}
	}
	return j.disconnect(ctx)
}
