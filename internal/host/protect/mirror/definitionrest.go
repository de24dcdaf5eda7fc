package mirror

import (
	"context"
	"crypto/sha256"
	"fmt"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/worker"
)

// A full update of a replica sends QEMU several queries, whose answers change only together with an event. So while a
// guest has had no event, the agent skips the update and checks only what can change silently: the guest's definitions (virsh
// attach-disk --config), its media, and requests from the hosts of its replicas.

// updateBasis is the state of a guest when the last successful update of its replicas began.
type updateBasis struct {
	revision worker.Revision   // revision changes with each event of the guest.
	digest   [sha256.Size]byte // digest covers the definitions and the media. It is zero if they were not read.
}

// updateIfChanged calls Update, unless nothing has changed since the last successful update.
func (d *Driver) updateIfChanged(ctx context.Context, g ft.Guest) error {
	last := &memoryOf(d.Workers, g.UUID).updateBasis
	previous := last.Get()
	current := updateBasis{revision: d.Workers.Revision(clock.Now(ctx), g.UUID)}
	if current.revision.Unchanged(previous.revision) && len(unsyncedDisks(g)) == 0 && !d.hasUnconfirmedDisk(g.UUID) {
		queryCtx, cancel := clock.WithTimeout(ctx, protect.VouchWithin)
		defer cancel()
		var err error
		current.digest, err = d.definitionDigest(queryCtx, g.UUID)
		sameDefinition := err == nil && current.digest == previous.digest
		if sameDefinition && current.revision.CoveredBy(previous.revision) && d.replicasNeedNothing(queryCtx, g) {
			return nil
		}
	}
	last.Forget()
	err := d.Update(ctx, d.Lease(g.UUID), g.UUID)
	if err == nil {
		last.Set(current)
	}
	return err
}

// definitionDigest returns a digest of a guest's persistent definition, its live definition and the content of its media.
func (d *Driver) definitionDigest(ctx context.Context, uuid string) (digest [sha256.Size]byte, err error) {
	if err := protect.CheckMonitor(ctx, d.Hypervisor, uuid); err != nil { // libvirt may not return the definitions while the monitor is busy.
		return digest, err
	}
	original, err := d.Hypervisor.OriginalDefinition(ctx, uuid)
	if err != nil {
		return digest, err
	}
	running, err := d.Hypervisor.RunningXML(ctx, uuid)
	if err != nil {
		return digest, err
	}
	media, err := mediaSums(ctx, d.Hypervisor, running)
	if err != nil {
		return digest, err
	}
	return sha256.Sum256(fmt.Append(nil, original, running, media)), nil
}

// replicasNeedNothing reports whether every replica's host answers and needs neither the guest's definition nor a reopen.
// Job.checkReplicaNeeds would then have nothing to do.
func (d *Driver) replicasNeedNothing(ctx context.Context, g ft.Guest) bool {
	for _, replica := range g.Pair.Replication.Replicas().Current() {
		r, err := d.Peers.Guest(ctx, replica.Host, g.UUID)
		if err != nil || needsDefinition(r) || r.Reopen {
			return false
		}
	}
	return true
}
