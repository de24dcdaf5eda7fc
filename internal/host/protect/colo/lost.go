package colo

import (
	"context"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/worker"
)

// leaveLostSecondary checks the old secondary while the next one is made. A lost one blocks the guest, and a resync can take
// hours. So the primary leaves it, as the watch does when there is no order, and runs standalone while the resync continues.
// The result says whether it has just done that. If the leader does not confirm it, the next call tries again.
func (t *job) leaveLostSecondary(ctx context.Context, next ft.HostID, old *protect.Target) bool {
	if !old.Protects() {
		return false
	}
	why := string(worker.Recall[protect.Lost](t.Workers, t.Order.GuestUUID()))
	return why != "" && t.goStandalone(ctx, next, old, why)
}

// goStandalone makes the primary leave an old secondary for good, unless the primary has ended: then a failover needs that secondary.
func (t *job) goStandalone(ctx context.Context, next ft.HostID, old *protect.Target, why string) bool {
	if t.GuestHasEnded(ctx) {
		return false
	}
	log := t.Log.With().Str("why", why).Str("old", string(old.Host)).Int("old_generation", old.Generation).Logger()
	if err := t.Leases.ConfirmForOrder(ctx, t.Order.GuestUUID(), t.Metadata, true); err != nil {
		log.Warn().Err(err).Msg("the old secondary is lost, and may have been promoted: the guest waits for the leader")
		return false
	}
	log.Error().Msg("the old secondary is lost: the primary continues standalone")
	ctx, cancel := clock.WithTimeout(ctx, protect.CleanupWithin)
	defer cancel()
	if err := t.detach(ctx, old); err != nil {
		log.Error().Err(err).Msg("the primary could not go standalone: trying again")
		return false
	}
	old.Left, t.standaloneSince = true, clock.Now(ctx)
	if err := t.Apply(ctx, ft.StartSync{On: next}); err != nil {
		log.Error().Err(err).Msg("metadata still say that the pair is protected")
	}
	return true
}
