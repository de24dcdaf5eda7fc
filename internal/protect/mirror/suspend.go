package mirror

import (
	"context"
	"fmt"
	"slices"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
	"ftagent/internal/protect"
	"ftagent/internal/qmp"
	"ftagent/internal/wire"
)

// While a disk is on a quorum, QEMU refuses some of libvirt's work on it: blockcommit, blockcopy and blockresize. So an
// operator can suspend the mirroring. The replica becomes outdated, the disks return to where libvirt expects them, and
// QEMU records changes on libvirt's own nodes. Afterwards the replica gets what has changed.
//
// libvirt may replace the node of a disk meanwhile:
//
//   - A blockcommit ends on a node of the old chain. Whatever the guest has written since is written to that node, by the
//     guest or by the commit. So each node of the chain has a bitmap, and that of the last top node has every change.
//   - After a blockcopy the disk is on a new node without a bitmap, and is copied in full.
//   - A resized disk is copied in full, too: the replica needs another size. The name of a bitmap has the size.

// Suspend suspends the mirroring of a guest of this host, extends that, or ends it if the suspension is over. The leader
// then makes a new replica. A refusal means that nothing has changed.
func (e *Driver) Suspend(ctx context.Context, lease protect.Lease, r wire.SecondaryRef, s ft.Suspension) error {
	if !e.TryLock(r.UUID) {
		return protect.Refuse(ft.RefusedBusy, "the replica of %s is being made or moved: try again when that has ended", r.Pair)
	}
	defer e.Unlock(r.UUID)
	defer e.Hold(r.UUID)()
	t, err := e.open(ctx, lease, r)
	if err != nil {
		return err
	}
	defer func() { t.Session.Close() }()
	m := t.Metadata.Replication
	if t.Metadata.Mechanism != ft.MechanismMirror || t.Metadata.Role != ft.RolePrimary {
		return protect.Refuse(ft.RefusedMechanism, "%s is not a mirrored guest on %s", r.Pair, e.Host)
	}
	disks := t.Definition.Guest().Disks
	mirrored, err := t.p.onQuorum(ctx, disks)
	if len(disks) == 0 { // all are on shared storage, where the replica would look for them at their old places
		mirrored = !t.Metadata.State().Standalone()
	}
	switch {
	case err != nil:
		return err
	case m.Suspended == nil && s.Over(clock.Now(ctx)):
		return nil
	case s.Over(clock.Now(ctx)) || !mirrored:
		return t.Apply(ctx, ft.SetSuspension{Suspension: s})
	}
	return t.suspend(ctx, s)
}

func (t *job) suspend(ctx context.Context, s ft.Suspension) error {
	if err := t.p.CheckNoJob(ctx); err != nil {
		return err
	}
	current, others, err := t.replicas(ctx)
	if err != nil {
		return err
	}
	generation, replicas := t.Metadata.Replication.Generation, append(current, others...)
	if slices.ContainsFunc(replicas, func(g int) bool { return g > generation }) {
		return protect.Refuse(ft.RefusedBusy, "the replica of %s is being moved: try again when that has ended", t.Metadata.Name)
	}
	// If this ends half-way, the watch leaves the replica (health.trouble).
	if err := t.Apply(ctx, ft.SetSuspension{Suspension: s}); err != nil {
		return err
	}
	if err := t.leaveReplicas(ctx, replicas); err != nil {
		return err
	}
	if err := t.Apply(ctx, ft.AbortSync{}); err != nil {
		return err
	}
	return t.rearrange(ctx, false)
}

// onQuorum reports whether a disk of the guest uses a quorum.
func (p *Primary) onQuorum(ctx context.Context, disks []ft.DiskSpec) (bool, error) {
	all, err := p.QEMU.DisksOf(ctx, disks)
	for _, d := range all {
		if _, is := protect.DiskOf(d.Node); is {
			return true, err
		}
	}
	return false, err
}

// changesBelow is the bitmap on a node of libvirt's, for a disk of this size.
func changesBelow(l protect.Link, node string, bytes uint64) qmp.Bitmap {
	return qmp.Bitmap{Node: node, Name: fmt.Sprintf("%s.%s.%d", l.ID(bitmaps), node, bytes)}
}

// TrackBelow makes QEMU record the changes since the replica of a link was attached on libvirt's nodes, too. The guest must be
// paused.
func (p *Primary) TrackBelow(ctx context.Context, disks []ft.DiskSpec, l protect.Link) error {
	all, err := p.QEMU.DisksOf(ctx, disks)
	if err != nil {
		return err
	}
	g, err := p.QEMU.Graph(ctx)
	if err != nil {
		return err
	}
	for n, d := range all {
		for _, node := range g.Chain(g.Image(n)) {
			if err := p.inherit(ctx, changesBelow(l, node, d.Bytes), changesOf(l, n)); err != nil {
				return err
			}
		}
	}
	return nil
}

// TrackAbove gives the quorums what TrackBelow has had recorded. A disk about which not everything is known gets nothing.
func (p *Primary) TrackAbove(ctx context.Context, disks []ft.DiskSpec, l protect.Link) error {
	all, err := p.QEMU.DisksOf(ctx, disks)
	if err != nil {
		return err
	}
	g, err := p.QEMU.Graph(ctx)
	if err != nil {
		return err
	}
	for n, d := range all {
		if err := p.inherit(ctx, changesOf(l, n), changesBelow(l, g.Image(n), d.Bytes)); err != nil {
			return err
		}
	}
	return nil
}

// inherit adds a bitmap that begins with the changes in another one. If QEMU refuses, such as because that does not exist, nothing is
// recorded, and the disk is copied in full.
func (p *Primary) inherit(ctx context.Context, b, from qmp.Bitmap) error {
	return qmp.IgnoreRefusal(p.QEMU.Transaction(ctx, b.Add(), b.Merge(from)))
}
