package workflow

import (
	"context"
	"fmt"
	"sync"
	"time"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

const (
	// suspendFor is how long the mirroring stays suspended if ftctl dies. While the backup runs, this is extended every
	// suspendAgain.
	suspendFor   = 15 * time.Minute
	suspendAgain = 5 * time.Minute
	// busyFor limits the wait for a replica that is being created or moved, or for the previous backup.
	busyFor = 30 * time.Minute
	// resumeWithin is how long ftctl tries to end a suspension, such as while the leader changes.
	resumeWithin = time.Minute
)

// Suspend suspends the mirroring of a guest for d from now; 0 ends that. If it fails, the mirroring is resumed.
func (r *Runner) Suspend(ctx context.Context, pair string, d time.Duration) (ft.Suspension, error) {
	s, err := r.suspend(ctx, pair, d)
	if err != nil && d > 0 && !Final(err) {
		r.resume(ctx, pair, d) // it may have been suspended
	}
	return s, err
}

// Backup runs a program, which has this name, while the mirroring of a guest is suspended.
func (r *Runner) Backup(ctx context.Context, pair, name string, program func() error) error {
	defer r.resume(ctx, pair, suspendFor) // also after an error: it may have been suspended
	if _, err := retry(ctx, pollSlow, busyFor, Busy, func() (ft.Suspension, error) { return r.suspend(ctx, pair, suspendFor) }); err != nil {
		return fmt.Errorf("%s was not run: %w", name, err)
	}
	var extender sync.WaitGroup
	defer extender.Wait()
	running, stop := context.WithCancel(ctx)
	defer stop()
	extender.Go(func() {
		for clock.Sleep(running, suspendAgain) == nil {
			if _, err := r.suspend(running, pair, suspendFor); err != nil && running.Err() == nil {
				r.Report.Warn("the mirroring of %s may resume before %s has ended: %v", pair, name, err)
			}
		}
	})
	return program()
}

func (r *Runner) suspend(ctx context.Context, pair string, d time.Duration) (ft.Suspension, error) {
	return r.Cluster.Suspend(ctx, wire.SuspendRequest{Pair: pair, ForS: int64(d / time.Second), By: r.By})
}

// resume ends a suspension, even if ctx has ended. If that fails, the suspension expires after latest.
func (r *Runner) resume(ctx context.Context, pair string, latest time.Duration) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), resumeWithin)
	defer cancel()
	for {
		_, err := r.suspend(ctx, pair, 0)
		if err == nil {
			return
		}
		if clock.Sleep(ctx, pollSlow) != nil {
			r.Report.Warn("the resync of %s begins within %v, not at once: %v", pair, latest, err)
			return
		}
	}
}
