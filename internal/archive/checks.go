package archive

import (
	"context"
	"errors"
	"os"
	"time"

	"ftagent/internal/archive/store"
	"ftagent/internal/base/clock"
	"ftagent/internal/ft/wire"
)

// runChecks verifies the guest's restore points, periodically and on request. It also wakes runUpkeep, which would otherwise never
// run for a guest that gets no new restore points.
func (w *guestWorker) runChecks(ctx context.Context) {
	for ; ctx.Err() == nil; _, _ = clock.Receive(ctx, w.backupInterval(), w.wakeChecks) {
		requestedAt := w.currentState().checkRequestedAt
		interval := w.archive.site.CheckEvery
		if !requestedAt.IsZero() {
			interval = 0
		}
		err := withSlot(ctx, w.archive.limits.checks, func() error { return w.guest.Check(ctx, time.Now(), interval) })
		w.updateState(func(state *workerState) {
			state.checkErr = err
			if state.checkRequestedAt.Equal(requestedAt) { // Otherwise another request has arrived meanwhile.
				state.checkRequestedAt = time.Time{}
			}
		})
		w.wakeUpkeep.signal()
	}
}

// requestCheck makes runChecks verify all restore points of the guest now.
func (w *guestWorker) requestCheck(isDryRun bool) wire.PointProgress {
	now := time.Now()
	if !isDryRun {
		w.updateState(func(state *workerState) { state.checkRequestedAt = now })
		w.wakeChecks.signal()
	}
	return wire.PointProgress{CheckSince: now}
}

// orDamage returns the damage of a restore point if that is the cause of a failure to read it, and otherwise err. The damage is then
// recorded.
func orDamage(ctx context.Context, g store.Guest, point store.Point, err error) error {
	if err == nil || errors.Is(err, store.ErrPassphrase) {
		return err
	}
	if damage := g.Verify(ctx, point); errors.Is(damage, store.ErrDamaged) {
		return damage
	}
	return err
}

// noticeChanges refreshes the summaries of the guests whose directories have changed. ftctl changes them too, when it places a hold,
// finds damage or deletes restore points.
func (a *Archive) noticeChanges() {
	for _, worker := range a.guestWorkers {
		var modified time.Time // The time stays zero if the directory is missing.
		if dir, err := os.Stat(worker.guest.Dir); err == nil {
			modified = dir.ModTime()
		}
		if !modified.Equal(worker.dirModified) {
			worker.dirModified = modified
			worker.wakeUpkeep.signal()
		}
	}
}
