package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
	"ftagent/internal/protect"
	"ftagent/internal/wire"
)

// A mirrored guest changes while it runs: it gets disks, memory, CPUs and interfaces. Its replica follows. The process of
// the replica is restarted with the new devices, and the guest's writes wait for it. A new disk is then copied
// beside the others, which stay copied all the time. A takeover starts the guest with the new disk once all of it is
// there.

const (
	// updateEvery is how often the definition of a mirrored guest is compared with what its replica has.
	updateEvery = 10 * time.Second
	// lagsAfter is how often in a row that may fail before the pair is degraded: agents restart.
	lagsAfter = 3
)

func notInSync(disks []string) string {
	if len(disks) == 1 {
		return "its disk " + disks[0] + " is not in sync yet"
	}
	return "its disks " + strings.Join(disks, ", ") + " are not in sync yet"
}

// hasReplica reports whether a guest is mirrored and has a replica that is in sync.
func hasReplica(m ft.PairMark) bool {
	return m.Mechanism == ft.MechanismMirror && m.Role == ft.RolePrimary && m.Replication != nil && m.Replication.State == ft.ProtectionProtected && m.Replication.Suspended == nil
}

// Update tells the host of a guest's replica what has changed in the guest's definition, and takes the next step in copying
// disks that were attached since. QEMU's state says which one that is. It does nothing while an order works on the guest.
// For a replica it is Replicas.Calm.
func (e *Driver) Update(ctx context.Context, uuid string) error {
	if !e.TryLock(uuid) {
		return nil
	}
	defer e.Unlock(uuid)
	g, err := e.Hypervisor.Guest(ctx, uuid)
	if err == nil && isReplica(g) && e.Replicas != nil {
		return e.Replicas.Calm(ctx, uuid)
	}
	if err != nil || g.Pair == nil || !hasReplica(*g.Pair) {
		return err
	}
	t, err := e.open(ctx, wire.SecondaryRef{Term: e.Term(), Pair: g.Pair.Name, UUID: uuid, Generation: g.Pair.Replication.Generation, To: g.Pair.Replication.Peer.Host})
	if err != nil {
		return err
	}
	defer func() { t.Session.Close() }()
	if err := t.checkSameDisks(ctx); err != nil {
		return err
	}
	if err := t.listImages(ctx); err != nil {
		return err
	}
	if e.Replica != nil {
		if r, err := e.Replica(ctx, g.Pair.Replication.Peer.Host, uuid); err == nil && (r.Unready != "" || !inSync(r)) {
			e.setLastSent(uuid, "") // its host mends it with the guest's definition, or refuses that
		}
	}
	if len(t.detached) > 0 {
		if err := t.closeDetached(ctx); err != nil {
			return err
		}
		if missing := t.Metadata.Replication.NotCopied(g.Disks); len(missing) > 0 {
			return protect.Refuse(ft.RefusedDisk, "another disk (%s) was detached before: make a new replica, with ftctl unprotect and ftctl protect", strings.Join(t.detached, ", "))
		}
		return t.updateReplica(ctx)
	}
	l := t.newDisks()
	if l.First >= l.Disks {
		return t.updateReplica(ctx)
	}
	_, ready, err := t.p.ResyncProgress(ctx, l)
	switch {
	case protect.OutcomeUnknown(err):
		return err
	case err != nil:
		return t.resyncNewDisks(ctx, l)
	case !ready:
		return nil
	}
	return t.attachNewDisks(ctx, l)
}

// checkSameDisks refuses the replica if a disk that it counts was detached, and another one attached under the same name.
func (t *job) checkSameDisks(ctx context.Context) error {
	m := t.Metadata.Replication
	g, err := t.p.QEMU.Graph(ctx)
	if err != nil || !slices.ContainsFunc(g.Nodes, func(n protect.GraphNode) bool { return protect.IsReplicaNode(n.Name) }) {
		return err // the guest was restarted, and the watch says so
	}
	devices, err := t.p.QEMU.Devices(ctx)
	if err != nil {
		return err
	}
	for _, k := range t.Definition.Guest().Disks {
		n := slices.Index(m.Order, k.Target)
		if d, there := devices[k.Device]; there && n >= 0 && n < m.Copied() && protect.IsLibvirts(d.Node) {
			return protect.Refuse(ft.RefusedFenced, "its disk %s was detached and attached again, and its replica has the old one", k.Target)
		}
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
		for _, e := range g.Below(g.Replicas(n)) {
			nodes = append(nodes, g.Name(e.Child))
		}
		nodes = slices.Insert(nodes, 1, protect.ReplicasOf(n))
		for _, node := range g.Chain(g.Image(n)) {
			nodes = append(nodes, node)
			for _, e := range g.Below(node) {
				if e.Name == "file" {
					nodes = append(nodes, g.Name(e.Child))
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
func (t *job) renumber(ctx context.Context, copies []int) error {
	if err := t.leaveReplicas(ctx, copies); err != nil {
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

// updateReplica is tellCopy, and then reports what the replica cannot follow.
func (t *job) updateReplica(ctx context.Context) error {
	if err := t.sendDefinition(ctx); err != nil {
		return err
	}
	return t.checkNextStart(ctx)
}

// sendDefinition sends the guest's definition to the host of its replica, if it has changed since that was last done.
func (t *job) sendDefinition(ctx context.Context) error {
	m := t.Metadata.Replication
	b, err := t.describe(ctx, m.Generation, ft.ProtectionProtected)
	if err != nil {
		return err
	}
	media, err := mediaSums(ctx, t.Hypervisor, b.Definition)
	if err != nil {
		return err
	}
	told := fmt.Sprint(m.Generation, m.Peer.Host, m.Copied(), b.Mark.Replication.Machine, *b.Home, media)
	if t.d.lastSent(t.Order.GuestUUID()) == told {
		return nil
	}
	soon, cancel := clock.WithTimeout(ctx, restartWithin)
	defer cancel()
	if _, err := t.Peers.BuildSecondary(soon, m.Peer.Host, b); err != nil {
		return fmt.Errorf("%s: %w", m.Peer.Host, err)
	}
	t.d.setLastSent(t.Order.GuestUUID(), told)
	return nil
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

// attachNewDisks adds the replicas that is in sync of the new disks to those of the others. The guest's metadata counts them before the host
// of the replica does: that one must never start with a disk that is not written to.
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

// detachNewDisks removes replicas of new disks that are not complete, or were not counted yet. The replicas of the other disks stay.
func (p *Primary) detachNewDisks(ctx context.Context, l protect.Link) error {
	if l.First >= l.Disks {
		return nil
	}
	g, err := p.QEMU.Graph(ctx)
	if err != nil {
		return err
	}
	all, err := p.Yankable(ctx)
	if err != nil {
		return err
	}
	for n := range l.EachDisk() {
		node := l.Node(n)
		if !g.Has(node) {
			continue
		}
		if i := slices.IndexFunc(all, func(a protect.Args) bool { return a["node-name"] == node }); i >= 0 {
			if err := p.QEMU.May(ctx, "yank", protect.Args{"instances": []protect.Args{all[i]}}); err != nil {
				return err
			}
		}
		if err := p.CancelJob(ctx, l.Job(n)); err != nil {
			return err
		}
		if g.HasChild(g.Replicas(n), node) {
			if err := p.DropReplica(ctx, n, node); err != nil {
				return err
			}
			continue
		}
		if err := p.QEMU.May(ctx, "blockdev-del", protect.Args{"node-name": node}); err != nil {
			return err
		}
	}
	return nil
}

// lastSent and tells remember what the host of a guest's replica was last told about the guest's definition.
func (e *Driver) lastSent(uuid string) string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.sent[uuid]
}

func (e *Driver) setLastSent(uuid, what string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.sent[uuid] = what
}

// update gives a replica that is in sync what has changed in its guest's definition, and makes sure that it listens.
func (h *Replicas) update(ctx context.Context, b wire.CreateSecondary, def protect.Definition, g ft.Guest) (wire.Endpoint, error) {
	hv, have, want := h.Hypervisor, *g.Pair.Replication, b.Mark.Replication
	if err := h.settle(ctx, g); err != nil {
		return wire.Endpoint{}, err
	}
	if err := h.outdateIfUntrusted(ctx, g, clientOf(b)); err != nil {
		return wire.Endpoint{}, err
	}
	doc, err := hv.DomainXML(ctx, g.UUID)
	if err != nil {
		return wire.Endpoint{}, err
	}
	old, err := hv.ReadSpec(doc)
	if err != nil {
		return wire.Endpoint{}, err
	}
	stored, err := old.Home(g.Pair.AsPrimary())
	if err != nil {
		return wire.Endpoint{}, err
	}
	home, left := *b.Home, len(def.Guest().Disks)
	if len(want.Order) > left { // a disk was detached: the process keeps it, and so the others their numbers
		b.Sizes, want.Machine, def = nil, have.Machine, old
	} else if want.Copied() < left { // it would start with a disk that is not complete
		home = stored
	}
	another := want.Machine != "" && have.Machine != want.Machine
	was, err := hv.Media(doc)
	media, err2 := hv.Media(b.Definition)
	if err = errors.Join(err, err2); err != nil {
		return wire.Endpoint{}, err
	}
	if another || stored != *b.Home || have.Copied() != want.Copied() || !sameImages(old, def) || !slices.Equal(was, media) {
		mark := *g.Pair
		mark.Replication = &have
		have.Machine, have.Order, have.Disks, have.NICs, have.NetDev, have.Bridge = want.Machine, want.Order, want.Disks, want.NICs, want.NetDev, want.Bridge
		if another {
			have.Images = protect.DigestsOf(def.Guest().Disks)
		}
		next, err := def.Secondary(mark, &home, h.Bridge, h.Address, have.Ports)
		if err != nil {
			return wire.Endpoint{}, err
		}
		if another {
			return h.changeDevices(ctx, b, old, def, g, doc, next)
		}
		if err := hv.Define(ctx, next); err != nil {
			return wire.Endpoint{}, err
		}
		if err := h.Apply(ctx, g, ft.Reconfigure(func(m *ft.Replication) { *m = have })); err != nil {
			return wire.Endpoint{}, err
		}
		h.dropMedia(ctx, g.UUID, doc, next)
	}
	if g.State.Active() {
		place, err := h.open(ctx, g.UUID, b, have, reusedImages{})
		if err == nil {
			return place, nil
		}
		h.Log.Warn().Err(err).Str("guest", g.Name).Msg("a replica does not listen: its process is restarted")
	}
	return h.restart(ctx, g, clientOf(b))
}

// changeDevices restarts the process of a replica with other devices. doc is its new definition. The metadata of the process that
// runs say what it has, so an agent that is stopped half-way begins again. If the new process cannot start, the old one
// comes back.
func (h *Replicas) changeDevices(ctx context.Context, b wire.CreateSecondary, old, def protect.Definition, g ft.Guest, before, doc string) (place wire.Endpoint, err error) {
	hv, disks := h.Hypervisor, def.Guest().Disks
	if len(b.Sizes) != len(disks) {
		return place, protect.Refuse(ft.RefusedMechanism, "the request names the sizes of %d disks, its definition has %d", len(b.Sizes), len(disks))
	}
	var images []protect.Image
	for i, k := range disks {
		if i < b.Mark.Replication.Copied() || slices.ContainsFunc(old.Guest().Disks, func(o ft.DiskSpec) bool { return o.Image == k.Image }) {
			continue // it is there, perhaps from an earlier attempt
		}
		images = append(images, protect.Image{k.Image, k.Format, b.Sizes[i], false})
	}
	made, defined, err := h.Claim(ctx, images, func(ctx context.Context) error { return hv.Define(ctx, doc) })
	if !defined {
		return place, err
	}
	if err == nil {
		err = hv.Quit(ctx, g.UUID)
	}
	ended := err == nil
	if ended {
		place, err = h.startAndExport(ctx, g, clientOf(b))
	}
	if err == nil {
		h.Log.Info().Str("guest", g.Name).Int("disks", len(disks)).Msg("the replica has the guest's present devices")
		return place, nil
	}
	back := hv.Define(ctx, before)
	if back == nil && ended {
		if back = hv.Destroy(ctx, g.UUID); back == nil {
			_, back = h.startAndExport(ctx, g, clientOf(b))
		}
	}
	for _, i := range made {
		if back == nil {
			back = hv.DeleteImage(ctx, i.Path)
		}
	}
	return place, errors.Join(err, back)
}

// unsyncedDisks returns the disks of a guest that are not copied.
func unsyncedDisks(g ft.Guest) []string {
	if g.Pair.Mechanism != ft.MechanismMirror || g.Pair.Role != ft.RolePrimary {
		return nil
	}
	return g.Pair.Replication.NotCopied(g.Disks)
}
