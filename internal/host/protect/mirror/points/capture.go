package points

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect/mirror"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/machine/qmp"
)

// A restore point must show a guest's disks at one instant, but the guest keeps writing to its replica during a backup. A
// capture solves that: the replica's QEMU quickly copies the changed blocks to local scratch files, and the backup then reads
// those files.

const (
	// captureMargin is the scratch space reserved for what the guest writes to a disk while its capture is being prepared.
	captureMargin = 256 << 20
	// A capture is abandoned if it copies less than minProgressBytes per progressInterval. A slow capture would stall the
	// guest, because a write to a block that has not been copied yet waits for the copy.
	minProgressBytes = 1 << 20
	progressInterval = time.Second
	// instantFreezeTimeout is how long a guest of an instant may take to freeze. The other guests wait longer, so a slow freeze
	// does not separate their restore points.
	instantFreezeTimeout = 18 * time.Second
)

// captureChanges copies the changed blocks of all disks to scratch files, as they are at one instant, and lists them in the
// offer to the archive. After it returns nil, the guest's writes do not depend on the speed of the backup.
func (p *pass) captureChanges(ctx context.Context, changedBytes []uint64) error {
	capture := &datapath.Capture{UUID: p.uuid, Images: p.replica.Images, Since: p.since, Next: p.next}
	for n, image := range p.replica.Images {
		capture.Space = append(capture.Space, min(changedBytes[n]+captureMargin, image.Bytes))
	}
	dir, err := p.scratch.reserve(ctx, sum(capture.Space), p.replica)
	if err != nil {
		return err
	}
	defer p.scratch.release(sum(capture.Space))
	capture.Dir = dir
	err = p.replicas.Locked(ctx, p.uuid, func(ctx context.Context) error {
		if err := p.checkUnchanged(ctx); err != nil {
			return err
		}
		_, needsCleanup := p.needsCleanup.Load(p.uuid)
		if hasView, err := datapath.HasView(ctx, p.q); err != nil || hasView || needsCleanup {
			return cmp.Or(err, errors.New("the replica still has an earlier view"))
		}
		p.capture = capture
		return capture.Prepare(ctx, p.q)
	})
	if err != nil {
		return err
	}
	events, err := p.session.Events(ctx)
	if err != nil {
		return err
	}
	thaw := p.attendee.Prepare(ctx, func() func() { return p.freeze(ctx) })
	startErr := p.startCapture(ctx)
	var resuming sync.WaitGroup // The guest is resumed in the background, because the capture must be watched in the meantime.
	resuming.Go(thaw)
	resuming.Go(func() { p.attendee.Release(ctx, startErr) })
	defer resuming.Wait()
	err = startErr
	if err == nil {
		err = p.awaitCapture(ctx, events)
	}
	if err == nil && capture.Teed {
		err = p.replicas.Drainable(ctx, p.uuid, p.q, func(ctx context.Context) error { return capture.EndTees(ctx, p.q) })
	}
	if err != nil {
		return err
	}
	return p.replicas.Locked(ctx, p.uuid, p.readLists)
}

// startCapture starts the jobs of the capture, at the same instant as those of other guests if the guest takes part in one.
func (p *pass) startCapture(ctx context.Context) error {
	if p.attendee.NeedsCapture() {
		isHeld := false
		err := p.replicas.Locked(ctx, p.uuid, func(ctx context.Context) error {
			if err := cmp.Or(mirror.CheckUndisturbed(ctx, p.q), p.checkUnchanged(ctx)); err != nil {
				return err
			}
			// The hold includes a heartbeat, so QEMU can drain the images.
			if isHeld = p.attendee.Hold(ctx); !isHeld {
				return nil
			}
			return p.capture.StartJobs(ctx, p.q)
		})
		if err != nil || isHeld {
			return err
		}
	}
	return p.replicas.Drainable(ctx, p.uuid, p.q, func(ctx context.Context) error {
		if err := p.checkUnchanged(ctx); err != nil {
			return err
		}
		return p.capture.StartJobs(ctx, p.q)
	})
}

// freeze freezes the guest's file systems if the archive has requested it, and returns the function that thaws them. A failure
// is recorded in the outcome, and does not fail the backup.
func (p *pass) freeze(ctx context.Context) (thaw func()) {
	if !p.request.Freeze {
		return func() {}
	}
	timeout := wire.FreezeTimeout
	if p.attendee.NeedsCapture() {
		timeout = instantFreezeTimeout
	}
	freezing, cancel := clock.WithTimeout(ctx, timeout)
	defer cancel()
	// false freezes, and true thaws
	err := p.replica.Freeze(freezing, false)
	if err != nil && ctx.Err() == nil && freezing.Err() != nil {
		err = fmt.Errorf("the guest has not finished its freeze hooks within %v", timeout)
	}
	return func() {
		if err == nil {
			err = p.replica.Freeze(context.WithoutCancel(ctx), true)
		}
		p.outcome.Frozen = err == nil
		if err != nil {
			p.outcome.Unfrozen = err.Error()
		}
	}
}

// awaitCapture waits until the jobs have copied the changes of all disks. It fails if a scratch file fails or the copy is too
// slow. It learns of each job's end from QEMU's events and not from a query, which guarantees that it has seen all earlier
// error events.
func (p *pass) awaitCapture(ctx context.Context, events <-chan qmp.Event) error {
	captured := map[string]bool{}
	lastChecked := clock.Now(ctx)
	copied := uint64(0)
	for len(captured) < len(p.capture.Images) {
		// the channel is full, so it may have dropped an event
		if len(events) > 0 && len(events) == cap(events) {
			return errors.New("events from the replica's QEMU were lost")
		}
		event, err := qmp.NextEvent(ctx, progressInterval/4, events)
		if err != nil {
			return err
		}
		if datapath.CopyBeforeWriteFailed(event) {
			return fmt.Errorf("the changes could not be stored in %s on the replica's host: %s", p.capture.Dir.Path, event.Details().Error)
		}
		if datapath.ScratchTeeFailed(event) {
			return fmt.Errorf("the changes could not be stored in %s on the replica's host, which is full or has failed", p.capture.Dir.Path)
		}
		if disk, ok := datapath.CapturedDisk(event); ok {
			captured[disk] = true
			continue
		}
		if len(events) > 0 || clock.Now(ctx).Sub(lastChecked) < progressInterval {
			continue
		}
		progress, err := p.capture.Progress(ctx, p.q)
		if err != nil {
			return err
		}
		if progress < copied+minProgressBytes {
			return p.tooSlowErr()
		}
		lastChecked = clock.Now(ctx)
		copied = progress
	}
	return nil
}

// tooSlowErr returns the error for a capture that is abandoned because it is too slow.
func (p *pass) tooSlowErr() error {
	if p.replica.SlowHoles {
		return fmt.Errorf("on the replica's host, %w", mirror.ErrSlowHoles)
	}
	return fmt.Errorf("%s on the replica's host is so slow that the guest's writes would wait", p.capture.Dir.Path)
}
