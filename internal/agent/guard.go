package agent

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
	"ftagent/internal/lease"
	"ftagent/internal/livemigrate"
	"ftagent/internal/protect"
	"ftagent/internal/virt"
	"ftagent/internal/wire"
)

// guarded is the part of this host's hypervisor that the guard needs.
type guarded interface {
	Guests(ctx context.Context) ([]ft.Guest, error)
	SetPair(ctx context.Context, uuid string, mark *ft.PairMark) error
	// Halt takes a primary out of COLO and pauses it, GoOn resumes it, and End destroys it for good. The primary is paused when Halt
	// returns nil, even if its QEMU does not answer meanwhile.
	Halt(ctx context.Context, uuid string) error
	GoOn(ctx context.Context, uuid string) error
	End(ctx context.Context, uuid string) error
	Start(ctx context.Context, uuid string) error
	Hold(uuid string) (release func())
	Health(uuid string) (ft.ReplicationHealth, bool)
	// Obsolete notes which secondaries of a primary may not be started any more, according to the ledger.
	Obsolete(uuid string, generation int)
}

// guard prevents the COLO primaries of this host from serving while a promoted secondary serves too. A primary that has
// had no contact with a leader with quorum for fence_after is halted. It is resumed only when the leader confirms from
// the ledger that no failover of it was committed. If there was a failover, it is destroyed.
//
// The time is measured by this host's monotonic clock, from the moment when the last report that the leader accepted
// was sent. That is before the leader can have begun to count.
type guard struct {
	host       ft.HostID
	hv         guarded
	fenceAfter time.Duration
	ask        func(context.Context, wire.LeaseRequest) (wire.LeaseAnswer, error)
	report     func() // requests a report soon
	boot       *boot
	last       lastContact
	starting   sync.Mutex // held while a guest is started after a boot: one after the other
	// waits reports whether the secondary of a primary, on another host, can take over.
	waits func(ctx context.Context, at ft.HostID, uuid string) bool
	log   zerolog.Logger

	mu      sync.Mutex
	contact time.Time
	// accepted is the last contact of this agent itself. contact also counts the agent's start, unless an earlier
	// one has crashed.
	accepted time.Time
	looked   bool                       // the guests of this host have been listed at least once
	newest   lease.Looked               // for the watchdog
	bare     bool                       // there was no libvirt at the last look
	halves   map[string]*guardedPrimary // by uuid
}

// guardedPrimary is a primary that is guarded.
type guardedPrimary struct {
	lease.Lease
	asleep   bool // its own power management has suspended it: there is nothing to pause or to resume
	release  func()
	breakOff context.CancelFunc // aborts the order that has the guest; nil: none has it
	idle     chan struct{}      // closed when that order has released the guest
}

// heard notes that a leader with quorum has accepted a report that was sent at this time. g is nil on a host without
// COLO.
func (g *guard) heard(sent time.Time) {
	if g == nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if sent.After(g.contact) {
		g.contact, g.accepted = sent, sent
	}
}

// permits returns when a permission ends that the leader gives now.
func (g *guard) permits() time.Time {
	if g == nil {
		return time.Time{}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return protect.PermittedUntil(g.accepted, g.fenceAfter)
}

// free asks the leader whether a primary may serve without the secondary with which it is in COLO; alone means for
// good. On an error it must not serve: the secondary may have been promoted. Unless the error is a refusal, or says that
// nothing was changed, the secondary may also be obsolete.
func (g *guard) free(ctx context.Context, uuid string, mark ft.PairMark, alone bool) error {
	duty := lease.ActionRequest
	if alone {
		duty = lease.ActionRelease
	}
	g.mu.Lock()
	q := g.primary(uuid).Request(g.host, uuid, mark, duty)
	g.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, leader.GuardTimeout)
	defer cancel()
	a, err := g.ask(ctx, q)
	g.mu.Lock()
	defer g.mu.Unlock()
	w := g.primary(uuid)
	switch {
	case err != nil:
		return fmt.Errorf("the leader has not confirmed that %s may serve without its secondary: %w", mark.Name, err)
	case alone && a.May == ft.LeaseGranted && w.Paused():
		// This is not a refusal: the ledger says that the secondary is obsolete.
		return fmt.Errorf("%s may leave its secondary, but was paused before the leader answered", mark.Name)
	case w.Paused() || a.May != ft.LeaseGranted:
		w.Doubt()
		return &ft.Refusal{Code: ft.RefusedFenced, Detail: fmt.Sprintf("the leader has %s failed over, or is about to", mark.Name)}
	}
	w.Grant(q, a.Record)
	g.hv.Obsolete(uuid, a.Record.Generation)
	return nil
}

// freeForOrder is free for an order that leaves a secondary for good, because it has made another one. If the leader's
// answer is lost, it asks until it has one: the order would go back to a secondary that may be obsolete. Until then the
// guest has both.
func (g *guard) freeForOrder(ctx context.Context, uuid string, mark ft.PairMark, alone bool) error {
	for lost := false; ; {
		err := g.free(ctx, uuid, mark, alone)
		if !alone || leader.Settled(err, &lost) {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(leader.GuardEvery):
		}
	}
}

// Run guards the primaries until ctx ends. An agent that ends halts no guest (guarantee 8).
func (g *guard) Run(ctx context.Context) error {
	g.begin()
	tick := time.NewTicker(leader.GuardEvery)
	defer tick.Stop()
	for {
		g.look(ctx)
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

// begin counts the start of this agent as contact with a leader, or continues to count where one that crashed has ended.
func (g *guard) begin() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.contact.IsZero() {
		g.contact = time.Now().Add(-g.last.read(lease.ResetsAfter(g.fenceAfter, lease.WatchdogTimeout)))
	}
}

// look checks every primary of this host.
func (g *guard) look(ctx context.Context) {
	began := time.Now()
	quick, cancel := context.WithTimeout(ctx, leader.GuardTimeout)
	guests, err := g.hv.Guests(quick)
	cancel()
	if err != nil { // if the hypervisor does not answer, it cannot halt a guest either
		g.mu.Lock()
		g.bare = errors.Is(err, virt.ErrNoSocket)
		g.mu.Unlock()
		return
	}
	if err := g.boot.observe(guests); err != nil {
		g.log.Warn().Err(err).Msg("it could not be stored which guests have not run since this host booted")
	}
	here, started, seen := map[string]bool{}, true, lease.Looked{At: began}
	var all sync.WaitGroup // at the same time: no guest may wait for QEMU's or the leader's answer about another one
	var loose atomic.Bool
	for _, guest := range guests {
		started = started && !g.boot.due(guest)
		if lease.Guarded(guest) || g.joined(guest) {
			here[guest.UUID] = true
			seen.Primaries = seen.Primaries || guest.State.Active()
			all.Go(func() {
				if g.tend(ctx, guest) {
					loose.Store(true)
				}
			})
			continue
		}
		all.Go(func() {
			if g.boot.due(guest) {
				g.start(ctx, guest)
			}
			if lease.Stray(guest) {
				g.endStray(ctx, guest)
			}
		})
	}
	all.Wait()
	seen.Loose = loose.Load()
	if started && g.boot != nil {
		if err := g.boot.finish(); err != nil {
			g.log.Warn().Err(err).Msg("it could not be stored that the guests of this host were started: they may be started again")
		}
	}
	g.mu.Lock()
	for uuid, w := range g.halves {
		if !here[uuid] && w.breakOff == nil {
			w.letGo()
			delete(g.halves, uuid)
		}
	}
	g.looked, g.newest = true, seen
	stale := len(here) > 0 && time.Since(g.contact) > leader.KeepContact
	g.mu.Unlock()
	if stale {
		g.report()
	}
}

// joined reports whether a guest must be guarded although its metadata name no copy.
func (g *guard) joined(guest ft.Guest) bool {
	h, known := g.hv.Health(guest.UUID)
	g.mu.Lock()
	defer g.mu.Unlock()
	w := g.halves[guest.UUID]
	return known && lease.Joined(guest, h) && (time.Since(g.contact) >= g.fenceAfter || w != nil && w.Paused())
}

func (w *guardedPrimary) letGo() {
	if w.release != nil {
		w.release()
		w.release = nil
	}
}

func (g *guard) primary(uuid string) *guardedPrimary {
	w := g.halves[uuid]
	if w == nil {
		w = &guardedPrimary{}
		g.halves[uuid] = w
	}
	return w
}

// tend does what one primary needs now. It reports whether the primary may be running although it must be paused.
func (g *guard) tend(ctx context.Context, guest ft.Guest) (loose bool) {
	suspended := guest.State == ft.GuestPaused // of a guest that an agent has paused, the hypervisor says that it runs
	if h, known := g.hv.Health(guest.UUID); known {
		guest = h.Shown(guest)
	}
	g.mu.Lock()
	w := g.primary(guest.UUID)
	w.asleep = guest.Stopped == ft.StopSuspended
	duty := w.Next(lease.Observation{Guest: guest, Silence: time.Since(g.contact), FenceAfter: g.fenceAfter, Suspended: suspended, Busy: w.breakOff != nil})
	g.mu.Unlock()
	switch duty {
	case lease.ActionRequest, lease.ActionCheck, lease.ActionBind, lease.ActionRelease:
		g.askFor(ctx, guest, duty)
	case lease.ActionPause:
		return !g.halt(ctx, guest.UUID, guest.Name)
	case lease.ActionNone:
	}
	return false
}

// askFor asks the leader whether a primary may serve, and follows the answer.
func (g *guard) askFor(ctx context.Context, guest ft.Guest, duty lease.Action) {
	quick, cancel := context.WithTimeout(ctx, leader.GuardTimeout)
	defer cancel()
	g.mu.Lock()
	w := g.primary(guest.UUID)
	q, drills := w.Request(g.host, guest.UUID, *guest.Pair, duty), w.Drills()
	g.mu.Unlock()
	a, err := g.ask(quick, q)
	g.mu.Lock()
	if w.Drills() != drills {
		err = errors.New("a drill has begun since the question")
	}
	g.mu.Unlock()
	if err != nil {
		g.log.Debug().Err(err).Str("guest", guest.Name).Msg("no answer from the leader about a primary: asking again")
		if g.isHalted(guest.UUID) {
			g.halt(ctx, guest.UUID, guest.Name)
		}
		return
	}
	if q.Down && a.May != ft.LeaseRevoked {
		if g.boot.due(guest) {
			g.start(ctx, guest)
		}
		return
	}
	switch a.May {
	case ft.LeaseGranted:
		g.serve(ctx, guest, q, a.Record)
	case ft.LeaseRevoked:
		g.end(ctx, guest)
	case ft.LeaseWait:
		g.halt(ctx, guest.UUID, guest.Name)
	}
}

// hasSeen reports whether a guest has been checked, or need not be guarded.
func (g *guard) hasSeen(uuid string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	w := g.halves[uuid]
	return g.looked && (w == nil || w.Seen())
}

func (g *guard) isHalted(uuid string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.halves[uuid] != nil && g.halves[uuid].Paused()
}

// guardedMechanism is a livemigrate.Mechanism whose orders release a guest that must be halted, and continue when it may
// serve again.
type guardedMechanism struct {
	livemigrate.Mechanism
	g *guard
}

func (y guardedMechanism) Carry(ctx context.Context, o ft.Order, resumed bool, tell func(ft.OrderStatus), stopped func() *ft.Refusal) error {
	for {
		if err := y.g.mayCarry(ctx, o.GuestUUID()); err != nil {
			return err
		}
		inner, done := y.g.carries(ctx, o.GuestUUID())
		err := y.Mechanism.Carry(inner, o, resumed, tell, stopped)
		broken := inner.Err() != nil
		done()
		if !broken || ctx.Err() != nil {
			return err
		}
		resumed = true
	}
}

// mayCarry waits until a guest is not halted. This is only known after the guest has been checked: an earlier agent may
// have halted it.
func (g *guard) mayCarry(ctx context.Context, uuid string) error {
	tick := time.NewTicker(leader.GuardEvery)
	defer tick.Stop()
	for g.isHalted(uuid) || !g.hasSeen(uuid) {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
	return nil
}

// carries notes that an order has a guest, until done is called.
func (g *guard) carries(ctx context.Context, uuid string) (inner context.Context, done func()) {
	inner, cancel := context.WithCancel(ctx)
	idle := make(chan struct{})
	g.mu.Lock()
	w := g.primary(uuid)
	w.breakOff, w.idle = cancel, idle
	g.mu.Unlock()
	return inner, func() {
		g.mu.Lock()
		w.breakOff = nil
		g.mu.Unlock()
		cancel()
		close(idle)
	}
}
