package colo

import (
	"context"
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/machine/qmp"
)

// This file moves a guest's disks onto quorum nodes. A QEMU quorum sends each write to all of its children, which is how a COLO
// primary writes to both its own image and its secondary. A quorum is first built with a placeholder (a null node) in place of
// the image, and the image is filled in after the device has been attached to the quorum.
//
// The code that moves the disks off again is in package protect, because package migrations/quorums needs it too.

// insertQuorum creates the quorum of a disk, and attaches the device to it. The quorum still has a placeholder instead of the
// image (see protect.QEMU.Fill).
func insertQuorum(ctx context.Context, q protect.QEMU, d protect.Device, disk int) error {
	if err := addQuorum(ctx, q, d, disk); err != nil {
		return err
	}
	return q.Attach(ctx, d, protect.QuorumOf(disk))
}

// addQuorum creates the quorum for a device, without attaching the device to it. The quorum's children are the placeholder for
// the guest's own image, and the inner quorum of the replicas. Both must accept each write. So if a write to the guest's own
// disk fails, the guest gets an error, as it would without a replica, and never reads old data.
//
// The inner quorum needs only one of its children to accept a write. Its first child is a sink that accepts every write and
// fails every read, so that a lost replica causes no error in the guest.
func addQuorum(ctx context.Context, q protect.QEMU, d protect.Device, disk int) error {
	quorum := protect.QuorumOf(disk)
	replicas := protect.ReplicasOf(disk)
	placeholder := protect.PlaceholderOf(d.Node)
	if err := q.DeleteNodes(ctx, quorum, replicas, placeholder); err != nil {
		return err
	}
	if err := q.AddPlaceholder(ctx, d.Node, d.Bytes); err != nil {
		return err
	}
	err := q.BlockdevAdd(ctx, qmp.Quorum{Name: replicas, Threshold: 1, Children: []qmp.Child{qmp.Sink{Bytes: d.Bytes}}})
	if err != nil {
		return err
	}
	return q.BlockdevAdd(ctx, qmp.Quorum{Name: quorum, Threshold: 2, Children: []qmp.Child{qmp.Named(placeholder), qmp.Named(replicas)}})
}

// HasQuorums reports whether every disk of a guest is on its own quorum, with no placeholder left.
func (p *Primary) HasQuorums(ctx context.Context, disks []ft.DiskSpec) (bool, error) {
	all, err := p.QEMU.DisksOf(ctx, disks)
	if err != nil {
		return false, err
	}
	g, err := p.QEMU.Graph(ctx)
	for i, d := range all {
		if d.Node != protect.QuorumOf(i) || g.PlaceholderIn(d.Node) != "" {
			return false, err
		}
	}
	return err == nil, err
}

// PrepareQuorums creates the quorums that InsertQuorums needs. It works while the guest is running, and so shortens the guest's
// pause.
func (p *Primary) PrepareQuorums(ctx context.Context, disks []ft.DiskSpec) error {
	all, err := p.QEMU.DisksOf(ctx, disks)
	for i, d := range all {
		if err == nil && d.Node != protect.QuorumOf(i) {
			err = addQuorum(ctx, p.QEMU, d, i)
		}
	}
	return err
}

// InsertQuorums puts each disk of a guest on its own quorum, and creates any quorum that PrepareQuorums has not. The guest must
// be paused.
func (p *Primary) InsertQuorums(ctx context.Context, disks []ft.DiskSpec) error {
	all, err := p.QEMU.DisksOf(ctx, disks)
	if err != nil {
		return err
	}
	g, err := p.QEMU.Graph(ctx)
	if err != nil {
		return err
	}
	graphChanged := false
	for i, d := range all {
		if d.Node == protect.QuorumOf(i) {
			continue
		}
		if g.PlaceholderIn(protect.QuorumOf(i)) != protect.PlaceholderOf(d.Node) {
			graphChanged = true
			err = addQuorum(ctx, p.QEMU, d, i)
		}
		if err == nil {
			err = p.QEMU.Attach(ctx, d, protect.QuorumOf(i))
		}
		if err != nil {
			return fmt.Errorf("disk %s: %w", disks[i].Target, err)
		}
	}
	if graphChanged {
		if g, err = p.QEMU.Graph(ctx); err != nil {
			return err
		}
	}
	fill := func() error {
		for i := range all {
			if err := p.QEMU.FillAs(ctx, g, i); err != nil {
				return fmt.Errorf("disk %s: %w", disks[i].Target, err)
			}
		}
		return nil
	}
	// If a disk is pinned to an I/O thread, the images must be filled in while the disks are in QEMU's main thread.
	if !slices.ContainsFunc(all, protect.Device.Pinned) {
		return fill()
	}
	return p.QEMU.InMain(ctx, fill)
}
