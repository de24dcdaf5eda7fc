package mirror

import (
	"context"
	"maps"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/worker"
	"ftagent/internal/relay/activity"
)

// After a crash, a guest's activity log says which regions need a resync. It is trusted only if nothing has modified the images
// since. But QEMU writes to some qcow2 images when it opens them: it repairs lazy refcounts, and marks checkpoints as in use.
// Neither changes the guest's data, but both change the modification time. So the agent takes file stats before and after it
// starts a guest, and ignores changes in between.

// statAtStartTimeout limits how long taking the file stats may delay a start. It applies once before the start and once after
// it.
const statAtStartTimeout = time.Second

// startFileStats holds the file stats of a guest's images, by path, from before and after this agent last started the guest.
type startFileStats struct{ before, after map[string]ft.FileStat }

// withoutStart returns a qcow2 image's stat from before the start, if nothing has written to the file since the start.
// Otherwise it returns the current stat. A raw image gets no such allowance: a write to it during the start came from something
// other than QEMU, such as a libvirt hook.
func (s startFileStats) withoutStart(image activity.Image) ft.FileStat {
	before, known := s.before[image.Path]
	if known && s.after[image.Path] == image.Stat && slices.Contains(image.Drivers, "qcow2") {
		return before
	}
	return image.Stat
}

// BeginStart takes the file stats of a guest's images if its last process left an activity log. The caller then starts the
// guest and calls end, which takes the stats again.
func (d *Driver) BeginStart(ctx context.Context, uuid string) (end func()) {
	if d.Logs == nil || d.Logs.state(uuid) == activity.Off {
		return func() {}
	}
	statCtx, cancel := clock.WithTimeout(ctx, statAtStartTimeout)
	defer cancel()
	// An unreadable log lists no images, so no stats are taken.
	answer, _ := d.Logs.Relay.RequestLog(statCtx, uuid, activity.Request{Verb: activity.VerbRead})
	var paths []string
	for _, disk := range slices.Sorted(maps.Keys(answer.Log.Images)) {
		paths = append(paths, answer.Log.Images[disk].Path)
	}
	before := d.ShutdownRecords.KnownFileStats(statCtx, paths)
	return func() {
		statCtx, cancel := clock.WithTimeout(ctx, statAtStartTimeout)
		defer cancel()
		memoryOf(d.Workers, uuid).startFileStats.Set(startFileStats{before: before, after: d.ShutdownRecords.KnownFileStats(statCtx, paths)})
	}
}

// TrackStart applies the shutdown record or activity log of a guest that has just been started, or waits for the routine that
// is doing so. Call it before the guest is resumed, because both are useless once the guest has written.
func (d *Driver) TrackStart(ctx context.Context, g ft.Guest) {
	d.recordShutdowns(ctx)
	if d.Logs != nil && d.Logs.isRetained(ctx, g.UUID) {
		d.takeRetainedLog(ctx, g)
	}
	hasRecord := d.ShutdownRecords != nil && d.runsWithShutdownRecord(g)
	if hasRecord || d.Workers.Has(g.UUID, worker.NewProcess) {
		d.useShutdownRecord(ctx, g)
	}
}
