package mirror

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/relay"
)

// This file derives the replication health that a host reports for a mirrored guest or a replica. A guest's health comes from
// its relay, the process that holds each write until all required replicas have it. A replica's health comes from the
// heartbeats that the guest's host sends.
//
// A generation is the number of a replica. A replica is outdated if it may be missing writes, and Sole if it has the only
// current data because the guest's own disk has failed.

// health is what a probe (probe.go) knows about a mirrored guest or a replica. It only evaluates these facts, and performs no
// I/O.
type health struct {
	protect.Health
	Shortfall

	// All fields but heartbeats apply to a primary.

	// relayRecord is the relay's latest record of the guest. It is nil until the relay has answered, and points to a zero value
	// if the relay does not know this process.
	relayRecord        *relay.Guest
	relayDownSince     time.Time // relayDownSince is when the relay stopped answering although QEMU may be using it. It is zero while the relay answers.
	attaching          bool      // attaching means that the guest has just been started, and relayRecord may not show yet whether it keeps its replicas.
	outdatedGeneration int       // outdatedGeneration is a replica that the cluster state may have marked as outdated.
	sentForJob         bool      // sentForJob is true if QEMU has sent the guest's memory, and libvirt has a job for the guest.

	set ft.Replicas // set lists the current members of the guest's replica set. It is nil if the metadata name at most one replica.

	heartbeats heartbeatsHeard // heartbeats applies to a replica.
}

// NoReplica is the generation of a guest that never had a replica.
const NoReplica = -1

// Judge returns the instance's replication health at the given time.
func (h *health) Judge(now time.Time) ft.ReplicationHealth {
	result := ft.ReplicationHealth{Sent: h.Role == ft.RolePrimary && h.QEMU.Run == qmp.RunPostMigrate, Runs: h.Role == ft.RoleSecondary && h.QEMU.Running}
	result.Saving = result.Sent && h.sentForJob
	result.Paused = result.Sent || h.QEMU.Run == qmp.RunPaused
	switch {
	case h.QEMU.Run == "": // QEMU has not answered yet.
	case h.Role == ft.RolePrimary:
		h.judgeGuest(now, &result)
	case h.State.CanTakeOver() && !result.Runs:
		h.heartbeats.judge(now, &result)
	default:
		result.Mode = "none"
	}
	result = h.Conclude(now, result)
	// A guest that is reported as unprotected would make the leader plan a resync.
	if h.attaching && result.Protection == ft.ProtectionUnprotected && h.State.HasReplica() {
		result.Protection = ft.ProtectionUnknown
		result.Reason = "it has just been started, and its replica is being attached"
	}
	return result
}

// steady reports whether the last result can change only through an event of the instance's own QEMU, the relay or the
// heartbeats. The probe then polls less often. A replica also counts as steady while it waits for a resync or for a guest whose
// host is dead, because many replicas on one host do that at the same time.
func (h *health) steady() bool {
	if h.Role == ft.RoleSecondary {
		return h.QEMU.Run != "" && !h.QEMU.Running
	}
	return h.Last.Protection == ft.ProtectionProtected || h.Last.Protection == ft.ProtectionUnprotected && h.State.Standalone()
}

// judgeGuest fills in the health of a primary. The guest counts as protected only if a required replica answers and nothing is
// wrong with it.
func (h *health) judgeGuest(now time.Time, result *ft.ReplicationHealth) {
	down := !h.relayDownSince.IsZero() && now.Sub(h.relayDownSince) >= ft.OverdueAfter
	result.Generation = cmp.Or(h.Generation, NoReplica)
	result.RelayDown = down
	if h.relayRecord != nil {
		result.Joined = newestRequired(*h.relayRecord)
	}
	r, required := h.replica()
	switch {
	case down && h.State.HasReplica():
		result.Mode = "primary"
		result.Protection = ft.ProtectionDegraded
		result.DisconnectedFor = now.Sub(h.relayDownSince)
		result.Reason = "the relay on its host does not answer, so its writes are blocked; see systemctl status ftagent-relay"
		return
	case h.relayRecord == nil && !down:
		return
	case !required:
		result.Mode = "none"
		return
	}
	result.Mode = "primary"
	result.Protection = ft.ProtectionDegraded
	result.Reason, result.DisconnectedFor = h.worstProblem()
	if result.Reason != "" {
		return
	}
	result.Reason = h.DropReason()
	switch {
	case result.Reason != "":
	case h.State == ft.Diskless:
		result.Reason = fmt.Sprintf("its own disk has failed, so it is using only its replica on %s", r.Host)
	case h.State == ft.Replacing:
		result.Protection = ft.ProtectionMoving
	case h.Behind != "":
		result.Reason, result.ReasonCode = h.Behind, h.BehindCode
	case lacksDisk(*h.relayRecord):
		result.Reason = "its replica does not have its new disk yet"
	default:
		result.Protection = ft.ProtectionProtected
	}
}

// listedReplicas returns the guest's current replicas according to its metadata, or the last one that it had.
func (h *health) listedReplicas() ft.Replicas {
	if h.set != nil {
		return h.set
	}
	return ft.Replicas{{Generation: h.Generation}}
}

// replica returns the relay's state of the first required replica that the metadata name, and whether there is one.
func (h *health) replica() (r relay.Replica, required bool) {
	if h.Role == ft.RolePrimary && h.relayRecord != nil {
		r, _ = h.relayRecord.Replica(requiredIn(*h.relayRecord, h.listedReplicas()).First().Generation)
	}
	return r, r.Required
}

// worstProblem returns the longest-lasting problem of any required replica, and its duration. While another replica is healthy,
// a short problem is not reported, which gives the replica monitor time to drop the failing one.
func (h *health) worstProblem() (reason string, longest time.Duration) {
	for _, listed := range requiredIn(*h.relayRecord, h.listedReplicas()) {
		r, _ := h.relayRecord.Replica(listed.Generation)
		if problem, duration := problemOf(r); problem != "" && duration >= longest {
			reason, longest = problem, duration
		}
	}
	if longest < 2*ft.OverdueAfter && healthyIn(*h.relayRecord, h.listedReplicas()) != nil {
		return "", 0
	}
	return reason, longest
}

// problemOf returns why, and for how long, writes may have been waiting for a replica. It returns zero values if the replica is
// healthy.
func problemOf(r relay.Replica) (reason string, duration time.Duration) {
	switch {
	case r.FailureReason != "":
		return fmt.Sprintf("its writes are blocked, because its replica on %s reported a write error: %s", r.Host, r.FailureReason), r.StalledFor
	case r.HeartbeatAge >= ft.OverdueAfter:
		return fmt.Sprintf("its writes are blocked, because its replica on %s has not answered for %v", r.Host, r.HeartbeatAge.Round(time.Second)), r.HeartbeatAge
	case r.StalledFor >= ft.OverdueAfter:
		return fmt.Sprintf("a write has been waiting %v for its replica on %s", r.StalledFor.Round(time.Second), r.Host), r.StalledFor
	}
	return "", 0
}

// DropReason returns why the guest must drop the replica that its metadata name even though it answers, or why the metadata must
// be updated because the relay has already dropped it. It returns an empty string if there is nothing to do.
//
// It also returns an empty string for a restarted guest, whose replica the lease enforcer attaches or outdates,
// and for a guest that depends on its replica because its own disk has failed.
func (h *health) DropReason() string {
	switch r, required := h.replica(); {
	case r.Sole, h.State == ft.Diskless:
		return ""
	case !required:
		if h.State.HasReplica() && h.relayRecord != nil && h.relayRecord.Dropped >= slices.Max(h.listedReplicas().Generations()) {
			return cmp.Or(h.LeftBecause, "its replica was lost")
		}
		return ""
	case h.Suspended != nil: // An agent recorded the suspension, but was stopped before it dropped the replica.
		return "its mirroring is suspended"
	case !h.State.HasReplica():
		return "a failed or interrupted operation stopped its replication"
	case h.outdatedGeneration == h.Generation:
		return cmp.Or(h.Useless, protect.OutdatedReason)
	}
	return h.Useless
}

// SetMetadata updates the state from the instance's metadata. It discards facts that belonged to another replica or another
// role.
func (h *health) SetMetadata(m ft.PairMetadata) {
	if h.Role != ft.RoleUnset && h.Role != m.Role {
		h.relayRecord = nil
		h.relayDownSince = time.Time{}
	}
	var set ft.Replicas
	if m.Replication.HasSet() {
		set = m.Replication.Listed().Current()
	}
	if len(set) < len(h.set) {
		h.LeftBecause = ""
	}
	if h.Generation != m.Replication.Generation {
		h.OwnDisk = ""
		h.LeftBecause = ""
	}
	h.set = set
	h.Health.SetMetadata(m)
}

// newestRequired returns the generation of a guest's newest required replica, or 0 if there is none.
func newestRequired(g relay.Guest) (generation int) {
	for _, r := range g.Replicas {
		if r.Required {
			generation = r.Generation
		}
	}
	return generation
}

// heartbeatsHeard is what a replica's host knows about whether the guest and its host are alive.
type heartbeatsHeard struct {
	lastAt time.Time // lastAt is the latest time at which the newest heartbeat can have arrived.
	seen   bool      // seen means that a heartbeat has arrived since this agent started. Otherwise the newest one may be much older than lastAt.
	exited bool      // exited means that the newest heartbeat has announced the clean exit of the guest's process.
	unsent ft.Unsent // unsent is what the replica was missing according to the newest heartbeat.

	tolerance  ft.Tolerance
	askedAt    time.Time // askedAt is when the kernel of the guest's host was last probed. It is zero while heartbeats arrive.
	answeredAt time.Time // answeredAt is when that kernel last responded.
}

const (
	// missedAfter is how long heartbeats must be missing before the guest's host is probed.
	missedAfter = 2 * relay.HeartbeatInterval
	// A guest may stay shut off for weeks. So after frequentProbesFor without heartbeats, its host is probed only every
	// slowProbeInterval.
	frequentProbesFor = time.Minute
	slowProbeInterval = 10 * time.Second
)

// record stores the result of a check for heartbeats.
func (b *heartbeatsHeard) record(now time.Time, heard Heartbeats) {
	b.lastAt = now.Add(-heard.Since)
	b.seen = heard.Seen
	b.exited = heard.GuestExited
	b.unsent = heard.Unsent
	b.tolerance = heard.Tolerance
	if heard.Since < missedAfter {
		b.askedAt = time.Time{}
		b.answeredAt = time.Time{}
	}
}

// hostProbeDue reports whether it is time to probe the guest's host because heartbeats are missing.
func (b *heartbeatsHeard) hostProbeDue(now time.Time) bool {
	missing := now.Sub(b.lastAt)
	sinceAsked := now.Sub(b.askedAt)
	if b.lastAt.IsZero() || missing < missedAfter || sinceAsked < missedAfter {
		return false
	}
	return missing < frequentProbesFor+b.tolerance.Extra() || sinceAsked >= slowProbeInterval
}

// recordHostProbe records the result of probing the guest's host.
func (b *heartbeatsHeard) recordHostProbe(now time.Time, unreachable bool) {
	b.askedAt = now
	if !unreachable {
		b.answeredAt = now
	}
}

// judge fills in the health of a replica that is in sync. It is degraded when heartbeats are overdue.
func (b *heartbeatsHeard) judge(now time.Time, h *ft.ReplicationHealth) {
	if b.lastAt.IsZero() {
		return
	}
	h.Mode = "secondary"
	h.Protection = ft.ProtectionProtected
	h.NoHeartbeatSeen = !b.seen
	h.Tolerance = b.tolerance
	missing := now.Sub(b.lastAt)
	if b.askedAt.IsZero() && missing < ft.OverdueAfter {
		return
	}
	h.DisconnectedFor = missing
	h.GuestExited = b.exited
	h.Unsent = b.unsent
	h.PeerSilent = b.askedAt.After(b.answeredAt)
	if b.answeredAt.After(b.lastAt) {
		h.PeerAliveFor = b.answeredAt.Sub(b.lastAt)
	}
	if missing < ft.OverdueAfter {
		return
	}
	h.Protection = ft.ProtectionDegraded
	h.Reason = fmt.Sprintf("no heartbeat has been received from its guest for %v", missing.Round(time.Second))
	if h.PeerSilent {
		h.Reason += ", and the guest's host does not answer"
	}
}
