package protect

import (
	"context"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// LeaveLostSecondary checks the old secondary while the next one is made. If the old one is lost, the guest pauses at the
// next checkpoint, and copying a disk can take hours. So the primary leaves it, as the watch does when there is no order,
// and runs alone while the copy continues. The result says whether it has just done that. If the leader does not confirm
// it, the next call tries again.
func (t *Job) LeaveLostSecondary(ctx context.Context, next ft.HostID, old *Target) bool {
	if !old.Protects() {
		return false
	}
	why := t.Lost(t.Order.GuestUUID())
	return why != "" && t.GoStandalone(ctx, next, old, why)
}

// SendCreate sends a request to the host of the new secondary, which may take long to answer. Meanwhile it watches the old
// secondary.
func (t *Job) SendCreate(ctx context.Context, at ft.HostID, b wire.CreateSecondary, old *Target) (place wire.Endpoint, err error) {
	if !old.Protects() {
		return t.Peers.BuildSecondary(ctx, at, b)
	}
	answered := make(chan struct{}) // only ever closed
	stop := clock.Go(ctx, func(ctx context.Context) {
		defer close(answered)
		place, err = t.Peers.BuildSecondary(ctx, at, b)
	})
	for {
		if _, ended := clock.Receive(ctx, LookAgain, answered); ended != nil {
			stop()
			return place, err
		}
		t.LeaveLostSecondary(ctx, at, old)
	}
}

// GoStandalone makes the primary leave an old secondary for good.
func (t *Job) GoStandalone(ctx context.Context, next ft.HostID, old *Target, why string) bool {
	log := t.Log.With().Str("why", why).Str("old", string(old.Host)).Int("old_generation", old.Generation).Logger()
	if err := t.ReleaseSecondary(ctx, t.Order.GuestUUID(), t.Metadata, true); err != nil {
		log.Warn().Err(err).Msg("the old secondary is lost, and whether it was promoted is not known: the guest is paused until it is")
		return false
	}
	log.Error().Msg("the old secondary is lost: the primary continues alone")
	ctx, cancel := clock.WithTimeout(ctx, CleanupWithin)
	defer cancel()
	if err := t.Detach(ctx, old); err != nil {
		log.Error().Err(err).Msg("the primary could not continue alone: tried again")
		return false
	}
	old.left, t.StandaloneSince = true, clock.Now(ctx)
	if err := t.Apply(ctx, ft.StartSync{On: next}); err != nil {
		log.Error().Err(err).Msg("metadata still say that the pair is protected")
	}
	return true
}
