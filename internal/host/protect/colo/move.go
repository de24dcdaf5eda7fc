package colo

import (
	"context"
	"errors"
	"fmt"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/machine/qmp"
)

// move moves the pair to its new secondary, from whatever state it is in. DESIGN.md has the stages.
func (t *job) move(ctx context.Context) error {
	f, err := t.look(ctx, t.Metadata.Replication.Generation)
	if err != nil {
		return err
	}
	step := Decide(f)
	t.Log.Info().Stringer("step", step).Bool("resumed", t.Resumed).Int("generation", f.Old).Int("new", f.New).
		Str("mode", f.State.Mode).Str("migrate", f.State.Migrate).Str("job", f.NewJob).Bool("old_on", f.OldOn).Msg("looked at the primary")
	for _, g := range f.Stale {
		if err := t.p.RemoveFilters(ctx, t.linkOf(g)); err != nil {
			return err
		}
	}
	old := t.protecting(f)
	next := protect.Target{Host: t.Order.Move.To, Generation: max(f.Old, f.New) + 1}
	switch step {
	case StepResync, StepSeed, StepProtect:
		next = protect.Target{Host: t.NextHost(), Generation: f.New}
		if step == StepResync {
			return t.continueResync(ctx, next, old)
		}
		return t.continueSeeding(ctx, step, next, old)
	case StepStandalone:
		if err := t.reset(ctx, f.Old, f.New); err != nil {
			return err
		}
		return t.reseed(ctx, next, errors.New("the primary was found standalone in the middle of a move"))
	case StepUndo:
		if err := t.p.Abandon(ctx, t.linkOf(f.New)); err != nil {
			return err
		}
		t.DropSecondary(ctx, t.NextHost(), f.New)
	case StepBegin:
		if t.Resumed && t.Metadata.Replication.Peer.Host == next.Host && f.State.Mode == qmp.COLOPrimary { // all but the last step was done
			t.DropSecondary(ctx, t.Order.Move.From, f.Old-1)
			return nil
		}
		if old == nil && f.Old != 0 { // the metadata name a secondary that QEMU no longer has
			if err := t.reset(ctx, f.Old); err != nil {
				return err
			}
		}
	}
	if err := t.prepareNext(ctx, &next, old); err != nil {
		return t.rollBackResync(ctx, next, old, err)
	}
	return t.replaceOld(ctx, next, old)
}

// protecting returns the secondary that protects now, or nil.
func (t *job) protecting(f Facts) *protect.Target {
	if !isPrimaryInCOLO(f.State) || f.Old == 0 {
		return nil
	}
	m := t.Metadata.Replication
	return &protect.Target{Host: m.Peer.Host, Generation: f.Old, Link: t.Link(f.Old, wire.Endpoint{Address: m.Peer.Address, Ports: m.Ports})}
}

// previous returns the secondary that the metadata name, or nil if that is next.
func (t *job) previous(next protect.Target) *protect.Target {
	m := t.Metadata.Replication
	if m.Generation == 0 || m.Generation == next.Generation {
		return nil
	}
	return &protect.Target{Host: m.Peer.Host, Generation: m.Generation, Link: t.linkOf(m.Generation)}
}

// continueResync continues a move whose disks QEMU is copying. The new secondary's host returns the one that it has.
func (t *job) continueResync(ctx context.Context, next protect.Target, old *protect.Target) (err error) {
	if next.Link, err = t.createSecondary(ctx, next.Host, next.Generation, old); err == nil {
		err = t.p.RemoveFilters(ctx, next.Link) // they may be incomplete
	}
	if err == nil {
		err = t.awaitDisks(ctx, &next, old)
	}
	if err != nil {
		return t.rollBackResync(ctx, next, old, err)
	}
	return t.replaceOld(ctx, next, old)
}

// continueSeeding continues a move whose memory QEMU is copying (StepSeed), or has copied (StepProtect).
func (t *job) continueSeeding(ctx context.Context, step Step, next protect.Target, old *protect.Target) (err error) {
	if step == StepProtect { // COLO is with the new secondary
		old = t.previous(next)
	}
	if next.Link, err = t.createSecondary(ctx, next.Host, next.Generation, old); err != nil {
		next.Link = t.linkOf(next.Generation) // it was seeded on another host than the order's, or is lost
	}
	if step == StepProtect {
		err = t.awaitCheckpoint(ctx, next)
	} else {
		t.standaloneSince = clock.Now(ctx)
		err = t.awaitSeeding(ctx, next)
		old = t.previous(next)
	}
	if err != nil {
		return t.rollBackSeeding(ctx, next, old, err)
	}
	return t.finishMove(ctx, next, old, errRestarted)
}

// prepareNext creates the new secondary and gets its disks in sync, while the old one protects.
func (t *job) prepareNext(ctx context.Context, next *protect.Target, old *protect.Target) (err error) {
	t.Stage(ft.StageBuilding, fmt.Sprintf("a secondary of generation %d is made on %s", next.Generation, next.Host))
	if err := t.Apply(ctx, start(next.Host, old)); err != nil {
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

// awaitDisks adds the filters, and waits until the disks are in sync.
func (t *job) awaitDisks(ctx context.Context, next *protect.Target, old *protect.Target) error {
	silent, stop := t.watchTarget(ctx, *next)
	defer stop()
	err := t.p.AddFilters(ctx, next.Link, t.Settings.CompareTimeout)
	if err == nil {
		err = t.awaitResync(ctx, next, old)
	}
	if ctx.Err() == nil && (silent() || !qmp.Answered(err) && t.Peers.Silent(ctx, next.Host)) {
		return protect.Refuse(ft.RefusedUnreachable, "%s has fallen silent while the disk was copied to it", next.Host)
	}
	return err
}

// replaceOld puts the new secondary in place of the old one. From the leader's agreement to the first checkpoint it talks
// only to QEMU, not to libvirt or other hosts, because the pair is unprotected meanwhile, or paused in strict mode.
func (t *job) replaceOld(ctx context.Context, next protect.Target, old *protect.Target) error {
	if err := t.beforeReplacing(ctx, old); err != nil {
		return t.rollBackResync(ctx, next, old, err)
	}
	protects := old.Protects()
	strict := t.Metadata.Replication.Strict || t.Settings.Strict
	var from *protect.Link
	began := clock.Now(ctx)
	if t.standaloneSince.IsZero() {
		t.standaloneSince = began
	}
	if protects {
		from = &old.Link
		t.Stage(ft.StageStandalone, "")
		if err := t.leave(ctx, old.Link); err != nil {
			return t.rollBackSeeding(ctx, next, old, err) // which finds out whether COLO has ended
		}
	}
	left := clock.Now(ctx).Sub(began)
	err := t.swapDisks(ctx, from, next.Link, strict && protects)
	swapped := clock.Now(ctx).Sub(began)
	if err == nil {
		err = t.seed(ctx, next)
	}
	if err != nil {
		return t.rollBackSeeding(ctx, next, old, err)
	}
	t.Log.Info().Dur("left_ms", left).Dur("handed_ms", swapped).
		Dur("copied_ms", t.copied.Sub(began)).Dur("protected_ms", clock.Now(ctx).Sub(began)).Msg("the secondary is replaced: when each step had ended")
	return t.cleanUp(ctx, next, old)
}

// beforeReplacing is the last moment at which a move can be given up without a trace.
func (t *job) beforeReplacing(ctx context.Context, old *protect.Target) error {
	if !old.Protects() { // otherwise the guest had booted when that one was seeded
		if err := t.awaitDrivers(ctx); err != nil {
			return err
		}
	}
	if why := t.Cancelled(); why != nil {
		return why
	}
	if !old.Protects() {
		return nil
	}
	return t.Leases.ConfirmForOrder(ctx, t.Order.GuestUUID(), t.Metadata, false)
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

// cleanUp runs once the new secondary protects. It outdates the old one first, then removes it and its objects.
func (t *job) cleanUp(ctx context.Context, next protect.Target, old *protect.Target) error {
	if !t.standaloneSince.IsZero() && old != nil {
		t.Status.Unprotected = clock.Now(ctx).Sub(t.standaloneSince)
	}
	t.Log.Info().Dur("unprotected_ms", t.Status.Unprotected).Str("host", string(next.Host)).Int("generation", next.Generation).Msg("the new secondary protects")
	t.Status.Progress = ft.Progress{}
	t.Stage(ft.StageCleaning, "")
	if old != nil {
		if err := t.OutdateSecondary(ctx, old.Host, old.Generation); err != nil {
			t.Log.Warn().Err(err).Str("host", string(old.Host)).Int("generation", old.Generation).
				Msg("the old secondary is not outdated on its host: only its generation shows that it is replaced")
		}
	}
	if err := t.recordComplete(ctx, next); err != nil {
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

// recordComplete names the new secondary in the metadata. It keeps trying, because libvirtd may be restarting.
func (t *job) recordComplete(ctx context.Context, next protect.Target) error {
	err := t.Apply(ctx, complete(next))
	for began := clock.Now(ctx); err != nil && clock.Now(ctx).Sub(began) < protect.ReconnectWithin; {
		if clock.Sleep(ctx, protect.AskAgain) != nil {
			break
		}
		err = t.Apply(ctx, complete(next))
	}
	return err
}
