package protect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
	"ftagent/internal/qmp"
	"ftagent/internal/wire"
)

// target is a secondary of the pair: the old one, or the one that is being made.
type target struct {
	host       ft.HostID
	generation int
	link       Link
	left       bool // for an old one: it was lost, and the primary has left it
}

// protects reports whether the primary is still in COLO with an old secondary.
func (o *target) protects() bool { return o != nil && !o.left }

// move moves the pair to its new secondary, from whatever state it is in.
func (t *orderRun) move(ctx context.Context, resumed bool) error {
	f, err := look(ctx, t.s, t.mark.Replication.Generation, len(t.def.Guest().Disks))
	if err != nil {
		return err
	}
	step := Decide(f)
	t.log.Info().Stringer("step", step).Bool("resumed", resumed).Int("generation", f.Old).Int("new", f.New).
		Str("mode", f.State.Mode).Str("migrate", f.State.Migrate).Str("job", f.NewJob).Bool("old_on", f.OldOn).Msg("looked at the primary")
	old := t.old(f)
	if err := t.tidy(ctx, f); err != nil {
		return err
	}
	next := target{host: t.o.Move.To, generation: max(f.Old, f.New) + 1}
	switch {
	case step == StepBegin && resumed && t.mark.Replication.Peer.Host == t.o.Move.To && f.State.Mode == "primary":
		// Its secondary is already there: we were stopped after the last step.
		t.drop(ctx, t.o.Move.From, f.Old-1)
		return nil
	case step == StepBegin && old == nil && f.Old != 0:
		// The metadata name a secondary that QEMU no longer has.
		if err := t.clear(ctx, f.Old); err != nil {
			return err
		}
	case step == StepUndo:
		if err := t.p.Abandon(ctx, t.link(f.New, wire.Endpoint{})); err != nil {
			return err
		}
		t.drop(ctx, t.making(), f.New)
	case step == StepAlone:
		if err := t.clear(ctx, f.Old, f.New); err != nil {
			return err
		}
		return t.reseed(ctx, next, errors.New("the primary was found alone in the middle of a move"))
	case step == StepMirror || step == StepSeed || step == StepProtect:
		next.host, next.generation = t.making(), f.New
		return t.goOn(ctx, step, next, old)
	}
	err = t.prepareNext(ctx, &next, old)
	if err != nil {
		return t.backFromMirroring(ctx, next, old, err)
	}
	return t.replaceOld(ctx, next, old)
}

// tidy removes what is left of earlier generations.
func (t *orderRun) tidy(ctx context.Context, f Facts) error {
	for _, g := range f.Stale {
		if err := t.p.Forget(ctx, t.link(g, wire.Endpoint{})); err != nil {
			return err
		}
	}
	return nil
}

// making returns the host of the secondary that is being made. It may be the old host: a primary that is alone can be
// seeded there again.
func (t *orderRun) making() ft.HostID { return cmp.Or(t.mark.Replication.Next, t.o.Move.To) }

// old returns the secondary that protects now, or nil.
func (t *orderRun) old(f Facts) *target {
	if f.State.Mode != "primary" && f.State.Migrate != "colo" || f.Old == 0 {
		return nil
	}
	m := t.mark.Replication
	return &target{host: m.Peer.Host, generation: f.Old, link: t.link(f.Old, wire.Endpoint{Address: m.Peer.Address, Ports: m.Ports})}
}

// goOn continues a move in the middle. It asks for the secondary again, and gets the existing one.
func (t *orderRun) goOn(ctx context.Context, step Step, next target, old *target) (err error) {
	if step == StepProtect { // COLO runs with the new secondary, so the old one is obsolete
		old = t.before(next)
	}
	if next.link, err = t.build(ctx, next.host, next.generation, old); err != nil && step != StepMirror {
		// It is not on the host in the order: it was seeded elsewhere, or is lost.
		next.link = t.link(next.generation, wire.Endpoint{})
	}
	switch step {
	case StepMirror:
		if err == nil {
			// The objects for its packets may be incomplete.
			if err = t.p.Forget(ctx, next.link); err == nil {
				err = t.packets(ctx, &next, old)
			}
		}
		if err != nil {
			return t.backFromMirroring(ctx, next, old, err)
		}
		return t.replaceOld(ctx, next, old)
	case StepSeed:
		t.alone = clock.Now(ctx)
		if err := t.seeded(ctx, next); err != nil {
			return t.backFromSeeding(ctx, next, t.before(next), err)
		}
		return t.ends(ctx, next, t.before(next), errRestarted)
	default:
		if err := t.protect(ctx, next); err != nil {
			return t.backFromSeeding(ctx, next, old, err)
		}
		return t.ends(ctx, next, old, errRestarted)
	}
}

// before returns the secondary that the metadata name, or nil if that is next.
func (t *orderRun) before(next target) *target {
	m := t.mark.Replication
	if m.Generation == 0 || m.Generation == next.generation {
		return nil
	}
	return &target{host: m.Peer.Host, generation: m.Generation, link: t.link(m.Generation, wire.Endpoint{})}
}

// prepareNext makes the new secondary and everything that leads to it, while the old one protects.
func (t *orderRun) prepareNext(ctx context.Context, next *target, old *target) (err error) {
	t.stage(ft.StageBuilding, fmt.Sprintf("a secondary of generation %d is made on %s", next.generation, next.host))
	state := ft.ProtectionMoving
	if old == nil {
		state = ft.ProtectionSeeding
	}
	if err := t.write(ctx, func(m *ft.Replication) { m.State, m.Next = state, next.host }); err != nil {
		return err
	}
	if next.link, err = t.build(ctx, next.host, next.generation, old); err != nil {
		return err
	}
	if why := t.stopped(); why != nil {
		return why
	}
	if err := t.p.Mirror(ctx, next.link, t.Engine.o.Settings.Bandwidth); err != nil {
		return err
	}
	return t.packets(ctx, next, old)
}

// packets creates the objects that packets need, and waits until the disk is copied.
func (t *orderRun) packets(ctx context.Context, next *target, old *target) error {
	silent, stop := t.escort(ctx, *next)
	defer stop()
	err := t.p.Prepare(ctx, next.link, t.Engine.o.Settings.CompareTimeout)
	if err == nil {
		err = t.copyDisk(ctx, next, old)
	}
	if ctx.Err() == nil && (silent() || !answered(err) && t.Engine.o.Silent(ctx, next.host)) {
		return refuse(ft.RefusedUnreachable, "%s has fallen silent while the disk was copied to it", next.host)
	}
	return err
}

// copyDisk waits until the disk is copied.
func (t *orderRun) copyDisk(ctx context.Context, next *target, old *target) error {
	s := stall{after: stallAfter}
	if old.protects() { // an old secondary that hangs delays the copy: allow time to detect that first
		s.after = max(s.after, t.Engine.o.Settings.CheckpointDelay+t.Engine.o.Settings.HangAfter+stallAfter/2)
	}
	for {
		var copied ft.Progress
		ready := false
		err := t.insist(ctx, func() (err error) { // the copy continues without us
			if copied, ready, err = t.p.Mirrored(ctx, next.link); unheard(err) {
				t.leaveLostSecondary(ctx, next.host, old)
			}
			return err
		})
		if err != nil {
			return err
		}
		if !ready && s.still(clock.Now(ctx), copied.Fraction()) {
			return refuse(ft.RefusedStalled, "the copy of the disk to %s has made no progress for %v", next.host, s.after)
		}
		if t.mark.Mechanism == ft.MechanismMirror && t.Engine.o.Silent(ctx, next.host) {
			return refuse(ft.RefusedUnreachable, "%s has fallen silent while the disk was copied to it", next.host)
		}
		t.mirroring(copied, "the disk is copied to "+string(next.host))
		if why := t.stopped(); why != nil {
			return why
		}
		if t.leaveLostSecondary(ctx, next.host, old) {
			s = stall{after: stallAfter} // writes to the lost secondary delayed the copy
		}
		if ready {
			return nil
		}
		if err := clock.Sleep(ctx, lookAgain); err != nil {
			return err
		}
	}
}

// mirroring reports how much of the disks is done.
func (t *orderRun) mirroring(p ft.Progress, detail string) {
	t.status.MirrorFraction, t.status.Progress = p.Fraction(), p
	t.stage(ft.StageMirroring, detail)
}

// backFromMirroring returns the pair to its state before the move.
func (t *orderRun) backFromMirroring(ctx context.Context, next target, old *target, why error) error {
	if ctx.Err() != nil {
		return ctx.Err() // the next agent checks and continues
	}
	t.leaveLostSecondary(ctx, next.host, old) // the end of the copy also waits for writes to the old secondary
	ctx, cancel := clock.WithTimeout(ctx, cleanupWithin)
	defer cancel()
	err := t.abandon(ctx, next, old)
	state := ft.ProtectionProtected
	if !old.protects() {
		state = ft.ProtectionUnprotected
	}
	err = errors.Join(err, t.write(ctx, func(m *ft.Replication) { m.State, m.Next = state, "" }))
	if err != nil {
		t.log.Error().Err(err).Msg("way back from a move: something is left")
	}
	t.drop(ctx, next.host, next.generation)
	return why
}

// replaceOld hands the pair over. It talks only to QEMU's monitor, not to libvirt or other hosts, because the pair is
// unprotected meanwhile, or paused in strict mode.
func (t *orderRun) replaceOld(ctx context.Context, next target, old *target) error {
	if !old.protects() { // if the old one protects, the guest had booted when it was seeded
		if err := t.booted(ctx); err != nil {
			return t.backFromMirroring(ctx, next, old, err)
		}
	}
	if why := t.stopped(); why != nil {
		return t.backFromMirroring(ctx, next, old, why)
	}
	protects := old.protects()
	if protects {
		if err := t.Engine.o.Free(ctx, t.o.GuestUUID(), t.mark, false); err != nil {
			return t.backFromMirroring(ctx, next, old, err)
		}
	}
	strict := t.mark.Replication.Strict || t.Engine.o.Settings.Strict
	var from *Link
	began := clock.Now(ctx)
	if t.alone.IsZero() {
		t.alone = began
	}
	if protects {
		from = &old.link
		t.stage(ft.StageStandalone, "")
		if err := t.leave(ctx, old.link); err != nil {
			// We do not know whether COLO has ended: check.
			return t.backFromSeeding(ctx, next, old, err)
		}
	}
	left := clock.Now(ctx).Sub(began)
	err := t.handOver(ctx, from, next.link, strict && protects)
	handed := clock.Now(ctx).Sub(began)
	if err == nil {
		err = t.seed(ctx, next)
	}
	if err != nil {
		return t.backFromSeeding(ctx, next, old, err)
	}
	t.log.Info().Dur("left_ms", left).Dur("handed_ms", handed).Dur("copied_ms", t.copied.Sub(began)).Dur("protected_ms", clock.Now(ctx).Sub(began)).Msg("handed over: when each part had ended")
	return t.cleanUp(ctx, next, old)
}

// handOver hands the disk over within a time limit, because the guest is paused meanwhile.
func (t *orderRun) handOver(ctx context.Context, old *Link, l Link, stay bool) error {
	ctx, cancel := clock.WithTimeout(ctx, handOverWithin)
	defer cancel()
	return t.p.HandOver(ctx, old, l, stay)
}

// stall detects a copy that makes no progress.
type stall struct {
	after time.Duration
	at    float64
	since time.Time
}

// still reports whether a copy has made no progress for too long. A host that is cut off does not close its
// connections, and the guest's writes wait for it, too.
func (s *stall) still(now time.Time, at float64) bool {
	if s.since.IsZero() || at != s.at {
		s.at, s.since = at, now
	}
	return now.Sub(s.since) >= s.after
}

// leave ends COLO with the old secondary, even if that does not answer.
func (t *orderRun) leave(ctx context.Context, l Link) error {
	soon, cancel := clock.WithTimeout(ctx, leaveWithin)
	defer cancel()
	err := t.p.Leave(soon, l)
	if err == nil || ctx.Err() != nil {
		return err
	}
	t.log.Warn().Err(err).Msg("the old secondary does not let go: its connections are closed")
	if err := t.p.Yank(ctx, l); err != nil {
		return err
	}
	soon, cancel = clock.WithTimeout(ctx, checkpointWithin)
	defer cancel()
	return t.p.Leave(soon, l)
}

// seed copies the memory, and makes the new secondary protect.
func (t *orderRun) seed(ctx context.Context, next target) error {
	t.stage(ft.StageSeeding, "memory is copied to "+string(next.host))
	err := t.p.Seed(ctx, next.link, t.Engine.o.Settings.CheckpointDelay, t.Engine.o.Settings.Bandwidth)
	if err != nil && !t.goesOn(ctx, next, err) {
		return err
	}
	return t.seeded(ctx, next)
}

// seeded waits for the copy of memory, and then makes the new secondary protect. A restart of libvirtd does not end it.
func (t *orderRun) seeded(ctx context.Context, next target) error {
	for times := 0; ; times++ {
		err := t.copyMemory(ctx, next)
		if err == nil {
			t.copied = clock.Now(ctx)
			err = t.protect(ctx, next)
		}
		if err == nil || times == unheardMax || !t.goesOn(ctx, next, err) {
			return err
		}
	}
}

// copyMemory waits for the copy of memory.
func (t *orderRun) copyMemory(ctx context.Context, next target) error {
	// QEMU sends an event (MIGRATION) when COLO begins. We rarely poll in addition, because QEMU answers on the thread
	// that also copies.
	s, rest := stall{after: stallAfter}, restWithin(0)
	for told := clock.Now(ctx); ; {
		c, err := t.p.Seeded(ctx)
		if err != nil {
			return err
		}
		if c.InCOLO {
			return nil
		}
		if d := restWithin(c.Iteration); d > rest {
			if err := t.p.AllowRest(ctx, d); err != nil {
				return err
			}
			rest = d
		}
		if s.still(clock.Now(ctx), float64(c.DoneBytes)) {
			return refuse(ft.RefusedStalled, "the copy of memory to %s has made no progress for %v", next.host, stallAfter)
		}
		if clock.Now(ctx).Sub(told) > lookAgain {
			if err := t.reachable(ctx, next); err != nil {
				return err
			}
			told = clock.Now(ctx)
			t.status.Progress = c.Progress
			t.status.Progress.Elapsed = clock.Now(ctx).Sub(t.alone)
			t.tell(t.status)
		}
		if err := t.eventOr(ctx, seedLook, "MIGRATION"); err != nil {
			return err
		}
	}
}

// eventOr waits for an event of one kind, or for about d.
func (t *orderRun) eventOr(ctx context.Context, d time.Duration, kind string) error {
	for {
		e, err := qmp.NextEvent(ctx, d, t.events)
		t.sees(e)
		if err != nil || e.Event == "" || e.Event == kind {
			return err
		}
	}
}

// protect lets packets through the comparison, and waits for the first checkpoint after that.
func (t *orderRun) protect(ctx context.Context, next target) error {
	t.drain()
	if err := t.p.Protect(ctx, next.link, t.Engine.o.Settings.CheckpointDelay); err != nil {
		return err
	}
	ctx, cancel := clock.WithTimeout(ctx, checkpointWithin)
	defer cancel()
	for stopped := false; ; {
		e, err := qmp.NextEvent(ctx, escortEvery, t.events)
		switch {
		case errors.Is(err, context.DeadlineExceeded):
			return fmt.Errorf("no checkpoint was made within %v", checkpointWithin)
		case err != nil:
			return fmt.Errorf("before the first checkpoint: %w", err)
		case e.Event == "":
			if err := t.reachable(ctx, next); err != nil {
				return err
			}
		case e.Event == "COLO_EXIT":
			return errors.New("COLO has ended before the first checkpoint")
		case e.Event == "STOP":
			stopped = true
		case e.Event == "RESUME" && stopped:
			return nil
		}
	}
}

// sees notes that a write to a copy has failed.
func (t *orderRun) sees(e qmp.Event) {
	if e.Event == "QUORUM_REPORT_BAD" {
		v := Health{Mirror: true, Role: ft.RolePrimary, Generation: t.mark.Replication.Generation}
		v.Event(time.Time{}, e)
		t.missed = cmp.Or(t.missed, v.bad)
		t.failed = max(t.failed, v.early)
	}
}

// drain discards events that have already arrived.
func (t *orderRun) drain() {
	for {
		select {
		case e, ok := <-t.events:
			if !ok {
				return
			}
			t.sees(e)
		default:
			return
		}
	}
}

// cleanUp runs once the new secondary protects. It fences the old one first, then removes it and its objects.
func (t *orderRun) cleanUp(ctx context.Context, next target, old *target) error {
	if !t.alone.IsZero() && old != nil {
		t.status.Unprotected = clock.Now(ctx).Sub(t.alone)
	}
	t.log.Info().Dur("unprotected_ms", t.status.Unprotected).Str("host", string(next.host)).Int("generation", next.generation).Msg("the new secondary protects")
	t.status.Progress = ft.Progress{}
	t.stage(ft.StageCleaning, "")
	if old != nil {
		if err := t.fence(ctx, old.host, old.generation); err != nil {
			t.log.Warn().Err(err).Str("host", string(old.host)).Int("generation", old.generation).Msg("the old secondary is not fenced: only its generation says that it is over")
		}
	}
	write := func() error {
		return t.write(ctx, func(m *ft.Replication) {
			m.Generation, m.State, m.Ports, m.Next = next.generation, ft.ProtectionProtected, next.link.Ports, ""
			m.Peer = ft.Peer{Host: next.host, Address: next.link.Address}
		})
	}
	err := write()
	for began := clock.Now(ctx); err != nil && clock.Now(ctx).Sub(began) < hearsWithin && clock.Sleep(ctx, askAgain) == nil; { // libvirtd may be restarting
		err = write()
	}
	if err != nil {
		return err
	}
	if old != nil {
		t.drop(ctx, old.host, old.generation)
		if err := t.insist(ctx, func() error { return t.p.Forget(ctx, old.link) }); err != nil {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			t.log.Warn().Err(err).Msg("objects of the old secondary are left in QEMU")
		}
	}
	t.stage(ft.StageIdle, "")
	return nil
}
