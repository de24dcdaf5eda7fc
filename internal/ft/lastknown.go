package ft

import "time"

// When a host is lost, the leader must know whether its guests were running, because a guest that was stopped on purpose must
// not be failed over. The cluster state therefore stores the last known state of each protected guest.
//
// A "pair" is a protected guest together with all of its secondaries, however many there are. The secondaries are disk replicas
// for a mirrored guest, or a copy that runs in lock-step for a COLO guest. The "pair metadata" is ftagent's element in the
// guest's libvirt definition. To end a pair is to stop protecting the guest.
//
// The last known state also says whether the guest should still be protected. It uses generations instead of times for this.
// Each new secondary of a guest gets the next number, its generation, so the numbers put events in order. For example, a guest
// whose protection was ended at generation 4 is protected again once it has a secondary of generation 5.

// Stop is the reason why a guest is not running. There is no value for a guest that ftagent itself has paused, or that QEMU has
// paused after a disk error. Newer agents may report other values.
type Stop string

// The reasons why a guest is not running.
const (
	StopNone      Stop = ""
	StopShutOff   Stop = "shut off"
	StopDestroyed Stop = "destroyed"
	StopSaved     Stop = "saved"
	StopPaused    Stop = "paused"
	StopSuspended Stop = "suspended" // suspended by the guest's own power management
	StopCrashed   Stop = "crashed"
	// StopFoundOff occurs only in a LastKnownGuest. The guest was running at its last report, and nothing has recorded what
	// stopped it. An administrator may have stopped it unobserved, so the leader treats the stop as intentional, but the status
	// shows the guest as down.
	StopFoundOff Stop = "found off"
	// StopCrashedInPause occurs only in a LastKnownGuest. The guest crashed while an administrator had paused it. Restarting it
	// would make it run, against the administrator's intention.
	StopCrashedInPause Stop = "paused when it crashed"
	// StopWithdrawn occurs only in a LastKnownGuest. The guest should be running, but libvirt refused to start it, so its host
	// has withdrawn the attempt. The replica was not marked as outdated for that start, and can still take over.
	StopWithdrawn Stop = "unable to start"
)

// Exit qualifies StopShutOff. libvirt gives that reason both when a guest powers itself off and when its QEMU gets a signal such as
// SIGTERM. Only an event at the time of the exit tells them apart.
type Exit uint8

// The kinds of exit.
const (
	ExitExplained  Exit = iota // the guest has a process, or Guest.Stopped says all that is known
	ExitBySignal               // a signal that libvirt did not send has ended the process
	ExitUnobserved             // the agent was not connected to libvirt when the process ended, or cannot tell who sent the signal
)

// Intentional reports whether the guest was, or may have been, stopped on purpose. Only an operator may start such a guest.
//
// It is not the opposite of Accidental. Both are true for the doubtful cases, StopFoundOff and StopCrashedInPause: the leader
// does not start such a guest, but the status shows it as down.
func (s Stop) Intentional() bool { return s != StopNone && s != StopCrashed && s != StopWithdrawn }

// IsOff reports whether the guest has no process.
func (s Stop) IsOff() bool { return s != StopNone && s != StopPaused && s != StopSuspended }

// Accidental reports whether the guest has stopped without any sign that this was intended. The status shows such a guest as
// down.
func (s Stop) Accidental() bool {
	switch s {
	case StopCrashed, StopFoundOff, StopCrashedInPause, StopWithdrawn:
		return true
	default:
		return false
	}
}

// Stop returns why the guest is not running. A guest that is shut off without a known reason gets StopShutOff.
func (g Guest) Stop() Stop {
	if g.Stopped == StopNone && g.State == GuestShutOff {
		return StopShutOff
	}
	return g.Stopped
}

// LastKnownGuest is the last state of a mirrored or COLO guest that its own host reported to a leader. It is stored in the
// cluster state, so it survives the loss of that host, of the leader, and of the guest's metadata. It is missing until the host
// has reported the guest.
type LastKnownGuest struct {
	Name       string    `json:"name,omitempty"`       // Name is the guest's name in libvirt. Omitted if it equals the pair name.
	Host       HostID    `json:"host,omitempty"`       // the guest's host
	Generation int       `json:"generation,omitempty"` // the generation of the guest's newest secondary
	Stopped    Stop      `json:"stopped,omitempty"`    // Stopped is why the guest is not running on its host, such as `shut off`. Omitted if it is running.
	Since      time.Time `json:"since,omitzero"`       // when a leader first learned of this state, by that leader's clock
	// The guest stopped while its host was shutting down, and will start with that host.
	StoppedWithHost bool `json:"with_host,omitempty"`
	// The guest was running when its host began to shut down, and has not moved. It is failed over if that host stays offline.
	LeftBehind bool `json:"left_behind,omitempty"`
	// A rollback is about to stop the guest, or has stopped it. The guest is therefore failed over if its host is lost.
	RollingBack bool `json:"rolling_back,omitempty"`
	// When a leader first learned that an administrator had deleted the guest on its host. Omitted if the guest exists or the
	// deletion was not observed.
	Deleted time.Time `json:"deleted,omitzero"`
	// The settings of the pair, from which lost pair metadata is recreated.
	Settings PairSettings `json:"settings,omitzero"`
	// The highest generation that the guest had used before its current protection began, so that all secondaries of the
	// current protection have higher ones. Omitted if the guest was never protected before.
	BeganGeneration int `json:"began,omitempty"`
	// The generation at which the pair was ended. The guest should be protected only if `generation` is higher.
	EndedGeneration int `json:"ended,omitempty"`
	// The revision number of `ended`, which orders concurrent updates. It increases whenever an operator ends the pair, or the
	// end is revoked. An update with a lower number does not change `ended`.
	EndRevision int `json:"end_count,omitempty"`
	// The pair stays ended even though the guest still has its pair metadata. This happens, for example, if the guest's host
	// was unreachable when the operator ended the pair, so that the metadata could not be removed.
	EndIsFinal bool `json:"ended_away,omitempty"`
	// The guest's pair metadata was recreated, and the guest has had no secondary since. The leader then creates a secondary
	// even if it does not otherwise replace lost secondaries automatically.
	MetadataRecreated bool `json:"restored,omitempty"`
	// The replica may be missing writes, although the cluster state does not mark it as outdated. There are two possible
	// causes. The guest's host may have stayed up while its agent was down and no heartbeats arrived, so that nothing watched
	// the guest. Or the cluster state was recovered from a copy that may be old. Until a heartbeat arrives, the replica can
	// take over only with --force.
	Unwatched bool `json:"unwatched,omitempty"`
	// The guest's replica has learned that the guest has stopped, although its host has not reported that. The guest is not
	// started automatically until its host responds again.
	StoppedUnreported bool `json:"stopped_unreported,omitempty"`
	// What the replica was missing when its heartbeats stopped. Until a heartbeat arrives, the replica can take over only with
	// --force.
	Unsent Unsent `json:"unsent,omitzero"`
	// The latest verification of the replica that completed or found a difference.
	Verified Verification `json:"verified,omitzero"`
	// The latest such verification for each of the other replicas. Omitted if the guest has only one replica.
	OthersVerified []Verification `json:"others_verified,omitempty"`
	// When the latest verification that found a difference began. Archives hold the restore point before it. Omitted if none has
	// found one.
	Differed time.Time `json:"differed,omitzero"`
	// How the disks of a mirrored guest differ from those of its replica. Omitted if they do not.
	Disks *DiskChanges `json:"disks,omitempty"`
	// A description of the changes that were made to the guest's definition since it was stopped, and that its replicas do not
	// have yet. Omitted if there are none.
	DefinitionChanges string `json:"differs,omitempty"`
	// The latest series of crashes of the guest's QEMU. Omitted if there is none.
	Crashes Crashes `json:"crashes,omitzero"`
}

// Protected reports whether the guest should be protected, not whether it currently has a replica. It should be protected
// unless its pair was ended at or after its newest generation.
func (last LastKnownGuest) Protected() bool { return last.Generation > last.EndedGeneration }

// ProtectionEnded reports whether the guest's protection was ended, and has not begun again. It is not the negation of
// Protected. Both are false for a guest that was never protected, and for one whose new protection has no secondary yet.
func (last LastKnownGuest) ProtectionEnded() bool {
	return last.EndedGeneration > last.BeganGeneration && !last.Protected()
}

// WithProtectionEnded returns the state after an operator has ended the guest's protection at the given generation. isFinal says that the
// end holds even if the guest keeps its pair metadata. EndRevision grows by 2, so that this update wins over a concurrent one from
// Continued, which adds 1.
func (last LastKnownGuest) WithProtectionEnded(generation int, isFinal bool) LastKnownGuest {
	last.EndedGeneration = max(last.EndedGeneration, last.Generation, generation)
	last.EndIsFinal = isFinal
	last.EndRevision += 2
	return last
}

// WithEndRevoked returns the state with the end of the protection revoked. It is used when an attempt to end the pair did not take
// effect, so that the guest remains protected.
func (last LastKnownGuest) WithEndRevoked() LastKnownGuest {
	last.EndedGeneration = 0
	last.EndIsFinal = false
	last.EndRevision++
	return last
}

// LastKnownChange replaces the LastKnownGuest in a pair's FailoverRecord.
type LastKnownChange struct {
	Pair      string         `json:"pair"`
	UUID      string         `json:"uuid"`
	LastKnown LastKnownGuest `json:"note"`
	// EarlierOutdatings is set only when a new protection begins. It says when the copies of the previous protection were outdated,
	// so that they can still be compared with the guest's restore points.
	EarlierOutdatings []Outdating `json:"earlier_outdated,omitempty"`
}

// RecreatedMetadata recreates the metadata of a primary that has lost its pair metadata. It has nothing to do with restoring a backup.
// The result is that of Primary, but also names the host of the guest's outdated replica, if there is one, so that the images
// there are either reused or removed.
func (s PairSettings) RecreatedMetadata(pair string, generation int, replica HostID) PairMetadata {
	m := s.Primary(pair, generation)
	m.Replication.Peer.Host = replica
	return m
}
