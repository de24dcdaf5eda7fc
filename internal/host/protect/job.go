package protect

import (
	"cmp"
	"context"

	"github.com/rs/zerolog"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/gate"
	"ftagent/internal/host/worker"
	"ftagent/internal/machine/qmp"
)

// Target is a secondary that an order works with: either the old secondary, or the new one that is being created. Its
// generation is a number that grows with each new secondary of the guest.
type Target struct {
	Host       ft.HostID
	Generation int
	Link       Link
	Dropped    bool // true for an old secondary that was lost, and that the primary has dropped
}

// Protects reports whether the old secondary o still protects the primary. o may be nil.
func (o *Target) Protects() bool { return o != nil && !o.Dropped }

// Job holds the state of one order, or of similar work, while it runs on the primary's host. An order is the leader's
// instruction to create, move or remove a secondary. The Engine creates the Job and passes it to a driver, which uses its
// methods to talk to QEMU, the guest's metadata and the other hosts.
type Job struct {
	*Engine
	Order     ft.Order
	Report    func(ft.OrderStatus) // publishes the order's progress
	Cancelled func() *ft.Refusal   // returns why the order must stop, or nil
	mustPause func() bool          // reports whether the guest must stay paused because its lease has ended
	Status    ft.OrderStatus
	Log       zerolog.Logger

	Session *jobSession      // nil until Reconnect is called
	primary *Primary         // sends commands to QEMU through Session
	Events  <-chan qmp.Event // QEMU's events on the current session

	Definition Definition
	Metadata   ft.PairMetadata // the stored metadata, updated with the guest's current devices
	// Resumed is true if the order was begun earlier and interrupted, for example by a restart of the agent.
	Resumed bool
	// Stored is the replication metadata as Reload read them from libvirt, or nil if the guest had none.
	Stored *ft.Replication
	// expected lists the metadata that libvirt may currently have: the last known value, and the value of each later write
	// whose outcome is unknown. A write fails if libvirt has anything else.
	expected []*ft.PairMetadata
	// Afterwards, if it is not nil, is the final part of the order, which concerns only other hosts. It runs after the guest
	// has been released for other work.
	Afterwards func(context.Context)
}

// Stage sets and reports the order's current stage.
func (t *Job) Stage(s ft.SyncStage, detail string) {
	t.Status.Stage = s
	t.Status.Detail = detail
	t.Report(t.Status)
}

// Reload reads the guest's definition and metadata from libvirt into the job. If the guest has no pair metadata, it prepares
// them from the order without writing them.
func (t *Job) Reload(ctx context.Context) (err error) {
	hv, uuid := t.Hypervisor, t.Order.GuestUUID()
	g, err := hv.Guest(ctx, uuid)
	if err != nil {
		return err
	}
	restartsForFirstSecondary := t.Order.Restart && t.Order.Move.From == ""
	if !g.State.Active() && restartsForFirstSecondary && neverProtected(g.Pair) {
		// The previous agent was stopped while it restarted the guest, so complete the restart. In any other case we must not start
		// the guest: one without metadata may have lost them and been failed over.
		if err := t.Gate.Start(ctx, hv, g, gate.OnlyCopy()); err != nil {
			return err
		}
	}
	doc, err := hv.RunningXML(ctx, uuid)
	if err != nil {
		return err
	}
	if t.Definition, err = hv.ReadSpec(doc); err != nil {
		return Refuse(ft.RefusedMechanism, "%v", err)
	}
	t.Metadata = ft.PairMetadata{
		Name: t.Order.Move.Pair, Role: ft.RolePrimary, Mechanism: t.Order.Pair.Mechanism,
		Separation: t.Order.Pair.Separation, SeparateBy: t.Order.Pair.SeparateBy, Pinned: t.Order.Pair.Pinned,
	}
	if g.Pair != nil {
		t.Metadata = *g.Pair
	}
	t.Stored = t.Metadata.Replication
	t.expected = []*ft.PairMetadata{g.Pair}
	t.Metadata, err = t.Metadata.Apply(ft.Reconfigure(t.withDevices))
	return err
}

// withDevices updates the description of the guest's devices in m from the guest's current definition. For a guest that had no
// replication metadata, it also takes strict mode from the order.
func (t *Job) withDevices(m *ft.Replication) {
	current := t.Definition.ReplicationMetadata()
	m.NetDev = current.NetDev
	m.Bridge = current.Bridge
	m.NICs = current.NICs
	m.TPM = current.TPM
	m.Machine = current.Machine
	m.Disk = current.Disk
	m.Local = current.Local
	m.Disks = current.Disks
	m.DiskOrder = current.DiskOrder
	m.Shared = current.Shared
	if t.Stored == nil {
		m.Strict = t.Order.Strict
	}
}

// neverProtected reports whether the metadata m, which may be nil, show that the guest has never had a secondary.
func neverProtected(m *ft.PairMetadata) bool {
	if m == nil || m.Replication == nil {
		return true
	}
	return m.Replication.Generation == 0 && m.State().Standalone()
}

// Link returns the link to the secondary of a generation, which listens at the given endpoint. With a zero endpoint, the link
// can be used only to remove the generation's objects from QEMU.
func (t *Job) Link(generation int, endpoint wire.Endpoint) Link {
	g := t.Definition.Guest()
	return Link{
		UUID: t.Order.GuestUUID(), Generation: generation, Address: endpoint.Address, Ports: endpoint.Ports,
		Disks: len(g.Disks), NICs: g.NICs,
	}
}

// NextHost returns the host of the secondary that is being created. It can differ from the order's target, because a primary
// that has lost its secondary during a move may fall back to the old host.
func (t *Job) NextHost() ft.HostID { return cmp.Or(t.Metadata.Replication.Next, t.Order.Move.To) }

// SetTarget records the secondary that the order is creating. If that secondary's host becomes unreachable, a pause of the
// guest can then kill the connections to it instead of waiting for them.
func (t *Job) SetTarget(to Target) { worker.Remember(t.Workers, t.Order.GuestUUID(), to) }

// Called returns the guest's name for a message. The name in its metadata is that of its pair, which virsh domrename does not change.
func (t *Job) Called() string {
	if t.Definition == nil {
		return t.Metadata.Name
	}
	return t.Definition.Guest().Name
}
