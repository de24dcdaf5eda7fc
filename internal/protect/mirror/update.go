package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
	"ftagent/internal/protect"
	"ftagent/internal/wire"
)

// A mirrored guest gets disks, memory, CPUs and interfaces while it runs, and its replica follows. For other devices the replica's
// process is restarted, while the guest's writes wait.

const (
	// updateEvery is how often the definition of a mirrored guest is compared with what its replica has.
	updateEvery = 10 * time.Second
	// lagsAfter is how often in a row that may fail before the pair is degraded: agents restart.
	lagsAfter = 3
)

// hasReplica reports whether the metadata are those of a mirrored guest with a replica in sync, and no order or suspension under way.
func hasReplica(m *ft.PairMark) bool {
	return m.State() == ft.Protected && m.Mechanism == ft.MechanismMirror && m.Replication.Suspended == nil
}

// Update tells the host of a guest's replica what has changed in the guest's definition, and takes the next step in the resync of new
// disks. It does nothing while an order works on the guest. For a replica it is Replicas.Calm.
func (e *Driver) Update(ctx context.Context, lease protect.Lease, uuid string) error {
	if !e.TryLock(uuid) {
		return nil
	}
	defer e.Unlock(uuid)
	g, err := e.Hypervisor.Guest(ctx, uuid)
	if err == nil && isReplica(g) && e.Replicas != nil {
		return e.Replicas.Calm(ctx, uuid)
	}
	if err != nil || !hasReplica(g.Pair) {
		return err
	}
	t, err := e.open(ctx, lease, e.refOf(g))
	if err != nil {
		return err
	}
	defer func() { t.Session.Close() }()
	return t.update(ctx, g)
}

// refOf names the replica of a guest of this host.
func (e *Driver) refOf(g ft.Guest) wire.SecondaryRef {
	m := g.Pair.Replication
	return wire.SecondaryRef{Term: e.Term(), Pair: g.Pair.Name, UUID: g.UUID, Generation: m.Generation, To: m.Peer.Host}
}

func (t *job) update(ctx context.Context, g ft.Guest) error {
	if err := t.checkSameDisks(ctx); err != nil {
		return err
	}
	if err := t.listImages(ctx); err != nil {
		return err
	}
	if t.d.Replica != nil {
		if r, err := t.d.Replica(ctx, t.Order.Move.To, g.UUID); err == nil && (r.Unready != "" || !inSync(r)) {
			t.d.setLastSent(g.UUID, "") // its host mends it with the guest's definition, or refuses that
		}
	}
	if len(t.detached) > 0 {
		if err := t.closeDetached(ctx); err != nil {
			return err
		}
		if missing := t.Metadata.Replication.NotCopied(g.Disks); len(missing) > 0 {
			return protect.Refuse(ft.RefusedDisk, "another disk (%s) was detached before: make a new replica, with ftctl unprotect and ftctl protect", strings.Join(t.detached, ", "))
		}
	} else if l := t.newDisks(); l.First < l.Disks {
		return t.syncNewDisks(ctx, l)
	}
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

// lastSent and setLastSent remember what the host of a guest's replica was last told about the guest's definition.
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
	if err := h.settle(ctx, g); err != nil {
		return wire.Endpoint{}, err
	}
	if err := h.outdateIfUntrusted(ctx, g, clientOf(b)); err != nil {
		return wire.Endpoint{}, err
	}
	c, err := h.compareDefinitions(ctx, &b, def, g)
	if err == nil && c.otherDevices {
		return h.changeDevices(ctx, b, g, c)
	}
	if err == nil && c.doc != "" {
		err = h.redefine(ctx, g, c)
	}
	if err != nil {
		return wire.Endpoint{}, err
	}
	if g.State.Active() {
		place, err := h.open(ctx, g.UUID, b, *g.Pair.Replication, reusedImages{})
		if err == nil {
			return place, nil
		}
		h.Log.Warn().Err(err).Str("guest", g.Name).Msg("a replica does not listen: its process is restarted")
	}
	return h.restart(ctx, g, clientOf(b))
}

// redefinition is a change of a replica's definition.
type redefinition struct {
	old, def     protect.Definition
	oldDoc, doc  string // doc is empty if nothing changes
	metadata     ft.Replication
	otherDevices bool // the replica's process must be restarted
}

// compareDefinitions returns how the definition of a replica must change to match that of its guest.
func (h *Replicas) compareDefinitions(ctx context.Context, b *wire.CreateSecondary, def protect.Definition, g ft.Guest) (c redefinition, err error) {
	hv, have, want := h.Hypervisor, *g.Pair.Replication, b.Mark.Replication
	if c.oldDoc, err = hv.DomainXML(ctx, g.UUID); err != nil {
		return c, err
	}
	if c.old, err = hv.ReadSpec(c.oldDoc); err != nil {
		return c, err
	}
	stored, err := c.old.Home(g.Pair.AsPrimary())
	was, err2 := hv.Media(c.oldDoc)
	media, err3 := hv.Media(b.Definition)
	if err = errors.Join(err, err2, err3); err != nil {
		return c, err
	}
	home, disks := *b.Home, len(def.Guest().Disks)
	if len(want.Order) > disks { // a disk was detached: the process keeps it, and so the others their numbers
		b.Sizes, want.Machine, def = nil, have.Machine, c.old
	} else if want.Copied() < disks { // a takeover would start with a disk that is not in sync
		home = stored
	}
	c.def, c.otherDevices = def, want.Machine != "" && have.Machine != want.Machine
	sameDisks := have.Copied() == want.Copied() && sameImages(c.old, def) && slices.Equal(was, media)
	if !c.otherDevices && sameDisks && stored == *b.Home {
		return c, nil
	}
	meta, err := g.Pair.Apply(ft.Reconfigure(func(m *ft.Replication) {
		m.Machine, m.Order, m.Disks, m.NICs, m.NetDev, m.Bridge = want.Machine, want.Order, want.Disks, want.NICs, want.NetDev, want.Bridge
		if c.otherDevices {
			m.Images = protect.DigestsOf(def.Guest().Disks)
		}
	}))
	if err != nil {
		return c, err
	}
	c.metadata = *meta.Replication
	c.doc, err = def.Secondary(meta, &home, h.Bridge, h.Address, have.Ports)
	return c, err
}

// redefine makes a change that the replica's process does not need.
func (h *Replicas) redefine(ctx context.Context, g ft.Guest, c redefinition) error {
	if err := h.Hypervisor.Define(ctx, c.doc); err != nil {
		return err
	}
	if err := h.Apply(ctx, g, ft.Reconfigure(func(m *ft.Replication) { *m = c.metadata })); err != nil {
		return err
	}
	h.dropMedia(ctx, g.UUID, c.oldDoc, c.doc)
	return nil
}

// changeDevices restarts the process of a replica with other devices. The metadata of the process that runs say what it has, so an agent
// that is stopped half-way begins again. If the new process cannot start, the old one comes back.
func (h *Replicas) changeDevices(ctx context.Context, b wire.CreateSecondary, g ft.Guest, c redefinition) (place wire.Endpoint, err error) {
	hv, disks := h.Hypervisor, c.def.Guest().Disks
	if len(b.Sizes) != len(disks) {
		return place, protect.Refuse(ft.RefusedMechanism, "the request names the sizes of %d disks, its definition has %d", len(b.Sizes), len(disks))
	}
	var images []protect.Image
	for i, k := range disks {
		if i < b.Mark.Replication.Copied() || slices.ContainsFunc(c.old.Guest().Disks, func(o ft.DiskSpec) bool { return o.Image == k.Image }) {
			continue // it is there, perhaps from an earlier attempt
		}
		images = append(images, protect.Image{Path: k.Image, Format: k.Format, Bytes: b.Sizes[i]})
	}
	made, defined, err := h.Claim(ctx, images, func(ctx context.Context) error { return hv.Define(ctx, c.doc) })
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
	back := hv.Define(ctx, c.oldDoc)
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
