package protect

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
	"ftagent/internal/qmp"
	"ftagent/internal/wire"
)

// leaveLostSecondary checks the old secondary while the next one is made. If the old one is lost, the guest pauses at the
// next checkpoint, and copying a disk can take hours. So the primary leaves it, as the watch does when there is no order,
// and runs alone while the copy continues. The result says whether it has just done that. If the leader does not confirm
// it, the next call tries again.
func (t *orderRun) leaveLostSecondary(ctx context.Context, next ft.HostID, old *target) bool {
	if !old.protects() {
		return false
	}
	why := t.Engine.o.Lost(t.o.GuestUUID())
	return why != "" && t.goAlone(ctx, next, old, why)
}

// ask sends a request to the host of the new secondary, which may take long to answer. Meanwhile it watches the old
// secondary.
func (t *orderRun) ask(ctx context.Context, at ft.HostID, b wire.CreateSecondary, old *target) (place wire.Endpoint, err error) {
	if !old.protects() {
		return t.Engine.o.Peers.BuildSecondary(ctx, at, b)
	}
	answered := make(chan struct{}) // only ever closed
	stop := clock.Go(ctx, func(ctx context.Context) {
		defer close(answered)
		place, err = t.Engine.o.Peers.BuildSecondary(ctx, at, b)
	})
	for {
		if _, ended := clock.Receive(ctx, lookAgain, answered); ended != nil {
			stop()
			return place, err
		}
		t.leaveLostSecondary(ctx, at, old)
	}
}

// goAlone makes the primary leave an old secondary for good.
func (t *orderRun) goAlone(ctx context.Context, next ft.HostID, old *target, why string) bool {
	log := t.log.With().Str("why", why).Str("old", string(old.host)).Int("old_generation", old.generation).Logger()
	if err := t.Engine.o.Free(ctx, t.o.GuestUUID(), t.mark, true); err != nil {
		log.Warn().Err(err).Msg("the old secondary is lost, and whether it was promoted is not known: the guest is paused until it is")
		return false
	}
	log.Error().Msg("the old secondary is lost: the primary continues alone")
	ctx, cancel := clock.WithTimeout(ctx, cleanupWithin)
	defer cancel()
	var err error
	if t.mark.Mechanism == ft.MechanismMirror {
		err = t.p.Part(ctx, old.link)
	} else {
		t.sever(t.o.Move.Domain, old.host, old.link) // QEMU may be blocked, waiting for it
		if err = t.open(ctx); err == nil {
			err = t.p.GoAlone(ctx, old.link, old.generation)
		}
	}
	if err != nil {
		log.Error().Err(err).Msg("the primary could not continue alone: tried again")
		return false
	}
	old.left, t.alone = true, clock.Now(ctx)
	if err := t.write(ctx, func(m *ft.Replication) { m.State, m.Next = ft.ProtectionSeeding, next }); err != nil {
		log.Error().Err(err).Msg("metadata still say that the pair is protected")
	}
	return true
}

// escortEvery is how often we check the new secondary's host, from the copy of the disk until the secondary protects.
const escortEvery = 500 * time.Millisecond

// escort watches the new secondary's host while the disk is being copied to it. If that host falls silent, the next
// checkpoint would block the guest and QEMU's monitor until TCP gives up, because QEMU waits for the writes in flight.
// So escort severs the connections at once. silent reports whether that happened.
func (t *orderRun) escort(ctx context.Context, next target) (silent func() bool, stop func()) {
	var is atomic.Bool
	stop = clock.Go(ctx, func(ctx context.Context) {
		for clock.Sleep(ctx, escortEvery) == nil {
			if t.Engine.o.Silent(ctx, next.host) {
				t.log.Warn().Str("host", string(next.host)).Msg("the new secondary's host is silent: its connections are severed")
				is.Store(true)
				t.sever(t.o.Move.Domain, next.host, next.link)
				return
			}
		}
	})
	return is.Load, stop
}

// reachable refuses if the new secondary's host is silent. It also severs the connections, because the guest's writes
// wait for them.
func (t *orderRun) reachable(ctx context.Context, next target) error {
	if !t.Engine.o.Silent(ctx, next.host) {
		return nil
	}
	t.sever(t.o.Move.Domain, next.host, next.link)
	return refuse(ft.RefusedUnreachable, "%s has fallen silent while memory was copied to it", next.host)
}

// answered reports whether an error is QEMU's own answer. If so, asking again does not help.
func answered(err error) bool {
	no := new(qmp.Error)
	return err == nil || errors.As(err, &no)
}

// abandon is Primary.Abandon for a QEMU that may not answer because it waits for a silent host. It first severs the
// connections to the next secondary, and then, if the leader confirms it, those to the old one.
func (t *orderRun) abandon(ctx context.Context, next target, old *target) error {
	link := t.link(next.generation, wire.Endpoint{})
	for try := 1; ; try++ {
		err := t.p.Abandon(ctx, link)
		if answered(err) || ctx.Err() != nil {
			return err
		}
		t.log.Warn().Err(err).Int("try", try).Msg("QEMU does not answer on the way back from a move")
		t.sever(t.o.Move.Domain, next.host, next.link)
		if try > 1 && old.protects() {
			t.goAlone(ctx, "", old, "QEMU's monitor does not answer")
		}
		if clock.Sleep(ctx, askAgain) != nil {
			return err
		}
		if err := t.open(ctx); err != nil {
			t.log.Warn().Err(err).Msg("no session with QEMU")
		}
	}
}
