package colo

import (
	"context"
	"errors"
	"fmt"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/machine/qmp"
)

// seedings is how often seeding is tried again after it has failed.
const seedings = 3

// rollBackResync returns the pair to its state before the move.
func (t *job) rollBackResync(ctx context.Context, next protect.Target, old *protect.Target, why error) error {
	if ctx.Err() != nil {
		return ctx.Err() // the next agent continues the move
	}
	t.leaveLostSecondary(ctx, next.Host, old) // the end of a mirror job also waits for writes to the old secondary
	ctx, cancel := clock.WithTimeout(ctx, protect.CleanupWithin)
	defer cancel()
	err := t.abandon(ctx, next, old)
	err = errors.Join(err, t.Apply(ctx, abort(old.Protects())))
	if err != nil {
		t.Log.Error().Err(err).Msg("the rollback of a move is incomplete")
	}
	t.DropSecondary(ctx, next.Host, next.Generation)
	return why
}

// abandon is Primary.Abandon for a QEMU that may not answer because it waits for a silent host. It first kills the
// connections to the next secondary, and then, if the leader confirms it, those to the old one.
func (t *job) abandon(ctx context.Context, next protect.Target, old *protect.Target) error {
	link := t.linkOf(next.Generation)
	for try := 1; ; try++ {
		err := t.p.Abandon(ctx, link)
		if qmp.Answered(err) || ctx.Err() != nil {
			return err
		}
		t.Log.Warn().Err(err).Int("try", try).Msg("QEMU does not answer during the rollback of a move")
		t.KillConnections(t.Order.Move.Domain, next.Host, next.Link)
		if try > 1 && old.Protects() {
			t.goStandalone(ctx, "", old, "QEMU's monitor does not answer")
		}
		if clock.Sleep(ctx, protect.AskAgain) != nil {
			return err
		}
		switch err := t.Reconnect(ctx); {
		case errors.Is(err, protect.ErrGuestEnded):
			return nil // its jobs and connections have ended with it
		case err != nil:
			t.Log.Warn().Err(err).Msg("no session with QEMU")
		}
	}
}

// rollBackSeeding handles a failure after the primary has begun to leave its old secondary. First it makes the
// guest serve. Then it seeds a new secondary, unless the old one turns out to still protect.
func (t *job) rollBackSeeding(ctx context.Context, next protect.Target, old *protect.Target, why error) error {
	if ctx.Err() != nil {
		return t.resumeBeforeExit(ctx)
	}
	t.Log.Error().Err(why).Msg("the secondary could not be replaced: the primary runs standalone, and seeding is tried again")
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
			t.Log.Warn().Err(no).Msg("the new secondary's connections are killed")
		}
		if err = t.Reconnect(ctx); err == nil {
			f, err = t.look(ctx, old)
		}
		if qmp.Answered(err) || errors.Is(err, protect.ErrGuestEnded) || clock.Sleep(ctx, protect.AskAgain) != nil {
			return f, err
		}
	}
}

// resumeBeforeExit resumes the guest if the agent is told to stop in the middle of the swap. If memory is being copied it does
// nothing: QEMU continues by itself.
func (t *job) resumeBeforeExit(ctx context.Context) error {
	quick, cancel := clock.WithTimeout(context.WithoutCancel(ctx), leaveWithin)
	defer cancel()
	s, err := askState(quick, t.Session)
	if err == nil && s.Run == qmp.RunPaused && s.Mode == qmp.COLONone && !qmp.Sending(s.Migrate) {
		_ = t.p.QEMU.Resume(quick) // if this fails, the next agent does it
	}
	return ctx.Err()
}

// reseed gives a standalone primary a new secondary: first on the requested host, then on the old one. The old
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
		elsewhere := oldHost != "" && oldHost != next.Host
		if elsewhere && (try > 1 || t.Peers.Silent(ctx, next.Host)) && !t.Peers.Silent(ctx, oldHost) {
			next.Host = oldHost
			if err := t.OutdateSecondary(ctx, oldHost, oldGeneration); err != nil {
				t.Log.Warn().Err(err).Msg("the old secondary is not outdated on its host")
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
	return errors.Join(protect.Refuse(ft.RefusedMigration, "the guest runs standalone, unprotected: %v", why), err)
}
