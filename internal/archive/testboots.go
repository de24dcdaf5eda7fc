package archive

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"ftagent/internal/archive/restore"
	"ftagent/internal/archive/store"
	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/bootlog"
)

// testBootRetryDelay is the delay before a failed test boot is repeated, unless boot_every is shorter.
const testBootRetryDelay = time.Hour

// BootLog returns the directory with the results of a guest's test boots.
func BootLog(g store.Guest) bootlog.Dir { return bootlog.Dir(filepath.Join(g.Dir, "test-boots")) }

// bootSource is the name of a restore point in the results of test boots.
func bootSource(point int) string { return fmt.Sprint("restore point ", point) }

// Summaries returns the entries for a listing of a guest's restore points, each with its last test boot.
func Summaries(h restore.History) []wire.PointSummary {
	all := h.Summaries()
	if len(all) == 0 {
		return all
	}
	lastBoots := map[string]*ft.TestBootOutcome{}
	for _, record := range BootLog(h.Guest).Since(all[0].Taken) {
		lastBoots[record.Of] = record
	}
	holds := h.Guest.HoldsOfOthers(h.Points, time.Now())
	for i, point := range all {
		all[i].TestBoot = lastBoots[bootSource(point.Number)]
		all[i].HeldWith = holds[point.Instant]
	}
	return all
}

// runTestBoots boots the newest restore point as a temporary guest, to prove that it works. It does so once per boot_every,
// concurrently with backups, until ctx is done.
func (w *guestWorker) runTestBoots(ctx context.Context) {
	for ; ctx.Err() == nil; _ = clock.Sleep(ctx, w.archive.retryInterval()) {
		// Remove a test guest that an interrupted test boot has left behind.
		err := restore.SweepTestBoot(ctx, w.guest)
		if w.testBootIsDue() {
			err = withSlot(ctx, w.archive.limits.boots, func() error { return w.testBoot(ctx) })
		}
		if err != nil && ctx.Err() == nil {
			w.log.Warn().Err(err).Msg("cannot record or remove a test boot")
		}
	}
}

func (w *guestWorker) testBootIsDue() bool {
	interval := w.archive.site.BootEvery
	if interval == 0 || w.currentState().summary.Points == 0 {
		return false
	}
	last := BootLog(w.guest).Last()
	if last.Failed() {
		interval = min(interval, testBootRetryDelay)
	}
	return last == nil || time.Since(last.At).Abs() >= interval
}

// testBoot boots the newest intact restore point, and checks its checksums meanwhile. It then removes the test guest, and records
// the result.
func (w *guestWorker) testBoot(ctx context.Context) error {
	release, err := w.guest.Hold()
	if err != nil {
		return err
	}
	defer release()
	points, err := w.guest.Points()
	point, found := restore.At(points, time.Time{})
	if !found {
		return err
	}
	site := w.archive.site
	began := time.Now()
	checked := make(chan error, 1) // receives the result of the check, and is never closed
	go func() { checked <- w.guest.Verify(ctx, point) }()
	result := restore.TestBoot(ctx, restore.Request{Guest: w.guest, Point: point, BootFiles: site.BootFiles}, site.BootWait, w.log)
	sweepErr := restore.SweepTestBoot(context.WithoutCancel(ctx), w.guest)
	if err := <-checked; err != nil {
		result.Result = wire.TestBootFailed
		result.Error = err.Error()
		w.wakeUpkeep.signal() // It refreshes the summary, which raises the alarm about damage.
	}
	if ctx.Err() == nil {
		w.log.Info().Str("guest", point.Guest).Str("result", result.Result).Str("error", result.Error).Msg("test boot finished")
		_, err = BootLog(w.guest).Add(began, bootSource(point.Number), result)
	}
	return errors.Join(err, sweepErr)
}
