package archive

import (
	"context"
	"time"

	"ftagent/internal/ft/wire"
)

// deletionsTimeout limits how long a host's request waits for the newest deletions.
const deletionsTimeout = 2 * time.Second

// recordDeletions stores which guests the catalog lists as deleted, and which exist again. A guest that the catalog does not
// mention keeps its record, because the cluster forgets deleted guests, and a new cluster has never known them.
func (a *Archive) recordDeletions(catalog wire.Catalog) {
	deletedAt := map[string]time.Time{} // The time is zero for a guest that exists.
	for _, uuid := range catalog.Deleted {
		deletedAt[uuid] = time.Now()
	}
	for _, uuid := range catalog.Unoffered {
		deletedAt[uuid] = time.Time{}
	}
	for _, offered := range catalog.Guests {
		deletedAt[offered.UUID] = time.Time{}
	}
	for _, worker := range a.allowedWorkers() {
		at, isListed := deletedAt[worker.guest.UUID]
		if !isListed {
			continue
		}
		if err := worker.guest.SetDeleted(at); err != nil {
			worker.log.Warn().Err(err).Msg("cannot record whether the guest was deleted")
		}
	}
}

// refreshDeletions asks the leader for the guests that were deleted since the last report, so that "ftctl restore --all" does not
// bring back a guest that was deleted a moment ago.
func (a *Archive) refreshDeletions(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, deletionsTimeout)
	defer cancel()
	if catalog, err := a.cluster.Catalog(ctx, nil); err == nil { // The next report tries again.
		a.recordDeletions(catalog)
	}
}
