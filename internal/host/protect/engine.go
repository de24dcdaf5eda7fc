package protect

import (
	"context"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/ft"
	"ftagent/internal/host/budget"
	"ftagent/internal/host/gate"
	"ftagent/internal/host/worker"
)

// Settings holds the values from the operator's configuration.
type Settings struct {
	CheckpointDelay time.Duration // the longest time between two COLO checkpoints
	CompareTimeout  time.Duration // how long COLO holds a packet while it waits for the secondary's copy
	HangAfter       time.Duration // how overdue a checkpoint may be before the other instance counts as hung
	Bandwidth       int64         // in bytes per second; 0 means no limit
	Strict          bool          // the default for pairs that do not set strict mode themselves
	// FenceAfter is how long a guest that depends on the leader may run without contact with one.
	FenceAfter time.Duration
	// Tolerance is how long the replica of a mirrored guest may be unreachable.
	Tolerance ft.Tolerance
	// Migration and MigrationLimits are the settings for live migrations, which also apply to switchovers.
	Migration       ft.Migration
	MigrationLimits struct{ Timeout, PerGiB, Stall time.Duration } // has the same fields as livemigrate.Limits
}

// Engine watches the primaries and secondaries on a host, and executes the leader's orders for the primaries. An order is an
// instruction to create, move or remove a secondary. The Engine delegates everything that is specific to a mechanism to the
// drivers. All fields except NoAutostartList are required.
type Engine struct {
	Host            ft.HostID
	Settings        Settings
	Drivers         Drivers
	Workers         *worker.Pool
	Leases          Leases
	Gate            gate.Gate
	Budget          *budget.Budget
	Hypervisor      Hypervisor
	Kernel          Kernel
	Peers           Peers
	Leader          Leader
	NoAutostartList *NoAutostartList // may be nil
	Log             zerolog.Logger
}

// Lease returns the lease, or right to run, of the primary with the given UUID.
func (e *Engine) Lease(uuid string) Lease { return LeaseOf(e.Leases, uuid) }

const (
	// BuildTimeout limits how long a host may take to create a secondary. It is long because QEMU starts slowly when a guest has
	// a lot of memory in huge pages.
	BuildTimeout = 2 * time.Minute
	// ShortBuildTimeout replaces BuildTimeout while the guest is unprotected, because trying another host is then better than waiting
	// for one that does not answer. It is long enough for an agent to restart.
	ShortBuildTimeout = 20 * time.Second
	// RetryDelay is the delay before a failed request is retried.
	RetryDelay = time.Second
	// peerTimeout limits a request that the other host can execute quickly.
	peerTimeout = 30 * time.Second
	// DropWithin limits the wait for the removal of a secondary. It is short because the secondary's host completes the removal
	// without us, and because the health watch (watch.go) does not act on the guest until the order has finished.
	DropWithin = 5 * time.Second
	// HandOverWithin limits the swap from the old secondary's disks to the new one's. The swap takes a few milliseconds, unless
	// a host becomes unreachable during it.
	HandOverWithin = 5 * time.Second
	// StallAfter is how long a resync or a migration may make no progress before it counts as stalled.
	StallAfter = 15 * time.Second
	// CleanupTimeout limits the rollback of a failed operation, and similar cleanup.
	CleanupTimeout = time.Minute
	// PollEvery is the interval at which work in progress, such as a resync, is polled.
	PollEvery = 200 * time.Millisecond
)

// Execute runs an order to create, move or remove a secondary, with exclusive access to the guest and under the guest's lease.
// If it returns worker.ErrInterrupted, more urgent work has interrupted the order, and the caller must call Execute again with
// resumed set. report receives the progress, and stopped returns a refusal once the order has been cancelled (see
// livemigrate.Mechanism).
func (e *Engine) Execute(ctx context.Context, lease Lease, o ft.Order, resumed bool, report func(ft.OrderStatus), stopped func() *ft.Refusal) error {
	if lease.missing() {
		return errNoLease
	}
	// If this order ran after the pending unprotect, it would protect the guest again.
	if o.Move.To != "" && e.Workers.Has(o.GuestUUID(), worker.Unprotect) {
		return refuseWhileUnprotecting(o)
	}
	job := &Job{
		Engine: e, Order: o, Report: report, Resumed: resumed,
		Log: e.Log.With().Str("order", o.ID).Str("guest", o.Move.Domain).Str("from", string(o.Move.From)).Str("to", string(o.Move.To)).Logger(),
	}
	err := e.Workers.Do(ctx, o.GuestUUID(), worker.Order, func(turnCtx context.Context) error {
		// The lease enforcer interrupts the order, which cancels turnCtx, before it pauses the guest.
		job.mustPause = func() bool { return turnCtx.Err() != nil && lease.State(turnCtx).Paused() }
		job.Cancelled = func() *ft.Refusal {
			if abortedBy := e.Workers.Aborted(turnCtx, o.GuestUUID()); abortedBy == worker.Unprotect {
				return refuseWhileUnprotecting(o)
			} else if abortedBy != 0 {
				return Refuse(ft.RefusedBlocked, "it was cancelled in favour of %v of %s", abortedBy, o.Move.Pair)
			}
			return stopped()
		}
		if err := job.execute(turnCtx); turnCtx.Err() == nil || ctx.Err() != nil {
			return err
		}
		return worker.ErrInterrupted
	})
	if job.Afterwards != nil {
		job.Afterwards(ctx)
	}
	return err
}

// execute loads the guest, opens a QEMU session unless the guest is shut off, and passes the job to the driver.
func (t *Job) execute(ctx context.Context) error {
	if err := t.Reload(ctx); err != nil {
		return err
	}
	defer func() {
		if t.Session != nil {
			t.Session.Close()
		}
		if ctx.Err() == nil { // Keep the target of an interrupted order, because QEMU continues to write to it.
			t.SetTarget(Target{})
		}
	}()
	d, err := t.Drivers.For(t.Metadata.Mechanism)
	if err != nil {
		return err
	}
	if off, ok := d.(OffCopier); ok && t.Order.Pair.Off != nil {
		if t.GuestHasEnded(ctx) {
			return off.ReplaceOff(ctx, t)
		}
		if err := t.Reload(ctx); err != nil { // The guest may have been started a moment ago.
			return err
		}
	}
	if err := t.Reconnect(ctx); err != nil {
		return err
	}
	return d.Replace(ctx, t)
}

// NewJob returns a Job, with an open QEMU session, for work on a guest that is not an order from the leader. The job reports no
// progress and cannot be cancelled. The caller must close the job's Session.
func (e *Engine) NewJob(ctx context.Context, lease Lease, o ft.Order) (*Job, error) {
	if lease.missing() {
		return nil, errNoLease
	}
	job := e.JobFor(o)
	job.mustPause = func() bool { return lease.State(ctx).Paused() }
	if err := job.Reload(ctx); err != nil {
		return nil, err
	}
	if err := job.Reconnect(ctx); err != nil {
		return nil, err
	}
	return job, nil
}

// JobFor is like NewJob, but neither loads the guest nor opens a session.
func (e *Engine) JobFor(o ft.Order) *Job {
	return &Job{
		Engine: e, Order: o, Report: func(ft.OrderStatus) {}, Cancelled: func() *ft.Refusal { return nil },
		Log: e.Log.With().Str("guest", o.Move.Pair).Str("to", string(o.Move.To)).Logger(),
	}
}
