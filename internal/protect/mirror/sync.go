package mirror

import (
	"context"
	"errors"
	"fmt"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
	"ftagent/internal/protect"
	"ftagent/internal/wire"
)

// A new replica is attached beside the old one, which is detached only when the ledger has outdated it. DESIGN.md has the order.

// sync gives the guest a new replica of this generation. old is its present one, or nil.
func (t *job) sync(ctx context.Context, generation int, old *protect.Target) error {
	next := protect.Target{Host: t.Order.Move.To, Generation: generation}
	if err := t.resync(ctx, &next, old); err != nil {
		return t.rollBack(ctx, next, old, err)
	}
	return t.commit(ctx, next, old)
}

// resync makes the new replica, and attaches it once it is in sync.
func (t *job) resync(ctx context.Context, next *protect.Target, old *protect.Target) error {
	t.Stage(ft.StageBuilding, fmt.Sprintf("a replica of generation %d is made on %s", next.Generation, next.Host))
	if err := t.Apply(ctx, protect.Start(next.Host, old)); err != nil {
		return err
	}
	link, err := t.createReplica(ctx, next.Host, next.Generation, old)
	if err != nil {
		return err
	}
	next.Link = t.link(next.Generation, wire.Endpoint{Address: link.Address, Ports: link.Ports, Since: link.Since})
	if link.Old {
		t.compare(ctx, next, old)
	}
	if why := t.Cancelled(); why != nil {
		return why
	}
	if next.Link.Since > 0 {
		t.Log.Info().Int("since", next.Link.Since).Msg("the old replica gets what has changed since")
		err = t.p.Resync(ctx, &next.Link, t.Settings.Bandwidth, func() error { return t.awaitResync(ctx, next, nil) })
	} else if err = t.p.StartResync(ctx, next.Link, t.Settings.Bandwidth); err == nil {
		err = t.awaitResync(ctx, next, old)
	}
	if err != nil {
		return err
	}
	if why := t.Cancelled(); why != nil {
		return why
	}
	if err := t.p.KeepVariables(ctx, next.Link); err != nil {
		return err
	}
	if err := t.sendTPM(ctx, next.Host, next.Generation); err != nil {
		return err
	}
	soon, cancel := clock.WithTimeout(ctx, protect.HandOverWithin)
	defer cancel()
	began := clock.Now(ctx)
	err = t.p.AttachReplica(soon, next.Link)
	t.Log.Info().Err(err).Dur("stood_ms", clock.Now(ctx).Sub(began)).Msg("the replica is attached")
	return err
}

// commit makes an attached replica the one that protects, and removes the old one.
func (t *job) commit(ctx context.Context, next protect.Target, old *protect.Target) error {
	t.Stage(ft.StageCleaning, "")
	b, err := t.describe(ctx, next.Generation, ft.ProtectionProtected)
	place := wire.Endpoint{}
	if err == nil {
		err = t.checkInSync(ctx, next)
	}
	if err == nil {
		place, err = t.declareInSync(ctx, next.Host, b, old)
	}
	if next.Link.Address == "" {
		next.Link.Address, next.Link.Ports = place.Address, place.Ports
	}
	if err == nil && old.Protects() {
		// Once the leader has confirmed this, nobody starts the old replica any more, wherever its host is.
		err = t.ReleaseSecondary(ctx, t.Order.GuestUUID(), t.Metadata, true)
	}
	if err != nil {
		if err := t.outdateNew(ctx, next); err != nil {
			return err
		}
		return t.rollBack(ctx, next, old, err)
	}
	err = t.Apply(ctx, protect.Complete(next), ft.Reconfigure(func(m *ft.Replication) {
		m.Sources = t.sources
		m.SetCopied(len(t.Definition.Guest().Disks))
	}))
	if err == nil {
		err = t.p.forgetChanges(ctx, next.Link)
	}
	if err != nil || old == nil {
		return err
	}
	if err := t.p.DetachReplica(ctx, old.Link); err != nil {
		return err
	}
	t.ReleaseWatch() // the old host may take long to answer, and the new replica may be lost meanwhile
	t.tellOutdated(ctx, old.Host, old.Generation)
	t.DropSecondary(ctx, old.Host, old.Generation)
	return nil
}

// checkInSync refuses a new replica that has missed a write since its resync. The probe notices later ones (health.early).
func (t *job) checkInSync(ctx context.Context, next protect.Target) error {
	if err := t.p.VariablesKept(ctx, next.Link); err != nil {
		return err
	}
	if t.DrainEvents(); t.failed == next.Generation {
		return protect.Refuse(ft.RefusedMigration, "%s on %s", missedEarly, next.Host)
	}
	return nil
}

// declareInSync tells the host of a replica that it is in sync. The host refuses if it no longer has it. If the host is cut off, the guest's
// writes are waiting for it already, and the replica must be outdated before they fail.
func (t *job) declareInSync(ctx context.Context, at ft.HostID, b wire.CreateSecondary, old *protect.Target) (wire.Endpoint, error) {
	limit := protect.BuildSoon
	if after := t.Settings.LeaveAfter(); after > 0 {
		limit = min(limit, after)
	}
	ctx, cancel := clock.WithTimeout(ctx, limit)
	defer cancel()
	for {
		place, err := t.SendCreate(ctx, at, b, old)
		if no := new(ft.Refusal); err == nil || errors.As(err, &no) || clock.Sleep(ctx, protect.AskAgain) != nil {
			return place, err
		}
	}
}

// outdateNew outdates a new replica whose host may have been told that it is in sync. If that host does not answer, the ledger outdates
// it, and with it the old replica.
func (t *job) outdateNew(ctx context.Context, next protect.Target) error {
	soon, cancel := clock.WithTimeout(ctx, protect.DropWithin)
	defer cancel()
	if ctx.Err() != nil || t.OutdateSecondary(soon, next.Host, next.Generation) == nil {
		return ctx.Err()
	}
	events := []ft.ReplicationEvent{
		ft.AbortSync{Generation: next.Generation},
		ft.Reconfigure(func(m *ft.Replication) { m.SetCopied(len(t.Definition.Guest().Disks)) }),
	}
	meta, err := t.Metadata.Apply(events...)
	if err != nil {
		return err
	}
	if err := t.ReleaseSecondary(ctx, t.Order.GuestUUID(), meta, true); err != nil {
		return fmt.Errorf("the replica on %s stays attached, because it could not be outdated: %w", next.Host, err)
	}
	return t.Apply(ctx, events...)
}

// rollBack removes a new replica that cannot be promoted, and returns why. The old replica has received all writes, and goes on
// protecting the guest unless it was outdated, too.
func (t *job) rollBack(ctx context.Context, next protect.Target, old *protect.Target, why error) error {
	if ctx.Err() != nil {
		return ctx.Err() // the next agent checks and continues
	}
	ctx, cancel := clock.WithTimeout(ctx, protect.CleanupWithin)
	defer cancel()
	if s, err := protect.Ask(ctx, t.Session); err == nil && !s.Running { // whoever pauses the guest ends this order first
		if err := t.p.QEMU.Resume(ctx); err != nil {
			t.Log.Error().Err(err).Msg("the guest does not continue")
		}
	}
	protected := old.Protects() && t.Metadata.Replication.Generation < next.Generation
	err := t.p.DetachReplica(ctx, t.link(next.Generation, wire.Endpoint{}))
	if !protected && old.Protects() { // the old replica was outdated, too
		err = errors.Join(err, t.p.DetachReplica(ctx, old.Link))
	}
	err = errors.Join(err, t.Apply(ctx, protect.Abort(protected)))
	if err != nil {
		t.Log.Error().Err(err).Msg("the rollback of a new replica is incomplete")
	}
	t.DropSecondary(ctx, next.Host, next.Generation)
	if protected {
		t.keepVariables(ctx, old.Link)
	}
	return why
}
