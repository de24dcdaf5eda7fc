package rollback

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"time"

	"ftagent/internal/archive/stream"
	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// This file has the first half of a restore, which leaves the guest running. It downloads the blocks in which the source (a restore
// point or a recovery instance on the archive) differs from the guest. Each disk's blocks go to a file of the restore's plan: a
// temporary image called a journal, or a new image. The images of a running guest cannot be read, so the archive first takes a
// restore point of the guest, called the base, and compares the source with that.

const (
	// prepareRetryTimeout is how long the preparation retries without progress, as when the link to the archive is down. The guest is
	// unaffected meanwhile.
	prepareRetryTimeout = 10 * time.Minute
	// baseRetention is how long the archive keeps the restore point that is taken for the comparison with the source.
	baseRetention = time.Hour
	// undoRetention is how long the archive keeps the undo point, which has the guest's state before a rollback.
	undoRetention = 7 * 24 * time.Hour
	// pointPollInterval is how often the archive is asked whether a requested restore point is complete.
	pointPollInterval = 300 * time.Millisecond
)

// basis records with which state of the guest the source was compared when the files of the plan were filled. It determines how
// much must be compared again once the guest is stopped. With the zero value, all disks are compared in full.
type basis struct {
	// Filled is true if the new images have all data of the source.
	Filled bool `json:"filled"`
	// Point is a restore point of the guest from which the source differs only in the journaled blocks, or 0.
	Point int `json:"point"`
	// FileStats has the sizes and times of the guest's images at a moment when the source differed from them only in the
	// journaled blocks.
	FileStats fileStats `json:"stamps"`
}

// fileStats has the sizes and times of the guest's images, by path. It omits a file for which they would not reveal a write.
type fileStats map[string]ft.FileStat

// fileStats returns the current sizes and times of the guest's images and their backing files.
func (j *job) fileStats(ctx context.Context) fileStats {
	all := fileStats{}
	for _, d := range j.Plan.Disks {
		for _, file := range d.OwnFiles {
			// The error is ignored, because a block device yields both a usable result and an error.
			if stat, _ := j.o.Libvirt.FileStat(ctx, file); stat != (ft.FileStat{}) {
				all[file] = stat
			}
		}
	}
	return all
}

// areUntouched reports whether all of the files are in s, and have the same size and time in now.
func (s fileStats) areUntouched(files []string, now fileStats) bool {
	for _, file := range files {
		if before, known := s[file]; !known || now[file] != before {
			return false
		}
	}
	return true
}

// prepare fetches the blocks in which the source differs from the guest. It does not change the guest, which may keep running.
func (j *job) prepare(ctx context.Context) {
	j.Basis = basis{}
	base := 0
	err := j.retry(ctx, prepareRetryTimeout, func(ctx context.Context) error { return j.tryPrepare(ctx, &base) })
	if err == nil {
		err = j.enterStage(ft.RestoreReady)
	}
	if err != nil && ctx.Err() == nil {
		j.halt(ft.RestoreFetching, err)
	}
}

// tryPrepare makes one attempt at the work of prepare. *base is the restore point that an earlier attempt has taken for the
// comparison, or 0. tryPrepare sets it when it takes one.
func (j *job) tryPrepare(ctx context.Context, base *int) error {
	newest, err := j.replan(ctx, false) // false: a recovery instance may still be running
	if err != nil {
		return err
	}
	if j.Verified != j.Source {
		if err := j.askArchive(ctx, stream.HostRequest{Task: stream.Verify}, new(any)); err != nil {
			return err
		}
		j.Verified = j.Source
	}
	g, err := j.guest(ctx)
	// This restore point also makes the later undo point small, and shows early whether an undo point is possible.
	if err == nil && *base == 0 && !j.New {
		var point wire.PointSummary
		point, err = j.takePoint(ctx, g, wire.PointRequest{KeepS: int64(baseRetention.Seconds()), Reason: "to prepare a restore"})
		*base = point.Number
	}
	if err == nil { // taking the restore point may have lasted long, so read the guest again
		g, err = j.guest(ctx)
	}
	if err != nil {
		return err
	}
	return j.fetchDifferences(ctx, cmp.Or(*base, newest), !g.State.Active())
}

// fetchDifferences checks that there is enough free space, and then fills the files of the plan. A running guest is compared
// through base, which is one of its restore points. A guest that is shut off is compared directly with its images.
func (j *job) fetchDifferences(ctx context.Context, base int, isOff bool) error {
	mode := onlyFiles
	newBasis := basis{Filled: true, Point: base}
	if isOff {
		mode = readGuestImages
		newBasis = basis{Filled: true, FileStats: j.fileStats(ctx)}
	}
	surveys, err := j.surveyDisks(ctx, stream.HostRequest{Task: stream.SendDiffering, Since: base})
	if err != nil {
		return err
	}
	dirs, err := j.allocate(ctx, j.demandsOf(surveys, isOff))
	if err != nil {
		return err
	}
	if err := j.moveFiles(ctx, dirs); err != nil {
		return err
	}
	j.DoneBytes = 0
	err = j.eachDisk(ctx, mode, func(ctx context.Context, d openDisk) error {
		wanted := surveys[d.Name].differing
		if isOff {
			wanted = surveys[d.Name].data
		}
		if wanted.Whole && d.isComparableByName() { // the journal is missing the blocks that only the guest has
			newBasis.Point = 0
		}
		// This request names no restore points to compare, so it adds to the surveyed blocks only what a recovery instance has
		// written.
		return j.fetch(ctx, d, stream.HostRequest{Task: stream.SendChanged}, wanted)
	})
	if err == nil {
		j.Basis = newBasis
	}
	return err
}

// takePoint requests a restore point of the guest from the archive, and waits for it. The request gets a random ID unless it has one.
// If the guest cannot get a restore point, takePoint returns the zero value and records the reason in NoUndo.
func (j *job) takePoint(ctx context.Context, g ft.Guest, take wire.PointRequest) (point wire.PointSummary, _ error) {
	j.NoUndo = ""
	if j.mustNotStart() { // the replicas are outdated, and the undo point already has the state from before
		point.Number, point.Instant = j.UndoPoint, j.UndoInstant
		return point, nil
	}
	if g.Pair == nil {
		j.NoUndo = "the guest is not protected"
		return point, nil
	}
	take.ID = cmp.Or(take.ID, rand.Text())
	for {
		var progress wire.PointProgress
		switch err := j.askArchive(ctx, stream.HostRequest{Task: stream.TakePoint, Take: take}, &progress); {
		case errors.As(err, new(stream.RemoteError)):
			j.NoUndo = err.Error()
			return point, nil
		case err != nil:
			return point, err
		case progress.Point != nil:
			j.recordSkipped(progress.Point.Skipped)
			return *progress.Point, nil
		}
		if err := clock.Sleep(ctx, pointPollInterval); err != nil {
			return point, err
		}
	}
}

// recordSkipped sets NoUndo if the restore overwrites a disk that the guest's new restore points do not include.
func (j *job) recordSkipped(skipped []string) {
	for _, d := range j.Plan.Disks {
		if !d.isNew() && slices.Contains(skipped, d.ownName()) {
			j.NoUndo = "skip_disks excludes " + describeDisk(d.ownName())
		}
	}
}
