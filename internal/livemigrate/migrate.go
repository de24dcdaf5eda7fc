package livemigrate

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/ft"
)

// This file executes an order of the leader to live-migrate a guest, on the source host. It checks the order, reserves capacity
// on the destination, stores that the order has begun, and asks libvirt for the migration. At the end it looks for the guest on
// both hosts, and only then reports the result. The order names the migrated guest as Pair.Secondary, even if that guest is in
// no pair.

// execute claims an order's guest, and handles the order from beginning to end. It returns when the order has ended, or when
// ctx ends. In the second case, the next agent continues the order from the journal.
func (e *Executor) execute(ctx context.Context, o ft.Order) {
	log := e.logOf(o)
	uuid := o.GuestUUID()
	if other, ok := e.claim(uuid, o.ID); !ok {
		e.fail(o, refuse(ft.RefusedBusy, "%s is already being moved by order %s", o.Move.Domain, other))
		return
	}
	defer e.unclaim(uuid)
	log.Info().Uint64("term", uint64(o.Term)).Msg("order accepted")
	e.runnerFor(o).execute(ctx, o)
}

// execute moves a guest with one live migration. The guest is an instance of a replicated pair, or is in no pair.
func (e migrationRunner) execute(ctx context.Context, o ft.Order) {
	uuid := o.GuestUUID()
	log := e.logOf(o)
	if e.mustStay(uuid) {
		e.refuseOrder(ctx, o, refuse(ft.RefusedBusy, "%s is being protected", o.Move.Domain))
		return
	}
	g, err := e.checkMigration(ctx, o)
	if err != nil {
		e.refuseOrder(ctx, o, err)
		return
	}
	// A job that is already running was started by an operator, or by an order whose file is lost. We watch that job, and do
	// not start a second one.
	if _, running, err := e.queryJob(ctx, uuid); err == nil && running {
		e.watchExisting(ctx, o)
		return
	}
	if e.o.MayLeave != nil {
		if err := e.o.MayLeave(ctx, g, o.Move.To); err != nil {
			e.refuseOrder(ctx, o, err)
			return
		}
	}
	reservation, needs, err := e.reserve(ctx, o, g)
	if err != nil {
		e.refuseOrder(ctx, o, err)
		return
	}
	defer e.release(context.WithoutCancel(ctx), o)
	wanted := migrationOptions(g).Apply(e.o.Migration)
	wanted.UUID = uuid
	wanted.DestURI = reservation.DestURI
	wanted.MigrateURI = reservation.MigrateURI
	g = g.CountedAs(ft.MechanismReplicated)
	g.CopyGiB += unsharedGiB(needs.Disks, reservation.Shared)
	wanted.CopyStorage = g.CopyGiB > 0
	wanted.Shared = reservation.Shared
	wanted.InQEMU = o.Move.ForProtection()
	migration := withEncryption(wanted, o.Move.To)
	err = e.begin(o, func(r *StoredOrder) {
		r.Timeout = e.timeoutFor(g, migration)
		r.Migration = migration
		r.Autostart = needs.Autostart
	})
	if err != nil {
		e.refuseOrder(ctx, o, err)
		return
	}
	cause := e.migrate(ctx, o, migration)
	stored, _ := e.get(o.ID)
	postCopyRefused := migration.PostCopy && isPostCopyUnsupported(cause)
	if postCopyRefused && stored.Stop == nil && ctx.Err() == nil {
		log.Warn().Err(cause).Msg("QEMU on the destination cannot use post-copy (vm.unprivileged_userfaultfd is 0): migrating without it")
		migration.PostCopy = false
		e.persistBestEffort(o.ID, func(r *StoredOrder) {
			r.Timeout = e.timeoutFor(g, migration)
			r.Migration = migration
		})
		cause = e.migrate(ctx, o, migration)
	}
	e.conclude(ctx, o, cause)
	log.Info().Msg("order finished")
}

// migrate asks libvirt for a migration, and watches it until it ends.
func (e *Executor) migrate(ctx context.Context, o ft.Order, m ft.Migration) error {
	ended := make(chan error, 1)
	// The libvirt call may outlive this function, so it uses a buffered channel and is never cancelled.
	go func() { ended <- e.o.Hypervisor.Migrate(context.WithoutCancel(ctx), m) }()
	return e.watch(ctx, o, ended)
}

// isPostCopyUnsupported reports whether the destination's QEMU has refused a migration that may use post-copy, before anything was
// sent. Most often the kernel does not let it use userfaultfd.
func isPostCopyUnsupported(err error) bool {
	return err != nil && strings.Contains(err.Error(), "Postcopy is not supported")
}

func (e *Executor) logOf(o ft.Order) *zerolog.Logger {
	log := e.o.Log.With().Str("order", o.ID).Str("guest", o.Move.Domain).Str("to", string(o.Move.To)).Logger()
	return &log
}

// refuseOrder fails an order for which no migration was started. It does nothing if the agent is stopping, because the error is
// then only a consequence of that, and the next agent reports the restart.
func (e *Executor) refuseOrder(ctx context.Context, o ft.Order, err error) {
	if ctx.Err() != nil {
		return
	}
	e.logOf(o).Warn().Err(err).Msg("order refused")
	e.fail(o, err)
}

// begin marks an order as begun on disk, right before its work starts. It checks the term and any abort again, because a new
// leader or an abort may have arrived during the earlier checks. set adds further data that must survive a restart.
func (e *Executor) begin(o ft.Order, set func(*StoredOrder)) error {
	if err := e.o.Terms.Admit(o.Term); err != nil {
		return err
	}
	var abortErr error
	err := e.persist(o.ID, func(r *StoredOrder) {
		abortErr = r.Begin()
		set(r)
	})
	if err != nil {
		return refuse(ft.RefusedJournal, "%s: %v", e.o.Host, err)
	}
	return abortErr
}

// migrationOptions returns the migration settings of a guest's pair, or nil.
func migrationOptions(g ft.Guest) *ft.MigrationOptions {
	if g.Pair == nil {
		return nil
	}
	return g.Pair.Migration
}

// timeoutFor returns the time limits for this guest's migration.
func (e *Executor) timeoutFor(g ft.Guest, m ft.Migration) Timeout {
	return e.o.Limits.With(migrationOptions(g)).For(g.Demand.MemoryMiB, g.CopyGiB, m)
}

// release cancels the reservation of an order that has ended. An open order keeps its reservation, because the guest is still
// migrating, and the next agent will ask the destination to set autostart.
func (e *Executor) release(ctx context.Context, o ft.Order) {
	if r, _ := e.get(o.ID); !r.Status.Phase.Ended() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, e.o.LibvirtTimeout)
	defer cancel()
	if err := e.o.Peers.Release(ctx, o.Move.To, o.ID); err != nil {
		e.o.Log.Debug().Err(err).Str("order", o.ID).Msg("the reservation was not released: it will expire")
	}
}

func (e *Executor) queryJob(ctx context.Context, uuid string) (ft.Progress, bool, error) {
	ctx, cancel := context.WithTimeout(ctx, e.o.LibvirtTimeout)
	defer cancel()
	return e.o.Hypervisor.Job(ctx, uuid)
}

// conclude finds out where the guest runs, and only then reports how the order ended. cause explains why the guest may still be
// on this host, and is nil if libvirt reported success. conclude repeats the search until it has a result or ctx ends. It also
// resumes a broken post-copy migration, and has the destination set autostart.
func (e *Executor) conclude(ctx context.Context, o ft.Order, cause error) {
	retry := time.NewTimer(0)
	defer retry.Stop()
	locator := Locator{Order: o, Cause: cause}
	failedRequests := 0 // the number of failed requests to set autostart
	for {
		select {
		case <-ctx.Done():
			return // the next agent or the leader locates the guest
		case <-retry.C:
		}
		r, _ := e.get(o.ID)
		locator.Cause = r.failureCause(cause)
		here := e.locateHere(ctx, o)
		there := e.locateThere(ctx, o)
		if here.Broken {
			cause = e.resumePostCopy(ctx, o)
			if cause == nil {
				retry.Reset(0)
			} else {
				retry.Reset(resumeRetryDelay)
			}
			continue
		}
		found := locator.Found(Locate(here, there, cause == nil))
		needsAutostart := found.Phase == ft.OrderDone && r.Autostart
		if needsAutostart && failedRequests < maxAutostartRequests && !e.requestAutostart(ctx, o) {
			failedRequests++
			retry.Reset(locateInterval)
			continue
		}
		if found.Phase.Ended() {
			e.end(o.ID, found)
			return
		}
		e.changeInMemory(o.ID, func(r *StoredOrder) {
			r.Status.Phase = found.Phase
			r.Status.Detail = found.Detail
		})
		retry.Reset(locateInterval)
	}
}

// maxAutostartRequests is the maximum number of requests to a destination to set autostart.
const maxAutostartRequests = 3

// requestAutostart asks the destination to start the guest whenever it boots, because a migration does not transfer that setting. It
// returns true if the request succeeded or was definitely refused, so that it need not be repeated.
func (e *Executor) requestAutostart(ctx context.Context, o ft.Order) bool {
	ctx, cancel := context.WithTimeout(ctx, e.o.LibvirtTimeout)
	defer cancel()
	err := e.o.Peers.Autostart(ctx, o.Move.To, o.Pair.FirstSecondary().UUID)
	if err == nil {
		return true
	}
	e.logOf(o).Warn().Err(err).Msg("the guest will not start when its new host boots: run virsh autostart there")
	var fault *ft.Fault // for example, the destination has rejected the request
	return errors.As(err, new(*ft.Refusal)) || errors.As(err, &fault) && fault.Code == ft.FaultInput
}

// locateHere queries this host's libvirt for the order's guest and its migration job.
func (e *Executor) locateHere(ctx context.Context, o ft.Order) Sighting {
	ctx, cancel := context.WithTimeout(ctx, e.o.LibvirtTimeout)
	defer cancel()
	uuid := o.Pair.FirstSecondary().UUID
	g, err := e.o.Hypervisor.Guest(ctx, uuid)
	if err != nil {
		return Sighting{Answered: e.o.NoGuest(err)}
	}
	p, running, err := e.o.Hypervisor.Job(ctx, uuid)
	if err != nil { // we do not know whether it is being migrated
		return Sighting{Answered: e.o.NoGuest(err)}
	}
	return Sighting{Answered: true, State: g.State, Leaving: running, Broken: p.Broken}
}

// locateThere queries the destination's agent for the order's guest.
func (e *Executor) locateThere(ctx context.Context, o ft.Order) Sighting {
	ctx, cancel := context.WithTimeout(ctx, e.o.LibvirtTimeout)
	defer cancel()
	g, err := e.o.Peers.Guest(ctx, o.Move.To, o.Pair.FirstSecondary().UUID)
	if err != nil {
		var refusal *ft.Refusal
		return Sighting{Answered: errors.As(err, &refusal) && refusal.Code == ft.RefusedNotHere}
	}
	return Sighting{Answered: true, State: g.State}
}
