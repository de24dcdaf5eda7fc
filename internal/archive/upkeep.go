package archive

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/semaphore"

	"ftagent/internal/archive/restore"
	"ftagent/internal/archive/store"
)

// mergeBackoffFactor sets the delay after a failed merge, as a multiple of that merge's duration, so that retries cannot
// monopolise a lane.
const mergeBackoffFactor = 4

// upkeep expires and merges the restore points of one guest. Each restore point is a qcow2 image that is backed by an earlier
// one, and a merge rewrites an image so that its backing chain gets shorter (see "The tree" in DESIGN.md).
//
// Merges run in lanes, which are semaphores for small, medium and large merges. The guest runs at most one merge in each lane,
// so its newest restore points can be merged while a large merge of an older one is running.
type upkeep struct {
	*guestWorker
	merging      map[*semaphore.Weighted]string // the image that is being merged in each lane
	failedMerges map[string]mergeOutcome        // by image
	outcomes     chan mergeOutcome              // receives the outcome of each merge; never closed
}

type mergeOutcome struct {
	lane    *semaphore.Weighted
	err     error
	retryAt time.Time // the earliest time for a retry
}

// runUpkeep expires restore points and starts merges whenever it is woken or a merge ends, until ctx is done. It also encrypts
// the TPM states that an earlier version has stored.
func (w *guestWorker) runUpkeep(ctx context.Context) {
	u := upkeep{guestWorker: w, merging: map[*semaphore.Weighted]string{}, failedMerges: map[string]mergeOutcome{}, outcomes: make(chan mergeOutcome)}
	for ctx.Err() == nil {
		tpmErr := cmp.Or(w.guest.EncryptOldTPMStates(), restore.RemoveOldTPMCopies(w.guest))
		err := cmp.Or(w.expireDeleted(), w.guest.Expire(w.archive.site.Retention()), u.startMerges(ctx))
		w.updateState(func(state *workerState) {
			if err != nil && state.upkeepErr == nil {
				w.log.Error().Err(err).Msg("cannot expire or merge the restore points of a guest")
			}
			state.upkeepErr = err
			state.tpmErr = tpmErr
		})
		select {
		case outcome := <-u.outcomes:
			u.recordOutcome(outcome)
		case <-w.wakeUpkeep:
		case <-ctx.Done():
		}
	}
	for range u.merging {
		<-u.outcomes
	}
}

// startMerges starts each due merge for which the guest has a free lane. It returns the error of an earlier attempt at a merge
// that is still due, if there is one.
func (u upkeep) startMerges(ctx context.Context) error {
	inventory, err := u.refreshSummary()
	if err != nil {
		return err
	}
	due, err := u.guest.DueMerges(inventory)
	maps.DeleteFunc(u.failedMerges, func(image string, _ mergeOutcome) bool {
		return !slices.ContainsFunc(due, func(f store.Merge) bool { return f.Image() == image })
	})
	for _, merge := range due {
		lane := u.archive.limits.forMerge(merge.Bytes)
		failure := u.failedMerges[merge.Image()]
		err = cmp.Or(err, failure.err)
		isBusy := u.merging[lane] != "" || slices.Contains(slices.Collect(maps.Values(u.merging)), merge.Image())
		if !isBusy && time.Now().After(failure.retryAt) {
			u.merging[lane] = merge.Image()
			go func() { u.outcomes <- u.merge(ctx, lane, merge) }()
		}
	}
	return err
}

func (u upkeep) merge(ctx context.Context, lane *semaphore.Weighted, merge store.Merge) mergeOutcome {
	began := time.Now()
	err := withSlot(ctx, lane, func() error {
		began = time.Now()
		return u.guest.Merge(ctx, merge)
	})
	if err != nil {
		err = fmt.Errorf("%s: %w", merge.Image(), err)
	}
	u.log.Debug().Err(err).Str("image", merge.Image()).Int("onto", merge.Onto).Dur("took_ms", time.Since(began)).Msg("merge finished")
	return mergeOutcome{lane: lane, err: err, retryAt: time.Now().Add(max(u.backupInterval(), mergeBackoffFactor*time.Since(began)))}
}

func (u upkeep) recordOutcome(outcome mergeOutcome) {
	image := u.merging[outcome.lane]
	delete(u.merging, outcome.lane)
	delete(u.failedMerges, image)
	if outcome.err != nil {
		u.failedMerges[image] = outcome
	}
}
