package protect

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
	"ftagent/internal/qmp"
	"ftagent/internal/wire"
)

// Peers sends requests about secondaries to the agents of other hosts.
type Peers interface {
	BuildSecondary(ctx context.Context, at ft.HostID, b wire.CreateSecondary) (wire.Endpoint, error)
	DropSecondary(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error
	FenceSecondary(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error
}

// Settings come from the operator's configuration.
type Settings struct {
	CheckpointDelay time.Duration
	CompareTimeout  time.Duration
	HangAfter       time.Duration
	Bandwidth       int64 // bytes per second; 0: no limit
	Strict          bool  // the default for pairs that do not set it
	// HoldWrites is how long writes of a mirrored guest wait for a copy whose connection was closed. It must be longer
	// than a guest may serve without hearing from the leader.
	HoldWrites time.Duration
	// FenceAfter is how long writes of a mirrored guest may wait for its copy before the guest is halted. It leaves the
	// copy before that. 0: no limit.
	FenceAfter time.Duration
}

// leaveAfter returns how long writes of a mirrored guest may wait for its copy before the guest leaves the copy. The
// leader then still has time to confirm that.
func (s Settings) leaveAfter() time.Duration { return max(s.FenceAfter-3*time.Second, s.FenceAfter/2) }

// EngineOptions configure an Engine. Those without a described default are required, except for Log.
type EngineOptions struct {
	Host       ft.HostID
	Hypervisor Hypervisor
	Peers      Peers
	Settings   Settings
	// Hold keeps the watch away from a guest while an order works on it.
	Hold func(uuid string) (release func())
	// Free asks the leader to confirm that a primary may leave the secondary that it is in COLO with. Until then that
	// secondary may be promoted at any time. With alone, the primary leaves it for good.
	Free func(ctx context.Context, uuid string, mark ft.PairMark, alone bool) error
	// Lost returns why a primary must leave the secondary that it is in COLO with (Watch.Lost), or an empty string. Nil
	// means that it never must.
	Lost func(uuid string) string
	// Halted reports whether a guest must stay paused until GoOn resumes it. Nil means that none ever must.
	Halted func(uuid string) bool
	// Silent reports whether a host answers nobody. Nil means that no host is ever silent.
	Silent func(ctx context.Context, at ft.HostID) bool
	// Sever ends connections from this host's QEMUs to ports of an address, without asking QEMU (see the function
	// Sever). Nil means that this is not possible.
	Sever func(address string, ports ...int) error
	// Identity returns the name in the certificate of this host's QEMUs. Nil means that copies of disks are not
	// encrypted.
	Identity func() (string, error)
	// Term returns the highest term that this host has seen. Requests to peers carry it.
	Term func() ft.Term
	// Secondaries are those of this host. Receive asks the host of a guest's copy to take over the running guest. If
	// they are nil, no guest can switch to its copy.
	Secondaries *Secondaries
	Receive     func(ctx context.Context, at ft.HostID, a wire.SwitchoverRequest) (wire.SwitchoverTarget, error)
	// Replica asks the host of a guest's replica for it. Nil: a replica is told only what has changed in the guest's definition.
	Replica func(ctx context.Context, at ft.HostID, uuid string) (ft.Guest, error)
	// MayLeave asks, right before a guest switches to its copy, whether its application allows that. Nil: nobody is asked.
	MayLeave func(ctx context.Context, uuid string, to ft.HostID) error
	// StoreTPM gives the host of a guest's copy the state of the guest's TPM. If it is nil, a guest with a TPM gets no
	// copy.
	StoreTPM func(ctx context.Context, at ft.HostID, s wire.TPMState) error
	// Agent is this agent's side of TLS connections, and Sums asks the host of an old image for its digests. If they are
	// nil, a disk is copied in full to such an image.
	Agent *tls.Config
	Sums  func(ctx context.Context, at ft.HostID, r wire.DigestRequest) ([]byte, error)
	Log   zerolog.Logger
}

// Engine carries out orders for COLO and mirrored pairs on the primary's host. It implements livemigrate.Mechanism.
// DESIGN.md describes the stages.
type Engine struct {
	o EngineOptions
	turns

	mu     sync.Mutex
	copies map[string]target    // by UUID: see copying
	stops  map[string]time.Time // by UUID: see stopping
	told   map[string]string    // by UUID: see toldOf
}

// NewEngine checks the options.
func NewEngine(o EngineOptions) (*Engine, error) {
	if o.Host == "" || o.Hypervisor == nil || o.Peers == nil || o.Hold == nil || o.Free == nil || o.Term == nil || o.Settings.CheckpointDelay <= 0 || o.Settings.CompareTimeout <= 0 {
		return nil, errors.New("colo engine options: host, hypervisor, peers, hold, free, term and settings are needed")
	}
	if o.Lost == nil {
		o.Lost = func(string) string { return "" }
	}
	if o.Halted == nil {
		o.Halted = func(string) bool { return false }
	}
	if o.Silent == nil {
		o.Silent = func(context.Context, ft.HostID) bool { return false }
	}
	if o.Sever == nil {
		o.Sever = func(string, ...int) error { return nil }
	}
	return &Engine{o: o, copies: map[string]target{}, stops: map[string]time.Time{}, told: map[string]string{}}, nil
}

const (
	// seedings is how often we try to seed a secondary once the primary is alone: twice on the host that was asked for,
	// then on the old one.
	seedings = 3
	// buildWithin limits how long a host may take to make a secondary: QEMU starts slowly with a lot of memory in huge
	// pages. While nothing protects the guest, another host is better than one that does not answer for buildSoon, which
	// is long enough for an agent to restart. askAgain is the pause between requests.
	buildWithin = 2 * time.Minute
	buildSoon   = 20 * time.Second
	askAgain    = time.Second
	// peerTimeout limits a request that is quick to carry out.
	peerTimeout = 30 * time.Second
	// dropWithin limits the wait for the end of a secondary. Its host continues without us, and the watch does not look
	// after the guest until the order has ended.
	dropWithin = 5 * time.Second
	// checkpointWithin limits the wait for the first checkpoint.
	checkpointWithin = 20 * time.Second
	// leaveWithin is how long COLO with the old secondary may take to end before we break its connections.
	leaveWithin = 3 * time.Second
	// handOverWithin limits the swap of the disks. It takes some milliseconds, unless a host falls silent during it.
	handOverWithin = 5 * time.Second
	// stallAfter is how long a copy may make no progress.
	stallAfter = 15 * time.Second
	// cleanupWithin limits a rollback.
	cleanupWithin = time.Minute
	// seedLook is how often we poll the copy of memory, in addition to its events.
	seedLook = 50 * time.Millisecond
	// lookAgain is how often we poll the copy of the disk.
	lookAgain = 200 * time.Millisecond
)

// orderRun is one order in progress.
type orderRun struct {
	*Engine
	o       ft.Order
	tell    func(ft.OrderStatus)
	stopped func() *ft.Refusal
	unhold  func() // lets the watch act on the guest again
	halted  func() bool
	status  ft.OrderStatus
	log     zerolog.Logger

	s      *line
	p      *Primary
	events <-chan qmp.Event

	def  Definition
	mark ft.PairMark // as stored in the metadata
	// alone is when COLO with the old secondary ended; zero if it did not.
	alone time.Time
	// copied is when the copy of memory was complete.
	copied time.Time
	// detached are disks that the guest had when its copy was made. The numbers of the quorums still count them.
	detached []string
	// since is the generation of the existing copy on the new host that is brought up to date; 0: none.
	since int
	// missed is set if an event said that a write to a copy has failed.
	missed string
	// failed is the generation of a newer copy for which an event said so.
	failed int
	// sources is the Replication.Sources of the secondary that this order has made; empty: an earlier agent made it.
	sources string
}

// Carry carries out an order, as livemigrate.Mechanism requires.
func (e *Engine) Carry(ctx context.Context, o ft.Order, resumed bool, tell func(ft.OrderStatus), stopped func() *ft.Refusal) error {
	uuid := o.GuestUUID()
	if err := e.turnOf(ctx, uuid); err != nil {
		return err
	}
	defer e.leave(uuid)
	release := sync.OnceFunc(e.o.Hold(uuid))
	defer release()
	t := &orderRun{
		Engine: e, o: o, tell: tell, stopped: stopped, unhold: release,
		halted: func() bool { return ctx.Err() != nil && e.o.Halted(uuid) }, // whoever halts the guest interrupts the order first
		log:    e.o.Log.With().Str("order", o.ID).Str("guest", o.Move.Domain).Str("from", string(o.Move.From)).Str("to", string(o.Move.To)).Logger(),
	}
	if err := t.read(ctx); err != nil {
		return err
	}
	defer func() {
		if t.s != nil {
			t.s.Close()
		}
		if ctx.Err() == nil {
			e.copying(uuid, nil)
		}
	}()
	if err := t.open(ctx); err != nil {
		return err
	}
	if t.mark.Mechanism == ft.MechanismMirror {
		return t.mirror(ctx)
	}
	if err := t.settle(ctx); err != nil {
		return err
	}
	if o.Move.To == "" {
		return t.end(ctx)
	}
	if err := t.becomePrimary(ctx); err != nil {
		return err
	}
	if err := t.takeAutostart(ctx); err != nil {
		return err
	}
	return t.move(ctx, resumed)
}

// stage reports how far the order is.
func (t *orderRun) stage(s ft.SyncStage, detail string) {
	t.status.Stage, t.status.Detail = s, detail
	t.tell(t.status)
}

// read loads the guest's definition and metadata.
func (t *orderRun) read(ctx context.Context) (err error) {
	hv, uuid := t.Engine.o.Hypervisor, t.o.GuestUUID()
	g, err := hv.Guest(ctx, uuid)
	if err != nil {
		return err
	}
	if c := g.Pair; !g.State.Active() && t.o.Move.From == "" && (c == nil || c.Replication == nil || c.Replication.Generation == 0 && c.Replication.State == ft.ProtectionUnprotected) {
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
	if t.def, err = hv.ReadSpec(doc); err != nil {
		return refuse(ft.RefusedMechanism, "%v", err)
	}
	t.mark = ft.PairMark{
		Name: t.o.Move.Pair, Role: ft.RolePrimary, Mechanism: t.o.Pair.Mechanism,
		Separation: t.o.Pair.Separation, SeparateBy: t.o.Pair.SeparateBy, Pinned: t.o.Pair.Pinned,
	}
	m := t.def.Mark()
	m.Strict, m.Sources = t.o.Strict, "" // those of the secondary, not of the guest
	if g.Pair != nil {
		t.mark = *g.Pair
		if c := g.Pair.Replication; c != nil {
			m.Generation, m.State, m.Peer, m.Ports, m.Next, m.Strict = c.Generation, c.State, c.Peer, c.Ports, c.Next, c.Strict
			m.DiskGiB, m.VHost, m.Autostart, m.Suspended = c.DiskGiB, c.VHost, c.Autostart, c.Suspended
			m.Sources, m.Images = c.Sources, c.Images
			if t.mark.Mechanism == ft.MechanismMirror && c.Generation > 0 {
				m.SetCopied(c.Copied())
			}
		}
	}
	if t.mark.Mechanism == ft.MechanismMirror {
		for _, k := range t.def.Guest().Disks {
			m.Order = append(m.Order, k.Target)
		}
		if c := t.mark.Replication; c != nil && c.Generation > 0 {
			t.detached = slices.DeleteFunc(slices.Clone(c.Order), func(target string) bool { return slices.Contains(m.Order, target) })
			if len(t.detached) > 0 {
				m.Order = c.Order // which QEMU has until the disks are numbered anew
			}
		}
	}
	t.mark.Replication = &m
	return canKeepStep(t.def.Guest(), t.mark.Mechanism)
}

// write updates the pair's metadata. It is never called while the move leaves the pair unprotected.
func (t *orderRun) write(ctx context.Context, change func(*ft.Replication)) error {
	mark, m := t.mark, *t.mark.Replication
	change(&m)
	m.Images = copiedImages(*t.mark.Replication, m, t.def.Guest().Disks)
	mark.Replication = &m
	if err := t.Engine.o.Hypervisor.SetPair(ctx, t.o.GuestUUID(), &mark); err != nil {
		return fmt.Errorf("metadata: %w", err)
	}
	t.mark = mark
	return nil
}

// link describes a generation as the primary's QEMU knows it. Without a place it can only be removed, not created.
func (t *orderRun) link(generation int, place wire.Endpoint) Link {
	g := t.def.Guest()
	return Link{
		UUID: t.o.GuestUUID(), Generation: generation, Address: place.Address, Ports: place.Ports,
		Disks: len(g.Disks), NICs: g.NICs, Since: place.Since, Old: place.Old,
	}
}

// request identifies a secondary to its host.
func (t *orderRun) request(generation int) wire.SecondaryRef {
	return wire.SecondaryRef{
		Term: t.Engine.o.Term(), By: t.Engine.o.Host, Order: t.o.ID, Pair: t.mark.Name, UUID: t.o.GuestUUID(), Generation: generation,
	}
}

// drop removes a secondary. If that fails it is left behind: its host may be gone, and its generation marks it as
// obsolete.
func (t *orderRun) drop(ctx context.Context, at ft.HostID, generation int) {
	if at == "" {
		return
	}
	ctx, cancel := clock.WithTimeout(ctx, dropWithin)
	defer cancel()
	err := t.unlessSilent(ctx, at)
	if err == nil {
		err = t.Engine.o.Peers.DropSecondary(ctx, at, t.request(generation))
	}
	if err != nil {
		t.log.Warn().Err(err).Str("host", string(at)).Int("generation", generation).Msg("secondary is left behind")
	}
}

func (t *orderRun) fence(ctx context.Context, at ft.HostID, generation int) error {
	if at == "" {
		return nil
	}
	ctx, cancel := clock.WithTimeout(ctx, peerTimeout)
	defer cancel()
	if err := t.unlessSilent(ctx, at); err != nil {
		return err
	}
	return t.Engine.o.Peers.FenceSecondary(ctx, at, t.request(generation))
}

// unlessSilent fails for a host that is known to be lost, because waiting for it would delay the next steps.
func (t *orderRun) unlessSilent(ctx context.Context, at ft.HostID) error {
	if t.Engine.o.Silent(ctx, at) {
		return fmt.Errorf("%s is silent", at)
	}
	return nil
}

// build asks a host to make a secondary. If the host does not answer in time it is asked again, and finds what it has
// already made.
//
// Meanwhile build watches the old secondary; nil means that there is none.
func (t *orderRun) build(ctx context.Context, at ft.HostID, generation int, old *target) (Link, error) {
	b, err := t.secondary(ctx, generation, ft.ProtectionSeeding)
	if err != nil {
		return Link{}, err
	}
	if t.sources, err = t.described(ctx); err != nil {
		return Link{}, err
	}
	b.Mark.Replication.Sources = t.sources
	began, hurry := clock.Now(ctx), !old.protects() && t.mark.Replication.Generation > 0
	ctx, cancel := clock.WithTimeout(ctx, buildWithin)
	defer cancel()
	for {
		place, err := t.ask(ctx, at, b, old)
		if err == nil {
			l := t.link(generation, place)
			t.copying(t.o.GuestUUID(), &target{host: at, generation: generation, link: l})
			return l, nil
		}
		if no := new(ft.Refusal); errors.As(err, &no) {
			return Link{}, no
		}
		if f := new(ft.Fault); errors.As(err, &f) && f.Code != ft.FaultUnavailable {
			if ft.UnknownField(f) != "" {
				return Link{}, refuse(ft.RefusedVersion, "ftagent on %s is older than on %s, and cannot make this secondary: upgrade it", at, t.Engine.o.Host)
			}
			return Link{}, fmt.Errorf("secondary on %s: %w", at, err)
		}
		if why := t.stopped(); why != nil {
			return Link{}, why
		}
		t.leaveLostSecondary(ctx, at, old) // the guest must not wait for this
		late := hurry && clock.Now(ctx).Sub(began) >= buildSoon && !t.works(ctx, at, err)
		if late || clock.Sleep(ctx, askAgain) != nil {
			return Link{}, refuse(ft.RefusedUnreachable, "secondary on %s: %v", at, err)
		}
	}
}

// works reports whether a host that has not answered a request in time may still be busy with it.
func (t *orderRun) works(ctx context.Context, at ft.HostID, err error) bool {
	f := new(ft.Fault)
	return errors.As(err, &f) && !f.Undone && !t.Engine.o.Silent(ctx, at)
}

// secondary describes the secondary of a generation to the host that makes it or already has it.
func (t *orderRun) secondary(ctx context.Context, generation int, state ft.Protection) (wire.CreateSecondary, error) {
	mark, m := t.mark, *t.mark.Replication
	if mark.Mechanism == ft.MechanismMirror {
		m.Machine = t.def.Machine()
		if generation != m.Generation {
			m.SetCopied(len(t.def.Guest().Disks))
		}
	}
	m.Generation, m.State, m.Outdated, m.Ports, m.Next = generation, state, false, ft.Ports{}, ""
	m.Suspended, m.Images = nil, nil
	m.Peer = ft.Peer{Host: t.Engine.o.Host}
	mark.Role, mark.Replication = ft.RoleSecondary, &m
	b, err := t.machine(ctx)
	if err == nil && mark.Mechanism == ft.MechanismMirror && t.Engine.o.Identity != nil {
		b.Peer, err = t.Engine.o.Identity()
	}
	if err == nil && !t.def.InArguments() { // else the host may have an agent of the released version, which rejects the key
		b.Named, err = t.p.knows(ctx, t.link(generation, wire.Endpoint{}))
	}
	b.Order, b.Mark, b.Since = t.o, mark, t.since
	// The order was accepted when it began. A new leader since then must not leave the guest unprotected.
	b.Order.Term = max(b.Order.Term, t.Engine.o.Term())
	return b, err
}

// machine describes the guest to a host that makes a secondary of it.
func (t *orderRun) machine(ctx context.Context) (b wire.CreateSecondary, err error) {
	hv, uuid := t.Engine.o.Hypervisor, t.o.GuestUUID()
	disks, err := t.p.q.disksOf(ctx, t.def.Guest().Disks)
	if err != nil {
		return b, err
	}
	if t.def.InArguments() {
		b.ImageBytes = disks[0].bytes
		b.Definition, err = hv.DomainXML(ctx, uuid)
		return b, err
	}
	for _, d := range disks {
		b.Sizes = append(b.Sizes, d.bytes)
	}
	if b.Shared, err = identified(ctx, hv, t.def.Guest()); err != nil {
		return b, err
	}
	if b.Definition, err = hv.PortableXML(ctx, uuid); err != nil {
		return b, err
	}
	home, err := hv.Home(ctx, uuid)
	home.Autostart = home.Autostart || t.mark.Replication.Autostart
	b.Home = &home
	return b, err
}
