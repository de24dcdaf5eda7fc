package protect

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// A mirrored guest runs once. Its disks are on quorums, like those of a COLO primary, and QEMU writes each block both
// here and to a copy on another host before it tells the guest that the write is complete. The secondary is the same
// guest, started but never resumed. Its QEMU exports the images. This way libvirt sets their owner and label, and the
// resources for a takeover stay reserved.

// mirror moves the pair to a new copy, or ends it. The new copy joins the quorums beside the old one. The old one
// leaves only when it is certain that it can never be started. So there is always a copy, and no stale one can be
// mistaken for the guest.
func (t *orderRun) mirror(ctx context.Context) error {
	if err := t.p.Conceal(ctx); err != nil {
		return err
	}
	if err := t.p.q.reclaim(ctx); err != nil {
		return err
	}
	disks := t.def.Guest().Disks
	if err := t.p.leaveNew(ctx, t.newDisks()); err != nil { // they get a copy with all others
		return err
	}
	current, others, err := t.copies(ctx)
	if err != nil {
		return err
	}
	newest := slices.Max(append(slices.Concat(current, others), t.mark.Replication.Generation))
	if t.mark.Replication.State == ft.ProtectionUnprotected { // whoever wrote that was stopped before the guest had left them
		current, err = nil, t.leaveCopies(ctx, current)
	} else {
		current, err = t.partOld(ctx, current)
	}
	if err == nil {
		current, err = t.unsuspend(ctx, current)
	}
	if err != nil {
		return err
	}
	if len(t.detached) > 0 && t.o.Move.To != "" {
		if err := t.renumber(ctx, append(current, others...)); err != nil {
			return err
		}
		current, others = nil, nil
	}
	for _, g := range others { // an earlier agent was stopped while it copied
		if err := t.p.Abandon(ctx, t.copyLink(g, wire.Endpoint{})); err != nil {
			return err
		}
		t.drop(ctx, t.making(), g)
	}
	if t.o.Move.To == "" {
		return t.endMirrored(ctx, current)
	}
	if is, err := t.p.Enclosed(ctx, disks); err != nil {
		return err
	} else if !is {
		enclose := func() error { return t.rearrange(ctx, true) }
		if len(current) > 0 {
			enclose = func() error { return t.encloseNew(ctx) }
		}
		if err := enclose(); err != nil {
			return err
		}
	}
	if err := t.takeAutostart(ctx); err != nil {
		return err
	}
	old := t.oldCopy(current)
	// A copy that is newer joined before an agent was stopped, or an order failed.
	joined := target{host: t.making(), generation: slices.Max(append(current, 0))}
	joined.link = t.copyLink(joined.generation, wire.Endpoint{})
	if joined.generation > t.mark.Replication.Generation && joined.host != t.o.Move.To {
		if old, err = t.leaveJoined(ctx, joined, old); err != nil {
			return err
		}
		joined.generation = 0
	}
	if old == nil && t.mark.Replication.Next != "" && newest == t.mark.Replication.Generation {
		newest += spent
		if err := t.leaveUnknown(ctx, newest); err != nil {
			return err
		}
	}
	if old == nil {
		if err := t.forget(ctx); err != nil {
			return err
		}
	}
	if old.protects() && old.host == t.o.Move.To {
		t.drop(ctx, t.o.Move.From, old.generation-1) // we were stopped after the last step
		return nil
	}
	next := target{host: t.o.Move.To, generation: newest + 1}
	if joined.generation > t.mark.Replication.Generation {
		next = joined
	} else if err := t.copy(ctx, &next, old); err != nil {
		return t.backFromCopy(ctx, next, old, err)
	}
	return t.replace(ctx, next, old)
}

// partOld removes copies from the quorums that are older than the pair's current one, because an earlier agent was
// stopped before it did so. It also removes those that an order left when it went back. Nobody may start either, and
// their hosts may have removed them.
func (t *orderRun) partOld(ctx context.Context, current []int) (left []int, err error) {
	m := t.mark.Replication
	for _, g := range current {
		if g > m.Generation && m.Next == "" {
			if err := t.p.Part(ctx, t.copyLink(g, wire.Endpoint{})); err != nil {
				return nil, err
			}
			continue
		}
		if g >= m.Generation || !slices.Contains(current, m.Generation) {
			left = append(left, g)
			continue
		}
		if err := t.p.Part(ctx, t.copyLink(g, wire.Endpoint{})); err != nil {
			return nil, err
		}
		t.drop(ctx, t.o.Move.From, g)
	}
	return left, nil
}

// copyLink describes the copy of a generation as the primary's QEMU knows it.
func (t *orderRun) copyLink(generation int, place wire.Endpoint) Link {
	l := t.link(generation, place)
	if len(t.detached) > 0 {
		l.Disks = max(l.Disks, len(t.mark.Replication.Order))
	}
	l.NICs, l.HoldWrites, l.TLS = nil, t.Engine.o.Settings.HoldWrites, t.Engine.o.Identity != nil
	return l
}

// forget ends a copy that the metadata name but QEMU does not write to, because the guest was restarted.
func (t *orderRun) forget(ctx context.Context) error {
	m := t.mark.Replication
	if m.Generation == 0 || m.Peer.Host == "" {
		return nil
	}
	if err := t.Engine.o.Free(ctx, t.o.GuestUUID(), t.mark, true); err != nil {
		return err
	}
	if err := t.fence(ctx, m.Peer.Host, m.Generation); err != nil {
		t.log.Warn().Err(err).Msg("the old copy is not fenced: the ledger says that it is over")
	}
	since, err := t.kept(ctx)
	if t.since = since; since == 0 && (t.Engine.o.Agent == nil || m.Peer.Host != t.o.Move.To) { // there it is compared
		t.drop(ctx, m.Peer.Host, m.Generation)
	}
	return err
}

// oldCopy returns the copy that the metadata name if QEMU writes to it, else nil.
func (t *orderRun) oldCopy(current []int) *target {
	m := t.mark.Replication
	if m.Generation == 0 || !slices.Contains(current, m.Generation) {
		return nil
	}
	return &target{host: m.Peer.Host, generation: m.Generation, link: t.copyLink(m.Generation, wire.Endpoint{Address: m.Peer.Address, Ports: m.Ports})}
}

// copy makes the new copy, and adds it to the quorums once it is current.
func (t *orderRun) copy(ctx context.Context, next *target, old *target) error {
	state := ft.ProtectionMoving
	if old == nil {
		state = ft.ProtectionSeeding
	}
	t.stage(ft.StageBuilding, fmt.Sprintf("a copy of generation %d is made on %s", next.generation, next.host))
	if err := t.write(ctx, func(m *ft.Replication) { m.State, m.Next = state, next.host }); err != nil {
		return err
	}
	link, err := t.build(ctx, next.host, next.generation, old)
	if err != nil {
		return err
	}
	next.link = t.copyLink(next.generation, wire.Endpoint{Address: link.Address, Ports: link.Ports, Since: link.Since})
	if link.Old {
		t.compare(ctx, next, old)
	}
	if why := t.stopped(); why != nil {
		return why
	}
	if next.link.Since > 0 {
		t.log.Info().Int("since", next.link.Since).Msg("the copy from before gets what has changed since")
		err = t.p.CatchUp(ctx, &next.link, t.Engine.o.Settings.Bandwidth, func() error { return t.copyDisk(ctx, next, nil) })
	} else if err = t.p.Mirror(ctx, next.link, t.Engine.o.Settings.Bandwidth); err == nil {
		err = t.copyDisk(ctx, next, old)
	}
	if err != nil {
		return err
	}
	if why := t.stopped(); why != nil {
		return why
	}
	if err := t.p.KeepVariables(ctx, next.link); err != nil {
		return err
	}
	if err := t.sendTPM(ctx, next.host, next.generation); err != nil {
		return err
	}
	soon, cancel := clock.WithTimeout(ctx, handOverWithin)
	defer cancel()
	began := clock.Now(ctx)
	err = t.p.Join(soon, next.link)
	t.log.Info().Err(err).Dur("stood_ms", clock.Now(ctx).Sub(began)).Msg("the copy is written with the guest's own disks")
	return err
}

// replace makes the new copy the pair's current one, and ends the old one.
func (t *orderRun) replace(ctx context.Context, next target, old *target) error {
	t.stage(ft.StageCleaning, "")
	b, err := t.secondary(ctx, next.generation, ft.ProtectionProtected)
	place := wire.Endpoint{}
	if err == nil {
		err = t.inSync(ctx, next)
	}
	if err == nil {
		place, err = t.toPeer(ctx, next.host, b, old)
	}
	if next.link.Address == "" {
		next.link.Address, next.link.Ports = place.Address, place.Ports
	}
	if err == nil && old.protects() {
		// Once the leader has confirmed this, nobody starts the old copy any more, wherever its host is.
		err = t.Engine.o.Free(ctx, t.o.GuestUUID(), t.mark, true)
	}
	if err != nil {
		if err := t.disown(ctx, next); err != nil {
			return err
		}
		return t.backFromCopy(ctx, next, old, err)
	}
	err = t.write(ctx, func(m *ft.Replication) {
		m.Generation, m.State, m.Ports, m.Next = next.generation, ft.ProtectionProtected, next.link.Ports, ""
		m.Peer = ft.Peer{Host: next.host, Address: next.link.Address}
		m.Suspended, m.Sources = nil, t.sources
		m.SetCopied(len(t.def.Guest().Disks))
	})
	if err == nil {
		err = t.p.forgetChanges(ctx, next.link)
	}
	if err != nil || old == nil {
		return err
	}
	if err := t.p.Part(ctx, old.link); err != nil {
		return err
	}
	t.unhold() // the old host may take long to answer, and the new copy may be lost meanwhile
	if err := t.fence(ctx, old.host, old.generation); err != nil {
		t.log.Warn().Err(err).Msg("the old copy is not fenced: the ledger says that it is over")
	}
	t.drop(ctx, old.host, old.generation)
	return nil
}

// inSync refuses a new copy that has missed a write since it was complete. The watch notices later ones (Health.early).
func (t *orderRun) inSync(ctx context.Context, next target) error {
	if err := t.p.VariablesKept(ctx, next.link); err != nil {
		return err
	}
	if t.drain(); t.failed == next.generation {
		return refuse(ft.RefusedMigration, "%s on %s", missedEarly, next.host)
	}
	return nil
}

// toPeer tells the host of a copy that the copy is complete. The host refuses if it does not have it any more. If it is cut off, the
// guest's writes wait for it already, and the copy must be disowned before they fail.
func (t *orderRun) toPeer(ctx context.Context, at ft.HostID, b wire.CreateSecondary, old *target) (wire.Endpoint, error) {
	limit := buildSoon
	if after := t.Engine.o.Settings.leaveAfter(); after > 0 {
		limit = min(limit, after)
	}
	ctx, cancel := clock.WithTimeout(ctx, limit)
	defer cancel()
	for {
		place, err := t.ask(ctx, at, b, old)
		if no := new(ft.Refusal); err == nil || errors.As(err, &no) || clock.Sleep(ctx, askAgain) != nil {
			return place, err
		}
	}
}

// leaveUnknown leaves the copy that an order was making when the guest's QEMU ended. It may have been declared complete,
// and lacks what the guest has written since.
func (t *orderRun) leaveUnknown(ctx context.Context, generation int) error {
	lost := target{host: t.mark.Replication.Next, generation: generation}
	if err := t.disown(ctx, lost); err != nil {
		return err
	}
	t.drop(ctx, lost.host, lost.generation)
	return nil
}

// leaveJoined leaves a copy that an earlier order has made on another host than this one wants. It returns the old copy,
// or nil if that had to be left, too.
func (t *orderRun) leaveJoined(ctx context.Context, joined target, old *target) (*target, error) {
	if err := t.disown(ctx, joined); err != nil {
		return old, err
	}
	over := t.mark.Replication.Generation >= joined.generation
	if err := t.backFromCopy(ctx, joined, old, nil); err != nil || over {
		return nil, err
	}
	return old, nil
}

// disown makes sure that nobody starts a copy that was declared complete, before the guest writes without it. If the
// copy's host does not answer, the leader records in the ledger that all copies so far are obsolete.
func (t *orderRun) disown(ctx context.Context, next target) error {
	soon, cancel := clock.WithTimeout(ctx, dropWithin)
	defer cancel()
	if ctx.Err() != nil || t.fence(soon, next.host, next.generation) == nil {
		return ctx.Err()
	}
	mark, m := t.mark, *t.mark.Replication
	m.Generation, m.State, m.Next = next.generation, ft.ProtectionUnprotected, ""
	m.SetCopied(len(t.def.Guest().Disks))
	mark.Replication = &m
	if err := t.Engine.o.Free(ctx, t.o.GuestUUID(), mark, true); err != nil {
		return fmt.Errorf("the copy on %s may be started, and is written to until it may not: %w", next.host, err)
	}
	return t.write(ctx, func(c *ft.Replication) { *c = m })
}

// backFromCopy returns the pair to its earlier state. The old copy has received all writes.
func (t *orderRun) backFromCopy(ctx context.Context, next target, old *target, why error) error {
	if ctx.Err() != nil {
		return ctx.Err() // the next agent checks and continues
	}
	ctx, cancel := clock.WithTimeout(ctx, cleanupWithin)
	defer cancel()
	if s, err := Ask(ctx, t.s); err == nil && !s.Running { // whoever halts the guest ends this order first
		if err := t.p.q.goOn(ctx); err != nil {
			t.log.Error().Err(err).Msg("the guest does not continue")
		}
	}
	state := ft.ProtectionProtected
	if !old.protects() || t.mark.Replication.Generation >= next.generation {
		state = ft.ProtectionUnprotected
	}
	err := t.p.Part(ctx, t.copyLink(next.generation, wire.Endpoint{}))
	if state == ft.ProtectionUnprotected && old.protects() { // the old copy was disowned, too
		err = errors.Join(err, t.p.Part(ctx, old.link))
	}
	err = errors.Join(err, t.write(ctx, func(m *ft.Replication) { m.State, m.Next = state, "" }))
	if err != nil {
		t.log.Error().Err(err).Msg("way back from a copy: something is left")
	}
	t.drop(ctx, next.host, next.generation)
	if state == ft.ProtectionProtected {
		t.keepVariables(ctx, old.link)
	}
	return why
}

// endMirrored ends the pair. Its guest continues as an ordinary one.
func (t *orderRun) endMirrored(ctx context.Context, current []int) error {
	t.stage(ft.StageCleaning, "the pair is ended")
	if err := t.leaveCopies(ctx, current); err != nil {
		return err
	}
	if err := t.write(ctx, func(m *ft.Replication) { m.State = ft.ProtectionUnprotected }); err != nil {
		return err
	}
	m := t.mark.Replication
	for _, at := range []ft.HostID{m.Peer.Host, m.Next} { // an order may have been stopped between two copies
		if err := t.fence(ctx, at, m.Generation); err != nil {
			t.log.Warn().Err(err).Str("host", string(at)).Msg("the copy is not fenced")
		}
		t.drop(ctx, at, m.Generation)
	}
	if is, err := t.p.onQuorum(ctx, t.def.Guest().Disks); err != nil { // perhaps not all of them
		return err
	} else if is {
		if err := t.rearrange(ctx, false); err != nil {
			return err
		}
	}
	if m.Suspended != nil {
		if err := t.p.forgetChanges(ctx, Link{}); err != nil {
			return err
		}
	}
	return t.unmark(ctx, t.o.GuestUUID(), *t.mark.Replication)
}

// copies returns the generations of the copies that receive each write, and of others that have objects in QEMU. The
// current copy may lack disks that were attached since it was made.
func (t *orderRun) copies(ctx context.Context) (current, others []int, err error) {
	m := t.mark.Replication
	return t.p.copiesOf(ctx, func(generation int) int {
		if generation == m.Generation {
			return m.Copied()
		}
		return len(t.def.Guest().Disks)
	})
}

// copies is for a guest whose copies all have this number of disks.
func (p *Primary) copies(ctx context.Context, disks int) (current, others []int, err error) {
	return p.copiesOf(ctx, func(int) int { return disks })
}

func (p *Primary) copiesOf(ctx context.Context, disks func(generation int) int) (current, others []int, err error) {
	g, err := p.q.graph(ctx)
	if err != nil {
		return nil, nil, err
	}
	for _, n := range g.Nodes {
		generation := generationOf(n.Name, "nbd")
		if generation == 0 || slices.Contains(current, generation) || slices.Contains(others, generation) {
			continue
		}
		written, any, l := true, disks(generation) == 0, Link{Generation: generation}
		for n := range disks(generation) {
			if g.has(quorumOf(n)) { // else the disk was detached
				any = true
				written = written && g.stands(g.copies(n), l.node(n))
			}
		}
		if written && any {
			current = append(current, generation)
		} else {
			others = append(others, generation)
		}
	}
	return current, others, nil
}

// Join stops copying the disks and adds the copies to the quorums, beside the existing ones. The guest is paused for
// some milliseconds.
func (p *Primary) Join(ctx context.Context, l Link) error {
	if l.Disks == 0 {
		return p.meet(ctx, l)
	}
	s, err := Ask(ctx, p.q.m)
	if err != nil {
		return err
	}
	if s.Running {
		p = p.foreseeing(ctx)
		if err := p.q.do(ctx, "stop", nil); err != nil {
			return err
		}
	}
	if l.Since > 0 {
		err = p.q.inMain(ctx, func() error { return p.sendLast(ctx, l) })
	}
	if err == nil {
		err = p.putDisks(ctx, l)
	}
	if err == nil {
		err = p.note(ctx, l)
	}
	if s.Running { // whatever went wrong, the guest must serve
		err = errors.Join(err, p.q.resume(context.WithoutCancel(ctx)))
	}
	return err
}

// Part removes the copies of a generation from the quorums, in whatever state they are. The caller knows that nobody
// starts them.
func (p *Primary) Part(ctx context.Context, l Link) error {
	if err := p.Cut(ctx, l); err != nil {
		return err
	}
	for n := range l.Disks {
		g, err := p.q.graph(ctx)
		if err != nil {
			return err
		}
		if g.stands(g.copies(n), l.node(n)) {
			if err := p.dropCopy(ctx, n, l.node(n)); err != nil {
				return err
			}
		}
	}
	return p.remove(ctx, l)
}
