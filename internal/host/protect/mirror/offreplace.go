package mirror

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/offcopy"
	"ftagent/internal/host/worker"
)

// This file executes the leader's order to create, move or remove a replica of a guest that is shut off. addReplica is the main
// path: it records the new replica's host in the metadata, copies the disks, and commits the result. An interrupted attempt is
// not continued, but aborted and repeated.
//
// Each new replica gets a higher number, its generation. To outdate a replica means to mark it as possibly missing writes, so
// that no failover uses it. A guest with several replicas has a replica set. The lease enforcer notices when the guest is
// started, and has a replica outdated that is still being created (keep.go).

// ReplaceOff creates, moves or removes a replica of a guest that is shut off. If someone starts the guest meanwhile, it returns
// worker.ErrInterrupted, and the same order continues with the running guest.
func (d *Driver) ReplaceOff(ctx context.Context, base *protect.Job) error {
	if base.Stored == nil { // The guest is about to be protected. The job must read its definition with the error policy.
		addErrorPolicy(ctx, d.Hypervisor, d.Log, base.Order.GuestUUID())
		defer d.removeUnusedErrorPolicy(ctx, base.Order.GuestUUID())
	}
	job, err := d.openOff(ctx, base)
	if err == nil {
		err = job.execute(ctx)
	}
	if err == nil || ctx.Err() != nil {
		return err
	}
	// If libvirt does not answer, the original error is returned below.
	if g, _ := d.Hypervisor.Guest(ctx, base.Order.GuestUUID()); g.State.Active() || errors.Is(err, errStarted) {
		return worker.ErrInterrupted
	}
	if errors.Is(err, offcopy.ErrStorage) { // A storage failure is permanent, and this refusal makes the leader choose another host.
		return protect.Refuse(ft.RefusedDisk, "%v", err)
	}
	return asRefusal(err)
}

// execute carries out an order for a guest that is shut off, from whatever state an earlier attempt has left.
func (j *offJob) execute(ctx context.Context) error {
	to := j.Order.Move.To
	if j.ledgerRecord.Host != j.Host || j.ledgerRecord.FailoverInProgress() {
		return protect.Refuse(ft.RefusedPrimary, "%s has moved away from %s, or is about to", j.Called(), j.Host)
	}
	if to == "" { // An order without a destination ends the protection.
		return protect.Refuse(ft.RefusedNotHere, "%s is shut off, so ftctl unprotect needs no plan for it", j.Called())
	}
	if err := j.TakeAutostart(ctx); err != nil {
		return err
	}
	if err := j.abortUnfinishedSync(ctx); err != nil {
		return err
	}
	exists, err := j.hasReplicaOn(ctx, to)
	switch {
	case err != nil:
	case exists:
		err = j.outdateOthers(ctx)
	case j.Order.Move.Kind == ft.KindShrink:
		err = protect.Refuse(ft.RefusedNotHere, "%s lost its replica on %s, but still has its other replicas", j.Called(), to)
	default:
		err = j.addReplica(ctx)
	}
	if err != nil {
		return err
	}
	return j.removeSpare(ctx)
}

// abortUnfinishedSync aborts a sync that an earlier attempt left unfinished. The new replica may already have been declared in
// sync, so it must be outdated: by its own host, or else in the cluster state. Its images are kept, to shorten the next attempt
// on that host.
func (j *offJob) abortUnfinishedSync(ctx context.Context) error {
	host := j.Metadata.Replication.Next
	if host == "" {
		return nil
	}
	requestCtx, cancel := clock.WithTimeout(ctx, protect.DropWithin)
	defer cancel()
	if j.OutdateSecondary(requestCtx, host, j.maxPossibleGeneration()) == nil {
		return j.abortSync(ctx, 0)
	}
	unseen := j.maxPossibleGeneration()
	if err := j.keepReplicas(ctx, j.usableReplicas(), unseen); err != nil {
		return err
	}
	return j.abortSync(ctx, unseen)
}

// abortSync records in the metadata that no new replica is being created. usedUpTo is the highest generation that must not be
// used again, or 0.
func (j *offJob) abortSync(ctx context.Context, usedUpTo int) error {
	if j.currentReplicas() != nil {
		return j.storeMetadata(ctx, ft.AbortReplacement{Generation: usedUpTo})
	}
	return j.storeMetadata(ctx, ft.AbortSync{Generation: usedUpTo})
}

// hasReplicaOn reports whether a host has a current replica of the guest. If the metadata name one that is in fact not current,
// it has that replica outdated.
func (j *offJob) hasReplicaOn(ctx context.Context, host ft.HostID) (bool, error) {
	r := j.currentReplicas().On(host)
	if r.Host == "" { // The metadata name no replica on that host.
		return false, nil
	}
	if j.usableReplicas().Has(r.Generation) {
		if _, err := j.fetchReplicaMetadata(ctx, r); !hasCode(err, ft.RefusedOutdated) {
			return err == nil, err
		}
	}
	return false, j.keepReplicas(ctx, j.usableReplicas().NotOn(host), j.Metadata.Replication.Generation)
}

// replicasToKeep returns the existing replicas that the guest keeps after the order. With a replica set, these are all but the
// one on the move's source host and those that are lost. Without a set, only a replica on the destination stays.
func (j *offJob) replicasToKeep(ctx context.Context) ft.Replicas {
	move := j.Order.Move
	return j.usableReplicas().NotOn(move.From).Where(func(r ft.Replica) bool {
		if r.Host == move.To || !j.hasSet() {
			return r.Host == move.To
		}
		_, err := j.fetchReplicaMetadata(ctx, r)
		return err == nil || !hasCode(err, ft.RefusedOutdated) && j.Order.Pair.HasSecondaryOn(r.Host)
	})
}

// outdateOthers outdates the current replicas that do not stay after the order.
func (j *offJob) outdateOthers(ctx context.Context) error {
	if keep := j.replicasToKeep(ctx); len(keep) < len(j.currentReplicas()) {
		return j.keepReplicas(ctx, keep, j.Metadata.Replication.Generation)
	}
	return nil
}

// addReplica creates a replica on the order's destination host. The other replicas stay current until the new one is complete.
func (j *offJob) addReplica(ctx context.Context) error {
	if err := j.checkFit(); err != nil {
		return err
	}
	if err := j.openDisks(ctx); err != nil {
		return err
	}
	keep := j.replicasToKeep(ctx)
	if !j.driver.offState(ctx, j.uuid, j.Metadata).Updated { // All replicas of a set must have the same definition.
		if err := j.updateAll(ctx, keep); err != nil {
			return err
		}
	}
	r, err := j.beginSync(ctx)
	if err != nil {
		return err
	}
	err = j.whileUndisturbed(ctx, func(ctx context.Context) error { return j.fill(ctx, &r) })
	undo := func(ctx context.Context) error { return j.abortSync(ctx, 0) }
	if err == nil {
		err = j.commit(ctx, r, keep)
		undo = j.abortUnfinishedSync
	}
	// If the guest was started, there is nothing to undo: the start outdates the unfinished replica.
	if err == nil || ctx.Err() != nil || !j.GuestHasEnded(ctx) {
		return err
	}
	if undoErr := undo(ctx); undoErr != nil {
		return fmt.Errorf("%w; the attempt could not be undone: %w", err, undoErr)
	}
	j.dropUnfinished(ctx, r.Host, r.Generation)
	return err
}

// lastAttempt is the generation of the newest replica that this agent has begun to create for a shut-off guest.
type lastAttempt int

// beginSync chooses the new replica's generation, and records its host in the metadata. The generation is at most
// ft.UnseenGenerations above the guest's, so that a start of the guest outdates the new replica.
func (j *offJob) beginSync(ctx context.Context) (ft.Replica, error) {
	to := j.Order.Move.To
	base := max(j.Metadata.Replication.Generation, j.ledgerRecord.OutdatedUpTo)
	var events []ft.ReplicationEvent
	if j.usableReplicas() == nil {
		events = append(events, ft.GoStandalone{Generation: base}, ft.StartSync{On: to})
	} else {
		events = append(events, ft.AbortReplacement{Generation: base}, ft.StartReplacement{On: to})
	}
	used := []int{int(memoryOf(j.Workers, j.uuid).lastAttempt.Get())}
	if g, err := j.Peers.Guest(ctx, to, j.uuid); err == nil && isReplica(g) {
		used = append(used, g.Pair.Replication.Generation)
	}
	r := ft.Replica{Generation: max(base, firstWatchedGeneration) + 1, Peer: ft.Peer{Host: to}}
	for _, generation := range used {
		if generation < base+ft.UnseenGenerations {
			r.Generation = max(r.Generation, generation+1)
		}
	}
	memoryOf(j.Workers, j.uuid).lastAttempt.Set(lastAttempt(r.Generation))
	return r, j.storeMetadata(ctx, append(events, ft.Reconfigure(setReplicaRequired))...)
}

func setReplicaRequired(m *ft.Replication) { m.ReplicaRequired = true }

// build asks the destination host to create the replica or, if inSync is set, to mark it as in sync.
func (j *offJob) build(ctx context.Context, r ft.Replica, inSync bool) (wire.Endpoint, error) {
	req, err := j.describe(ctx, offReplica{generation: r.Generation, inSync: inSync, disks: j.targets(), copied: len(j.targets())})
	if err != nil {
		return wire.Endpoint{}, err
	}
	return j.CreateSecondary(ctx, r.Host, false, func(ctx context.Context) (wire.Endpoint, error) {
		return j.Peers.BuildSecondary(ctx, r.Host, req)
	})
}

// fill creates a replica, stores in r where it listens, and copies the TPM state and all disks to it.
func (j *offJob) fill(ctx context.Context, r *ft.Replica) error {
	j.Stage(ft.StageBuilding, fmt.Sprintf("a replica is being created on %s", r.Host))
	endpoint, err := j.build(ctx, *r, false) // It is not in sync yet.
	if err != nil {
		return err
	}
	r.Address = endpoint.Address
	r.Ports = endpoint.Ports
	if err := j.sendTPMIfAny(ctx, *r); err != nil {
		return err
	}
	return j.copyAndCheck(ctx, transfer{to: *r, disks: j.openNames(), oldImages: endpoint.NeedsComparison, basis: j.announceResync(wire.CreateSecondary{}, endpoint)})
}

const (
	// firstWatchedGeneration is the lowest generation at which the lease enforcer watches for a guest's start. It begins to
	// watch such a guest within leaseEnforcerDelay.
	firstWatchedGeneration = 1
	leaseEnforcerDelay     = 2 * time.Second
)

// commit declares a fully copied replica in sync, has the leader outdate all older replicas except those in keep, and then
// updates the shutdown record and the metadata.
//
// A guest's first replica is declared in sync only after the lease enforcer is watching the guest. Otherwise the guest could be
// started and write without outdating the replica.
func (j *offJob) commit(ctx context.Context, r ft.Replica, keep ft.Replicas) (err error) {
	j.Stage(ft.StageCleaning, "")
	if j.Metadata.Replication.Generation < firstWatchedGeneration {
		if err := errors.Join(j.storeMetadata(ctx, ft.SkipGenerations{UpTo: firstWatchedGeneration}, ft.Reconfigure(setReplicaRequired)), clock.Sleep(ctx, leaseEnforcerDelay)); err != nil {
			return err
		}
	}
	if err := j.checkUndisturbed(ctx); err != nil {
		return err
	}
	// Declare the replica in sync.
	if err := j.whileUndisturbed(ctx, func(ctx context.Context) error { _, err := j.build(ctx, r, true); return err }); err != nil {
		return err
	}
	if j.ledgerRecord, err = j.askToOutdate(ctx, ft.OutdatedSet{UpTo: r.Generation - 1, Keep: keep.Generations()}); err != nil {
		return err
	}
	if j.ledgerRecord.Outdated(r.Generation) {
		return protect.Refuse(ft.RefusedBusy, "the new replica on %s was outdated in the meantime", r.Host)
	}
	if err := j.driver.ShutdownRecords.Put(j.uuid, j.recordAfterCopy(r.Generation, keep)); err != nil {
		return err
	}
	others := j.Metadata.Replication.Replicas()
	for i := range others {
		others[i].Outdated = others[i].Outdated || j.ledgerRecord.Outdated(others[i].Generation)
	}
	if !j.hasSet() {
		j.dropAfterwards(others.NotOn(r.Host))
		others = nil
	}
	defer j.Workers.Hurry(j.uuid, offlineRoutine)
	return j.storeMetadata(ctx, ft.CompleteSync{Generation: r.Generation, Peer: r.Peer, Ports: r.Ports, Beside: others}, ft.Reconfigure(j.withPresentDisks))
}

// removeSpare removes the outdated members of a replica set that no resync will need.
func (j *offJob) removeSpare(ctx context.Context) error {
	spare := j.spareReplicas()
	for _, r := range spare {
		if err := j.storeMetadata(ctx, ft.ForgetReplica{On: r.Host}); err != nil {
			return err
		}
	}
	if spare != nil {
		j.dropAfterwards(spare)
	}
	return nil
}
