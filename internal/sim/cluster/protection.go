package cluster

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
	"ftagent/internal/lease"
	"ftagent/internal/protect"
	"ftagent/internal/wire"
)

// What a host's agent does for its COLO and mirrored halves. The parts come from package protect, and so do the decisions
// of the agent's guard.

// protection is the part of an agent that handles COLO and mirrored pairs.
type protection struct {
	began        time.Duration
	contact      time.Duration // when the last accepted report was sent
	accepted     time.Duration // the same, if this agent has had one
	halves       *protect.Secondaries
	watch        *protect.Watch
	engine       *protect.Engine
	building     map[string]*carried // by UUID: the order for which a secondary is being made
	primaries    map[string]*guardedPrimary
	replacements map[string]*replacement
	switchovers  map[string]switchover
	looked       bool // whether this agent has looked at the host's primaries yet
	newest       lease.Looked
	reset        lease.SelfReset
	ends         bool // it is being stopped in an orderly way
	calls        int  // calls of libvirt that have not returned
}

// guardedPrimary is a primary that the guard looks after.
type guardedPrimary struct {
	lease.Lease
	release  func() // lets the watch act on it again; nil: it already may
	breakOff func() // interrupts the order or the switchover that has the guest; nil: none has it
}

// carries notes that an order or a switchover has a guest, until done is called (agent.guard.carries).
func (a *agent) carries(ctx context.Context, uuid string) (inner *limited, done func()) {
	inner, w := &limited{Context: ctx, s: a.s}, a.primary(uuid)
	w.breakOff = func() {
		inner.over = true
		threadOf(ctx).wake()
	}
	return inner, func() { w.breakOff = nil }
}

func (w *guardedPrimary) letGo() {
	if w.release != nil {
		w.release()
		w.release = nil
	}
}

func (a *agent) newHalves(hv protect.Hypervisor) *protect.Secondaries {
	h, err := protect.NewSecondaries(protect.SecondariesOptions{
		Host: a.name, Hypervisor: hv, Address: a.kvm.Address, Bridge: ft.COLOBridge, PortFirst: 49300, PortLast: 49399,
		Free: func(int) bool { return true }, HoldWrites: a.s.settings().HoldWrites, Log: a.log(), Room: a.keepRoom, Wanted: a.stillWanted,
		Record: func(ctx context.Context, h ft.LeaseHolder) (ft.ServeRecord, error) {
			r, err := a.ask(ctx, wire.LeaseRequest{Half: h, Down: true})
			return r.Record, err
		},
	})
	if err != nil {
		panic("simulator: " + err.Error())
	}
	return h
}

// keepRoom corresponds to Destination.Keep.
func (a *agent) keepRoom(_ context.Context, o ft.Order) error {
	if o.ID == firstOrder || a.reservations.Keep(a.clock(), o) {
		return nil
	}
	a.s.fig.count("(reservations that had ended before a secondary was made)")
	err := a.s.o.Mutants.judge().arrival(a.name, wire.ReservationRequest{Order: o}, a.host, a.cordoned)
	if err == nil {
		err = a.reservations.Again(a.clock(), o, a.capacity.Sub(a.used()).Clamp(a.capacity), a.guests())
	}
	if err == nil {
		a.s.truth.granted(a.host, o.ID, o.Pair.Demand)
		if c := a.building[o.GuestUUID()]; c != nil {
			c.granted = a.s.now
		}
	}
	return err
}

// log returns a logger that writes the product's log messages to the trace.
func (a *agent) log() zerolog.Logger {
	if !a.s.trace.on {
		return zerolog.Nop()
	}
	return zerolog.New(logged{a})
}

type logged struct{ a *agent }

func (l logged) Write(line []byte) (int, error) {
	l.a.s.trace.add("%s: %.300s", l.a.name, line[:max(0, len(line)-1)])
	return len(line), nil
}

func (a *agent) startProtection() {
	a.began, a.contact = a.s.now, a.lastContact()
	a.primaries, a.replacements, a.building = map[string]*guardedPrimary{}, map[string]*replacement{}, map[string]*carried{}
	a.switchovers = map[string]switchover{}
	if !a.s.shape.protects {
		return
	}
	hv := libvirt{a.kvm, a}
	a.halves = a.newHalves(hv)
	silent := func(_ context.Context, at ft.HostID) bool { return a.silent(at) }
	var err error
	a.watch, err = protect.NewWatch(protect.WatchOptions{
		Hypervisor: hv, Settings: a.s.settings(), Vouches: a.vouches, Silent: silent, OnChange: a.kick, Log: a.log(),
		Connections: a.kvm.Connections, Unanswered: a.unanswered, Links: a.s.o.Mutants.links(a.host), Renew: func(ctx context.Context, uuid string) error { return a.engine.Renew(ctx, uuid) },
		Finish: a.halves.Finish, Calm: a.halves.Calm,
		Update: func(ctx context.Context, uuid string) error { return a.engine.Update(ctx, uuid) },
		Free:   func(ctx context.Context, uuid string, m ft.PairMark) error { return a.free(ctx, uuid, m, true) },
		Hangs: func(ctx context.Context, at ft.HostID, uuid string) (bool, error) {
			return request(ctx, a.s.host(at), "hangs", 2*time.Second, func(b *agent, reply func(bool, error)) {
				all, err := b.watch.Hung()
				reply(slices.Contains(all, uuid), err)
			})
		},
	})
	if err == nil {
		a.engine, err = protect.NewEngine(protect.EngineOptions{
			Host: a.name, Hypervisor: hv, Peers: secondaries{a}, Settings: a.s.settings(), Hold: a.watch.Hold, Lost: a.watch.Lost, Silent: silent, Halted: a.paused,
			Sever: a.sever, Free: a.freeForOrder, Term: a.terms.Highest, Secondaries: a.halves, Receive: a.receive, Replica: a.guestOn, Log: a.log(),
		})
	}
	if err != nil {
		panic("simulator: " + err.Error())
	}
	begin := func(what string, work func(context.Context)) {
		a.after(a.s.between(0, lease.CheckEvery), what, func() { a.run(context.Background(), what, work) })
	}
	begin("watch", func(ctx context.Context) { _ = a.watch.Run(ctx) }) // it ends with its agent
	begin("guard", a.guard)
	a.minds()
	a.after(a.s.between(0, lease.CheckEvery), "able", a.able)
}

func (a *agent) able() {
	a.noteAble()
	a.noteWishes()
	a.after(lease.CheckEvery, "able", a.able)
}

// paused reports whether the guard has paused a primary.
func (a *agent) paused(uuid string) bool {
	w := a.primaries[uuid]
	return w != nil && w.Paused()
}

func (a *agent) primary(uuid string) *guardedPrimary {
	w := a.primaries[uuid]
	if w == nil {
		w = &guardedPrimary{}
		a.primaries[uuid] = w
	}
	return w
}

// guestOn asks the agent of another host for one of its guests.
func (a *agent) guestOn(ctx context.Context, at ft.HostID, uuid string) (ft.Guest, error) {
	return request(ctx, a.s.host(at), "guest", callTimeout, func(b *agent, reply func(ft.Guest, error)) { reply(b.lookFor(uuid)) })
}

// vouches reports whether the agent of another host sees its half of a pair alive.
func (a *agent) vouches(ctx context.Context, at ft.HostID, uuid string) bool {
	if at == "" {
		return false
	}
	g, err := request(ctx, a.s.host(at), "vouches", 2*time.Second, func(b *agent, reply func(ft.Guest, error)) { reply(b.lookFor(uuid)) })
	return err == nil && g.Health != nil && g.Health.Protection == ft.ProtectionProtected
}

// silent reports whether a host answers nobody: membership has lost it, and its kernel does not answer (agent.silent).
func (a *agent) silent(at ft.HostID) bool {
	if at == "" {
		return false
	}
	h := a.s.host(at)
	m, known := a.s.net.member(a.host, h)
	return known && m.State != ft.StateAlive && !m.Left && !a.s.net.link(a.host, h)
}

func (a *agent) sever(address string, ports ...int) error {
	a.s.trace.add("%s: severs its connections to %s %v", a.name, address, ports)
	a.s.fig.count("(connections severed)")
	a.kvm.Sever(address, ports...)
	return nil
}

// free asks the leader to confirm that a primary may serve without its secondary (agent.guard.free).
func (a *agent) free(ctx context.Context, uuid string, mark ft.PairMark, alone bool) error {
	if a.s.o.Mutants.Unconfirmed {
		return nil
	}
	duty := lease.ActionRequest
	if alone {
		duty = lease.ActionRelease
	}
	w := a.primary(uuid)
	q := w.Request(a.name, uuid, mark, duty)
	r, err := a.ask(ctx, q)
	switch {
	case err != nil:
		return err
	case alone && r.May == ft.LeaseGranted && w.Paused():
		return errors.New("it may leave its secondary, but was paused before the leader answered")
	case w.Paused() || r.May != ft.LeaseGranted:
		w.Deny()
		return refusal(ft.RefusedFenced, "it is failed over, or about to be")
	}
	if alone {
		a.s.fig.count("(primaries that went standalone)")
	}
	w.Grant(q, r.Record)
	a.watch.Obsolete(uuid, r.Record.Generation)
	return nil
}

// freeForOrder is free for an order. It asks until the answer is known (agent.guard.freeForOrder).
func (a *agent) freeForOrder(ctx context.Context, uuid string, mark ft.PairMark, alone bool) error {
	for lost := false; ; {
		err := a.free(ctx, uuid, mark, alone)
		if !alone || leader.Settled(err, &lost) || threadOf(ctx).pause(ctx, lease.CheckEvery) != nil {
			return err
		}
	}
}

// ask sends a question to the leader, which answers from the ledger.
func (a *agent) ask(ctx context.Context, q wire.LeaseRequest) (wire.LeaseAnswer, error) {
	l := a.leadership()
	if l.Leader == "" {
		return wire.LeaseAnswer{}, errNotLeader
	}
	return request(ctx, a.s.host(l.Leader), "may it serve", leader.GuardTimeout, func(b *agent, reply func(wire.LeaseAnswer, error)) { b.mayServe(q, reply) })
}

// within is context.WithTimeout for a thread.
func within(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return threadOf(ctx).WithTimeout(ctx, d)
}

// guard looks at every primary of the host again and again.
func (a *agent) guard(ctx context.Context) {
	for {
		began := a.s.now
		quick, cancel := within(ctx, leader.GuardTimeout)
		guests, err := a.kvm.Guests(quick)
		cancel()
		guarded, started, seen, busy := false, err == nil, lease.Looked{At: epoch.Add(began)}, 1
		here := map[string]bool{}
		for _, g := range guests {
			started = started && !a.due(g)
			if a.due(g) && !lease.Needed(g) {
				a.startWithHost(ctx, g)
			}
			if lease.Stray(g) {
				a.endStray(ctx, g)
			}
			if !lease.Needed(g) && !a.joined(g) {
				continue
			}
			here[g.UUID] = true
			guarded, seen.Primaries = true, seen.Primaries || g.State.Active()
			busy++
			a.run(context.Background(), "guard", func(own context.Context) { // no guest waits for another one
				seen.Loose = a.tend(own, g) || seen.Loose
				busy--
				threadOf(ctx).wake()
			})
		}
		for busy--; busy > 0; {
			threadOf(ctx).sleep(0)
		}
		if err == nil {
			a.looked, a.newest = true, seen
			for uuid, w := range a.primaries {
				if !here[uuid] && w.breakOff == nil {
					w.letGo()
					delete(a.primaries, uuid)
				}
			}
		}
		a.starts = a.starts && !started
		if guarded && a.s.now-a.contact > leader.KeepContact {
			a.kick()
		}
		_ = threadOf(ctx).pause(ctx, max(time.Millisecond, began+lease.CheckEvery-a.s.now)) // it ends with its agent
	}
}

// joined reports whether a guest must be guarded although its metadata name no replica.
func (a *agent) joined(g ft.Guest) bool {
	h, known := a.watch.Health(g.UUID)
	return known && lease.Joined(g, h) && (a.s.now-a.contact >= a.s.shape.settings.Failover.FenceAfter || a.paused(g.UUID))
}

// tend does what is necessary for one primary. It reports whether the primary may be running although it must be paused.
func (a *agent) tend(ctx context.Context, g ft.Guest) (loose bool) {
	suspended := g.State == ft.GuestPaused
	if h, ok := a.watch.Health(g.UUID); ok {
		g = h.Shown(g)
	}
	w := a.primary(g.UUID)
	s := lease.Observation{Guest: g, Silence: a.s.now - a.contact, FenceAfter: a.s.shape.settings.Failover.FenceAfter, Suspended: suspended, Busy: w.breakOff != nil}
	switch duty := a.s.o.Mutants.duty(&w.Lease, s); duty {
	case lease.ActionRequest, lease.ActionCheck, lease.ActionBind, lease.ActionRelease:
		a.askFor(ctx, g, w.Request(a.name, g.UUID, *g.Pair, duty))
	case lease.ActionPause:
		if x := a.half(g.UUID); !w.Paused() && x != nil {
			a.s.checkPause(a, x)
		}
		return !a.haltGuest(ctx, g)
	case lease.ActionNone:
	}
	return false
}

// haltPrimary pauses a primary. An order that works on it is interrupted first.
func (a *agent) haltPrimary(ctx context.Context, g ft.Guest) error {
	w := a.primary(g.UUID)
	if w.Expire() {
		a.s.fig.count("(primaries paused)")
		a.s.trace.add("%s: %s is paused", a.name, g.Name)
	}
	if w.release == nil {
		w.release = a.watch.Hold(g.UUID)
	}
	if w.breakOff != nil {
		w.breakOff()
		for until := a.s.now + leader.CarryEnds; w.breakOff != nil && a.s.now < until; {
			if err := threadOf(ctx).pause(ctx, 10*time.Millisecond); err != nil {
				return err
			}
		}
	}
	ctx, cancel := within(ctx, 2*leader.GuardTimeout)
	defer cancel()
	err := a.engine.Halt(ctx, g.UUID)
	a.kick()
	return err
}

func (a *agent) haltGuest(ctx context.Context, g ft.Guest) bool {
	err := a.haltPrimary(ctx, g)
	if err != nil {
		a.s.trace.add("%s: %s is not paused: %v", a.name, g.Name, err)
	}
	return err == nil
}

// askFor sends a question to the leader, and acts on the answer.
func (a *agent) askFor(ctx context.Context, g ft.Guest, q wire.LeaseRequest) {
	quick, cancel := within(ctx, leader.GuardTimeout)
	w := a.primary(g.UUID)
	drills := w.Drills()
	r, err := a.ask(quick, q)
	if cancel(); w.Drills() != drills {
		err = errors.New("a drill has begun since the question")
	}
	switch {
	case err != nil && a.primary(g.UUID).Paused(), err == nil && !q.Down && r.May == ft.LeaseWait:
		a.haltGuest(ctx, g)
	case err == nil && q.Down && r.May != ft.LeaseRevoked && a.due(g):
		a.startWithHost(ctx, g)
	case err != nil, q.Down && r.May != ft.LeaseRevoked:
	case r.May == ft.LeaseRevoked:
		a.over(ctx, g)
	default:
		a.serve(ctx, g, q, r.Record)
	}
}

// serve lets a primary run. If it is paused, serve resumes it.
func (a *agent) serve(ctx context.Context, g ft.Guest, q wire.LeaseRequest, record ft.ServeRecord) {
	w := a.primary(g.UUID)
	if w.Paused() && g.State.Active() {
		quick, cancel := within(ctx, leader.GoOnTimeout)
		defer cancel()
		var err error
		if w.MustRelease(g) {
			err = a.leaveBehind(quick, g)
		}
		if err == nil {
			err = a.engine.GoOn(quick, g.UUID)
		}
		if err != nil {
			a.s.trace.add("%s: %s may serve, but does not go on: %v", a.name, g.Name, err)
			return
		}
		if x := a.half(g.UUID); x != nil && x.life != x.d.g.protected.life {
			x.life = a.s.lives(x) // its failover failed, so this half is the guest again
		}
		a.s.fig.count("(paused primaries that were resumed)")
		a.s.trace.add("%s: %s goes on", a.name, g.Name)
		defer a.kick()
	}
	if x := a.half(g.UUID); x != nil && x.procs.byHand != nil && x.procs.byHand == x.qemu() && record.Host == a.name {
		if x.procs.byHand = nil; x.life != x.d.g.protected.life {
			x.life, x.d.g.protected.wish = a.s.lives(x), wish{}
		}
	}
	w.Grant(q, record)
	a.watch.Obsolete(g.UUID, record.Generation)
	w.letGo()
}

// endStray ends a guest that runs from its old disks while it serves on another host (agent.guard.endStray).
func (a *agent) endStray(ctx context.Context, g ft.Guest) {
	quick, cancel := within(ctx, leader.GuardTimeout)
	defer cancel()
	half := ft.LeaseHolder{Pair: g.Pair.Name, UUID: g.UUID, Host: a.name, Generation: g.Pair.Replication.Generation}
	if r, err := a.ask(quick, wire.LeaseRequest{Half: half, Down: true}); err == nil && r.May == ft.LeaseRevoked {
		a.over(ctx, g)
	}
}

// over ends a primary that has since been replaced by one on another host.
func (a *agent) over(ctx context.Context, g ft.Guest) {
	ctx, cancel := within(ctx, 2*leader.GuardTimeout)
	defer cancel()
	a.s.trace.add("%s: %s is over", a.name, g.Name)
	if err := protect.Retire(ctx, libvirt{a.kvm, a}, g.UUID); err != nil {
		return
	}
	mark, m := *g.Pair, *g.Pair.Replication
	mark.Role, m.State, m.Outdated, mark.Replication = ft.RoleSecondary, ft.ProtectionUnprotected, true, &m
	if err := a.kvm.SetPair(ctx, g.UUID, &mark); err != nil {
		return
	}
	a.primary(g.UUID).letGo()
	delete(a.primaries, g.UUID)
	a.kick()
}

// withHealth adds the health of their halves to guests.
func (a *agent) withHealth(guests []ft.Guest) []ft.Guest {
	for i := range guests {
		if a.watch == nil {
			break
		}
		if h, ok := a.watch.Health(guests[i].UUID); ok {
			guests[i] = h.Shown(guests[i])
		}
	}
	return guests
}

var errLibvirt = errors.New("libvirt does not answer")
