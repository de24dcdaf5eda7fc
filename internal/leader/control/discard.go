package control

import (
	"context"
	"fmt"
	"slices"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/records"
	"ftagent/internal/leader/stale"
)

// Discard removes a stale copy of a guest at an operator's request, and returns a description of the removed copy. A stale copy
// is a domain with its disk images that is left over on a host, for example after a failover, and may not run.
func (b API) Discard(ctx context.Context, r wire.DiscardRequest) (overview.StaleCopy, error) {
	l, err := b.leading()
	if err != nil {
		return overview.StaleCopy{}, err
	}
	v := l.View()
	staleCopy, removal, err := stale.Discard(new(l.Voter.Ledger()), &v, r)
	if err != nil {
		return staleCopy, err
	}
	keptBefore := l.KeptImagesOn(r.Host)
	if err := l.removeCopies(ctx, removal); err != nil {
		return staleCopy, err
	}
	for _, image := range l.KeptImagesOn(r.Host) {
		if !slices.Contains(keptBefore, image) {
			staleCopy.KeptImages = append(staleCopy.KeptImages, image)
		}
	}
	l.log.Info().Str("guest", staleCopy.Name).Str("host", string(r.Host)).Str("by", r.By).Msg("stale copy discarded")
	return staleCopy, nil
}

// removeCopies tells hosts to remove copies of guests. It then waits briefly for their reports, so that the next status shows the
// removal.
func (l *Controller) removeCopies(ctx context.Context, removals ...leader.InstanceRequest) error {
	if err := api.StopDryRun(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, records.UnsetTimeout)
	defer cancel()
	for _, removal := range removals {
		if err := l.peers.Drop(ctx, removal.At, removal.Request); err != nil {
			return fmt.Errorf("the copy on %s was not removed: %w", removal.At, err)
		}
	}
	l.awaitReports(ctx, func(v *ft.View) bool {
		return !slices.ContainsFunc(removals, func(h leader.InstanceRequest) bool { return stale.HasCopy(v, h.At, h.Request.UUID) })
	})
	return nil
}
