package mirror

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
	"ftagent/internal/protect"
	"ftagent/internal/qmp"
	"ftagent/internal/wire"
)

// A disk that is attached to a mirrored guest is resynced under the same generation, while the others stay protected. The metadata have
// the order of the disks, and how many of them are in sync. A disk that is detached leaves a gap in the numbers of the quorums, until
// an order numbers them anew.

// syncNewDisks takes the next step in the resync of the new disks. QEMU's jobs say which one that is.
func (t *job) syncNewDisks(ctx context.Context, l protect.Link) error {
	switch _, ready, err := t.p.ResyncProgress(ctx, l); {
	case protect.OutcomeUnknown(err):
		return err
	case err != nil:
		return t.resyncNewDisks(ctx, l)
	case ready:
		return t.attachNewDisks(ctx, l)
	}
	return nil
}

// newDisks describes the replicas of the disks that were attached after the guest's replica was made.
func (t *job) newDisks() protect.Link {
	m := t.Metadata.Replication
	l := t.link(m.Generation, wire.Endpoint{Address: m.Peer.Address, Ports: m.Ports})
	if l.First = l.Disks; t.Metadata.Mechanism == ft.MechanismMirror && m.Generation > 0 {
		l.First = min(m.Copied(), l.Disks)
	}
	return l
}

// unsyncedDisks returns the disks of a guest that are not copied.
func unsyncedDisks(g ft.Guest) []string {
	if g.Pair.Mechanism != ft.MechanismMirror || g.Pair.Role != ft.RolePrimary {
		return nil
	}
	return g.Pair.Replication.NotCopied(g.Disks)
}

func notInSync(disks []string) string {
	if len(disks) == 1 {
		return "its disk " + disks[0] + " is not in sync yet"
	}
	return "its disks " + strings.Join(disks, ", ") + " are not in sync yet"
}

// resyncNewDisks begins to copy the new disks.
func (t *job) resyncNewDisks(ctx context.Context, l protect.Link) error {
	if err := t.p.detachNewDisks(ctx, l); err != nil { // by an earlier agent, or because it failed
		return err
	}
	if err := t.Apply(ctx); err != nil { // the order of the disks
		return err
	}
	t.d.setLastSent(t.Order.GuestUUID(), "")
	if err := t.sendDefinition(ctx); err != nil {
		return err
	}
	defer t.Hold(t.Order.GuestUUID())()
	err := t.insertNewQuorums(ctx)
	for n := range l.EachDisk() {
		if err == nil {
			err = t.p.Connect(ctx, l, l.Node(n), protect.ExportOf(n))
		}
	}
	if err == nil {
		err = t.p.StartMirrorJobs(ctx, l, t.Settings.Bandwidth)
	}
	if err != nil {
		return errors.Join(err, t.p.detachNewDisks(context.WithoutCancel(ctx), l))
	}
	t.Log.Info().Strs("disks", t.Metadata.Replication.Order[l.First:]).Msg("disks that were attached to the guest are copied")
	return nil
}

// attachNewDisks attaches the replicas of the new disks, which are in sync. The guest's metadata count them before the replica's do: a
// takeover must never start with a disk that is not written to.
func (t *job) attachNewDisks(ctx context.Context, l protect.Link) error {
	defer t.Hold(t.Order.GuestUUID())()
	soon, cancel := clock.WithTimeout(ctx, protect.HandOverWithin)
	defer cancel()
	if err := t.p.AttachReplica(soon, l); err != nil {
		return errors.Join(err, t.p.detachNewDisks(context.WithoutCancel(ctx), l))
	}
	if err := t.Apply(ctx, ft.Reconfigure(func(m *ft.Replication) { m.SetCopied(l.Disks) })); err != nil {
		return err
	}
	t.Log.Info().Msg("the guest's replica has all its disks again")
	return t.sendDefinition(ctx)
}

// insertNewQuorums puts disks that were attached since onto quorums, while the others keep their replicas.
func (t *job) insertNewQuorums(ctx context.Context) error {
	ctx, cancel := clock.WithTimeout(context.WithoutCancel(ctx), protect.CleanupWithin)
	defer cancel()
	before, err := t.CheckRearrange(ctx)
	if err != nil {
		return err
	}
	err = t.WhilePaused(ctx, before.Running, protect.InsertQuorums)
	if err == nil {
		return nil
	}
	back := t.p.removeNewQuorums(ctx, t.Definition.Guest().Disks, t.newDisks().First)
	if before.Running {
		back = errors.Join(back, t.p.QEMU.Resume(ctx))
	}
	return errors.Join(err, back)
}

// removeNewQuorums puts the disks from a number on back where libvirt expects them. The guest must be paused.
func (p *Primary) removeNewQuorums(ctx context.Context, disks []ft.DiskSpec, first int) error {
	return p.QEMU.InMain(ctx, func() error {
		all, err := p.QEMU.DisksOf(ctx, disks)
		for n := first; err == nil && n < len(all); n++ {
			err = p.QEMU.RemoveQuorum(ctx, n, all[n])
		}
		return err
	})
}

// detachNewDisks removes replicas of new disks that are not in sync, or were not counted yet. The replicas of the other disks stay.
func (p *Primary) detachNewDisks(ctx context.Context, l protect.Link) error {
	if l.First >= l.Disks {
		return nil
	}
	g, err := p.QEMU.Graph(ctx)
	if err != nil {
		return err
	}
	all, err := p.QEMU.QueryYank(ctx)
	if err != nil {
		return err
	}
	for n := range l.EachDisk() {
		node := l.Node(n)
		if !g.Has(node) {
			continue
		}
		if i := slices.IndexFunc(all, func(c qmp.Connection) bool { return c.Node == node }); i >= 0 {
			if err := qmp.IgnoreRefusal(p.QEMU.Yank(ctx, all[i])); err != nil {
				return err
			}
		}
		if err := p.CancelResync(ctx, l.Job(n)); err != nil {
			return err
		}
		if g.HasChild(g.Replicas(n), node) {
			if err := p.DropReplica(ctx, n, node); err != nil {
				return err
			}
			continue
		}
		if err := qmp.IgnoreRefusal(p.QEMU.BlockdevDel(ctx, node)); err != nil {
			return err
		}
	}
	return nil
}

// checkSameDisks refuses the replica if a disk that it counts was detached, and another one attached under the same name.
func (t *job) checkSameDisks(ctx context.Context) error {
	m := t.Metadata.Replication
	g, err := t.p.QEMU.Graph(ctx)
	if err != nil || !slices.ContainsFunc(g.Nodes, func(n qmp.Vertex) bool { return protect.IsReplicaNode(n.Name) }) {
		return err // the guest was restarted, and the watch says so
	}
	devices, err := t.p.QEMU.Devices(ctx)
	if err != nil {
		return err
	}
	for _, k := range t.Definition.Guest().Disks {
		n := slices.Index(m.Order, k.Target)
		if d, there := devices[k.Device]; there && n >= 0 && n < m.Copied() && protect.IsLibvirts(d.Node) {
			return protect.Refuse(ft.RefusedOutdated, "its disk %s was detached and attached again, and its replica has the old one", k.Target)
		}
	}
	return nil
}

// closeDetached closes the images of disks that were detached, which libvirt could not do below a quorum. Until then nobody
// else can use them. The other disks keep the numbers of their quorums.
func (t *job) closeDetached(ctx context.Context) error {
	defer t.Hold(t.Order.GuestUUID())()
	g, err := t.p.QEMU.Graph(ctx)
	if err != nil {
		return err
	}
	in, err := t.p.QEMU.Devices(ctx)
	if err != nil {
		return err
	}
	for n, target := range t.Metadata.Replication.Order {
		quorum := protect.QuorumOf(n)
		used := slices.ContainsFunc(slices.Collect(maps.Values(in)), func(d protect.Device) bool { return d.Node == quorum })
		if !slices.Contains(t.detached, target) || !g.Has(quorum) || used {
			continue
		}
		nodes := []string{quorum}
		for _, e := range g.Children(g.Replicas(n)) {
			nodes = append(nodes, e.Node)
		}
		nodes = slices.Insert(nodes, 1, protect.ReplicasOf(n))
		for _, node := range g.Chain(g.Image(n)) {
			nodes = append(nodes, node)
			for _, e := range g.Children(node) {
				if e.Role == "file" {
					nodes = append(nodes, e.Node)
				}
			}
		}
		if err := t.p.QEMU.Sweep(ctx, slices.DeleteFunc(nodes, func(n string) bool { return n == "" || strings.HasPrefix(n, "#") })...); err != nil {
			return err
		}
		t.Log.Info().Str("disk", target).Msg("a disk that was detached is closed")
	}
	return nil
}

// renumber gives the disks that are left the numbers that their definition gives them, which their replicas cannot keep.
func (t *job) renumber(ctx context.Context, replicas []int) error {
	if err := t.leaveReplicas(ctx, replicas); err != nil {
		return err
	}
	if err := t.closeDetached(ctx); err != nil {
		return err
	}
	if err := t.rearrange(ctx, false); err != nil {
		return err
	}
	for n := range t.Metadata.Replication.Order { // what is left of them would be in the way of the new ones
		if err := t.p.QEMU.Sweep(ctx, protect.QuorumOf(n), protect.ReplicasOf(n)); err != nil {
			return err
		}
	}
	t.detached = nil
	return t.Apply(ctx, ft.GoStandalone{}, ft.Reconfigure(func(m *ft.Replication) {
		m.Order = nil
		for _, k := range t.Definition.Guest().Disks {
			m.Order = append(m.Order, k.Target)
		}
	}))
}
