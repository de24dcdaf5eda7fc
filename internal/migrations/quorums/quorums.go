// Package quorums migrates the QEMU process of a guest that version 0.2 has mirrored, and that has run ever since. Such a guest
// writes directly to its replica, through quorum nodes that acknowledge a write even if it has failed on the replica.
package quorums

import (
	"context"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
)

// Steps are the steps of the migration that the mirror driver performs.
type Steps struct {
	// Outdate has the ledger outdate the guest's replicas up to a generation, and records that the guest has no replica.
	Outdate func(generation int) error
	// WriteBack flushes the images while the guest runs, which shortens the pause that follows.
	WriteBack func()
}

// Leave gives a guest that does not use the relay the block graph of an ordinary guest, in one short pause. It does nothing for
// any other guest, and continues from wherever an earlier call was interrupted.
//
// The replica is outdated in the ledger before it is disconnected, because its host may run an agent that would still promote it.
// The bitmaps of changes are discarded, because the replica may be missing earlier writes too. The next resync therefore
// compares the images.
func Leave(ctx context.Context, j *protect.Job, steps Steps) error {
	if j.Metadata.Replication.ReplicaRequired {
		return nil
	}
	p := primary{protect.NewPrimary(j.Session)}
	generations, err := p.replicas(ctx)
	if err != nil {
		return err
	}
	if len(generations) > 0 {
		if err := steps.Outdate(slices.Max(generations)); err != nil {
			return err
		}
		if err := p.disconnect(ctx, protect.LinkOf(j.Order.GuestUUID(), *j.Metadata.Replication), generations); err != nil {
			return err
		}
	}
	if j.Metadata.Replication.Generation > 0 {
		if err := datapath.Forget(ctx, p.QEMU); err != nil {
			return err
		}
	}
	return p.removeQuorums(ctx, j, steps)
}

// removeQuorums attaches the guest's devices to libvirt's nodes again. The quorums must have no replica.
func (p primary) removeQuorums(ctx context.Context, j *protect.Job, steps Steps) error {
	disks, err := datapath.Observe(ctx, p.QEMU, j.Definition.Guest().Disks)
	if err != nil || !slices.ContainsFunc(disks, func(d datapath.Disk) bool { return d.State == datapath.Quorum }) {
		return err
	}
	steps.WriteBack()
	if err := p.QEMU.YieldAboveQuorums(ctx); err != nil {
		return err
	}
	return j.Rearrange(ctx, func(ctx context.Context, p *protect.Primary, disks []ft.DiskSpec) error {
		return p.RemoveQuorums(ctx, disks)
	}, nil)
}
