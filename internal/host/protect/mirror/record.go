package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/host/worker"
	"ftagent/internal/relay"
)

// The relay, the process that forwards writes to the replicas, keeps a record of each guest that uses it. The record lists the
// required replicas, which each write must wait for. It lasts as long as the guest's QEMU process and its protection, even
// while the guest has no replica, because it says which generations (replica numbers) have been dropped and must not be used
// again. This file repairs lost records and removes obsolete ones.
//
// Shutdown records are something else: files that describe a stopped guest's images (guestrecord.go).

// recordsEvery is how often the relay's records are compared with the guests on this host.
const recordsEvery = 2 * time.Second

// ensureRelayRecord returns the relay's record of the guest. It returns the zero value if the guest's QEMU has never been
// attached to the relay.
//
// If the relay has lost the record, the guest's writes wait, and it is not known which replicas were required. So the leader is
// asked to mark every replica that may exist as outdated. Only then is a new record without replicas created, which releases
// the writes.
func (j *Job) ensureRelayRecord(ctx context.Context) (relay.Guest, error) {
	uuid := j.Order.GuestUUID()
	g, err := relayRecord(ctx, j.driver.Relay, uuid)
	if err != nil || g.UUID != "" {
		return g, err
	}
	disks, err := datapath.WithVariables(ctx, j.primary.QEMU, j.Definition.Guest().Disks)
	if err != nil {
		return g, err
	}
	attachment, err := datapath.Describe(ctx, j.primary.QEMU, disks)
	if err != nil || attachment.Secret == "" || j.Metadata.Role != ft.RolePrimary { // Without a secret, QEMU is not connected to the relay.
		return g, err
	}
	j.Log.Error().Msg("the relay has lost its record of the guest: the guest continues standalone")
	if err := j.OutdateUpTo(ctx, j.maxPossibleGeneration(), ft.GoStandalone{Resync: j.Metadata.State().HasReplica()}); err != nil {
		return g, fmt.Errorf("the relay has lost its record of %s, whose writes wait until its replica is outdated: %w", j.Called(), err)
	}
	attachment.UUID = uuid
	attachment.Pair = j.Metadata.Name
	if g, err = j.driver.Relay.Attach(ctx, attachment); err != nil {
		return g, err
	}
	g.Dropped = j.Metadata.Replication.Generation
	if g.Dropped > 0 {
		err = j.Drop(ctx, g.Dropped)
	}
	return g, err
}

// KeepRelay writes shutdown records for guests that have stopped, and removes their records from the relay, until ctx ends. The
// record of a clean shutdown does not depend on an answer from libvirt.
func (d *Driver) KeepRelay(ctx context.Context) error {
	var suspectedAt map[string]time.Time
	for due := clock.Now(ctx).Add(recordsEvery); ctx.Err() == nil; d.events.Wait(ctx, due.Sub(clock.Now(ctx))) {
		d.recordShutdowns(ctx)
		if !clock.Now(ctx).Before(due) {
			suspectedAt = d.dropLostShutdownRecords(clock.Now(ctx), suspectedAt)
			if d.Logs != nil {
				d.Logs.Attestations.Sweep(d.isGone)
			}
			d.sweepRecords(ctx)
			due = clock.Now(ctx).Add(recordsEvery)
		}
	}
	finalCtx, cancel := clock.WithTimeout(context.WithoutCancel(ctx), protect.QueryTimeout)
	defer cancel()
	d.recordShutdowns(finalCtx) // Run once more, because a host that shuts down stops its guests right before the agent.
	return nil
}

// sweepRecords caches the relay's records, and removes those of processes that have exited.
func (d *Driver) sweepRecords(ctx context.Context) {
	records, err := d.Relay.Guests(ctx)
	if err != nil { // The probe reports this error.
		d.records.Store(nil)
		return
	}
	d.records.Store(&records)
	for _, r := range records {
		if !r.Ended {
			continue
		}
		// Take exclusive access, because an order or a switchover may be attaching the guest's next process.
		if err := d.Workers.Try(ctx, r.UUID, worker.Upkeep, func(ctx context.Context) error { return d.detachEnded(ctx, r.UUID) }); err != nil {
			d.Log.Warn().Err(err).Str("guest", r.Pair).Msg("the relay still has the record of a process that has exited: trying again")
		}
	}
}

// lacksRecord reports whether the relay has no record of a running guest that may be using it. Most such guests were just
// restarted, and do not use the relay yet.
func (d *Driver) lacksRecord(g ft.Guest) bool {
	records := d.records.Load()
	if records == nil || !g.State.Active() || !isRelayedPrimary(g.Pair) {
		return false
	}
	return !slices.ContainsFunc(*records, func(r relay.Guest) bool { return r.UUID == g.UUID })
}

// runsWithoutRelay reports whether a guest is known not to use the relay, as after a failover. The answer is cached for the
// guest's revision, because only work with exclusive access inserts the relay.
func (d *Driver) runsWithoutRelay(ctx context.Context, g ft.Guest) bool {
	known := &memoryOf(d.Workers, g.UUID).withoutRelay
	revision := d.Workers.Revision(clock.Now(ctx), g.UUID)
	if revision.CoveredBy(known.Get()) || d.Workers.Has(g.UUID, worker.Promotion) {
		return true
	}
	ctx, cancel := clock.WithTimeout(ctx, protect.QueryTimeout)
	defer cancel()
	if uses, err := d.usesRelay(ctx, g.UUID); err != nil || uses {
		return false
	}
	known.Set(revision)
	return true
}

// repairRecord is the worker routine that restores the relay's lost record of a guest while no order is working on it. See
// Job.ensureRelayRecord.
func (d *Driver) repairRecord(ctx context.Context, g ft.Guest) time.Duration {
	if d.runsWithoutRelay(ctx, g) {
		return recordsEvery
	}
	err := d.Workers.Try(ctx, g.UUID, worker.LostReplica, func(ctx context.Context) error { return d.repair(ctx, g) })
	if err != nil && !errors.Is(err, relay.ErrDown) && ctx.Err() == nil {
		d.Log.Warn().Err(err).Str("guest", g.Name).Msg("the relay may have lost its record of the guest: trying again")
	}
	return recordsEvery
}

// isRelayedPrimary reports whether m is the metadata of a primary that replicates through the relay. The guest does
// not have to have a replica at the moment. m may be nil.
func isRelayedPrimary(m *ft.PairMetadata) bool {
	if m == nil || m.Replication == nil {
		return false
	}
	return m.Role == ft.RolePrimary && m.Replication.ReplicaRequired
}

// detachEnded removes the relay's record of a process that has exited, after writing its shutdown record. It does nothing if a
// new process of the guest has been attached, or if the shutdown record will still need the time of the exit.
func (d *Driver) detachEnded(ctx context.Context, uuid string) error {
	if g, err := relayRecord(ctx, d.Relay, uuid); err != nil || g.UUID != "" {
		return err
	}
	d.recordShutdowns(ctx)
	isListingOld := clock.Now(ctx).Sub(d.Workers.Newest().At) > recordsEvery // It may still show the process, or no guests at all.
	if isListingOld || d.RecordStopped(ctx, d.Workers.Guest(uuid)) {
		return nil
	}
	d.processes.forget(uuid)
	return d.Relay.Detach(ctx, uuid)
}

// repair restores the relay's record of a guest, if the record is missing although QEMU uses the relay.
func (d *Driver) repair(ctx context.Context, g ft.Guest) error {
	ctx, cancel := clock.WithTimeout(ctx, protect.CleanupTimeout)
	defer cancel()
	if r, err := relayRecord(ctx, d.Relay, g.UUID); err != nil || r.UUID != "" {
		return err
	}
	if uses, err := d.usesRelay(ctx, g.UUID); err != nil || !uses {
		return err
	}
	job, err := d.Open(ctx, d.Lease(g.UUID), d.RefOf(g))
	if err != nil {
		return err
	}
	defer func() { job.Session.Close() }()
	_, err = job.ensureRelayRecord(ctx)
	return err
}

// usesRelay reports whether a guest's QEMU has a connection to the relay.
func (d *Driver) usesRelay(ctx context.Context, uuid string) (uses bool, err error) {
	err = protect.UnlessBlocked(ctx, d.Hypervisor, uuid, func(q protect.QEMU) error {
		uses, err = datapath.UsesRelay(ctx, q)
		return err
	})
	return uses, err
}

// Reopen asks a replica's host to close its exports and open them again, after the relay has lost its connection. It needs
// neither libvirt nor QEMU, which a held write can block. A refusal with the code RefusedOutdated means that the replica has
// declared itself outdated.
func (d *Driver) Reopen(ctx context.Context, uuid string, generation int) error {
	g, err := relayRecord(ctx, d.Relay, uuid)
	r, found := g.Replica(generation)
	if err != nil || !found {
		return cmp.Or(err, relay.ErrNoReplica)
	}
	request, err := d.reopenRequest(g, generation)
	if err != nil {
		return err
	}
	err = d.Peers.ReopenReplica(ctx, ft.HostID(r.Host), request)
	d.RecordRefusal(uuid, generation, err)
	return err
}

func (d *Driver) reopenRequest(g relay.Guest, generation int) (wire.ReopenRequest, error) {
	localRelay, err := describeRelay(d.RelayName)
	request := wire.ReopenRequest{SecondaryRef: wire.SecondaryRef{Term: d.Leader.Highest(), By: d.Host, Pair: g.Pair, UUID: g.UUID, Generation: generation}, Relay: *localRelay}
	if err == nil && d.Identity != nil {
		request.Peer, err = d.Identity()
	}
	return request, err
}
