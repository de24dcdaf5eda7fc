package mirror

import (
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
	"ftagent/internal/relay"
)

// A guest with a replica set can have several replicas. It gains or loses one at a time, while the others keep protecting it.
// When the last replica is gone, the guest continues unprotected like any other.
//
// Three places list the replicas, each by its number (generation), and this file keeps them consistent. To remove a replica:
//
//  1. The leader outdates it: the cluster state records that no failover may use it.
//  2. It is dropped from the relay, the process that holds each write until all required replicas have it.
//  3. It is marked as outdated in the guest's libvirt metadata, so it is no longer current.
//
// An order is the leader's instruction to add, move or remove a replica.

// hasSet reports whether the guest has or is to have a replica set, and so keeps its other replicas when it gets a new one.
func (j *Job) hasSet() bool {
	setRequested := j.Order.Pair.Replicas > 0 // 0 means a single replica and no set.
	return setRequested || j.Metadata.Replication.HasSet()
}

// currentReplicas returns the replicas that the guest relies on, according to its metadata.
func (j *Job) currentReplicas() ft.Replicas { return j.Metadata.Replication.Replicas().Current() }

// trackedGenerations returns the generations for which QEMU may have a bitmap of the guest's changes.
func (j *Job) trackedGenerations() []int {
	if generations := j.Metadata.Replication.Listed().Generations(); generations != nil {
		return generations
	}
	return []int{j.Metadata.Replication.Generation}
}

// requiredIn returns those of the given replicas that the relay's record g lists as required, or nil if there are none.
func requiredIn(g relay.Guest, all ft.Replicas) ft.Replicas {
	return all.Where(func(r ft.Replica) bool {
		state, _ := g.Replica(r.Generation)
		return state.Required
	})
}

// lossEvents returns a metadata event for each current replica that the relay has dropped. If the relay has dropped all of
// them, the result is nil: the probe (probe.go) then records that the guest is unprotected.
func lossEvents(m *ft.PairMetadata, g relay.Guest) (events []ft.ReplicationEvent) {
	listed := m.Replication.Replicas().Current()
	remaining := requiredIn(g, listed)
	for _, r := range listed {
		if remaining != nil && !remaining.Has(r.Generation) {
			events = append(events, ft.LoseReplica{Generation: r.Generation})
		}
	}
	return events
}

// recordDroppedReplicas records in the metadata the members of a replica set that the relay has dropped.
func (j *Job) recordDroppedReplicas(ctx context.Context, g relay.Guest) error {
	if events := lossEvents(&j.Metadata, g); events != nil {
		defer j.Leader.ReportSoon()
		return j.Apply(ctx, events...)
	}
	return nil
}

// keepOnly asks the leader to outdate all replicas except the generations in keep, drops them from the relay, and updates the
// metadata. It also drops replicas that were outdated earlier, for example by a switchover that was undone. It returns the
// newest generation that is outdated.
func (j *Job) keepOnly(ctx context.Context, keep []int) (outdatedUpTo int, err error) {
	g, err := j.ensureRelayRecord(ctx)
	if err != nil {
		return 0, err
	}
	ledgerRecord, err := j.askToOutdate(ctx, ft.OutdatedSet{UpTo: max(j.Metadata.Replication.Generation, newestRequired(g)), Keep: keep})
	for _, r := range g.Replicas {
		if err == nil && ledgerRecord.Outdated(r.Generation) {
			err = j.Drop(ctx, r.Generation)
		}
	}
	if err == nil {
		g, err = j.ensureRelayRecord(ctx)
	}
	if err != nil {
		return 0, err
	}
	return ledgerRecord.OutdatedUpTo, j.recordDroppedReplicas(ctx, g)
}

// askToOutdate asks the leader to outdate some replicas, and returns the guest's record in the cluster state. It retries for as
// long as an election may take. If the entry is committed although the answer is lost, the leader sees that a replica is
// missing, and its next order asks again.
func (j *Job) askToOutdate(ctx context.Context, outdated ft.OutdatedSet) (ft.FailoverRecord, error) {
	instance := ft.LeaseHolder{Pair: j.Metadata.Name, UUID: j.Order.GuestUUID(), Host: j.Host, Generation: outdated.UpTo, Keep: outdated.Keep}
	for began := clock.Now(ctx); ; {
		requestCtx, cancel := clock.WithTimeout(ctx, answerTimeout)
		// A request to run standalone is a request to continue without these replicas, so the leader grants it by outdating
		// them.
		answer, err := j.Leader.Ask(requestCtx, wire.LeaseRequest{Instance: instance, Standalone: true})
		cancel()
		switch {
		case err == nil && answer.Decision == ft.LeaseGranted:
			return answer.Record, nil
		case err == nil:
			return answer.Record, protect.Refuse(ft.RefusedOutdated, "%s has been failed over, or is about to be", instance.Pair)
		case clock.Now(ctx).Sub(began) >= protect.ShortBuildTimeout || clock.Sleep(ctx, protect.RetryDelay) != nil:
			return answer.Record, fmt.Errorf("no leader has recorded which replicas %s has: %w", instance.Pair, err)
		}
	}
}

// agreeOnSet makes the cluster state, the relay and the metadata agree on a guest's replica set, at the start of an order. If
// the relay no longer has a replica, the leader is asked to outdate it. agreeOnSet returns the newest generation that is
// outdated, or 0 if there was nothing to agree on.
func (j *Job) agreeOnSet(ctx context.Context) (outdatedUpTo int, err error) {
	if !j.hasSet() || j.Order.Move.To == "" { // An order without a destination ends the protection.
		return 0, nil
	}
	if m := j.Metadata.Replication; !m.ReplicaRequired || m.Generation == 0 { // The guest does not use the relay, or has never had a replica.
		return 0, nil
	}
	g, err := j.ensureRelayRecord(ctx)
	// After a failover the metadata name no replica host. The lease enforcer, which pauses a guest that may have been failed
	// over, must then learn that this guest can run without a lease from the leader.
	if err == nil && j.Metadata.Replication.Peer.Host == "" {
		err = j.Leases.ConfirmForOrder(ctx, j.Order.GuestUUID(), j.Metadata, true) // true also outdates the earlier replicas.
	}
	if err != nil {
		return 0, err
	}
	var joined []int
	for _, r := range g.Replicas {
		joined = append(joined, r.Generation)
	}
	return j.keepOnly(ctx, joined)
}

// trimSet finishes an order once its destination host has a replica. It drops the replica on the move's source host, and
// removes outdated replicas that no resync will need.
func (j *Job) trimSet(ctx context.Context) error {
	from := j.Order.Move.From
	sourceHasReplica := j.currentReplicas().On(from).Host != ""
	if sourceHasReplica {
		if err := j.dropSourceReplica(ctx); err != nil {
			return err
		}
	}
	spare := j.spareReplicas()
	for _, r := range spare {
		if err := j.Apply(ctx, ft.ForgetReplica{On: r.Host}); err != nil {
			return err
		}
	}
	j.dropAfterwards(spare)
	return j.trackOnly(ctx, j.trackedGenerations()...)
}

// spareReplicas returns the outdated replicas that no resync will need: all of them once the set is complete, and otherwise
// only one on the move's source host.
func (j *Job) spareReplicas() ft.Replicas {
	complete := len(j.currentReplicas()) >= j.Order.Pair.Wanted()
	return j.Metadata.Replication.Replicas().Where(func(r ft.Replica) bool { return r.Outdated && (complete || r.Host == j.Order.Move.From) })
}

// dropAfterwards schedules the removal of some replicas for after the order, because their hosts may be slow to answer. It
// skips replicas that date from before the guest moved to this host.
func (j *Job) dropAfterwards(all ft.Replicas) {
	j.Afterwards = func(ctx context.Context) {
		for _, r := range slices.DeleteFunc(all, isInherited) {
			j.DropSecondary(ctx, r.Host, r.Generation)
		}
	}
}

// trackOnly makes QEMU and the relay stop recording the guest's changes for all generations except those in keep.
func (j *Job) trackOnly(ctx context.Context, keep ...int) error {
	_ = j.driver.Relay.Forget(ctx, j.Order.GuestUUID(), keep) // After a failure, the relay only records more than necessary.
	return j.Retry(ctx, func() error { return datapath.Forget(ctx, j.primary.QEMU, keep...) })
}

// dropSourceReplica drops the replica on the order's source host. When the set shrinks, it refuses to drop a healthy replica
// while one that should stay is not responding.
func (j *Job) dropSourceReplica(ctx context.Context) error {
	g, err := j.awaitFreshHeartbeats(ctx)
	if err != nil {
		return err
	}
	move := j.Order.Move
	stay := j.currentReplicas().NotOn(move.From)
	sourceIsHealthy := healthyIn(g, j.currentReplicas()).On(move.From).Host != ""
	if move.Kind == ft.KindShrink && sourceIsHealthy && len(respondingIn(g, stay)) < j.Order.Pair.Wanted() {
		return protect.Refuse(ft.RefusedUnreachable, "%s keeps its replica on %s, because another replica does not answer", j.Called(), move.From)
	}
	return j.dropAllExcept(ctx, g, stay)
}

// awaitFreshHeartbeats waits until each replica has either answered a new heartbeat or become overdue, and returns the relay's
// record. Until then, a replica whose host has just died still looks healthy.
func (j *Job) awaitFreshHeartbeats(ctx context.Context) (relay.Guest, error) {
	began := clock.Now(ctx)
	for waited := time.Duration(0); ; waited = clock.Now(ctx).Sub(began) {
		g, err := j.ensureRelayRecord(ctx)
		awaitsHeartbeat := func(r ft.Replica) bool {
			state, _ := g.Replica(r.Generation)
			return state.HeartbeatAge > waited // Heartbeat is the age of the newest one that the replica has answered.
		}
		if err != nil || !slices.ContainsFunc(respondingIn(g, j.currentReplicas()), awaitsHeartbeat) {
			return g, err
		}
		if err := clock.Sleep(ctx, relay.HeartbeatInterval/4); err != nil {
			return g, err
		}
	}
}

// dropAllExcept outdates and drops all replicas except those in stay. It refuses if none of those could take over. g must come
// from awaitFreshHeartbeats.
func (j *Job) dropAllExcept(ctx context.Context, g relay.Guest, stay ft.Replicas) error {
	if healthyIn(g, stay) == nil {
		return protect.Refuse(ft.RefusedUnreachable, "%s keeps its replicas, because none of the remaining replicas would be in sync", j.Called())
	}
	_, err := j.keepOnly(ctx, requiredIn(g, stay).Generations())
	return err
}

// healthyIn returns those of the given replicas that are required, are responding, and are known to be identical to the guest's
// disks.
func healthyIn(g relay.Guest, all ft.Replicas) ft.Replicas {
	return respondingIn(g, all).Where(func(r ft.Replica) bool { return !r.Uncompared })
}

// respondingIn returns those of the given replicas that are required, answer heartbeats, and keep no write waiting.
func respondingIn(g relay.Guest, all ft.Replicas) ft.Replicas {
	return requiredIn(g, all).Where(func(r ft.Replica) bool {
		state, _ := g.Replica(r.Generation)
		problem, _ := problemOf(state)
		return problem == "" && state.GetsHeartbeats()
	})
}

// eachReplica calls do for each current replica, and joins the errors. For a guest with a replica set, an error that says that
// the replica has declared itself outdated is not returned. RecordRefusal instead has that one replica dropped.
func (j *Job) eachReplica(do func(ft.Replica) error) (errs error) {
	for _, r := range j.currentReplicas() {
		if err := do(r); !j.Metadata.Replication.HasSet() || !j.driver.RecordRefusal(j.Order.GuestUUID(), r.Generation, err) {
			errs = errors.Join(errs, err)
		}
	}
	return errs
}
