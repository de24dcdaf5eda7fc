package colo

import (
	"context"

	"ftagent/internal/ft"
)

// endPair ends the pair. Its guest continues as an ordinary one.
func (t *job) endPair(ctx context.Context) error {
	f, err := t.look(ctx, t.Metadata.Replication.Generation)
	if err != nil {
		return err
	}
	t.Stage(ft.StageCleaning, "the pair is ended")
	if isPrimaryInCOLO(f.State) {
		if err := t.ReleaseSecondary(ctx, t.Order.GuestUUID(), t.Metadata, false); err != nil {
			return err
		}
		if err := t.leave(ctx, t.linkOf(f.Old)); err != nil {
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
		t.Log.Warn().Err(err).Msg("the old secondary is not outdated on its host")
	}
	t.DropSecondary(ctx, peer, f.Old)
	if !t.Definition.InArguments() {
		if err := t.rearrange(ctx, false); err != nil {
			return err
		}
	}
	return t.Unprotect(ctx, t.Order.GuestUUID(), *t.Metadata.Replication)
}
