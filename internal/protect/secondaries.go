package protect

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// SecondariesOptions configure Secondaries. Those without a described default are required, except for Log.
type SecondariesOptions struct {
	Host       ft.HostID
	Hypervisor Hypervisor
	Address    string // IP address on which this host's secondaries listen
	Bridge     string // the isolated bridge
	Drivers    Drivers
	// PortFirst to PortLast is the range of ports for secondaries.
	PortFirst, PortLast int
	// PortFree reports whether a port is free to listen on. Nil: by trying it.
	PortFree func(port int) bool
	// Room refuses an order that has no room on this host for the secondary that is about to be made. Nil: there always is.
	Room func(ctx context.Context, o ft.Order) error
	// Record asks the leader what the ledger says about the pair of a secondary here. Nil: nothing.
	Record func(ctx context.Context, s ft.LeaseHolder) (ft.ServeRecord, error)
	// Kept is told of each image that is not deleted with its secondary, because it has snapshots or was not mirrored. It may be nil.
	Kept func(image string)
	Log  zerolog.Logger
}

// Secondaries makes, removes, fences and promotes the secondaries of this host. Each call can be repeated, also after a
// restart of the agent: libvirt's metadata and QEMU show how far it got.
type Secondaries struct {
	SecondariesOptions
	guestLocks
	used usedPorts
}

// SecondaryTimeout limits the work on one secondary. The work continues if the caller goes away, so that it leaves nothing
// half-done.
const SecondaryTimeout = 3 * time.Minute

// NewSecondaries checks the options and starts nothing.
func NewSecondaries(o SecondariesOptions) (*Secondaries, error) {
	var errs []error
	if o.Host == "" || o.Hypervisor == nil || o.Drivers == nil {
		errs = append(errs, errors.New("host, hypervisor and drivers are needed"))
	}
	if net.ParseIP(o.Address) == nil {
		errs = append(errs, fmt.Errorf("address: %q is not an IP address: set colo.address", o.Address))
	}
	if o.Bridge == "" || o.PortFirst <= 0 || o.PortLast < o.PortFirst+3 {
		errs = append(errs, errors.New("bridge and four ports are needed"))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, fmt.Errorf("colo options: %w", err)
	}
	o.Hypervisor = withLease(o.Hypervisor, Lease{})
	return &Secondaries{SecondariesOptions: o}, nil
}

// Locked waits until nobody else works on a guest, and then does the work. The work is completed, within halvesTimeout,
// even if ctx ends.
func (h *Secondaries) Locked(ctx context.Context, uuid string, work func(context.Context) error) error {
	if err := h.Lock(ctx, uuid); err != nil {
		return err
	}
	defer h.Unlock(uuid)
	ctx, cancel := clock.WithTimeout(context.WithoutCancel(ctx), SecondaryTimeout)
	defer cancel()
	return work(ctx)
}

// Inspect returns a guest, whether it exists, and the state of its QEMU if it runs.
func (h *Secondaries) Inspect(ctx context.Context, uuid string) (g ft.Guest, st State, found bool, err error) {
	g, err = h.Hypervisor.Guest(ctx, uuid)
	if err != nil {
		if h.Hypervisor.IsNoGuest(err) {
			err = nil
		}
		return g, st, false, err
	}
	if !g.State.Active() {
		return g, st, true, nil
	}
	err = h.WithMonitor(ctx, uuid, func(m Monitor) (err error) { st, err = Ask(ctx, m); return err })
	return g, st, true, err
}

// WithMonitor opens a session for the duration of do.
func (h *Secondaries) WithMonitor(ctx context.Context, uuid string, do func(Monitor) error) error {
	return h.WithLease(ctx, Lease{}, uuid, do)
}

// WithLease is WithMonitor for work that resumes the guest.
func (h *Secondaries) WithLease(ctx context.Context, lease Lease, uuid string, do func(Monitor) error) error {
	s, err := h.Leased(lease).OpenSession(ctx, uuid)
	if err != nil {
		return err
	}
	defer s.Close()
	return do(s)
}

// Build makes and starts a secondary that waits for its primary. If called again for the same generation, it returns
// the existing one. It first removes what is left of an earlier generation. A request that declares a copy complete
// only updates the existing copy, and never makes a new one.
func (h *Secondaries) Build(ctx context.Context, b wire.CreateSecondary) (place wire.Endpoint, err error) {
	if b.Mark.Replication == nil || b.Mark.Replication.Generation < 1 || b.Mark.Role != ft.RoleSecondary || b.ImageBytes == 0 && len(b.Sizes)+len(b.Shared) == 0 {
		return place, Refuse(ft.RefusedNotSecondary, "the request describes no secondary of %s", b.Mark.Name)
	}
	def, err := h.Hypervisor.ReadSpec(b.Definition)
	if err != nil {
		return place, Refuse(ft.RefusedMechanism, "%v", err)
	}
	d, err := h.Drivers.For(b.Mark.Mechanism)
	if err != nil {
		return place, err
	}
	err = h.Locked(ctx, def.Guest().UUID, func(ctx context.Context) (err error) {
		c := Creation{Request: b, Definition: def}
		if err = h.find(ctx, &c); err == nil {
			place, err = d.Create(ctx, c)
		}
		return err
	})
	return place, err
}

// find notes what this host has where a secondary is to be built, or returns why that must stay.
func (h *Secondaries) find(ctx context.Context, c *Creation) error {
	g, st, exists, err := h.Inspect(ctx, c.Definition.Guest().UUID)
	if err != nil || !exists {
		return err
	}
	sync := SyncStale
	if d := h.Drivers.of(g); d != nil {
		sync = d.Sync(g, st)
	}
	c.Existing, c.State = g, st
	c.Found, err = JudgeBuild(h.Host, c.Request.Mark, g, sync)
	if c.Found == FindInSync && h.ruledOut(ctx, g) {
		return nil
	}
	return err
}

// CheckRoom refuses a new secondary for which this host has no room.
func (h *Secondaries) CheckRoom(ctx context.Context, c Creation) error {
	// One that runs already uses its room. On the way back to the old host, an order has reserved none.
	if h.Room == nil || c.Existing.State.Active() || c.Request.Order.Move.To != h.Host {
		return nil
	}
	return h.Room(ctx, c.Request.Order)
}

// Evict removes the secondary that was found where a new one is to be made, by its own driver.
func (h *Secondaries) Evict(ctx context.Context, g ft.Guest, guest Definition) error {
	return h.removeBy(ctx, wire.SecondaryRef{}, WithImageList(g, guest))
}

func (h *Secondaries) removeBy(ctx context.Context, r wire.SecondaryRef, g ft.Guest) error {
	d, err := h.Drivers.For(g.Pair.Mechanism)
	if err != nil {
		return err
	}
	return d.Remove(ctx, r, g)
}

// RetirePorts notes that a secondary has ended, so that its ports are given away last.
func (h *Secondaries) RetirePorts(g ft.Guest) { h.used.end(g.Pair.Replication.Ports) }

// ruledOut reports whether the ledger says that a secondary can never be promoted. If this host was away while the guest
// was failed over to a third one, nobody has fenced the secondary here, and its primary no longer exists.
func (h *Secondaries) ruledOut(ctx context.Context, g ft.Guest) bool {
	if h.Record == nil {
		return false
	}
	have := g.Pair.Replication.Generation
	w, err := h.Record(ctx, ft.LeaseHolder{Pair: g.Pair.Name, UUID: g.UUID, Host: h.Host, Generation: have})
	return err == nil && w.UUID == g.UUID && have <= w.Generation
}

// Image is a disk image that belongs to a secondary.
type Image struct {
	Path, Format string
	Bytes        uint64
	Overlay      bool
}

// imagesOf lists the images of a guest: one for each disk, and its overlays. sizes may be missing if they do not
// matter.
func imagesOf(g ft.GuestSpec, sizes []uint64) (all []Image) {
	for i, k := range g.Disks {
		var bytes uint64
		if i < len(sizes) {
			bytes = sizes[i]
		}
		active, hidden := k.Overlays()
		all = append(all, Image{k.Image, k.Format, bytes, false}, Image{active, "qcow2", bytes, true}, Image{hidden, "qcow2", bytes, true})
	}
	return all
}

// Images lists the images of a new secondary, with their overlays.
func (c Creation) Images() ([]Image, error) {
	g, sizes := c.Definition.Guest(), c.Request.Sizes
	if c.Definition.InArguments() {
		sizes = []uint64{c.Request.ImageBytes}
	}
	if len(sizes) != len(g.Disks) {
		return nil, Refuse(ft.RefusedMechanism, "the request names the sizes of %d disks, its definition has %d", len(sizes), len(g.Disks))
	}
	return imagesOf(g, sizes), nil
}

// ChoosingPlace is not a UUID, but is locked in the same way.
const ChoosingPlace = "place"

// Claim defines a guest and creates its images, after checking that they do not exist. It returns those that it has
// created, and whether the guest is defined, also if it fails. The next search for free ports and paths sees them, so this
// is done for one guest at a time.
func (h *Secondaries) Claim(ctx context.Context, images []Image, define func(context.Context) error) (made []Image, defined bool, err error) {
	hv := h.Hypervisor
	err = h.Locked(ctx, ChoosingPlace, func(ctx context.Context) error {
		for _, i := range images {
			if there, err := hv.HasImage(ctx, i.Path); err != nil || there {
				return errors.Join(err, Refuse(ft.RefusedClash, "%s has an image %s already: it is not touched", h.Host, i.Path))
			}
		}
		if err := define(ctx); err != nil {
			return err
		}
		defined = true
		for _, i := range images {
			if err := hv.CreateImage(ctx, i.Path, i.Format, i.Bytes); err != nil {
				return fmt.Errorf("image %s: %w", i.Path, err)
			}
			made = append(made, i)
		}
		return nil
	})
	return made, defined, err
}

// Define defines a secondary with free ports.
func (h *Secondaries) Define(ctx context.Context, c Creation, m *ft.Replication) error {
	b, def := c.Request, c.Definition
	place, err := h.Place(ctx, len(def.Guest().NICs))
	if err != nil {
		return err
	}
	m.Ports, m.Images = place.Ports, DigestsOf(def.Guest().Disks)
	mark := b.Mark
	mark.Replication = m
	doc, err := def.Secondary(mark, b.Home, h.Bridge, h.Address, m.Ports)
	if err != nil {
		return err
	}
	hv, uuid := h.Hypervisor, def.Guest().UUID
	_, err = hv.DomainXML(ctx, uuid)
	if err != nil && hv.IsNoGuest(err) {
		doc, err = hv.PlaceNVRAM(ctx, doc, h.Host)
	}
	if err == nil {
		err = hv.Define(ctx, doc)
	}
	if err != nil {
		return fmt.Errorf("define secondary of %s: %w", mark.Name, err)
	}
	return nil
}

// Delete ends a secondary and deletes its own images. The definition goes last, because it identifies the rest.
func (h *Secondaries) Delete(ctx context.Context, g ft.Guest) error {
	h.Log.Info().Str("guest", g.Name).Int("generation", g.Pair.Replication.Generation).Msg("secondary is ended")
	defer h.RetirePorts(g)
	own, others, err := h.OwnDisks(ctx, g)
	if err == nil {
		err = h.SpareImages(ctx, g.UUID, others)
	}
	if err != nil {
		if h.Hypervisor.IsNoGuest(err) {
			return nil
		}
		return err
	}
	return h.Discard(ctx, g.UUID, imagesOf(ft.GuestSpec{Disks: own}, nil))
}

// Discard ends a secondary and deletes these images and its definition.
func (h *Secondaries) Discard(ctx context.Context, uuid string, images []Image) error {
	hv := h.Hypervisor
	if err := hv.Destroy(ctx, uuid); err != nil {
		return err
	}
	for _, i := range images {
		if err := h.DeleteImage(ctx, uuid, i); err != nil {
			return err
		}
	}
	return hv.Undefine(ctx, uuid)
}

// over locks a secondary that is obsolete and does work on it. A missing secondary is not an error.
func (h *Secondaries) over(ctx context.Context, r wire.SecondaryRef, work func(context.Context, ft.Guest) error) error {
	return h.Locked(ctx, r.UUID, func(ctx context.Context) error {
		g, err := h.Hypervisor.Guest(ctx, r.UUID)
		if err != nil {
			if h.Hypervisor.IsNoGuest(err) {
				return nil
			}
			return err
		}
		if err := JudgeDrop(h.Host, r, g); err != nil {
			return err
		}
		return work(ctx, g)
	})
}

// Drop ends a secondary of this generation or an earlier one, and deletes what belongs to it. A missing secondary is
// not an error.
func (h *Secondaries) Drop(ctx context.Context, r wire.SecondaryRef) error {
	return h.over(ctx, r, func(ctx context.Context, g ft.Guest) error { return h.removeBy(ctx, r, g) })
}

// Outdate makes sure that a secondary is never promoted. A missing secondary is not an error.
func (h *Secondaries) Outdate(ctx context.Context, r wire.SecondaryRef) error {
	return h.over(ctx, r, func(ctx context.Context, g ft.Guest) error {
		if g.Pair.Replication.Outdated {
			return nil
		}
		return h.Apply(ctx, g, ft.Outdate{})
	})
}

// Promote makes a secondary the guest that serves. It serves when Promote returns. The caller must know that the
// primary does not serve: this host cannot check that.
func (h *Secondaries) Promote(ctx context.Context, r wire.SecondaryRef, lease Lease) error {
	if err := lease.check(ctx); err != nil {
		return err
	}
	return h.Locked(ctx, r.UUID, func(ctx context.Context) error {
		g, err := h.Hypervisor.Guest(ctx, r.UUID)
		if err != nil {
			if h.Hypervisor.IsNoGuest(err) {
				return Refuse(ft.RefusedNotHere, "%s has no guest %s", h.Host, r.UUID)
			}
			return err
		}
		if d := h.Drivers.of(g); d != nil {
			return d.Promote(ctx, r, g, lease)
		}
		if !g.State.Active() {
			return Refuse(ft.RefusedNotHere, "%s does not run on %s: it has no guest to continue", g.Name, h.Host)
		}
		_, err = SecondaryMetadata(h.Host, r.Pair, g)
		return err
	})
}

// RunningDefinition reads the definition that a secondary runs with.
func (h *Secondaries) RunningDefinition(ctx context.Context, uuid string) (Definition, error) {
	doc, err := h.Hypervisor.RunningXML(ctx, uuid)
	if err != nil {
		return nil, err
	}
	return h.Hypervisor.ReadSpec(doc)
}

// Bootable returns a guest's own definition as it must be to start on this host, from the images of its secondary.
func (h *Secondaries) Bootable(ctx context.Context, uuid string, home wire.OriginalDomain) (wire.OriginalDomain, error) {
	hv := h.Hypervisor
	here, err := hv.RunningXML(ctx, uuid)
	if err == nil {
		home.Definition, err = hv.DisksAsIn(home.Definition, here)
	}
	if err == nil {
		home.Definition, _, err = hv.WithoutMedia(home.Definition)
	}
	return home, err
}
