package mirror

import (
	"context"
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/protect"
	"ftagent/internal/qmp"
)

// The QMP commands of a guest that moves to its replica, on the host that it leaves: see switchover.go.

// Send starts to send a guest's memory to the process of its replica.
func (p *Primary) Send(ctx context.Context, l protect.Link, bandwidth int64) error {
	creds := ""
	if l.TLS {
		creds = l.ID("tls")
	}
	if err := p.QEMU.MigrateSetCapabilities(ctx, qmp.Capability{Name: qmp.CapabilityAutoConverge, On: true}); err != nil {
		return err
	}
	return p.SendMemory(ctx, l, bandwidth, qmp.Parameters{DowntimeLimit: new(downtimeLimit), TLSCreds: &creds, TLSHostname: new("")})
}

// StopSending cancels Send, and clears the TLS credentials that it set.
func (p *Primary) StopSending(ctx context.Context) error {
	if err := p.StopMemory(ctx); err != nil {
		return err
	}
	return qmp.IgnoreRefusal(p.QEMU.MigrateSetParameters(ctx, qmp.Parameters{TLSCreds: new("")}))
}

// writesFailed reports whether the guest has seen a failed write. Its disks and their replicas may then differ.
func (p *Primary) writesFailed(ctx context.Context, disks []ft.DiskSpec) (bool, error) {
	all, err := p.QEMU.QueryBlockstats(ctx)
	for _, b := range all {
		if b.Stats.FailedWrites > 0 && slices.ContainsFunc(disks, func(d ft.DiskSpec) bool { return d.Device == protect.DeviceOf(b.QDev) }) {
			return true, err
		}
	}
	return false, err
}

// DetachDisks detaches the disks from a guest that has left, so that another QEMU can write to them. It returns the nodes of their
// images and of the firmware's variables. The guest waits meanwhile, so what does not prevent that stays: see leftBehind.
func (p *Primary) DetachDisks(ctx context.Context, disks []ft.DiskSpec) (images []string, variables string, err error) {
	all, err := p.QEMU.DisksOf(ctx, disks)
	if err != nil {
		return nil, "", err
	}
	g, err := p.QEMU.Graph(ctx)
	if err != nil {
		return nil, "", err
	}
	for n, d := range all {
		if d.Node != protect.QuorumOf(n) { // done by an agent that was then stopped
			images = append(images, protect.ImageBehind(d.Node))
			continue
		}
		image := g.Image(n)
		images = append(images, image)
		if err = p.QEMU.SweepIn(ctx, g, protect.PlaceholderOf(image)); err == nil {
			err = p.QEMU.AddPlaceholder(ctx, image, d.Bytes)
		}
		if err == nil {
			err = p.QEMU.Put(ctx, d, protect.PlaceholderOf(image))
		}
		if err == nil {
			err = p.QEMU.Sweep(ctx, protect.QuorumOf(n))
		}
		if err != nil {
			return nil, "", err
		}
	}
	return images, variablesNode(g), nil
}

// leftBehind returns the nodes that DetachDisks does not need to delete.
func leftBehind(disks []ft.DiskSpec, l protect.Link) (nodes []string) {
	for n := range disks {
		nodes = append(nodes, protect.ReplicasOf(n), l.Node(n))
	}
	return nodes
}

// ReattachDisks undoes DetachDisks.
func (p *Primary) ReattachDisks(ctx context.Context, disks []ft.DiskSpec) error {
	if err := qmp.IgnoreRefusal(p.QEMU.NBDServerStop(ctx)); err != nil {
		return err
	}
	all, err := p.QEMU.DisksOf(ctx, disks)
	if err != nil {
		return err
	}
	for n, d := range all {
		if image := protect.ImageBehind(d.Node); image != d.Node {
			if err := p.QEMU.Sweep(ctx, protect.QuorumOf(n), protect.ReplicasOf(n)); err != nil { // left if DetachDisks was interrupted
				return err
			}
			if err := p.QEMU.Put(ctx, d, image); err != nil {
				return err
			}
			if err := p.QEMU.Sweep(ctx, d.Node); err != nil {
				return err
			}
		}
	}
	return p.InsertQuorums(ctx, disks)
}

// AttachInSync adds replicas that are already identical to the guest's disks to the quorums. The guest must be paused.
func (p *Primary) AttachInSync(ctx context.Context, l protect.Link) error {
	if err := p.LoadCredentials(ctx, l); err != nil {
		return err
	}
	err := p.QEMU.InMain(ctx, func() error {
		g, err := p.QEMU.Graph(ctx)
		if err != nil {
			return err
		}
		return p.attach(ctx, l, g)
	})
	if err != nil {
		return err
	}
	return p.trackChanges(ctx, l)
}

// attach is AttachInSync after LoadCredentials, for quorums in the main thread.
func (p *Primary) attach(ctx context.Context, l protect.Link, g protect.Graph) error {
	for n := range l.Disks {
		if g.HasChild(g.Replicas(n), l.Node(n)) {
			continue
		}
		if err := p.QEMU.SweepIn(ctx, g, l.Node(n)); err != nil {
			return err
		}
		if err := p.Connect(ctx, l, l.Node(n), protect.ExportOf(n)); err != nil {
			return err
		}
		if err := p.QEMU.BlockdevAddChild(ctx, g.Replicas(n), l.Node(n)); err != nil {
			return err
		}
	}
	return nil
}

// stopOurServer stops the NBD server that a switchover has started. QEMU has only one, and that of a pull backup is left alone.
func (p *Primary) stopOurServer(ctx context.Context) error {
	id, err := p.ForeignJob(ctx)
	if err == nil && id != "" {
		var exports []qmp.Export
		if exports, err = p.QEMU.QueryBlockExports(ctx); len(exports) > 0 {
			return nil
		}
	}
	if err != nil {
		return fmt.Errorf("look for a backup: %w", err)
	}
	return qmp.IgnoreRefusal(p.QEMU.NBDServerStop(ctx))
}
