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

// rollBackSeeding handles a failed handover. First it makes the guest serve. Then it seeds a new secondary, unless the old
// one turns out to still protect.
func (t *job) rollBackSeeding(ctx context.Context, next protect.Target, old *protect.Target, why error) error {
	if ctx.Err() != nil {
		return t.resumeBeforeExit(ctx)
	}
	t.Log.Error().Err(why).Msg("handover failed: the primary continues alone, and is seeded again")
	oldGeneration := 0
	if old != nil {
		oldGeneration = old.Generation
	}
	f, err := t.lookAfterFailure(ctx, next, oldGeneration)
	if err != nil {
		return errors.Join(why, err)
	}
	if old != nil && f.State.Mode == qmp.COLOPrimary && f.OldOn {
		return t.rollBackResync(ctx, next, old, why) // COLO with it never ended
	}
	if err := t.reset(ctx, oldGeneration, next.Generation, f.New); err != nil {
		return errors.Join(why, err)
	}
	again := protect.Target{Host: next.Host, Generation: max(next.Generation, f.New, oldGeneration) + 1}
	return t.reseed(ctx, again, why)
}

// lookAfterFailure checks the primary after a failure. The session itself may have failed, or QEMU may be waiting for a silent
// host.
func (t *job) lookAfterFailure(ctx context.Context, next protect.Target, old int) (f Facts, err error) {
	ctx, cancel := clock.WithTimeout(ctx, protect.CleanupWithin)
	defer cancel()
	for {
		if no := t.checkTarget(ctx, next); no != nil {
			t.Log.Warn().Err(no).Msg("its connections are severed")
		}
		if err = t.Reconnect(ctx); err == nil {
			f, err = look(ctx, t.Session, old, len(t.Definition.Guest().Disks))
		}
		if qmp.Answered(err) {
			return f, err
		}
		if clock.Sleep(ctx, protect.AskAgain) != nil {
			return f, err
		}
	}
}

// resumeBeforeExit resumes the guest if the agent is told to stop in the middle of a handover. If memory is being copied it does
// nothing: QEMU continues by itself.
func (t *job) resumeBeforeExit(ctx context.Context) error {
	quick, cancel := clock.WithTimeout(context.WithoutCancel(ctx), leaveWithin)
	defer cancel()
	if s, err := protect.Ask(quick, t.Session); err == nil && !s.Running && s.Run == qmp.RunPaused && !qmp.Sending(s.Migrate) && s.Mode == qmp.COLONone {
		_ = t.p.QEMU.Resume(quick) // if this fails, the next agent does it
	}
	return ctx.Err()
}

// reset ends whatever COLO state the primary has, and makes its guest serve.
func (t *job) reset(ctx context.Context, generations ...int) error {
	ctx, cancel := clock.WithTimeout(ctx, protect.CleanupWithin)
	defer cancel()
	for _, g := range generations { // COLO with a secondary that hangs would not end
		if err := t.p.Yank(ctx, t.Link(g, wire.Endpoint{})); !qmp.Answered(err) {
			return err
		}
	}
	return t.p.Reset(ctx, t.Link(0, wire.Endpoint{}), generations...)
}

// reseed gives a primary that is alone a new secondary: first on the requested host, then on the old one. The old
// secondary is kept until no other place is left.
func (t *job) reseed(ctx context.Context, next protect.Target, why error) error {
	oldHost, oldGeneration := t.Metadata.Replication.Peer.Host, t.Metadata.Replication.Generation
	old := t.previous(next)
	for try := 1; try <= seedings; try++ {
		if stop := t.Cancelled(); stop != nil {
			why = stop
			break
		}
		if try > 1 {
			next = protect.Target{Host: next.Host, Generation: next.Generation + 1}
		}
		if silent := t.Silent; oldHost != "" && oldHost != next.Host && (try > 1 || silent(ctx, next.Host)) && !silent(ctx, oldHost) {
			next.Host = oldHost
			if err := t.OutdateSecondary(ctx, oldHost, oldGeneration); err != nil {
				t.Log.Warn().Err(err).Msg("the old secondary is not fenced")
			}
		}
		t.Log.Warn().Str("host", string(next.Host)).Int("generation", next.Generation).Int("try", try).Msg("seeding the primary again")
		err := t.prepareNext(ctx, &next, nil)
		if err == nil {
			err = t.swapDisks(ctx, nil, next.Link, false)
		}
		if err == nil {
			err = t.seed(ctx, next)
		}
		if err == nil {
			return t.finishMove(ctx, next, old, why)
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		why = errors.Join(why, fmt.Errorf("again, on %s: %w", next.Host, err))
		if err := t.reset(ctx, next.Generation); err != nil {
			return errors.Join(why, err)
		}
		t.DropSecondary(ctx, next.Host, next.Generation)
	}
	// One of these generations may have protected the guest, and have been left behind. This tells the leader not to
	// promote any of them, and makes sure that none is used again.
	err := t.Apply(ctx, ft.AbortSync{Generation: next.Generation})
	return errors.Join(protect.Refuse(ft.RefusedMigration, "unprotected: the guest serves alone: %v", why), err)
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

// endPair ends the pair. Its guest continues as an ordinary one.
func (t *job) endPair(ctx context.Context) error {
	f, err := look(ctx, t.Session, t.Metadata.Replication.Generation, len(t.Definition.Guest().Disks))
	if err != nil {
		return err
	}
	t.Stage(ft.StageCleaning, "the pair is ended")
	if isPrimaryInCOLO(f.State) {
		if err := t.Free(ctx, t.Order.GuestUUID(), t.Metadata, false); err != nil {
			return err
		}
		if err := t.leave(ctx, t.Link(f.Old, wire.Endpoint{})); err != nil {
			return err
		}
	}
	if err := t.reset(ctx, f.Old, f.New); err != nil {
		return err
	}
	peer := t.Metadata.Replication.Peer.Host
	if err := t.Apply(ctx, ft.GoStandalone{}); err != nil {
		return err
	}
	if err := t.OutdateSecondary(ctx, peer, f.Old); err != nil {
		t.Log.Warn().Err(err).Msg("the old secondary is not fenced")
	}
	t.DropSecondary(ctx, peer, f.Old)
	if !t.Definition.InArguments() {
		if err := t.rearrange(ctx, false); err != nil {
			return err
		}
	}
	return t.Unprotect(ctx, t.Order.GuestUUID(), *t.Metadata.Replication)
}

// GoStandalone is Reset for a primary whose secondaries may hang. It breaks their connections first, because otherwise COLO
// would not end.
func (p *Primary) GoStandalone(ctx context.Context, l protect.Link, generations ...int) error {
	for _, l.Generation = range generations {
		if err := p.Yank(ctx, l); err != nil {
			return err
		}
	}
	return p.Reset(ctx, l, generations...)
}

// Reset turns a primary back into an ordinary guest that serves, from any state. It ends COLO if necessary. Missing
// objects are not an error. l gives the number of the guest's disks and interfaces.
func (p *Primary) Reset(ctx context.Context, l protect.Link, generations ...int) error {
	s, err := protect.Ask(ctx, p.QEMU.Monitor)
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
	if qmp.Sending(s.Migrate) {
		if err := p.StopMemory(ctx); err != nil {
			return err
		}
		if s, err = protect.Ask(ctx, p.QEMU.Monitor); err != nil {
			return err
		}
	}
	if isPrimaryInCOLO(s) {
		for _, g := range generations {
			l.Generation = g
			if err := p.disableFilters(ctx, l); err != nil {
				return err
			}
		}
		if err := qmp.IgnoreRefusal(qmp.On(p.QEMU.Monitor).COLOLostHeartbeat(ctx)); err != nil {
			return err
		}
		if s, err = awaitEnd(ctx, p.QEMU.Monitor); err != nil {
			return err
		}
	}
	var errs []error
	if !s.Running {
		errs = append(errs, p.QEMU.Resume(ctx)) // first of all, the guest must serve
	}
	for n := range l.Disks {
		errs = append(errs, p.DropReplicas(ctx, n, protect.IsReplicaNode))
	}
	for _, g := range generations {
		if g > 0 {
			l.Generation = g
			errs = append(errs, p.remove(ctx, l))
		}
	}
	return errors.Join(append(errs, disableCOLO(ctx, qmp.On(p.QEMU.Monitor)))...)
}
