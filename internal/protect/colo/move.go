package colo

import (
	"context"
	"errors"
	"fmt"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
	"ftagent/internal/protect"
	"ftagent/internal/qmp"
	"ftagent/internal/wire"
)

// move moves the pair to its new secondary, from whatever state it is in.
func (t *job) move(ctx context.Context, resumed bool) error {
	f, err := look(ctx, t.Session, t.Metadata.Replication.Generation, len(t.Definition.Guest().Disks))
	if err != nil {
		return err
	}
	step := Decide(f)
	t.Log.Info().Stringer("step", step).Bool("resumed", resumed).Int("generation", f.Old).Int("new", f.New).
		Str("mode", f.State.Mode).Str("migrate", f.State.Migrate).Str("job", f.NewJob).Bool("old_on", f.OldOn).Msg("looked at the primary")
	old := t.old(f)
	if err := t.removeStale(ctx, f); err != nil {
		return err
	}
	next := protect.Target{Host: t.Order.Move.To, Generation: max(f.Old, f.New) + 1}
	switch {
	case step == StepBegin && resumed && t.Metadata.Replication.Peer.Host == t.Order.Move.To && f.State.Mode == qmp.COLOPrimary:
		// Its secondary is already there: we were stopped after the last step.
		t.DropSecondary(ctx, t.Order.Move.From, f.Old-1)
		return nil
	case step == StepBegin && old == nil && f.Old != 0:
		// The metadata name a secondary that QEMU no longer has.
		if err := t.reset(ctx, f.Old); err != nil {
			return err
		}
	case step == StepUndo:
		if err := t.p.Abandon(ctx, t.Link(f.New, wire.Endpoint{})); err != nil {
			return err
		}
		t.DropSecondary(ctx, t.NextHost(), f.New)
	case step == StepStandalone:
		if err := t.reset(ctx, f.Old, f.New); err != nil {
			return err
		}
		return t.reseed(ctx, next, errors.New("the primary was found alone in the middle of a move"))
	case step == StepResync || step == StepSeed || step == StepProtect:
		next.Host, next.Generation = t.NextHost(), f.New
		return t.continueMove(ctx, step, next, old)
	}
	err = t.prepareNext(ctx, &next, old)
	if err != nil {
		return t.rollBackResync(ctx, next, old, err)
	}
	return t.replaceOld(ctx, next, old)
}

// removeStale removes what is left of earlier generations.
func (t *job) removeStale(ctx context.Context, f Facts) error {
	for _, g := range f.Stale {
		if err := t.p.RemoveFilters(ctx, t.Link(g, wire.Endpoint{})); err != nil {
			return err
		}
	}
	return nil
}

// old returns the secondary that protects now, or nil.
func (t *job) old(f Facts) *protect.Target {
	if !isPrimaryInCOLO(f.State) || f.Old == 0 {
		return nil
	}
	m := t.Metadata.Replication
	return &protect.Target{Host: m.Peer.Host, Generation: f.Old, Link: t.Link(f.Old, wire.Endpoint{Address: m.Peer.Address, Ports: m.Ports})}
}

// continueMove continues a move in the middle. It asks for the secondary again, and gets the existing one.
func (t *job) continueMove(ctx context.Context, step Step, next protect.Target, old *protect.Target) (err error) {
	if step == StepProtect { // COLO runs with the new secondary, so the old one is obsolete
		old = t.previous(next)
	}
	if next.Link, err = t.createSecondary(ctx, next.Host, next.Generation, old); err != nil && step != StepResync {
		// It is not on the host in the order: it was seeded elsewhere, or is lost.
		next.Link = t.Link(next.Generation, wire.Endpoint{})
	}
	switch step {
	case StepResync:
		if err == nil {
			// The objects for its packets may be incomplete.
			if err = t.p.RemoveFilters(ctx, next.Link); err == nil {
				err = t.awaitDisks(ctx, &next, old)
			}
		}
		if err != nil {
			return t.rollBackResync(ctx, next, old, err)
		}
		return t.replaceOld(ctx, next, old)
	case StepSeed:
		t.StandaloneSince = clock.Now(ctx)
		if err := t.awaitSeeding(ctx, next); err != nil {
			return t.rollBackSeeding(ctx, next, t.previous(next), err)
		}
		return t.finishMove(ctx, next, t.previous(next), errRestarted)
	default:
		if err := t.awaitCheckpoint(ctx, next); err != nil {
			return t.rollBackSeeding(ctx, next, old, err)
		}
		return t.finishMove(ctx, next, old, errRestarted)
	}
}

// previous returns the secondary that the metadata name, or nil if that is next.
func (t *job) previous(next protect.Target) *protect.Target {
	m := t.Metadata.Replication
	if m.Generation == 0 || m.Generation == next.Generation {
		return nil
	}
	return &protect.Target{Host: m.Peer.Host, Generation: m.Generation, Link: t.Link(m.Generation, wire.Endpoint{})}
}

// prepareNext makes the new secondary and everything that leads to it, while the old one protects.
func (t *job) prepareNext(ctx context.Context, next *protect.Target, old *protect.Target) (err error) {
	t.Stage(ft.StageBuilding, fmt.Sprintf("a secondary of generation %d is made on %s", next.Generation, next.Host))
	if err := t.Apply(ctx, protect.Start(next.Host, old)); err != nil {
		return err
	}
	if next.Link, err = t.createSecondary(ctx, next.Host, next.Generation, old); err != nil {
		return err
	}
	if why := t.Cancelled(); why != nil {
		return why
	}
	if err := t.p.StartResync(ctx, next.Link, t.Settings.Bandwidth); err != nil {
		return err
	}
	return t.awaitDisks(ctx, next, old)
}

// awaitDisks creates the objects that packets need, and waits until the disk is copied.
func (t *job) awaitDisks(ctx context.Context, next *protect.Target, old *protect.Target) error {
	silent, stop := t.watchTarget(ctx, *next)
	defer stop()
	err := t.p.AddFilters(ctx, next.Link, t.Settings.CompareTimeout)
	if err == nil {
		err = t.AwaitResync(ctx, next, old, nil)
	}
	if ctx.Err() == nil && (silent() || !qmp.Answered(err) && t.Silent(ctx, next.Host)) {
		return protect.Refuse(ft.RefusedUnreachable, "%s has fallen silent while the disk was copied to it", next.Host)
	}
	return err
}

// replaceOld hands the pair over. It talks only to QEMU's monitor, not to libvirt or other hosts, because the pair is
// unprotected meanwhile, or paused in strict mode.
func (t *job) replaceOld(ctx context.Context, next protect.Target, old *protect.Target) error {
	if !old.Protects() { // if the old one protects, the guest had booted when it was seeded
		if err := t.awaitDrivers(ctx); err != nil {
			return t.rollBackResync(ctx, next, old, err)
		}
	}
	if why := t.Cancelled(); why != nil {
		return t.rollBackResync(ctx, next, old, why)
	}
	protects := old.Protects()
	if protects {
		if err := t.Free(ctx, t.Order.GuestUUID(), t.Metadata, false); err != nil {
			return t.rollBackResync(ctx, next, old, err)
		}
	}
	strict := t.Metadata.Replication.Strict || t.Settings.Strict
	var from *protect.Link
	began := clock.Now(ctx)
	if t.StandaloneSince.IsZero() {
		t.StandaloneSince = began
	}
	if protects {
		from = &old.Link
		t.Stage(ft.StageStandalone, "")
		if err := t.leave(ctx, old.Link); err != nil {
			// We do not know whether COLO has ended: check.
			return t.rollBackSeeding(ctx, next, old, err)
		}
	}
	left := clock.Now(ctx).Sub(began)
	err := t.swapDisks(ctx, from, next.Link, strict && protects)
	handed := clock.Now(ctx).Sub(began)
	if err == nil {
		err = t.seed(ctx, next)
	}
	if err != nil {
		return t.rollBackSeeding(ctx, next, old, err)
	}
	t.Log.Info().Dur("left_ms", left).Dur("handed_ms", handed).Dur("copied_ms", t.copied.Sub(began)).Dur("protected_ms", clock.Now(ctx).Sub(began)).Msg("handed over: when each part had ended")
	return t.cleanUp(ctx, next, old)
}

// errRestarted is the reason when a primary turns out to have been seeded on its old host.
var errRestarted = errors.New("the agent was restarted meanwhile")

// finishMove finishes a move. If the new secondary is on the old host, the move has failed.
func (t *job) finishMove(ctx context.Context, next protect.Target, old *protect.Target, why error) error {
	if err := t.cleanUp(ctx, next, old); err != nil {
		return err
	}
	if next.Host == t.Order.Move.To {
		return nil
	}
	return protect.Refuse(ft.RefusedMigration, "protected again on %s, its old host: %v", next.Host, why)
}

// cleanUp runs once the new secondary protects. It fences the old one first, then removes it and its objects.
func (t *job) cleanUp(ctx context.Context, next protect.Target, old *protect.Target) error {
	if !t.StandaloneSince.IsZero() && old != nil {
		t.Status.Unprotected = clock.Now(ctx).Sub(t.StandaloneSince)
	}
	t.Log.Info().Dur("unprotected_ms", t.Status.Unprotected).Str("host", string(next.Host)).Int("generation", next.Generation).Msg("the new secondary protects")
	t.Status.Progress = ft.Progress{}
	t.Stage(ft.StageCleaning, "")
	if old != nil {
		if err := t.OutdateSecondary(ctx, old.Host, old.Generation); err != nil {
			t.Log.Warn().Err(err).Str("host", string(old.Host)).Int("generation", old.Generation).Msg("the old secondary is not fenced: only its generation says that it is over")
		}
	}
	write := func() error { return t.Apply(ctx, protect.Complete(next)) }
	err := write()
	for began := clock.Now(ctx); err != nil && clock.Now(ctx).Sub(began) < protect.ReconnectWithin && clock.Sleep(ctx, protect.AskAgain) == nil; { // libvirtd may be restarting
		err = write()
	}
	if err != nil {
		return err
	}
	if old != nil {
		t.DropSecondary(ctx, old.Host, old.Generation)
		if err := t.Retry(ctx, func() error { return t.p.RemoveFilters(ctx, old.Link) }); err != nil {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			t.Log.Warn().Err(err).Msg("objects of the old secondary are left in QEMU")
		}
	}
	t.Stage(ft.StageIdle, "")
	return nil
}
