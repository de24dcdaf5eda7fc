package ft

import (
	"slices"
	"time"

	"ftagent/internal/base/enum"
)

// This file derives the state of a guest or of its replica from three sources: the ledger (the replicated cluster state), the
// pair metadata in the libvirt domain, and what libvirt and QEMU show. A primary runs standalone if it has no replica. Each new
// replica gets a higher serial number, its generation, and generation 0 means that there has been none. A replica is outdated
// once it may be missing writes. In a COLO pair, a secondary that runs in lock-step takes the place of the replica.

// ReplicationState is the state of one instance (primary or secondary) of a mirrored guest or a COLO pair. The state of the
// primary is also the state of the guest. It is never stored, but derived by StateOf. DESIGN.md describes the states, and
// transition.go defines the transitions between them.
type ReplicationState uint8

// The states of a primary, followed by the states of a secondary.
const (
	Unknown     ReplicationState = iota // the primary's host has not reported yet
	Unprotected                         // the primary runs standalone
	Syncing                             // the primary runs standalone, and a replica is being created
	Protected                           // the replica is in sync
	Replacing                           // the replica is in sync, and its successor is being created
	Degraded                            // the primary depends on a replica that has a problem but is not outdated
	Diskless                            // the local disk has failed, so the primary runs on its replica alone and its images are stale
	Suspended                           // the primary runs standalone until a set time, for example during a backup
	NeedsResync                         // the primary runs standalone, and the leader creates a replica for it in any mode
	Switching                           // the primary is changing places with its replica
	FailingOver                         // the replica is being promoted
	Superseded                          // another host has taken over the guest, so this instance must be stopped

	ReplicaSyncing     // the replica does not have all of the guest's data yet
	ReplicaInSync      // the replica has every acknowledged write
	ReplicaStopped     // the replica was in sync when its process exited, and has every flushed write
	ReplicaUnconfirmed // the replica's metadata says that it is in sync, but its host does not confirm that
	ReplicaOutdated    // the replica's disks are consistent, but may be missing the latest writes
	ReplicaInvalid     // the guest can never be started from this replica
	FormerPrimary      // the disks and the definition that remain on the old host after a failover
)

var replicationStateNames = enum.Names{
	"Unknown", "Unprotected", "Syncing", "Protected", "Replacing", "Degraded", "Diskless", "Suspended", "NeedsResync", "Switching", "FailingOver", "Superseded",
	"ReplicaSyncing", "ReplicaInSync", "ReplicaStopped", "ReplicaUnconfirmed", "ReplicaOutdated", "ReplicaInvalid", "FormerPrimary",
}

func (s ReplicationState) String() string { return replicationStateNames.Text(int(s)) }

func (s ReplicationState) isOneOf(set ...ReplicationState) bool { return slices.Contains(set, s) }

// CanTakeOver reports whether the guest can be failed over to a secondary in this state. Whether a failover is safe right now
// also depends on the primary; see assess.Judge.
func (s ReplicationState) CanTakeOver() bool { return s.isOneOf(ReplicaInSync, ReplicaStopped) }

// WasInSync reports whether an instance's disks had all of the guest's writes at some time, and no resync has changed them
// since. As a last resort, an operator can start a guest with the trait DiskReplica from such disks.
func (s ReplicationState) WasInSync() bool {
	return s.CanTakeOver() || s.isOneOf(ReplicaUnconfirmed, ReplicaOutdated, FormerPrimary, Superseded)
}

// Synced reports whether a replica's metadata says that its resync has completed, even if it was outdated afterwards.
func (s ReplicationState) Synced() bool { return s.isOneOf(ReplicaInSync, ReplicaOutdated) }

// Outdated reports whether a secondary is permanently excluded from taking over. Only a resync under a new generation makes it
// usable again.
func (s ReplicationState) Outdated() bool {
	return s.isOneOf(ReplicaOutdated, ReplicaInvalid, FormerPrimary)
}

// HasReplica reports whether a primary depends on a replica, which can take over if the primary is lost.
func (s ReplicationState) HasReplica() bool {
	return s.isOneOf(Protected, Replacing, Degraded, Diskless)
}

// Standalone reports whether a primary has no replica, and none is being made.
func (s ReplicationState) Standalone() bool { return s.isOneOf(Unprotected, Suspended, NeedsResync) }

// Protection returns the value that `ftctl status` shows for a primary in this state.
func (s ReplicationState) Protection() Protection {
	switch {
	case s.Standalone():
		return ProtectionUnprotected
	case s == Diskless:
		return ProtectionDegraded
	}
	return Protection(max(0, slices.Index(protectionStates, s)))
}

// State returns the state of a primary that has this protection, and no suspension.
func (p Protection) State() ReplicationState { return protectionStates[p] }

var protectionStates = []ReplicationState{
	ProtectionUnknown: Unknown, ProtectionSeeding: Syncing, ProtectionProtected: Protected,
	ProtectionMoving: Replacing, ProtectionUnprotected: Unprotected, ProtectionDegraded: Degraded,
}

// Observation is what the host of an instance currently observes about it.
type Observation struct {
	Host   HostID
	Guest  GuestState         // according to libvirt
	Health *ReplicationHealth // according to QEMU; nil if QEMU has not been queried yet
	Now    time.Time          // if zero, no suspension counts as expired
	// Successor is true if a primary's next replica exists or has been ordered. It keeps the guest from appearing unprotected
	// during a move, which outdates the old replica just before the primary lists the new one, while the hosts' reports lag
	// behind the ledger.
	Successor bool
}

// Observed returns the Observation of a guest that the given host has reported.
func (g Guest) Observed(host HostID, now time.Time) Observation {
	return Observation{Host: host, Guest: g.State, Health: g.Health, Now: now}
}

// Ruling is what the ledger says about one instance. The zero value places no restriction on it.
type Ruling struct {
	Record FailoverRecord
	Stale  bool // the guest's ownership record excludes this instance
}

// StateOf derives the state of an instance from three sources, each of which can fail independently. The ledger says what is
// allowed, the pair metadata says what was intended, and the observation says what is actually the case.
func StateOf(ruling Ruling, m PairMetadata, seen Observation) ReplicationState {
	if m.Role == RoleSecondary {
		return secondaryState(ruling.Stale, &m, seen)
	}
	return primaryState(&ruling, &m, seen)
}

// primaryState is StateOf for a primary. The ledger takes precedence over the metadata and the observation.
func primaryState(ruling *Ruling, m *PairMetadata, seen Observation) ReplicationState {
	record := &ruling.Record
	switch {
	case ruling.Stale:
		return Superseded
	case !record.FailoverInProgress():
		return m.replication().protectedState(record, seen)
	case record.Failover.Kind() == FailoverSwitchover:
		return Switching
	}
	return FailingOver
}

// ProtectionOf returns the value that `ftctl status` shows for a primary. Protection has no value for a failover or a
// switchover, so during one it shows how the guest is protected in the meantime.
func ProtectionOf(record FailoverRecord, m PairMetadata, seen Observation) Protection {
	return m.replication().protectedState(&record, seen).Protection()
}

// protectedState is the part of StateOf that says how a primary is protected, regardless of which host may run the guest.
func (r *Replication) protectedState(record *FailoverRecord, seen Observation) ReplicationState {
	// The field describes the failure of the guest's local disk, if there was one.
	if r.LocalDiskFailure != "" {
		return Diskless
	}
	state := r.State.State()
	if seen.Health != nil {
		state = seen.Health.Protection.State()
	} else if seen.Guest == GuestPaused {
		state = Unprotected
	}
	replicaOutdated := state.HasReplica() && r.Generation > 0 && r.allReplicasAreIn(record.OutdatedSet())
	if state == Unprotected || replicaOutdated && !seen.Successor {
		return r.standaloneState(seen.Now)
	}
	return state
}

// allReplicasAreIn reports whether every replica on which the primary relies is outdated.
func (r *Replication) allReplicasAreIn(outdated OutdatedSet) bool {
	if !outdated.Has(r.NewestReplica()) {
		return false
	}
	return !slices.ContainsFunc(r.Listed().Current(), func(o Replica) bool { return !outdated.Has(o.Generation) })
}

// secondaryState is StateOf for a secondary. It starts from the metadata and refines that state with the observation. If stale
// is set, the ledger has excluded the secondary, and the result is always an outdated state.
func secondaryState(stale bool, m *PairMetadata, seen Observation) ReplicationState {
	r := m.replication()
	state := m.State()
	if state.Outdated() {
		return state
	}
	switch {
	case seen.showsInSync() && r.Generation > 0:
		state = ReplicaInSync
	// The replica is still syncing, and the observation adds nothing.
	case state != ReplicaInSync:
	case seen.Guest != GuestShutOff || r.Generation == 0:
		state = ReplicaUnconfirmed
	default:
		state = ReplicaStopped
	}
	switch {
	case !stale:
		return state
	case state != ReplicaSyncing && m.Mechanism.Has(DiskReplica):
		return ReplicaOutdated
	}
	return ReplicaInvalid
}

// showsInSync reports whether a secondary's process is up, and its host reports that it has all of the guest's data.
func (o Observation) showsInSync() bool {
	if !o.Guest.Active() || o.Guest == GuestIncoming {
		return false
	}
	return o.Health != nil && o.Health.Mode == "secondary"
}

// State returns the state of an instance according to its metadata alone. This is the state that Apply changes. The metadata of
// a lock-step (COLO) secondary never says that it is in sync. State returns Unknown if m is nil.
func (m *PairMetadata) State() ReplicationState {
	if m == nil {
		return Unknown
	}
	r := m.replication()
	inSync := r.State == ProtectionProtected && m.Mechanism.Has(DiskReplica)
	switch {
	case m.Role != RoleSecondary && r.LocalDiskFailure != "":
		return Diskless
	case m.Role != RoleSecondary && r.State == ProtectionUnprotected:
		return r.standaloneState(time.Time{})
	case m.Role != RoleSecondary:
		return r.State.State()
	case !r.Outdated && inSync:
		return ReplicaInSync
	case !r.Outdated:
		return ReplicaSyncing
	case inSync:
		return ReplicaOutdated
	case r.State == ProtectionUnprotected:
		return FormerPrimary
	}
	return ReplicaInvalid
}

// standaloneState returns the state of a primary that has no replica. NeedsResync is stored as a suspension without an end.
func (r *Replication) standaloneState(now time.Time) ReplicationState {
	switch s := r.Suspended; {
	case s == nil:
		return Unprotected
	case s.Until.IsZero(), !now.IsZero() && s.Over(now):
		return NeedsResync
	}
	return Suspended
}

// replication returns m.Replication, which the caller must not modify. It returns the zero value if that is nil, as in metadata
// that a user wrote by hand.
func (m *PairMetadata) replication() *Replication {
	if m.Replication == nil {
		return &Replication{}
	}
	return m.Replication
}

// LosesReplication reports whether replacing m with next would lose the location of a protected guest's other instance. Such a
// write must be refused. A nil pointer stands for no metadata.
func (m *PairMetadata) LosesReplication(next *PairMetadata) bool {
	if m == nil || m.Replication == nil || m.Replication.State == ProtectionUnprotected {
		return false
	}
	return next == nil || next.Replication == nil
}
