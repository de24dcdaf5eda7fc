package lease

import (
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/host/syncrep"
)

// A primary must be paused before another host can start it from a replica. This file works out what currently guarantees that
// for one guest, which is the "basis" of its lease, and when a lease that is based on heartbeats ends.
//
// A replica is "required" while the relay holds the guest's writes until that replica has them, and "outdated" once it can never
// be promoted. Its generation is a number that grows with each new replica. In the metadata, Replication.ReplicaRequired means
// that the guest writes through the relay. DESIGN.md has a table of the cases.

// basis is the reason why a running primary may serve. It determines what must make the guest pause.
type basis uint8

const (
	basisLeader     basis = iota // The guest needs the leader's lease, unless needsLeader finds an exception.
	basisHeartbeats              // The guest may run as long as its required replicas answer heartbeats.
	basisStandalone              // The guest needs no lease, because no replica can be promoted.
	basisNone                    // The guest must not run. It was restarted, and a replica that does not get its writes can be promoted.
)

// followRequiredReplicas updates outdatedUpTo from the replicas that the relay requires or has dropped.
func (l *Lease) followRequiredReplicas(o Observation) {
	l.followSync(o)
	switch meta, status := o.Guest.Pair.Replication, o.ReplicaStatus; {
	case !meta.ReplicaRequired:
	case len(status.Required) > 0:
		// outdatedUpTo may have to fall, because generations start over when a guest is protected anew.
		l.outdatedUpTo = min(l.outdatedUpTo, status.Required[0].Generation-1)
	case status.Dropped >= meta.NewestReplica():
		l.outdatedUpTo = max(l.outdatedUpTo, meta.Generation)
	}
}

// followSync clears endedDuringResync once the resync during which the process ended is over. That is necessary because the
// next resync may begin from the same generation.
func (l *Lease) followSync(o Observation) { l.endedDuringResync = l.endedDuringResync && o.syncing() }

// recordEnd records that the process of a guest that writes through the relay has ended while a replica could take over or was
// being created. That replica must be attached or outdated before the next process runs.
func (l *Lease) recordEnd(o Observation) {
	l.triedToKeep = false
	l.followSync(o)
	meta := o.Guest.Pair.Replication
	if !meta.ReplicaRequired {
		return
	}
	if o.syncing() || l.hasCurrentReplica(o) {
		l.endedGeneration, l.endedDuringResync = meta.Generation, o.syncing()
	}
}

// hasCurrentReplica reports whether the metadata name a replica that is not known to be outdated. A guest that has just been
// failed over to this host has no replica yet.
func (l *Lease) hasCurrentReplica(o Observation) bool {
	return l.outdatedUpTo < o.Guest.Pair.Replication.Generation && !o.takenOver()
}

// restartedWithoutReplica reports whether a guest has a new process, while the replica of its previous process may still take
// over.
func (l *Lease) restartedWithoutReplica(o Observation) bool {
	if l.endedGeneration == 0 || l.endedGeneration != o.Guest.Pair.Replication.Generation {
		return false
	}
	if l.endedDuringResync != o.syncing() { // a resync that has begun since then belongs to the new process
		return false
	}
	return l.endedDuringResync || l.hasCurrentReplica(o)
}

// basis returns the reason why a guest that has a process may serve.
func (l *Lease) basis(o Observation) basis {
	meta, status := o.Guest.Pair.Replication, o.ReplicaStatus
	hasRequiredReplica := len(status.Required) > 0
	// The relay does not answer, and QEMU does not rule out that the guest writes to a replica.
	mayRequireReplica := !status.Fresh && !o.writesToNoReplica()
	switch {
	case !meta.ReplicaRequired:
		return basisLeader
	case l.restartedWithoutReplica(o), l.attachesReplica(o):
		return basisNone
	case status.Fresh && hasRequiredReplica:
		return basisHeartbeats
	case mayRequireReplica && (hasRequiredReplica || o.syncing()):
		return basisHeartbeats
	case o.restartedDuringResync():
		return basisNone
	case l.outdatedUpTo >= meta.Generation, status.Dropped >= meta.NewestReplica():
		return basisStandalone
	case o.takenOver(): // the leader may still abandon that failover
		return basisLeader
	case mayRequireReplica:
		return basisHeartbeats
	case o.Busy: // a switchover disconnects the guest from the relay
		return basisLeader
	}
	return basisNone
}

// takenOver reports whether the guest was failed over to this host, and no new replica has been begun since.
func (o Observation) takenOver() bool {
	r := o.Guest.Pair.Replication
	return r.Peer.Host == "" && r.Next == "" // there is neither a current nor a future replica
}

// writesToNoReplica reports whether QEMU says that the guest writes to no replica, and no resync is under way.
func (o Observation) writesToNoReplica() bool {
	h := o.Guest.Health
	if h == nil || h.Mode != "none" {
		return false
	}
	return h.Protection == ft.ProtectionUnprotected && !o.syncing()
}

// restartedDuringResync reports whether the guest was restarted during a resync: the metadata show a resync, but no order is running
// and the relay does not know the process. The new replica may have become in sync, although the metadata still name an
// outdated one.
func (o Observation) restartedDuringResync() bool {
	unknownToRelay := o.ReplicaStatus.Fresh && !o.ReplicaStatus.Attached
	return o.syncing() && !o.Busy && unknownToRelay
}

// syncing reports whether the metadata say that a replica is being created or replaced.
func (o Observation) syncing() bool {
	s := o.Guest.Pair.State()
	return s == ft.Syncing || s == ft.Replacing
}

// heartbeatsUntil returns when the lease that is based on heartbeats ends. proven is false if that time is only an upper bound.
// An unproven lease is no reason to pause the guest yet, but it must not be used to resume the guest either.
func (l *Lease) heartbeatsUntil(o Observation) (until time.Time, proven bool) {
	status := o.ReplicaStatus
	if status.Fresh || l.knowsReplicas(o) {
		return status.LeaseUntil, !status.Presumed
	}
	// The relay does not answer, and may have got another required replica since its last answer. Such a replica has answered a
	// heartbeat since then. Its host has promised no longer tolerance yet, so the default applies.
	until = o.AgentStartedAt.Add(ft.DefaultTolerance.Lease())
	if !status.PolledAt.IsZero() {
		until = status.PolledAt.Add(ft.DefaultTolerance.Lease())
	}
	if len(status.Required) > 0 && status.LeaseUntil.Before(until) {
		until = status.LeaseUntil
	}
	return until, false
}

// knowsReplicas reports whether the relay's last answer includes the guest's newest replica. During a resync that is the
// replica being created, which the metadata do not name yet.
func (l *Lease) knowsReplicas(o Observation) bool {
	meta, required := o.Guest.Pair.Replication, o.ReplicaStatus.Required
	if o.syncing() {
		return slices.ContainsFunc(required, func(h syncrep.Replica) bool { return h.Generation > meta.Generation })
	}
	return slices.ContainsFunc(required, func(h syncrep.Replica) bool { return h.Generation >= meta.NewestReplica() })
}

// heartbeatsEnded reports whether a guest that depends on heartbeats must be paused, or must stay paused.
func (l *Lease) heartbeatsEnded(o Observation) bool {
	until, proven := l.heartbeatsUntil(o)
	return !o.Now.Before(until) || !proven && l.Paused()
}

// needsLeader reports whether a guest that has a process must be paused when its host cannot reach a leader.
func (l *Lease) needsLeader(o Observation) bool {
	standalone := l.outdatedUpTo >= o.newestGeneration() && !o.mayHaveUnseenSecondary() && o.canRunAlone()
	return l.basis(o) == basisLeader && !standalone && !l.boundInLockStep(o)
}

// mayHaveUnseenSecondary reports whether work on a guest may have given it a secondary that can be promoted, and that the
// observation does not show. An order for a mirrored guest cannot: it sets ReplicaRequired in the metadata before the new replica
// gets any data, and the lease comes from heartbeats by the time that replica can be promoted.
func (o Observation) mayHaveUnseenSecondary() bool {
	return o.Switching || o.Busy && lockStep(o.Guest)
}

// boundInLockStep reports whether a COLO guest runs in lock-step with its secondary, and is "bound" to it: the ledger has
// recorded that the guest serves only together with that secondary. Such a guest needs no lease, because it cannot serve
// without the only secondary that may be promoted. Until QEMU has answered, a new agent relies on the binding that its
// predecessor has stored.
func (l *Lease) boundInLockStep(o Observation) bool {
	if !lockStep(o.Guest) || l.boundTo == 0 || l.boundTo != o.Guest.Pair.Replication.Generation {
		return false
	}
	h := o.Guest.Health
	if h == nil || h.Protection == ft.ProtectionUnknown {
		return true
	}
	return h.Mode == "primary" && (h.Protection == ft.ProtectionProtected || h.Protection == ft.ProtectionMoving)
}

// replicasOf returns the replicas that a guest's metadata name. It is for a guest that the relay does not know.
func replicasOf(g ft.Guest) []syncrep.Replica {
	meta := g.Pair.Replication
	all := []syncrep.Replica{{Pair: g.Pair.Name, UUID: g.UUID, Generation: meta.Generation, Host: meta.Peer.Host}}
	for _, other := range meta.Listed().Current().NotOn(meta.Peer.Host) {
		all = append(all, syncrep.Replica{Pair: g.Pair.Name, UUID: g.UUID, Generation: meta.Generation, Host: other.Host})
	}
	// Next is the host of a replica that is being created
	if meta.Next != "" && meta.Next != meta.Peer.Host {
		all = append(all, syncrep.Replica{Pair: g.Pair.Name, UUID: g.UUID, Generation: meta.Generation, Host: meta.Next})
	}
	return all
}
