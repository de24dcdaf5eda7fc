package livemigrate

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ftagent/internal/ft"
)

// watch polls a running live migration, and reports its progress. It returns when the migration's result arrives on the
// channel. For a migration that this agent did not start, the channel is nil, and watch returns when the job is gone or its
// post-copy connection has broken.
//
// It does what the Watcher demands, which is to switch to post-copy or to abort. It repeats an abort until libvirt accepts it,
// and then waits for the migration to end.
func (e *Executor) watch(ctx context.Context, o ft.Order, result <-chan error) error {
	r, _ := e.get(o.ID)
	w := Watcher{Timeout: r.Timeout, Began: time.Now(), Switched: r.Switched}
	if w.Timeout == (Timeout{}) { // we did not start this migration, so it cannot use post-copy
		w.Timeout = e.o.Limits.For(o.Pair.Demand.MemoryMiB, o.Pair.CopyGiB, ft.Migration{})
	}
	uuid := o.Pair.FirstSecondary().UUID
	tick := time.NewTicker(progressInterval)
	defer tick.Stop()
	var abortAcceptedAt time.Time // when libvirt accepted the abort
	connectedAt := w.Began        // when the job was last seen without a broken connection
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case err := <-result:
			return err
		case <-tick.C:
		}
		progress, running, err := e.queryJob(ctx, uuid)
		gone := err != nil && e.o.NoGuest(err)
		inactive := err == nil && (!running || progress.Broken)
		if result == nil && (gone || inactive) {
			return nil
		}
		if progress.Broken && time.Since(connectedAt) >= slowResumeDelay {
			e.reportBroken(o, `libvirt has not resumed it for a minute; see "A post-copy is not resumed" in troubleshooting.md`)
		}
		if err != nil || !running || progress.Broken {
			w.NoReport()
			continue
		}
		connectedAt = time.Now()
		if progress.TotalBytes > 0 {
			e.changeInMemory(o.ID, func(r *StoredOrder) {
				r.Status.Phase = ft.OrderMigrating
				r.Status.Progress = progress
				r.Status.Detail = ""
			})
		}
		switch demand, why := w.Observe(time.Now(), progress); demand {
		case DemandNone:
		case DemandPostCopy:
			e.switchToPostCopy(ctx, o, &w)
		case DemandAbort:
			e.requestAbort(o, why)
		}
		if r, _ := e.get(o.ID); r.Stop != nil {
			e.changeInMemory(o.ID, func(r *StoredOrder) { r.Status.Detail = abortDetail(r.Stop, abortAcceptedAt) })
			if abortAcceptedAt.IsZero() && e.abortJob(ctx, uuid) {
				abortAcceptedAt = time.Now()
			}
		}
	}
}

// switchToPostCopy switches a migration that does not converge to post-copy. If libvirt refuses, the migration is aborted like
// any other.
func (e *Executor) switchToPostCopy(ctx context.Context, o ft.Order, w *Watcher) {
	ctx, cancel := context.WithTimeout(ctx, e.o.LibvirtTimeout)
	defer cancel()
	log := e.logOf(o)
	aborting := false
	// Store the switch before asking libvirt. Once libvirt may have the command, the migration must never be aborted.
	e.persistBestEffort(o.ID, func(r *StoredOrder) {
		aborting = r.Stop != nil
		r.Switched = !aborting
	})
	if aborting {
		return // it is being aborted
	}
	log.Warn().Dur("after", w.Timeout.Within).Msg("the migration is not converging: switching to post-copy")
	err := e.o.Hypervisor.StartPostCopy(ctx, o.Pair.FirstSecondary().UUID)
	if err == nil {
		w.Switched = true
		return
	}
	log.Warn().Err(err).Msg("post-copy refused")
	w.Timeout.PostCopy = false
	e.persistBestEffort(o.ID, func(r *StoredOrder) { r.Switched = false })
}

const (
	// resumeRetryDelay is the pause between two attempts to resume a post-copy migration.
	resumeRetryDelay = 10 * time.Second
	// slowResumeDelay is how long an attempt to resume may take before the status tells the operator. It is not a deadline,
	// because libvirt's call cannot be cancelled. The call never returns while the destination's QEMU holds its global lock and
	// waits for a missing page.
	slowResumeDelay = time.Minute
)

// resumePostCopy makes libvirt resume a post-copy migration whose connection broke, and returns the result of the migration.
// Until it succeeds, neither host has all of the guest's memory.
func (e *Executor) resumePostCopy(ctx context.Context, o ft.Order) error {
	r, _ := e.get(o.ID)
	if !r.Switched { // an operator switched the migration to post-copy
		e.persistBestEffort(o.ID, func(r *StoredOrder) { r.Switched = true })
	}
	m := r.Migration
	if m.DestURI == "" {
		e.reportBroken(o, "continue it with virsh migrate --postcopy-resume")
		return errors.New("the connection was lost during post-copy")
	}
	e.reportBroken(o, "resuming")
	m.Resume = true
	err := e.migrate(ctx, o, m)
	if err != nil && ctx.Err() == nil {
		e.logOf(o).Warn().Err(err).Msg("the post-copy migration could not be resumed: trying again")
		e.reportBroken(o, "it cannot be resumed yet: "+err.Error())
	}
	return err
}

// reportBroken sets the order's status to say that the guest's memory is split between two hosts. The outlook says what happens
// next.
func (e *Executor) reportBroken(o ft.Order, outlook string) {
	e.changeInMemory(o.ID, func(r *StoredOrder) {
		r.Status.Phase = ft.OrderMigrating
		r.Status.Detail = fmt.Sprintf("the connection was lost during post-copy. %s runs on %s, but part of its memory is still on %s. Do not stop it on either host; %s",
			o.Move.Domain, o.Move.To, e.o.Host, outlook)
	})
}
