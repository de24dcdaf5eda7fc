package protect

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// SecondariesOptions configure Secondaries. Those without a described default are required, except for HoldWrites,
// Identity and Log.
type SecondariesOptions struct {
	Host       ft.HostID
	Hypervisor Hypervisor
	Address    string // IP address on which this host's secondaries listen
	Bridge     string // the isolated bridge
	// Isolate makes the isolated bridge, or removes it when no secondary needs it. Nil: it is the user's.
	Isolate func(needed bool) error
	// PortFirst to PortLast is the range of ports for secondaries.
	PortFirst, PortLast int
	// Free reports whether a port is free to listen on. Nil: by trying it.
	Free func(port int) bool
	// Room refuses an order that has no room on this host for the secondary that is about to be made. Nil: there always is.
	Room func(ctx context.Context, o ft.Order) error
	// Wanted asks the leader whether a guest should still continue from its copy here. Nil means yes.
	Wanted func(ctx context.Context, r wire.SecondaryRef) error
	// Record asks the leader what the ledger says about the pair of a secondary here. Nil: nothing.
	Record func(ctx context.Context, s ft.LeaseHolder) (ft.ServeRecord, error)
	// Medium asks the host of a mirrored guest about one of its read-only images. Nil: none is copied.
	Medium func(ctx context.Context, at ft.HostID, r wire.MediumRequest) (wire.MediumPart, error)
	// Lacks returns what this host lacks to start the guest of a replica with a definition, such as a bridge or memory. Nil:
	// nothing.
	Lacks func(ctx context.Context, replica ft.Guest, doc string) (string, error)
	// Kept is told of each image that is not deleted with its secondary, because it has snapshots or was not mirrored. It may be nil.
	Kept func(image string)
	// HoldWrites and Identity are the same as for the Engine.
	HoldWrites time.Duration
	Identity   func() (string, error)
	// Agent is this agent's side of TLS connections, with which it reads old images. Nil: they are not used.
	Agent *tls.Config
	Log   zerolog.Logger
}

// Secondaries makes, removes, fences and promotes the secondaries of this host. Each call can be repeated, also after a
// restart of the agent: libvirt's metadata and QEMU show how far it got.
type Secondaries struct {
	o SecondariesOptions
	turns
	used  usedPorts
	ready readiness
	// begun has, for each guest, what its newest secondary began with: a primary that missed the answer asks again.
	begun sync.Map
	// postponed has, for each guest, the generation that was not made from old images only because libvirt did not answer.
	postponed sync.Map
}

// halvesTimeout limits the work on one secondary. The work continues if the caller goes away, so that it leaves nothing
// half-done.
const halvesTimeout = 3 * time.Minute

// NewSecondaries checks the options and starts nothing.
func NewSecondaries(o SecondariesOptions) (*Secondaries, error) {
	var errs []error
	if o.Host == "" || o.Hypervisor == nil {
		errs = append(errs, errors.New("host and hypervisor are needed"))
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
	o.Hypervisor = permittedHost{o.Hypervisor}
	return &Secondaries{o: o}, nil
}

// hold waits until nobody else works on a guest, and then does the work. The work is completed, within halvesTimeout,
// even if ctx ends.
func (h *Secondaries) hold(ctx context.Context, uuid string, work func(context.Context) error) error {
	if err := h.turnOf(ctx, uuid); err != nil {
		return err
	}
	defer h.leave(uuid)
	ctx, cancel := clock.WithTimeout(context.WithoutCancel(ctx), halvesTimeout)
	defer cancel()
	return work(ctx)
}

// ask returns a guest, whether it exists, and the state of its QEMU if it runs.
func (h *Secondaries) ask(ctx context.Context, uuid string) (g ft.Guest, st State, found bool, err error) {
	g, err = h.o.Hypervisor.Guest(ctx, uuid)
	if err != nil {
		if h.o.Hypervisor.IsNoGuest(err) {
			err = nil
		}
		return g, st, false, err
	}
	if !g.State.Active() {
		return g, st, true, nil
	}
	err = h.with(ctx, uuid, func(m Monitor) (err error) { st, err = Ask(ctx, m); return err })
	return g, st.of(g), true, err
}

// with opens a session for the duration of do.
func (h *Secondaries) with(ctx context.Context, uuid string, do func(Monitor) error) error {
	s, err := h.o.Hypervisor.OpenSession(ctx, uuid)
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
		return place, refuse(ft.RefusedNotSecondary, "the request describes no secondary of %s", b.Mark.Name)
	}
	def, err := h.o.Hypervisor.ReadSpec(b.Definition)
	if err != nil {
		return place, refuse(ft.RefusedMechanism, "%v", err)
	}
	uuid := def.Guest().UUID
	defer h.ready.again(uuid)
	err = h.hold(ctx, uuid, func(ctx context.Context) (err error) {
		g, st, what, err := h.find(ctx, b.Mark, uuid)
		if err != nil {
			return err
		}
		exists := what != FindNothing
		if b.Mark.Mechanism == ft.MechanismMirror {
			if def, err = h.place(ctx, &b, uuid, g); err != nil {
				return err
			}
		}
		if what == FindSame && isWhole(g) && b.Home != nil {
			place, err = h.adapt(ctx, b, def, g)
			return err
		}
		if what == FindSame && g.State.Active() {
			if place, err = h.open(ctx, uuid, b, *g.Pair.Replication, st, found{}); err == nil {
				place = h.began(uuid, g.Pair.Replication.Generation).in(place)
				return h.whole(ctx, b.Mark, g)
			}
			h.o.Log.Warn().Err(err).Str("guest", g.Name).Msg("secondary does not listen: it is made again")
		}
		if b.Mark.Mechanism == ft.MechanismMirror && b.Mark.Replication.State == ft.ProtectionProtected { // it would be empty
			return refuse(ft.RefusedNotHere, "%s has no copy of %s of generation %d that could be whole", h.o.Host, b.Mark.Name, b.Mark.Replication.Generation)
		}
		// One that runs already uses its room. On the way back to the old host, an order has reserved none.
		if h.o.Room != nil && !g.State.Active() && b.Order.Move.To == h.o.Host {
			if err := h.o.Room(ctx, b.Order); err != nil {
				return err
			}
		}
		var images found
		if exists {
			if images, err = h.takeUp(ctx, b, def, g); err != nil {
				return err
			}
		}
		place, err = h.make(ctx, b, def, images)
		if err != nil && images.old && !unanswered(err) { // such as because the disk has another size now
			h.o.Log.Warn().Err(err).Str("guest", b.Mark.Name).Msg("the images from before are of no use, and were deleted")
			place, err = h.make(ctx, b, def, found{})
		}
		return err
	})
	return place, err
}

// find returns what this host has where a secondary is to be built, or why that must stay.
func (h *Secondaries) find(ctx context.Context, want ft.PairMark, uuid string) (ft.Guest, State, Finding, error) {
	g, st, exists, err := h.ask(ctx, uuid)
	if err != nil || !exists {
		return ft.Guest{}, st, FindNothing, err
	}
	what, err := JudgeBuild(h.o.Host, want, g, st)
	if err != nil && (what != FindWhole || !h.ruledOut(ctx, g)) {
		return g, st, what, err
	}
	err = h.audit(ctx, g)
	if errors.As(err, new(*ft.Refusal)) && what != FindSame { // a new generation replaces it anyway
		g, err = h.o.Hypervisor.Guest(ctx, uuid)
	}
	return g, st, what, err
}

// ruledOut reports whether the ledger says that a secondary can never be promoted. If this host was away while the guest
// was failed over to a third one, nobody has fenced the secondary here, and its primary no longer exists.
func (h *Secondaries) ruledOut(ctx context.Context, g ft.Guest) bool {
	if h.o.Record == nil {
		return false
	}
	have := g.Pair.Replication.Generation
	w, err := h.o.Record(ctx, ft.LeaseHolder{Pair: g.Pair.Name, UUID: g.UUID, Host: h.o.Host, Generation: have})
	return err == nil && w.UUID == g.UUID && have <= w.Generation
}

// open makes a secondary listen, if it does not yet.
func (h *Secondaries) open(ctx context.Context, uuid string, b wire.CreateSecondary, m ft.Replication, st State, kept found) (wire.Endpoint, error) {
	place := wire.Endpoint{Address: h.o.Address, Ports: m.Ports}
	if st.Mode == "secondary" || st.Migrate != "" && st.Migrate != "none" {
		return place, nil
	}
	def, err := h.running(ctx, uuid)
	if err != nil {
		return place, err
	}
	g := def.Guest()
	var others []string
	if kept.old {
		me, err := nameIn(h.o.Agent)
		if err != nil {
			return place, err
		}
		others = []string{me}
	}
	return place, h.with(ctx, uuid, func(q Monitor) error {
		if b.Mark.Mechanism == ft.MechanismMirror {
			if err := (qemu{q}).sized(ctx, g, b.Sizes); err != nil {
				return err
			}
			if kept.old {
				if err := (qemu{q}).alone(ctx); err != nil {
					return err
				}
			}
			return NewSecondary(q).Offer(ctx, h.offering(uuid, m.Ports, clientOf(b), others...), g.Disks)
		}
		return NewSecondary(q).Listen(ctx, Waiting{Names: Names{UUID: uuid, Known: b.Named}, Address: h.o.Address, Ports: m.Ports, Disks: g.Disks, NICs: g.NICs, InArguments: def.InArguments()})
	})
}

// image is a disk image that belongs to a secondary.
type image struct {
	path, format string
	bytes        uint64
	overlay      bool
}

// imagesOf lists the images of a guest: one for each disk, and its overlays. sizes may be missing if they do not
// matter.
func imagesOf(g ft.GuestSpec, sizes []uint64) (all []image) {
	for i, k := range g.Disks {
		var bytes uint64
		if i < len(sizes) {
			bytes = sizes[i]
		}
		active, hidden := k.Overlays()
		all = append(all, image{k.Image, k.Format, bytes, false}, image{active, "qcow2", bytes, true}, image{hidden, "qcow2", bytes, true})
	}
	return all
}

// make builds a new secondary. It defines the domain first: if the agent is stopped half-way, what is left can be
// recognised by the definition.
//
// kept are the images that exist already.
func (h *Secondaries) make(ctx context.Context, b wire.CreateSecondary, def Definition, kept found) (place wire.Endpoint, err error) {
	hv, g := h.o.Hypervisor, def.Guest()
	sizes := b.Sizes
	if def.InArguments() {
		sizes = []uint64{b.ImageBytes}
	}
	if len(sizes) != len(g.Disks) {
		return place, refuse(ft.RefusedMechanism, "the request names the sizes of %d disks, its definition has %d", len(sizes), len(g.Disks))
	}
	if err := h.sees(ctx, b); err != nil {
		return place, err
	}
	images := imagesOf(g, sizes)
	if b.Mark.Mechanism == ft.MechanismMirror {
		images = slices.DeleteFunc(images, func(i image) bool { return i.overlay })
	}
	var ours []image
	if kept != (found{}) {
		ours, images = images, nil
	}
	m := *b.Mark.Replication
	h.postponed.Delete(g.UUID)
	made, defined, err := h.claim(ctx, images, func(ctx context.Context) error { return h.define(ctx, b, def, &m) })
	if err == nil && len(ours) > 0 {
		h.upgrade(ctx, def)
	}
	ours = append(ours, made...)
	if err == nil {
		err = hv.StartWaiting(ctx, g.UUID)
	}
	if err == nil {
		place, err = h.open(ctx, g.UUID, b, m, State{}, kept)
		place = kept.in(place)
		h.begun.Store(g.UUID, beginning{m.Generation, kept})
	}
	if len(made) == 0 && len(ours) > 0 && unanswered(err) {
		return place, errors.Join(err, h.postpone(ctx, g.UUID, m.Generation))
	}
	if err != nil && defined {
		err = errors.Join(err, h.discard(ctx, g.UUID, ours))
	}
	if err != nil {
		return place, err
	}
	h.o.Log.Info().Str("guest", g.Name).Int("generation", m.Generation).Str("address", place.Address).Int("port", m.Ports.Migrate).Msg("secondary waits for its primary")
	return place, nil
}

// choosingPlace is not a UUID, but is locked in the same way.
const choosingPlace = "place"

// claim defines a guest and creates its images, after checking that they do not exist. It returns those that it has
// created, and whether the guest is defined, also if it fails. The next search for free ports and paths sees them, so this
// is done for one guest at a time.
func (h *Secondaries) claim(ctx context.Context, images []image, define func(context.Context) error) (made []image, defined bool, err error) {
	hv := h.o.Hypervisor
	err = h.hold(ctx, choosingPlace, func(ctx context.Context) error {
		for _, i := range images {
			if there, err := hv.HasImage(ctx, i.path); err != nil || there {
				return errors.Join(err, refuse(ft.RefusedClash, "%s has an image %s already: it is not touched", h.o.Host, i.path))
			}
		}
		if err := define(ctx); err != nil {
			return err
		}
		defined = true
		for _, i := range images {
			if err := hv.CreateImage(ctx, i.path, i.format, i.bytes); err != nil {
				return fmt.Errorf("image %s: %w", i.path, err)
			}
			made = append(made, i)
		}
		return nil
	})
	return made, defined, err
}

// define defines a secondary with free ports.
func (h *Secondaries) define(ctx context.Context, b wire.CreateSecondary, def Definition, m *ft.Replication) error {
	place, err := h.Place(ctx, len(def.Guest().NICs))
	if err != nil {
		return err
	}
	m.Ports, m.Images = place.Ports, digestsOf(def.Guest().Disks)
	mark := b.Mark
	mark.Replication = m
	if mark.Mechanism == ft.MechanismCOLO && h.o.Isolate != nil {
		if err := h.o.Isolate(true); err != nil {
			return err
		}
	}
	doc, err := def.Secondary(mark, b.Home, h.o.Bridge, h.o.Address, m.Ports)
	if err != nil {
		return err
	}
	hv, uuid := h.o.Hypervisor, def.Guest().UUID
	was, err := hv.DomainXML(ctx, uuid)
	if err != nil && hv.IsNoGuest(err) {
		doc, err = hv.PlaceNVRAM(ctx, doc, h.o.Host)
	}
	if err == nil {
		err = hv.Define(ctx, doc)
	}
	if err != nil {
		return fmt.Errorf("define secondary of %s: %w", mark.Name, err)
	}
	h.dropMedia(ctx, uuid, was, doc)
	return nil
}

// remove ends a secondary and deletes its own images. The definition goes last, because it identifies the rest.
func (h *Secondaries) remove(ctx context.Context, g ft.Guest) error {
	own, others, err := h.ownDisks(ctx, g)
	if err == nil {
		err = h.spare(ctx, g.UUID, others)
	}
	if err != nil {
		if h.o.Hypervisor.IsNoGuest(err) {
			return nil
		}
		return err
	}
	return h.discard(ctx, g.UUID, imagesOf(ft.GuestSpec{Disks: own}, nil))
}

// discard ends a secondary and deletes these images and its definition.
func (h *Secondaries) discard(ctx context.Context, uuid string, images []image) error {
	hv := h.o.Hypervisor
	if err := hv.Destroy(ctx, uuid); err != nil {
		return err
	}
	for _, i := range images {
		if err := h.deleteImage(ctx, uuid, i); err != nil {
			return err
		}
	}
	if err := hv.Undefine(ctx, uuid); err != nil {
		return err
	}
	h.tidy(ctx)
	return nil
}

// tidy removes the isolated bridge if this host has no secondary of a COLO pair any more.
func (h *Secondaries) tidy(ctx context.Context) {
	if h.o.Isolate == nil {
		return
	}
	err := h.hold(ctx, choosingPlace, func(ctx context.Context) error {
		guests, err := h.o.Hypervisor.Guests(ctx)
		if err != nil || slices.ContainsFunc(guests, func(g ft.Guest) bool {
			return g.Pair != nil && g.Pair.Role == ft.RoleSecondary && g.Pair.Mechanism == ft.MechanismCOLO
		}) {
			return err
		}
		return h.o.Isolate(false)
	})
	if err != nil {
		h.o.Log.Warn().Err(err).Msg("the bridge for secondaries could not be removed")
	}
}

// over locks a secondary that is obsolete and does work on it. A missing secondary is not an error.
func (h *Secondaries) over(ctx context.Context, r wire.SecondaryRef, work func(context.Context, ft.Guest) error) error {
	return h.hold(ctx, r.UUID, func(ctx context.Context) error {
		g, err := h.o.Hypervisor.Guest(ctx, r.UUID)
		if err != nil {
			if h.o.Hypervisor.IsNoGuest(err) {
				return nil
			}
			return err
		}
		if err := JudgeDrop(h.o.Host, r, g); err != nil {
			return err
		}
		return work(ctx, g)
	})
}

// Drop ends a secondary of this generation or an earlier one, and deletes what belongs to it. A missing secondary is
// not an error.
func (h *Secondaries) Drop(ctx context.Context, r wire.SecondaryRef) error {
	return h.over(ctx, r, func(ctx context.Context, g ft.Guest) error {
		if h.postponed.CompareAndDelete(r.UUID, r.Generation) && !g.State.Active() {
			return nil // the failed order cleans up, and the next one needs the images
		}
		if err := h.mayEnd(ctx, g); err != nil {
			return err
		}
		h.o.Log.Info().Str("guest", g.Name).Int("generation", g.Pair.Replication.Generation).Msg("secondary is ended")
		defer h.used.end(g.Pair.Replication.Ports)
		was, err := h.o.Hypervisor.DomainXML(ctx, r.UUID)
		if err == nil {
			err = h.remove(ctx, g)
		}
		if err == nil {
			h.dropMedia(ctx, r.UUID, was, "")
		}
		return err
	})
}

// Fence makes sure that a secondary is never promoted. A missing secondary is not an error.
func (h *Secondaries) Fence(ctx context.Context, r wire.SecondaryRef) error {
	return h.over(ctx, r, func(ctx context.Context, g ft.Guest) error {
		if g.Pair.Replication.Outdated {
			return nil
		}
		mark, m := *g.Pair, *g.Pair.Replication
		m.Outdated, mark.Replication = true, &m
		return h.o.Hypervisor.SetPair(ctx, r.UUID, &mark)
	})
}

// Promote makes a secondary the guest that serves. It serves when Promote returns. The caller must know that the
// primary does not serve: this host cannot check that.
//
// Its network moves to the real bridge before the guest continues, or its first answers would be lost. Definition and
// metadata are updated afterwards, because clients do not wait for them.
func (h *Secondaries) Promote(ctx context.Context, r wire.SecondaryRef) error {
	if err := permitted(ctx); err != nil {
		return err
	}
	return h.hold(ctx, r.UUID, func(ctx context.Context) error {
		began := clock.Now(ctx)
		g, err := h.o.Hypervisor.Guest(ctx, r.UUID)
		if err != nil {
			if h.o.Hypervisor.IsNoGuest(err) {
				return refuse(ft.RefusedNotHere, "%s has no guest %s", h.o.Host, r.UUID)
			}
			return err
		}
		if !g.State.Active() { // there is no monitor to ask
			_, err := JudgePromote(h.o.Host, r, g, State{})
			if err != nil {
				return err
			}
			return h.takeOver(ctx, r, g)
		}
		return h.with(ctx, r.UUID, func(q Monitor) error {
			st, err := Ask(ctx, q)
			if err != nil {
				return err
			}
			done, err := JudgePromote(h.o.Host, r, g, st.of(g))
			if err != nil || done {
				return err
			}
			if g.Pair.Mechanism == ft.MechanismMirror {
				return h.takeOver(ctx, r, g)
			}
			return h.promote(ctx, g, q, began)
		})
	})
}

// promote promotes a COLO secondary, from whatever state an earlier attempt has left.
func (h *Secondaries) promote(ctx context.Context, g ft.Guest, q Monitor, began time.Time) error {
	nics := max(1, g.Pair.Replication.NICs)
	s := NewSecondary(q)
	if err := s.Detach(ctx, nics); err != nil {
		return err
	}
	home, err := h.home(ctx, g)
	if err != nil {
		return err
	}
	if err := h.o.Hypervisor.Connect(ctx, g.UUID, home.Definition); err != nil {
		return err
	}
	if err := s.Promote(ctx, nics); err != nil {
		return err
	}
	h.o.Log.Warn().Str("guest", g.Name).Int("generation", g.Pair.Replication.Generation).Dur("took_ms", clock.Now(ctx).Sub(began)).Msg("secondary was promoted: it serves")
	mark := promoted(g)
	mark.Replication.Autostart, home.Autostart = home.Autostart, false
	err = errors.Join(h.o.Hypervisor.GoHome(ctx, g.UUID, home), h.o.Hypervisor.SetPair(ctx, g.UUID, mark))
	h.o.Log.Info().Err(err).Str("guest", g.Name).Dur("took_ms", clock.Now(ctx).Sub(began)).Msg("its definition and metadata are a primary's")
	if err == nil {
		h.tidy(ctx)
	}
	return err
}

// running reads the definition that a secondary runs with.
func (h *Secondaries) running(ctx context.Context, uuid string) (Definition, error) {
	doc, err := h.o.Hypervisor.RunningXML(ctx, uuid)
	if err != nil {
		return nil, err
	}
	return h.o.Hypervisor.ReadSpec(doc)
}

// home returns what a secondary becomes when it is promoted.
func (h *Secondaries) home(ctx context.Context, g ft.Guest) (wire.OriginalDomain, error) {
	def, err := h.running(ctx, g.UUID)
	if err != nil {
		return wire.OriginalDomain{}, err
	}
	home, err := h.storedHome(ctx, g, def)
	if err == nil || def.InArguments() {
		return home, err
	}
	if is, err2 := h.o.Hypervisor.DefinedAsSecondary(ctx, g.UUID); is || err2 != nil {
		return home, errors.Join(err, err2)
	}
	home, err = h.o.Hypervisor.Home(ctx, g.UUID) // an interrupted promotion has restored it already
	home.Autostart = g.Pair.Replication.Autostart
	return home, err
}

// storedHome returns what the definition of a secondary says that it becomes, with the secondary's own images.
func (h *Secondaries) storedHome(ctx context.Context, g ft.Guest, def Definition) (wire.OriginalDomain, error) {
	home, err := def.Home(*promoted(g))
	if err == nil {
		home.Definition, _, err = h.mirroredOnly(ctx, g, home.Definition)
	}
	if err != nil {
		return home, err
	}
	return h.bootable(ctx, g.UUID, home)
}

// promoted returns the metadata of a secondary that has become the primary.
func promoted(g ft.Guest) *ft.PairMark {
	mark, m := *g.Pair, *g.Pair.Replication
	m.State, m.Peer, m.Ports, m.Autostart = ft.ProtectionUnprotected, ft.Peer{}, ft.Ports{}, false
	m.Machine, m.Outdated = "", false
	mark.Role, mark.Replication = ft.RolePrimary, &m
	return &mark
}
