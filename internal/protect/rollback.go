package protect

import (
	"context"
	"errors"
	"fmt"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// backFromSeeding handles a failed handover. First it makes the guest serve. Then it seeds a new secondary, unless the old
// one turns out to still protect.
func (t *orderRun) backFromSeeding(ctx context.Context, next target, old *target, why error) error {
	if ctx.Err() != nil {
		return t.letGo(ctx)
	}
	t.log.Error().Err(why).Msg("handover failed: the primary continues alone, and is seeded again")
	oldGeneration := 0
	if old != nil {
		oldGeneration = old.generation
	}
	f, err := t.lookAfter(ctx, next, oldGeneration)
	if err != nil {
		return errors.Join(why, err)
	}
	if old != nil && f.State.Mode == "primary" && f.OldOn {
		return t.backFromMirroring(ctx, next, old, why) // COLO with it never ended
	}
	if err := t.clear(ctx, oldGeneration, next.generation, f.New); err != nil {
		return errors.Join(why, err)
	}
	again := target{host: next.host, generation: max(next.generation, f.New, oldGeneration) + 1}
	return t.reseed(ctx, again, why)
}

// lookAfter checks the primary after a failure. The session itself may have failed, or QEMU may be waiting for a silent
// host.
func (t *orderRun) lookAfter(ctx context.Context, next target, old int) (f Facts, err error) {
	ctx, cancel := clock.WithTimeout(ctx, cleanupWithin)
	defer cancel()
	for {
		if no := t.reachable(ctx, next); no != nil {
			t.log.Warn().Err(no).Msg("its connections are severed")
		}
		if err = t.open(ctx); err == nil {
			f, err = look(ctx, t.s, old, len(t.def.Guest().Disks))
		}
		if answered(err) {
			return f, err
		}
		if clock.Sleep(ctx, askAgain) != nil {
			return f, err
		}
	}
}

// letGo resumes the guest if the agent is told to stop in the middle of a handover. If memory is being copied it does
// nothing: QEMU continues by itself.
func (t *orderRun) letGo(ctx context.Context) error {
	quick, cancel := clock.WithTimeout(context.WithoutCancel(ctx), leaveWithin)
	defer cancel()
	if s, err := Ask(quick, t.s); err == nil && !s.Running && s.Run == "paused" && !sending(s.Migrate) && s.Mode == "none" {
		_ = t.p.q.goOn(quick) // if this fails, the next agent does it
	}
	return ctx.Err()
}

// clear ends whatever COLO state the primary has, and makes its guest serve.
func (t *orderRun) clear(ctx context.Context, generations ...int) error {
	ctx, cancel := clock.WithTimeout(ctx, cleanupWithin)
	defer cancel()
	for _, g := range generations { // COLO with a secondary that hangs would not end
		if err := t.p.Yank(ctx, t.link(g, wire.Endpoint{})); !answered(err) {
			return err
		}
	}
	return t.p.Reset(ctx, t.link(0, wire.Endpoint{}), generations...)
}

// reseed gives a primary that is alone a new secondary: first on the requested host, then on the old one. The old
// secondary is kept until no other place is left.
func (t *orderRun) reseed(ctx context.Context, next target, why error) error {
	oldHost, oldGeneration := t.mark.Replication.Peer.Host, t.mark.Replication.Generation
	old := t.before(next)
	for try := 1; try <= seedings; try++ {
		if stop := t.stopped(); stop != nil {
			why = stop
			break
		}
		if try > 1 {
			next = target{host: next.host, generation: next.generation + 1}
		}
		if silent := t.Engine.o.Silent; oldHost != "" && oldHost != next.host && (try > 1 || silent(ctx, next.host)) && !silent(ctx, oldHost) {
			next.host = oldHost
			if err := t.fence(ctx, oldHost, oldGeneration); err != nil {
				t.log.Warn().Err(err).Msg("the old secondary is not fenced")
			}
		}
		t.log.Warn().Str("host", string(next.host)).Int("generation", next.generation).Int("try", try).Msg("seeding the primary again")
		err := t.prepareNext(ctx, &next, nil)
		if err == nil {
			err = t.handOver(ctx, nil, next.link, false)
		}
		if err == nil {
			err = t.seed(ctx, next)
		}
		if err == nil {
			return t.ends(ctx, next, old, why)
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		why = errors.Join(why, fmt.Errorf("again, on %s: %w", next.host, err))
		if err := t.clear(ctx, next.generation); err != nil {
			return errors.Join(why, err)
		}
		t.drop(ctx, next.host, next.generation)
	}
	// One of these generations may have protected the guest, and have been left behind. This tells the leader not to
	// promote any of them, and makes sure that none is used again.
	err := t.write(ctx, func(m *ft.Replication) {
		m.State, m.Next, m.Generation = ft.ProtectionUnprotected, "", max(m.Generation, next.generation)
	})
	return errors.Join(refuse(ft.RefusedMigration, "unprotected: the guest serves alone: %v", why), err)
}

// errRestarted is the reason when a primary turns out to have been seeded on its old host.
var errRestarted = errors.New("the agent was restarted meanwhile")

// ends finishes a move. If the new secondary is on the old host, the move has failed.
func (t *orderRun) ends(ctx context.Context, next target, old *target, why error) error {
	if err := t.cleanUp(ctx, next, old); err != nil {
		return err
	}
	if next.host == t.o.Move.To {
		return nil
	}
	return refuse(ft.RefusedMigration, "protected again on %s, its old host: %v", next.host, why)
}

// end ends the pair. Its guest continues as an ordinary one.
func (t *orderRun) end(ctx context.Context) error {
	f, err := look(ctx, t.s, t.mark.Replication.Generation, len(t.def.Guest().Disks))
	if err != nil {
		return err
	}
	t.stage(ft.StageCleaning, "the pair is ended")
	if f.State.Mode == "primary" || f.State.Migrate == "colo" {
		if err := t.Engine.o.Free(ctx, t.o.GuestUUID(), t.mark, false); err != nil {
			return err
		}
		if err := t.leave(ctx, t.link(f.Old, wire.Endpoint{})); err != nil {
			return err
		}
	}
	if err := t.clear(ctx, f.Old, f.New); err != nil {
		return err
	}
	peer := t.mark.Replication.Peer.Host
	if err := t.write(ctx, func(m *ft.Replication) { m.State = ft.ProtectionUnprotected }); err != nil {
		return err
	}
	if err := t.fence(ctx, peer, f.Old); err != nil {
		t.log.Warn().Err(err).Msg("the old secondary is not fenced")
	}
	t.drop(ctx, peer, f.Old)
	if !t.def.InArguments() {
		if err := t.rearrange(ctx, false); err != nil {
			return err
		}
	}
	return t.unmark(ctx, t.o.GuestUUID(), *t.mark.Replication)
}

// End ends the pair of a primary without an order, when a user removes its mark.
func (e *Engine) End(ctx context.Context, g ft.Guest) error {
	if !g.State.Active() {
		return e.unmark(ctx, g.UUID, *g.Pair.Replication)
	}
	o := ft.Order{
		ID: "unset", Move: ft.Move{Pair: g.Pair.Name, Domain: g.Name, From: g.Pair.Replication.Peer.Host},
		Pair: ft.Pair{Name: g.Pair.Name, Mechanism: g.Pair.Mechanism, Primary: &ft.Half{Domain: g.Name, Host: e.o.Host, UUID: g.UUID}},
	}
	return e.Carry(ctx, o, false, func(ft.OrderStatus) {}, func() *ft.Refusal { return nil })
}

// unmark removes a primary's mark, after restoring the guest's settings that the pair had changed.
func (e *Engine) unmark(ctx context.Context, uuid string, m ft.Replication) error {
	hv := e.o.Hypervisor
	if err := e.ordinary(ctx, uuid); err != nil {
		return err
	}
	if m.VHost {
		if err := allowVhost(ctx, hv, uuid); err != nil {
			return err
		}
	}
	if m.Autostart {
		if err := hv.SetAutostart(ctx, uuid, true); err != nil {
			return err
		}
	}
	return hv.SetPair(ctx, uuid, nil)
}

// ordinary defines the disk of a guest from a pair of the released version in the usual way. Its QEMU has the disk in its
// arguments until the guest is started again.
func (e *Engine) ordinary(ctx context.Context, uuid string) error {
	hv := e.o.Hypervisor
	doc, err := hv.DomainXML(ctx, uuid)
	if err != nil {
		return err
	}
	def, err := hv.ReadSpec(doc)
	if err != nil || !def.InArguments() {
		return nil //nolint:nilerr // what cannot be protected has no such disk
	}
	if doc, err = def.Ordinary(); err != nil {
		return err
	}
	if err := hv.Define(ctx, doc); err != nil {
		return err
	}
	e.o.Log.Warn().Str("guest", def.Guest().Name).Msg("shut the guest down and start it: until then libvirt does not know its disk")
	return nil
}

// GoAlone is Reset for a primary whose secondaries may hang. It breaks their connections first, because otherwise COLO
// would not end.
func (p *Primary) GoAlone(ctx context.Context, l Link, generations ...int) error {
	for _, l.Generation = range generations {
		if err := p.Yank(ctx, l); err != nil {
			return err
		}
	}
	return p.Reset(ctx, l, generations...)
}

// Reset turns a primary back into an ordinary guest that serves, from any state. It ends COLO if necessary. Missing
// objects are not an error. l gives the number of the guest's disks and interfaces.
func (p *Primary) Reset(ctx context.Context, l Link, generations ...int) error {
	s, err := Ask(ctx, p.q.m)
	if err != nil {
		return err
	}
	for _, g := range generations {
		if l.Generation = g; g > 0 {
			if err := p.Cut(ctx, l); err != nil { // so that the next steps wait for none of them
				return err
			}
		}
	}
	if sending(s.Migrate) {
		if err := p.stopMemory(ctx); err != nil {
			return err
		}
		if s, err = Ask(ctx, p.q.m); err != nil {
			return err
		}
	}
	if s.Mode == "primary" || s.Migrate == "colo" {
		for _, g := range generations {
			l.Generation = g
			if err := p.bypass(ctx, l); err != nil {
				return err
			}
		}
		if err := p.q.may(ctx, "x-colo-lost-heartbeat", nil); err != nil {
			return err
		}
		err := until(ctx, "end of COLO", func(ctx context.Context) (bool, error) {
			s, err = Ask(ctx, p.q.m)
			return s.Mode == "none" && s.Migrate != "colo", err
		})
		if err != nil {
			return err
		}
	}
	var errs []error
	if !s.Running {
		errs = append(errs, p.q.goOn(ctx)) // first of all, the guest must serve
	}
	for n := range l.Disks {
		errs = append(errs, p.dropCopies(ctx, n, isCopy))
	}
	for _, g := range generations {
		if g > 0 {
			l.Generation = g
			errs = append(errs, p.remove(ctx, l))
		}
	}
	return errors.Join(append(errs, p.q.disable(ctx))...)
}
