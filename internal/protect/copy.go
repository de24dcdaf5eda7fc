package protect

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// The copy of a mirrored guest, on its own host: see mirror.go.

// of translates the state of a mirrored half into COLO's terms. A complete copy is a secondary that can take over,
// which QEMU does not know.
func (s State) of(g ft.Guest) State {
	if isWhole(g) && !s.Running {
		s.Mode = "secondary"
	}
	return s
}

// isWhole reports whether a guest is a complete copy of all disks that was not fenced.
func isWhole(g ft.Guest) bool {
	m := g.Pair
	return m != nil && m.Mechanism == ft.MechanismMirror && m.Role == ft.RoleSecondary && m.Replication != nil &&
		m.Replication.State == ft.ProtectionProtected && !m.Replication.Outdated
}

// Offering is how the images of a copy are exported over NBD.
type Offering struct {
	Names
	Address string
	Port    int
	// Peers are the names in the certificates of those that may connect: the primary, and perhaps this host's agent. None:
	// the connection is not encrypted.
	Peers []string
}

// Offer exports the images of a copy, so that the primary can write to them. The copy's QEMU does not touch them: it waits
// for a migration. Calling Offer again is harmless.
func (s *Secondary) Offer(ctx context.Context, o Offering, disks []ft.DiskSpec) error {
	if err := s.listen(ctx, o); err != nil {
		return err
	}
	all, err := s.q.disksOf(ctx, disks)
	if err != nil {
		return err
	}
	images := make([]string, len(all))
	for n, d := range all {
		images[n] = imageBehind(d.node)
	}
	g, err := s.q.graph(ctx)
	if err != nil {
		return err
	}
	return s.exports(ctx, o.Names, images, g.variables())
}

// exports exports each image as writable, and the variables of the firmware if there are any.
func (s *Secondary) exports(ctx context.Context, names Names, images []string, variables string) error {
	for n, image := range images {
		if err := s.export(ctx, names, exportOf(n), image); err != nil {
			return err
		}
	}
	if len(images) == 0 {
		if err := s.greet(ctx, names); err != nil {
			return err
		}
	}
	if variables == "" {
		return nil
	}
	return s.export(ctx, names, variablesExport, variables)
}

// listen starts the NBD server, unless an agent that was then stopped has started it.
func (s *Secondary) listen(ctx context.Context, o Offering) error {
	var offered []args
	if err := s.q.m.QMP(ctx, "query-block-exports", nil, &offered); err != nil || len(offered) > 0 {
		return err
	}
	return s.serve(ctx, o)
}

// serve starts the NBD server for a primary.
func (s *Secondary) serve(ctx context.Context, o Offering) error {
	if err := s.q.may(ctx, "nbd-server-stop", nil); err != nil {
		return err
	}
	start, err := s.q.guarded(ctx, args{"addr": inet(o.Address, o.Port)}, o.Peers...)
	if err != nil {
		return err
	}
	return s.q.do(ctx, "nbd-server-start", start)
}

// client is the primary's QEMU, as its agent describes it.
type client struct {
	peer  string // the name in its certificate; empty: it does not encrypt
	knows bool   // it asks for the exports by the guest's own names
}

func clientOf(b wire.CreateSecondary) client { return client{b.Peer, b.Named} }

func (h *Secondaries) offering(uuid string, p ft.Ports, by client, others ...string) Offering {
	o := Offering{Names: Names{UUID: uuid, Known: by.knows}, Address: h.o.Address, Port: p.NBD}
	if by.peer != "" {
		o.Peers = append([]string{by.peer}, others...)
	}
	return o
}

// renew restarts the process of a copy. Its disks stay as they are, and the primary's writes wait meanwhile. The new process
// has the given disks on shared storage.
func (h *Secondaries) renew(ctx context.Context, g ft.Guest, by client, shared ...string) (wire.Endpoint, error) {
	if err := h.trust(ctx, g, by); err != nil {
		return wire.Endpoint{}, err
	}
	h.o.Log.Info().Str("guest", g.Name).Int("generation", g.Pair.Replication.Generation).Msg("the process of a copy is restarted")
	if g.State.Active() {
		if err := h.o.Hypervisor.Quit(ctx, g.UUID); err != nil {
			return wire.Endpoint{}, err
		}
	}
	if def, err := h.running(ctx, g.UUID); err == nil {
		h.upgrade(ctx, def)
	}
	var no error
	if len(shared) > 0 {
		if err := h.o.Hypervisor.StartWaiting(ctx, g.UUID, shared...); err != nil { // it is started without them
			no = refuse(ft.RefusedDisk, "%s cannot open the disks of %s that are on shared storage: %v", h.o.Host, g.Name, err)
		}
	}
	place, err := h.resume(ctx, g, by)
	return place, cmp.Or(err, no)
}

// trust refuses a copy whose process has ended by itself. QEMU stores the tables of a qcow2 image only when it ends
// or is flushed. So the image may lack writes that the guest was told are done, and the guest's next flush would succeed in
// a new process, which knows nothing of them. Such a copy is fenced before its process is started again. That is done
// because the guest cannot leave the copy quickly while writes wait for it. The same holds if somebody else has started the
// process again, or has let the guest write in it.
func (h *Secondaries) trust(ctx context.Context, g ft.Guest, by client) error {
	if g.Pair.Replication.Copied() == 0 {
		return nil
	}
	why, err := h.doubt(ctx, g)
	if err != nil || why == "" {
		return err
	}
	mark, m := *g.Pair, *g.Pair.Replication
	m.Outdated, mark.Replication = true, &m
	if g.State.Active() { // first, because each refusal from now on lets the guest continue on its old host
		if err := h.o.Hypervisor.Quit(ctx, g.UUID); err != nil {
			return err
		}
	}
	if err := h.o.Hypervisor.SetPair(ctx, g.UUID, &mark); err != nil {
		return err
	}
	_, err = h.resume(ctx, g, by)
	h.o.Log.Warn().Err(err).Str("guest", g.Name).Int("generation", m.Generation).Str("its_qemu", why).Msg("the copy cannot take over until it has been brought up to date")
	return refuse(ft.RefusedFenced, "the copy's QEMU on %s %s, so the copy may lack the last writes", h.o.Host, why)
}

// resume starts the process of a complete copy, unless it runs, and exports its images.
func (h *Secondaries) resume(ctx context.Context, g ft.Guest, by client) (wire.Endpoint, error) {
	m := g.Pair.Replication
	place := wire.Endpoint{Address: h.o.Address, Ports: m.Ports}
	if image, err := h.foreignImage(ctx, g.UUID); err != nil || image != "" {
		return place, cmp.Or(err, error(refuse(ft.RefusedDisk, "the replica of %s on %s was given another image, %s", g.Name, h.o.Host, image)))
	}
	if err := h.o.Hypervisor.StartWaiting(ctx, g.UUID); err != nil {
		return place, err
	}
	def, err := h.running(ctx, g.UUID)
	if err != nil {
		return place, err
	}
	return place, h.with(ctx, g.UUID, func(q Monitor) error {
		return NewSecondary(q).Offer(ctx, h.offering(g.UUID, m.Ports, by), def.Guest().Disks)
	})
}

// found are images that a new copy begins with.
type found struct {
	since int  // the generation of the copy that they were; 0: they are none that its primary knows
	old   bool // they may differ from the guest's disks anywhere
}

// in describes them to the primary.
func (f found) in(p wire.Endpoint) wire.Endpoint {
	p.Since, p.Old = f.since, f.old
	return p
}

// beginning is what the secondary of a generation began with.
type beginning struct {
	generation int
	images     found
}

func (h *Secondaries) began(uuid string, generation int) found {
	if b, ok := h.begun.Load(uuid); ok && b.(beginning).generation == generation {
		return b.(beginning).images
	}
	return found{}
}

// takeUp makes room for a new secondary where an old one exists. It keeps the images if the primary can bring them up to
// date, and otherwise removes them.
func (h *Secondaries) takeUp(ctx context.Context, b wire.CreateSecondary, def Definition, g ft.Guest) (found, error) {
	m, hv := g.Pair.Replication, h.o.Hypervisor
	if err := h.mayEnd(ctx, g); err != nil {
		return found{}, err
	}
	defer h.used.end(m.Ports)
	g = listing(g, def)
	own, others, err := h.ownDisks(ctx, g)
	if err != nil {
		return found{}, err
	}
	kept := g.Pair.Mechanism == ft.MechanismMirror && b.Mark.Mechanism == ft.MechanismMirror && !def.InArguments()
	for _, d := range def.Guest().Disks {
		there, err := hv.HasImage(ctx, d.Image)
		if err != nil {
			return found{}, err
		}
		kept = kept && there && hasImage(own, d)
	}
	known := b.Since > 0 && m.Generation == b.Since && m.State == ft.ProtectionProtected && m.Peer.Host == b.Mark.Replication.Peer.Host
	if !kept || !known && h.o.Agent == nil {
		return found{}, h.remove(ctx, g)
	}
	disks := def.Guest().Disks
	if !known && !slices.EqualFunc(own, disks, sameImage) {
		return found{}, h.remove(ctx, g)
	}
	if err := h.spare(ctx, g.UUID, others); err != nil {
		return found{}, err
	}
	if known {
		h.o.Log.Info().Str("guest", g.Name).Int("since", b.Since).Msg("the copy from before is brought up to date")
		err = hv.Destroy(ctx, g.UUID)
		for _, d := range own {
			if err == nil && !hasImage(disks, d) {
				err = h.deleteImage(ctx, g.UUID, image{path: d.Image, format: d.Format}) // it was detached since
			}
		}
		return found{since: b.Since}, err
	}
	h.o.Log.Info().Str("guest", g.Name).Msg("the images from before are compared with the guest's disks")
	return found{old: true}, hv.Destroy(ctx, g.UUID)
}

// whole records that a copy is complete, when its primary says so: from then on it receives each write.
func (h *Secondaries) whole(ctx context.Context, want ft.PairMark, g ft.Guest) error {
	if want.Mechanism != ft.MechanismMirror || want.Replication.State != ft.ProtectionProtected || g.Pair.Replication.State == ft.ProtectionProtected {
		return nil
	}
	mark, m := *g.Pair, *g.Pair.Replication
	m.State, mark.Replication = ft.ProtectionProtected, &m
	return h.o.Hypervisor.SetPair(ctx, g.UUID, &mark)
}

// takeOver starts the guest from a copy's disks, with the definition of its user. If the agent is stopped half-way, it
// can be called again.
func (h *Secondaries) takeOver(ctx context.Context, r wire.SecondaryRef, g ft.Guest) error {
	hv, began := h.o.Hypervisor, clock.Now(ctx)
	transient, starts, images := false, g.Pair.Replication.Autostart, g.Pair.Replication.Images
	if !g.Pair.WasPrimary() {
		if err := h.keep(ctx, g); err != nil {
			return err
		}
		doc, err := hv.DomainXML(ctx, g.UUID) // what runs may be the guest itself, which has since moved away
		if err != nil {
			return err
		}
		def, err := hv.ReadSpec(doc)
		if err != nil {
			return err
		}
		home, err := h.storedHome(ctx, g, def)
		if err != nil {
			return err
		}
		if err := h.audit(ctx, g); err != nil {
			return err
		}
		runs, err := h.running(ctx, g.UUID) // it has the images that the guest starts from
		if err != nil {
			return err
		}
		if g.State.Active() { // however long it takes: QEMU has acknowledged writes that its images lack until then
			if err := hv.Quit(ctx, g.UUID); err != nil {
				return fmt.Errorf("the replica's QEMU has not yet written everything to its images: %w", err)
			}
		}
		h.upgrade(ctx, def)
		h.logLeftOut(ctx, g, def)
		if version := g.Pair.Replication.TPM; version != "" {
			if err := hv.UseTPM(ctx, g.UUID, version); err != nil {
				return err
			}
		}
		images = digestsOf(slices.DeleteFunc(slices.Clone(runs.Guest().Disks), func(k ft.DiskSpec) bool { return !isCopied(*g.Pair.Replication, k) }))
		transient, home.Transient = home.Transient, false
		starts, home.Autostart = home.Autostart, false
		if err := hv.GoHome(ctx, g.UUID, home); err != nil {
			return err
		}
	}
	mark := promoted(g)
	mark.Replication.Generation, mark.Replication.Autostart, mark.Replication.Images = r.Generation, starts, images
	err := hv.SetPair(ctx, g.UUID, mark)
	if err == nil {
		err = hv.Start(ctx, g.UUID)
	}
	if err == nil && transient {
		err = hv.Undefine(ctx, g.UUID)
	}
	h.o.Log.Warn().Err(err).Str("guest", g.Name).Dur("took_ms", clock.Now(ctx).Sub(began)).Msg("the guest starts from its copy")
	return err
}
