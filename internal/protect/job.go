package protect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
	"ftagent/internal/qmp"
	"ftagent/internal/wire"
)

// Target is a secondary of the pair: the old one, or the one that is being made.
type Target struct {
	Host       ft.HostID
	Generation int
	Link       Link
	left       bool // for an old one: it was lost, and the primary has left it
}

// Protects reports whether the primary is still in COLO with an old secondary.
func (o *Target) Protects() bool { return o != nil && !o.left }

// Job is one order in progress.
type Job struct {
	*Engine
	Order        ft.Order
	Report       func(ft.OrderStatus)
	Cancelled    func() *ft.Refusal
	ReleaseWatch func() // lets the watch act on the guest again
	halted       func() bool
	Status       ft.OrderStatus
	Log          zerolog.Logger

	Session *line
	p       *Primary
	Events  <-chan qmp.Event

	Definition Definition
	Metadata   ft.PairMark // as stored in the metadata
	// StandaloneSince is when COLO with the old secondary ended; zero if it did not.
	StandaloneSince time.Time
	// Resumed says that an earlier agent has begun the order.
	Resumed bool
	// Stored is what the metadata said when they were read; nil: the guest had none.
	Stored *ft.Replication

	// The driver sets these. Detach makes QEMU leave a lost secondary that the ledger has outdated. OnEvent is given each event that
	// the job receives, and may be nil.
	Detach  func(ctx context.Context, old *Target) error
	OnEvent func(qmp.Event)
}

// Stage reports how far the order is.
func (t *Job) Stage(s ft.SyncStage, detail string) {
	t.Status.Stage, t.Status.Detail = s, detail
	t.Report(t.Status)
}

// Reload loads the guest's definition and metadata.
func (t *Job) Reload(ctx context.Context) (err error) {
	hv, uuid := t.Hypervisor, t.Order.GuestUUID()
	g, err := hv.Guest(ctx, uuid)
	if err != nil {
		return err
	}
	if c := g.Pair; !g.State.Active() && t.Order.Move.From == "" && (c == nil || c.Replication == nil || c.Replication.Generation == 0 && c.Replication.State == ft.ProtectionUnprotected) {
		// The agent was stopped while it restarted the guest. If the guest had a secondary anywhere, starting it would
		// not be our decision.
		if err := hv.Start(ctx, uuid); err != nil {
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
	t.Metadata = ft.PairMark{
		Name: t.Order.Move.Pair, Role: ft.RolePrimary, Mechanism: t.Order.Pair.Mechanism,
		Separation: t.Order.Pair.Separation, SeparateBy: t.Order.Pair.SeparateBy, Pinned: t.Order.Pair.Pinned,
	}
	m := t.Definition.Mark()
	m.Strict, m.Sources = t.Order.Strict, "" // those of the secondary, not of the guest
	if g.Pair != nil {
		t.Metadata = *g.Pair
		if c := g.Pair.Replication; c != nil {
			m.Generation, m.State, m.Peer, m.Ports, m.Next, m.Strict = c.Generation, c.State, c.Peer, c.Ports, c.Next, c.Strict
			m.DiskGiB, m.VHost, m.Autostart, m.Suspended = c.DiskGiB, c.VHost, c.Autostart, c.Suspended
			m.Sources, m.Images = c.Sources, c.Images
		}
	}
	t.Stored, t.Metadata.Replication = t.Metadata.Replication, &m
	return nil
}

// Link describes a generation as the primary's QEMU knows it. Without a place it can only be removed, not created.
func (t *Job) Link(generation int, place wire.Endpoint) Link {
	g := t.Definition.Guest()
	return Link{
		UUID: t.Order.GuestUUID(), Generation: generation, Address: place.Address, Ports: place.Ports,
		Disks: len(g.Disks), NICs: g.NICs, Since: place.Since, Old: place.Old,
	}
}

// Ref identifies a secondary to its host.
func (t *Job) Ref(generation int) wire.SecondaryRef {
	return wire.SecondaryRef{
		Term: t.Term(), By: t.Host, Order: t.Order.ID, Pair: t.Metadata.Name, UUID: t.Order.GuestUUID(), Generation: generation,
	}
}

// NextHost returns the host of the secondary that is being made. It may be the old host: a primary that is alone can be
// seeded there again.
func (t *Job) NextHost() ft.HostID { return cmp.Or(t.Metadata.Replication.Next, t.Order.Move.To) }

// DropSecondary removes a secondary. If that fails it is left behind: its host may be gone, and its generation marks it as
// obsolete.
func (t *Job) DropSecondary(ctx context.Context, at ft.HostID, generation int) {
	if at == "" {
		return
	}
	ctx, cancel := clock.WithTimeout(ctx, DropWithin)
	defer cancel()
	err := t.CheckReachable(ctx, at)
	if err == nil {
		err = t.Peers.DropSecondary(ctx, at, t.Ref(generation))
	}
	if err != nil {
		t.Log.Warn().Err(err).Str("host", string(at)).Int("generation", generation).Msg("secondary is left behind")
	}
}

func (t *Job) OutdateSecondary(ctx context.Context, at ft.HostID, generation int) error {
	if at == "" {
		return nil
	}
	ctx, cancel := clock.WithTimeout(ctx, peerTimeout)
	defer cancel()
	if err := t.CheckReachable(ctx, at); err != nil {
		return err
	}
	return t.Peers.OutdateSecondary(ctx, at, t.Ref(generation))
}

// CheckReachable fails for a host that is known to be lost, because waiting for it would delay the next steps.
func (t *Job) CheckReachable(ctx context.Context, at ft.HostID) error {
	if t.Silent(ctx, at) {
		return fmt.Errorf("%s is silent", at)
	}
	return nil
}

// CreateSecondary asks a host to make a secondary. If the host does not answer in time it is asked again, and finds what it has
// already made.
//
// Meanwhile it watches the old secondary; nil means that there is none.
func (t *Job) CreateSecondary(ctx context.Context, at ft.HostID, b wire.CreateSecondary, old *Target) (Link, error) {
	generation := b.Mark.Replication.Generation
	began, hurry := clock.Now(ctx), !old.Protects() && t.Metadata.Replication.Generation > 0
	ctx, cancel := clock.WithTimeout(ctx, BuildWithin)
	defer cancel()
	for {
		place, err := t.SendCreate(ctx, at, b, old)
		if err == nil {
			l := t.Link(generation, place)
			t.copying(t.Order.GuestUUID(), &Target{Host: at, Generation: generation, Link: l})
			return l, nil
		}
		if no := new(ft.Refusal); errors.As(err, &no) {
			return Link{}, no
		}
		if f := new(ft.Fault); errors.As(err, &f) && f.Code != ft.FaultUnavailable {
			if ft.UnknownField(f) != "" {
				return Link{}, Refuse(ft.RefusedVersion, "ftagent on %s is older than on %s, and cannot make this secondary: upgrade it", at, t.Host)
			}
			return Link{}, fmt.Errorf("secondary on %s: %w", at, err)
		}
		if why := t.Cancelled(); why != nil {
			return Link{}, why
		}
		t.LeaveLostSecondary(ctx, at, old) // the guest must not wait for this
		late := hurry && clock.Now(ctx).Sub(began) >= BuildSoon && !t.StillBusy(ctx, at, err)
		if late || clock.Sleep(ctx, AskAgain) != nil {
			return Link{}, Refuse(ft.RefusedUnreachable, "secondary on %s: %v", at, err)
		}
	}
}

// StillBusy reports whether a host that has not answered a request in time may still be busy with it.
func (t *Job) StillBusy(ctx context.Context, at ft.HostID, err error) bool {
	f := new(ft.Fault)
	return errors.As(err, &f) && !f.Undone && !t.Silent(ctx, at)
}

// DescribeSecondary describes the secondary of a generation to the host that makes it or already has it.
func (t *Job) DescribeSecondary(ctx context.Context, generation int, state ft.Protection) (wire.CreateSecondary, error) {
	b, err := t.machine(ctx)
	if err == nil && !t.Definition.InArguments() { // else the host may have an agent of the released version, which rejects the key
		b.Named, err = t.p.UsesOwnNames(ctx, t.Link(generation, wire.Endpoint{}))
	}
	b.Order, b.Mark = t.Order, t.Metadata.NewReplica(t.Host, generation, state == ft.ProtectionProtected)
	// The order was accepted when it began. A new leader since then must not leave the guest unprotected.
	b.Order.Term = max(b.Order.Term, t.Term())
	return b, err
}

// machine describes the guest to a host that makes a secondary of it.
func (t *Job) machine(ctx context.Context) (b wire.CreateSecondary, err error) {
	hv, uuid := t.Hypervisor, t.Order.GuestUUID()
	disks, err := t.p.QEMU.DisksOf(ctx, t.Definition.Guest().Disks)
	if err != nil {
		return b, err
	}
	if t.Definition.InArguments() {
		b.ImageBytes = disks[0].Bytes
		b.Definition, err = hv.DomainXML(ctx, uuid)
		return b, err
	}
	for _, d := range disks {
		b.Sizes = append(b.Sizes, d.Bytes)
	}
	if b.Shared, err = IdentifyShared(ctx, hv, t.Definition.Guest()); err != nil {
		return b, err
	}
	if b.Definition, err = hv.PortableXML(ctx, uuid); err != nil {
		return b, err
	}
	home, err := hv.Home(ctx, uuid)
	home.Autostart = home.Autostart || t.Metadata.Replication.Autostart
	b.Home = &home
	return b, err
}
