package protect

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/machine/qmp"
)

// Health holds the observations about a primary or secondary on this host that are common to all mechanisms. A driver's Probe
// embeds it, and adds the observations that are specific to its mechanism. After each poll, the probe forms a verdict on the
// instance's health and passes it to Conclude. The result goes into this host's report to the leader.
type Health struct {
	// Role, State, Generation and Suspended are copied from the pair metadata.
	Role       ft.Role
	State      ft.ReplicationState
	Generation int
	Suspended  *ft.Suspension // nil unless replication was suspended since the last resync

	Begun           time.Time // when the watch of this instance began
	Answered        time.Time // when QEMU last answered
	QEMU            State     // QEMU's last answer
	SilentSince     time.Time // since when the other instance's host is unreachable; zero if it is not
	LeftBecause     string    // why the primary dropped its secondary
	OwnDisk         string    // the error of the last failed write to the guest's own disk
	ownDiskFailedAt time.Time // when the write to the guest's own disk failed

	Last            ft.ReplicationHealth // the most recent result of Conclude
	protectionSince time.Time            // when Last.Protection last changed
}

// SetMetadata copies the state from the pair metadata. If the role has changed, it discards QEMU's last answer.
func (v *Health) SetMetadata(m ft.PairMetadata) {
	if v.Role != ft.RoleUnset && v.Role != m.Role {
		v.QEMU = State{} // Otherwise the guest would seem to run standalone right after a switchover.
	}
	v.Role = m.Role
	v.State = m.State()
	v.Generation = m.Replication.Generation
	v.Suspended = m.Replication.Suspended
}

// Event returns the details of a QEMU event. If the event reports a failed write to a primary's own disk, Event also records
// that failure.
func (v *Health) Event(now time.Time, e qmp.Event) qmp.Details {
	data := e.Details()
	ownDisk := !IsReplicaNode(data.Node) && !strings.HasPrefix(data.Node, Placeholders)
	writeFailed := e.Event == qmp.EventQuorumBad && data.Type != "read"
	if writeFailed && ownDisk && v.Role == ft.RolePrimary {
		v.OwnDiskFailed(now, data.Error)
	}
	return data
}

// OwnDiskFailed records that a request to a primary's own disk has failed with the given error.
func (v *Health) OwnDiskFailed(now time.Time, why string) {
	v.OwnDisk = why
	v.ownDiskFailedAt = now
}

// WriteFailure returns the reason to report for a qmp.EventQuorumBad event about a disk of the secondary.
func WriteFailure(d qmp.Details) string {
	return fmt.Sprintf("writes to the replica's disk are failing (%s): %s", d.Node, d.Error)
}

// JobFailure returns the reason to report for a qmp.EventBlockJobError event.
func JobFailure(d qmp.Details) string {
	return fmt.Sprintf("the replication of a disk is failing (%s of %s)", d.Operation, d.Job)
}

// Conclude completes the verdict h of a driver's probe with the checks that all mechanisms share, stores it in Last, and
// returns it. The probe leaves h.Protection unknown if the instance is not replicating, and leaves h.Mode empty if QEMU has not
// answered in the current role.
func (v *Health) Conclude(now time.Time, h ft.ReplicationHealth) ft.ReplicationHealth {
	switch {
	case v.Role != ft.RolePrimary:
	case v.QEMU.Run == qmp.RunIOError: // An earlier agent may have received the event with the error.
		h.LocalDiskError = cmp.Or(v.OwnDisk, "I/O error")
	case now.Sub(v.ownDiskFailedAt) < OwnDiskFor:
		h.LocalDiskError = v.OwnDisk
	}
	switch {
	case v.Answered.IsZero() && (v.Begun.IsZero() || now.Sub(v.Begun) <= SilentAfter):
		h.Protection, h.Reason = ft.ProtectionUnknown, "QEMU has not answered yet"
	case v.unansweredFor(now) > SilentAfter:
		h.Protection, h.Reason = ft.ProtectionDegraded, fmt.Sprintf("QEMU's monitor has not answered for %v", v.unansweredFor(now).Round(time.Second))
		h.Hangs = true
	case h.Mode == "":
		h.Protection, h.Reason = ft.ProtectionUnknown, ft.RoleChanged
	case h.Protection == ft.ProtectionUnknown:
		h.Protection, h.Reason = v.standaloneProtection(now, h.Paused)
	}
	if h.Protection != v.Last.Protection || v.protectionSince.IsZero() {
		v.protectionSince = now
	}
	h.For = now.Sub(v.protectionSince)
	h.Role = v.Role
	v.Last = h
	return h
}

// standaloneProtection returns the protection, and the reason for it, of an instance that is not replicating.
func (v *Health) standaloneProtection(now time.Time, paused bool) (ft.Protection, string) {
	switch {
	case v.Role == ft.RoleSecondary:
		return ft.ProtectionSeeding, "waiting for its guest"
	case v.State == ft.Syncing:
		return ft.ProtectionSeeding, ""
	case v.State == ft.Replacing:
		return ft.ProtectionUnprotected, "its new replica is not in sync yet"
	case paused:
		return ft.ProtectionUnprotected, "its guest is paused"
	}
	reason := "no replica"
	if v.Suspended != nil && !v.Suspended.Over(now) {
		reason = v.Suspended.String()
	} else if v.LeftBecause != "" {
		reason += ", because " + v.LeftBecause
	}
	return ft.ProtectionUnprotected, reason
}

// OwnDiskFor is how long a guest's own disk counts as faulty after a failed write. It is long because the guest may not retry
// the write, so that no further error appears.
const OwnDiskFor = 10 * time.Minute

// Silence records whether the other instance's host is unreachable.
func (v *Health) Silence(now time.Time, silent bool) { Since(&v.SilentSince, now, silent) }

// Since maintains *at as the time since which a condition has held. It sets *at to now when the condition begins to hold, and
// clears *at when the condition does not hold.
func Since(at *time.Time, now time.Time, holds bool) {
	switch {
	case !holds:
		*at = time.Time{}
	case at.IsZero():
		*at = now
	}
}

// SilentAfter is how long QEMU's monitor may fail to answer before the instance is reported as hung.
const SilentAfter = 5 * time.Second

// unansweredFor returns how long QEMU's monitor has not answered.
func (v *Health) unansweredFor(now time.Time) time.Duration {
	if v.Answered.IsZero() {
		return now.Sub(v.Begun)
	}
	return now.Sub(v.Answered)
}
