package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/offcopy"
	"ftagent/internal/host/protect/mirror/shutdownrecord"
	"ftagent/internal/host/worker"
)

// This file compares the disks of a guest that is shut off with its replicas. Normally the agent notices a change to such a
// disk from its size and modification time (offline.go); the disk is then called watched. A comparison is needed for the other
// disks, and before a switchover. A replica that differs is marked as outdated, so that no failover uses it.

// Disks whose file stats could miss a change are compared offCompareAfter after the guest has stopped, and then every
// offCompareEvery.
const (
	offCompareAfter = time.Hour
	offCompareEvery = 24 * time.Hour
)

// compareUnwatched is the worker routine that periodically compares a shut-off guest's disks with its replicas, if some disk
// has no file stats to watch. It finds changes that no modification time shows, such as a volume that was rolled back to a
// snapshot. Without it, a replica that differs would keep counting as current.
func (d *Driver) compareUnwatched(ctx context.Context, g ft.Guest) time.Duration {
	answer, err := d.readLedger(ctx, g.UUID, *g.Pair)
	if err != nil || !d.mayUpdate(answer) {
		return offCompareAfter
	}
	err = d.Workers.Do(ctx, g.UUID, worker.Upkeep, func(ctx context.Context) error {
		job, err := d.openOffFor(ctx, d.RefOf(g))
		if err != nil {
			return err
		}
		job.yieldsTo = []worker.Kind{worker.Switchover, worker.Order, worker.Command}
		return job.compareIfUnwatched(ctx)
	})
	if err == nil {
		return offCompareEvery
	}
	if worker.Postponed(err) != nil && ctx.Err() == nil && !errors.Is(err, errStarted) {
		d.Log.Warn().Err(err).Str("guest", g.Name).Msg("the guest is shut off, and its disks are not known to match its replicas")
	}
	return offCompareAfter
}

// compareIfUnwatched compares all current replicas with the guest's disks, unless file stats would show a change to every disk.
func (j *offJob) compareIfUnwatched(ctx context.Context) (errs error) {
	if !j.driver.offState(ctx, j.uuid, j.Metadata).Updated { // followOff must update the replicas first.
		return worker.ErrBusy
	}
	if err := j.openDisks(ctx); err != nil {
		return err
	}
	if unwatched := slices.DeleteFunc(j.openNames(), j.isWatched); len(unwatched) == 0 {
		return nil
	}
	for _, r := range j.usableReplicas() {
		_, err := j.verifyEqual(ctx, r)
		errs = errors.Join(errs, err)
	}
	return errs
}

// verifyEqual updates a replica and compares all of its data with the guest's disks. If they differ, it outdates the replica.
// File times do not show every change, and after a switchover the next resync would overwrite a change that the replica is
// missing.
func (j *offJob) verifyEqual(ctx context.Context, r ft.Replica) (ft.Replica, error) {
	if err := j.openDisks(ctx); err != nil {
		return r, err
	}
	r, err := j.updateReplica(ctx, r)
	if err != nil {
		return r, err
	}
	remote, err := j.fetchReplicaMetadata(ctx, r)
	if err != nil {
		return r, err
	}
	err = j.whileUndisturbed(ctx, func(ctx context.Context) error {
		return j.runTransfer(ctx, transfer{to: r, numbers: remote.Exports, disks: j.openNames(), inSync: true, onlyCompare: true})
	})
	if errors.Is(err, offcopy.ErrDiffers) {
		return r, j.outdateDiffering(ctx, r)
	}
	return r, err
}

// requireComparison changes a shutdown record so that no replica counts as equal to the guest's disks before it was compared.
func requireComparison(record *shutdownrecord.Record) {
	record.Due = shutdownrecord.ComparisonDue
	record.Layouts = nil
	record.MissingRanges = nil
}

// outdateDiffering outdates a replica that differs from the guest's disks, and returns a refusal that says so. Either side may
// have changed, so the other replicas count as up to date again only after they have been compared too.
func (j *offJob) outdateDiffering(ctx context.Context, r ft.Replica) error {
	why := fmt.Sprintf("its disks differ from those on %s", r.Host)
	refusal := protect.Refuse(ft.RefusedBusy, "%s needs a new replica first, because %s", j.Called(), why)
	_, recorded := j.driver.ShutdownRecords.Get(j.uuid, ft.RolePrimary)
	if !recorded || j.driver.ShutdownRecords.Change(j.uuid, requireComparison) != nil {
		return j.outdateReplicas(ctx, why)
	}
	j.Workers.Hurry(j.uuid, offlineRoutine)
	if j.ledgerRecord.FailoverInProgress() { // The leader marks no replica as outdated during a switchover, so leave that to the comparison that is now due.
		return refusal
	}
	others := j.usableReplicas().NotOn(r.Host)
	if len(others) == 0 {
		return j.outdateReplicas(ctx, why)
	}
	if err := j.keepReplicas(ctx, others, j.Metadata.Replication.Generation); err != nil {
		return err
	}
	j.reportOutdated(ctx, r.Host, r.Generation)
	return refusal
}
