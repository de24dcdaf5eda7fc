package relay

import (
	"errors"
	"fmt"
	"maps"
	"slices"
)

// This file defines the state transitions of one replica. The functions are pure: they return a changed copy and never modify
// their receiver. DESIGN.md shows the transitions as a table.
//
// A replica's disks start as syncing: a resync copies the guest's disks to them, and the relay gives the resync up at the first
// fault. Require then makes them required: the replica may take over at any time, so after a fault the relay holds the guest's
// writes until the agent reconnects or drops the replica. A Sole replica has the only current data, because the guest's own
// disk has failed.

// HeartbeatsDisk is the pseudo disk name that identifies a replica's heartbeat export wherever a disk name is expected.
const HeartbeatsDisk = ""

// These are the reasons for giving up a resync after which the data that the replica has confirmed remain valid. The texts are
// stored and compared, so they must not change.
const (
	ConnectionLost = "the connection was lost"
	RelayRestarted = "the relay was restarted"
	NoHeartbeat    = "the replica answers no beat"
	TooSlow        = "the replica is too slow"
)

// Interrupted reports whether a resync was given up for a reason that lets it resume where it stopped, after a call to Extend.
func (r Replica) Interrupted() bool {
	return slices.Contains([]string{ConnectionLost, RelayRestarted, NoHeartbeat, TooSlow}, r.GivenUpReason)
}

// PartOfSector is the reason for giving up a resync when the guest wrote only part of a sector. The replica is not at fault.
// The text is stored and compared, so it must not change.
const PartOfSector = "the guest has written a part of a sector"

// StorageFailed reports whether the replica has answered a request with an error, as when its pool is full.
func (r Replica) StorageFailed() bool {
	if r.FailureReason != "" {
		return true
	}
	return r.GivenUpReason != "" && r.GivenUpReason != PartOfSector && !r.Interrupted()
}

// Joined returns the state of a replica that has just joined. All its disks are syncing.
func Joined(t Target) Replica {
	t.Exports = maps.Clone(t.Exports)
	return Replica{Target: t, Syncing: slices.Sorted(maps.Keys(t.Exports))}
}

// IsAwaitedFor reports whether a write to a disk waits for the replica.
func (r Replica) IsAwaitedFor(disk string) bool { return r.IsRequiredFor(disk) || r.IsResyncing(disk) }

// IsRequiredFor reports whether the replica is required for a disk. Writes to that disk wait until the replica confirms them or is
// dropped, whatever else happens to it.
func (r Replica) IsRequiredFor(disk string) bool {
	_, has := r.Exports[disk]
	return has && r.Required && !slices.Contains(r.Syncing, disk)
}

// IsResyncing reports whether a disk is syncing and its resync has not been given up, so that it has missed no write.
func (r Replica) IsResyncing(disk string) bool {
	return r.GivenUpReason == "" && slices.Contains(r.Syncing, disk)
}

// GetsHeartbeats reports whether the relay keeps the replica connected and sends it heartbeats.
func (r Replica) GetsHeartbeats() bool {
	if !r.Required {
		return r.GivenUpReason == ""
	}
	return r.FailureReason == "" && !r.Disconnected
}

// GetsRequestsFor reports whether requests for a disk are sent to the replica. If writes wait for the replica but are not sent to it, the
// relay holds them.
func (r Replica) GetsRequestsFor(disk string) bool {
	return r.GetsHeartbeats() && (disk == HeartbeatsDisk || r.IsAwaitedFor(disk))
}

// ServesReadsOf reports whether the guest's reads of a disk may be passed to the replica. A Sole replica qualifies even while it is
// lost, and the reads then wait for it.
func (r Replica) ServesReadsOf(disk string) bool {
	return (r.GetsHeartbeats() || r.Sole) && r.IsRequiredFor(disk)
}

// Extend returns the replica with the given disks added as syncing. If the resync was given up, exports must name every syncing
// disk. Otherwise the replica could become required with a disk that has missed writes.
//
// A disk that has missed no write keeps its state. If that disk is required, its new export name applies from the next
// connection on.
func (r Replica) Extend(exports map[string]string) (Replica, error) {
	switch {
	case r.Sole:
		return r, ErrSole
	case r.Required && !r.GetsHeartbeats():
		return r, r.checkHealthy()
	}
	for _, disk := range r.Syncing {
		export, named := exports[disk]
		if !named && r.GivenUpReason != "" {
			return r, fmt.Errorf("the resync of disk %s was also aborted: %s", disk, r.GivenUpReason)
		}
		if named && r.GivenUpReason == "" && export != r.Exports[disk] {
			return r, fmt.Errorf("disk %s is syncing to another export", disk)
		}
	}
	all := map[string]string{}
	maps.Copy(all, r.Exports)
	maps.Copy(all, exports)
	syncing := slices.DeleteFunc(slices.Sorted(maps.Keys(all)), r.IsRequiredFor)
	r.Exports = all
	r.Syncing = orNil(syncing)
	r.GivenUpReason = ""
	return r, nil
}

// Require returns the replica with all its disks required. It fails if the replica may have missed a write.
func (r Replica) Require() (Replica, error) {
	if err := r.checkHealthy(); err != nil {
		return r, err
	}
	r.Required, r.Syncing = true, nil
	return r, nil
}

// PinReplica returns the replica marked as Sole. others is the number of other replicas that the guest has, which must be zero.
func (r Replica) PinReplica(others int) (Replica, error) {
	switch {
	case r.Sole:
		return r, nil
	case !r.Required || len(r.Syncing) > 0 || others > 0:
		return r, errors.New("a resync is under way")
	}
	r.Sole = r.checkHealthy() == nil
	return r, r.checkHealthy()
}

// Reconnect returns the replica with Disconnected cleared. It refuses a replica that has failed: after a failed flush, the next
// flush may succeed although the data were lost.
func (r Replica) Reconnect() (Replica, error) {
	switch {
	case !r.Required:
		return r, errors.New("the replica is not in sync yet")
	case r.FailureReason != "":
		return r, r.checkHealthy()
	}
	r.Disconnected = false
	return r, nil
}

// Fail returns the replica's state after it has answered a request for a disk with an error. Any running resync is given up.
func (r Replica) Fail(disk, why string) Replica {
	if r.isCriticalConnection(disk) && r.FailureReason == "" {
		r.FailureReason = why
	}
	return r.GiveUp(why)
}

// Disconnect returns the replica's state after the connection for a disk was lost. Any running resync is given up.
func (r Replica) Disconnect(disk string) Replica {
	r.Disconnected = r.Disconnected || r.isCriticalConnection(disk)
	return r.GiveUp(ConnectionLost)
}

// Restart returns the replica's state after a restart of the relay. The new relay has no connections, and does not know which
// sectors the guest wrote during a resync, so it must give the resync up.
func (r Replica) Restart() Replica {
	return r.GiveUp(RelayRestarted).Disconnect(HeartbeatsDisk)
}

// GiveUp returns the replica with its resync given up, so that writes stop waiting for the syncing disks. It never affects a
// required disk. The first reason is kept.
func (r Replica) GiveUp(why string) Replica {
	if r.GivenUpReason == "" && (!r.Required || len(r.Syncing) > 0) {
		r.GivenUpReason = why
	}
	return r
}

// KeepDisks returns the replica with only those of its disks that are in disks.
func (r Replica) KeepDisks(disks map[string]uint64) Replica {
	gone := func(disk string) bool { _, ok := disks[disk]; return !ok }
	r.Exports = maps.Clone(r.Exports)
	maps.DeleteFunc(r.Exports, func(disk, _ string) bool { return gone(disk) })
	r.Syncing = orNil(slices.DeleteFunc(slices.Clone(r.Syncing), gone))
	if r.Required && len(r.Syncing) == 0 {
		r.GivenUpReason = ""
	}
	return r
}

// isCriticalConnection reports whether a fault on a disk's connection affects a required replica as a whole. That is true for
// its required disks and its heartbeats.
func (r Replica) isCriticalConnection(disk string) bool {
	return r.Required && disk == HeartbeatsDisk || r.IsRequiredFor(disk)
}

// checkHealthy returns an error if the replica may have missed a write. It returns nil if the replica has every write or is
// about to receive it.
func (r Replica) checkHealthy() error {
	switch {
	case r.FailureReason != "":
		return fmt.Errorf("the replica has failed: %s", r.FailureReason)
	case r.Disconnected:
		return errors.New("the replica is disconnected")
	case r.GivenUpReason != "":
		return fmt.Errorf("the resync was aborted: %s", r.GivenUpReason)
	}
	return nil
}

func orNil(s []string) []string {
	if len(s) == 0 {
		return nil
	}
	return s
}
