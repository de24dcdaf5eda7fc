package lease

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/host/syncrep"
)

// Once a second, the Enforcer gathers what libvirt, QEMU and the relay say about each primary into an Observation. This file
// reduces that to one condition, which together with the state of the guest's lease selects an action (see lease.go).
//
// A host is "isolated" if it has reached no leader for FenceAfter. A secondary is "outdated" once it can never be promoted, and
// its generation is a number that grows with each new secondary. basis.go says what a guest's lease depends on.

// Observation is everything that one check knows about a primary.
type Observation struct {
	Guest ft.Guest // includes the guest's health, if that is known
	// SinceContact is the time since this host sent the last report that a leader with a majority has accepted.
	SinceContact    time.Duration
	FenceAfter      time.Duration // failover.fence_after
	PausedInLibvirt bool          // the guest is listed as paused; after a pause through QEMU's monitor it is listed as running
	Busy            bool          // an order or a switchover is working on the guest, which may already have a new secondary
	Switching       bool          // a switchover is working on the guest

	Now            time.Time
	ReplicaStatus  syncrep.Status // the relay's view, which is not older than Guest
	AgentStartedAt time.Time      // when this agent started
}

// condition classifies an Observation. Together with the state of the lease, it selects an entry of the table actions.
type condition uint8

const (
	condUnclear        condition = iota // QEMU's answers so far are not enough to decide
	condDown                            // the guest has no process
	condDownIsolated                    // the guest has no process, and no leader is reachable
	condWithoutReplica                  // the guest does not write to a replica that may still be promoted
	condNoHeartbeats                    // the lease that is based on heartbeats has ended
	condFreeIsolated                    // no leader is reachable, but the guest needs none
	condFree                            // the guest does not need the leader's lease
	condIsolated                        // no leader is reachable, and a secondary may be promoted
	condSecondaryLost                   // the guest runs without its secondary, which the ledger has not outdated yet
	condUnbound                         // the guest runs in lock-step, but the ledger has not bound it to its secondary yet
	condSteady                          // none of the other conditions applies
)

const (
	// stableAfter is how long the health of a mirrored guest must have been unchanged before its first evaluation. Attaching a
	// replica pauses the guest briefly, and that must not be taken for an earlier agent's pause.
	stableAfter = 2 * time.Second
	// longPauseChecks is the number of checks for which a mirrored guest must be paused before the Enforcer concludes that nothing is
	// about to resume it. Orders and some queries pause the guest briefly.
	longPauseChecks = 4
)

// observe applies the events that an observation implies, and returns the guest's condition.
func (l *Lease) observe(o Observation) condition {
	l.followStart(o)
	if !o.Guest.State.Active() {
		l.apply(eventStopped)
		l.recordEnd(o)
		l.agentPaused = l.pauseMayBeUnlisted(o.Now) || l.agentPaused && l.startPending // a paused start that libvirt has not answered may still take effect
		l.boundTo, l.neverRan = 0, false
		if o.isolated() {
			return condDownIsolated
		}
		return condDown
	}
	l.followRequiredReplicas(o)
	l.followPause(o)
	switch basis := l.basis(o); {
	case basis == basisNone:
		return condWithoutReplica
	case basis == basisHeartbeats && l.heartbeatsEnded(o) && !o.Switching:
		l.expireIfLeftBySwitchover(o)
		return condNoHeartbeats
	case basis == basisLeader && o.healthStale() && !o.isolated():
		return condUnclear
	case l.claim.isArrival && o.takenOver() && !o.isolated():
		// A request now would commit a takeover whose start may still fail.
		return condUnclear
	case l.state == Unknown && !l.resolveUnknown(o):
		return condUnclear
	}
	l.expireIfLeftBySwitchover(o)
	return l.classify(o)
}

// followPause tracks a pause that the agent has made. If the guest is still paused and nothing else is going to resume it, the
// lease lapses, so that the guard resumes the guest when that is safe. If the guest runs, the pause is forgotten once libvirt
// can no longer execute it late.
func (l *Lease) followPause(o Observation) {
	l.checksAfterClaim = max(0, l.checksAfterClaim-1)
	switch {
	case !l.agentPaused:
	case l.Paused(): // the lease ends this pause
	case o.Switching, l.claim.isOpen(): // the work that has paused the guest ends this pause
	case l.startPending: // libvirt is still starting the guest
	case o.PausedInLibvirt:
		l.apply(eventLapsed)
	case !o.Now.Before(l.latePauseUntil):
		l.agentPaused = false
	}
}

// resolveUnknown takes the lease out of state Unknown by finding out whether an earlier agent has paused the guest. It returns
// false if that cannot be decided yet. An isolated host decides at once, because it may have to pause the guest.
func (l *Lease) resolveUnknown(o Observation) bool {
	if !o.healthKnown() && !o.isolated() {
		return false
	}
	l.checksWhileUnknown++
	switch {
	case !o.pausedByAgent():
		l.apply(eventSeen)
	case !lockStep(o.Guest) && !o.isolated() && l.checksWhileUnknown < longPauseChecks:
		return false
	default:
		l.foundPaused()
	}
	return true
}

// expireIfLeftBySwitchover expires the lease of a guest that a switchover with an unknown outcome has left paused for
// longPauseChecks checks.
//
// If an operator had paused the guest, the pause outlasts the leader's answer. The count then continues beyond longPauseChecks,
// so that the lease expires only once. The time of a dump or a save does not count, because libvirt ends that pause itself, and
// each attempt to resume the guest would block one of libvirt's threads.
func (l *Lease) expireIfLeftBySwitchover(o Observation) {
	abandoned := o.memorySent() && !o.Busy && !o.Guest.Health.Saving
	pausedByOperator := o.PausedInLibvirt && !l.agentPaused
	alreadyNoticed := l.state.awaitsLeader() && !pausedByOperator
	if !abandoned || alreadyNoticed {
		l.checksSinceMemorySent = 0
		return
	}
	l.checksSinceMemorySent++
	if l.checksSinceMemorySent == longPauseChecks {
		l.foundPaused()
	}
}

// foundPaused expires the lease because of a pause whose beginning this agent did not see. Writes to the replica may have
// failed since then, so the replica is suspect.
func (l *Lease) foundPaused() {
	l.apply(eventExpired)
	l.replicaSuspect, l.boundTo = true, 0
}

// classify returns the condition of a guest that has a process.
func (l *Lease) classify(o Observation) condition {
	generation := o.Guest.Pair.Replication.Generation
	promotable := l.outdatedUpTo < generation
	switch {
	case o.isolated() && !l.needsLeader(o):
		return condFreeIsolated
	case l.basis(o) != basisLeader:
		return condFree
	case o.isolated():
		return condIsolated
	case promotable && (o.secondaryLost() || o.resyncsAfterTakeover()):
		return condSecondaryLost
	case l.bindAnswered != generation && !o.Busy && o.inLockStep():
		return condUnbound
	}
	return condSteady
}

// isolated reports whether no leader has accepted a report for FenceAfter, so that the leader's lease has ended.
func (o Observation) isolated() bool { return o.SinceContact >= o.FenceAfter }

// memorySent reports whether the guest is paused because a switchover has sent its memory to another host.
func (o Observation) memorySent() bool { return o.Guest.Health != nil && o.Guest.Health.Sent }

// healthStale reports whether the health describes another generation than the metadata do. An update follows shortly.
func (o Observation) healthStale() bool {
	h := o.Guest.Health
	return h != nil && h.Generation != 0 && h.Generation != o.Guest.Pair.Replication.Generation
}

// healthKnown reports whether QEMU has reliably said if the guest is paused. The guest list does not show that: libvirt gives
// no reason for a pause through QEMU's monitor, so package virt lists such a guest as running.
func (o Observation) healthKnown() bool {
	h := o.Guest.Health
	if h == nil || h.Mode == "" {
		return false
	}
	return lockStep(o.Guest) || h.For >= stableAfter
}

// canRunAlone reports whether QEMU has shown that the guest can run without a secondary. A guest in lock-step cannot, because
// it pauses at each checkpoint.
func (o Observation) canRunAlone() bool {
	h := o.Guest.Health
	return h != nil && (!lockStep(o.Guest) || h.Mode == "none")
}

// pausedByAgent reports whether the guest was paused through QEMU's monitor, which only an agent does.
func (o Observation) pausedByAgent() bool {
	return o.canRunAlone() && o.Guest.State == ft.GuestPaused && !o.PausedInLibvirt
}

// newestGeneration returns the generation of the newest replica, including one that is attached but not yet in the metadata.
func (o Observation) newestGeneration() int {
	generation := o.Guest.Pair.Replication.Generation
	if h := o.Guest.Health; h != nil {
		return max(generation, h.Joined)
	}
	return generation
}

// secondaryLost reports whether the guest runs without a secondary. That is true of a restarted mirrored guest, whatever its
// metadata say.
func (o Observation) secondaryLost() bool {
	if !o.canRunAlone() || o.Guest.State != ft.GuestRunning || o.Guest.Health.Protection != ft.ProtectionUnprotected {
		return false
	}
	return !lockStep(o.Guest) || o.Guest.Pair.State().Standalone()
}

// resyncsAfterTakeover reports whether a mirrored guest is getting its first replica since it was failed over to this host. The
// order for that can begin before any check has seen the guest without a replica. Without this test, the guest would depend on
// the leader until the order ends.
func (o Observation) resyncsAfterTakeover() bool {
	m := o.Guest.Pair
	return m.Replication.ReplicaRequired && m.Replication.Peer.Host == "" && m.State() == ft.Syncing
}

// inLockStep reports whether QEMU says that a COLO primary currently runs in lock-step with its secondary.
func (o Observation) inLockStep() bool {
	h := o.Guest.Health
	if !lockStep(o.Guest) || h == nil {
		return false
	}
	return h.Mode == "primary" && h.Protection == ft.ProtectionProtected
}

// lockStep reports whether a protected guest uses COLO, so that its secondary has its memory and not only its disks.
func lockStep(g ft.Guest) bool { return g.Pair.Mechanism.Has(ft.LockStep) }

// hasRole reports whether g is an instance of a mirrored or COLO guest, and has the given role.
func hasRole(g ft.Guest, r ft.Role) bool {
	if g.Pair == nil || !g.Pair.Mechanism.IsMirroredOrCOLO() {
		return false
	}
	return g.Pair.Replication != nil && g.Pair.Role == r
}

// Needed reports whether a guest needs a lease. That is true of a primary that has ever had a secondary, because it may be
// failed over.
func Needed(g ft.Guest) bool { return hasRole(g, ft.RolePrimary) && g.Pair.Replication.Generation > 0 }

// usesRelay reports whether a guest is a primary that writes to its replicas through the relay.
func usesRelay(g ft.Guest) bool {
	return hasRole(g, ft.RolePrimary) && g.Pair.Replication.ReplicaRequired
}

// writesToUnnamedReplica reports whether a mirrored primary that does not use the relay writes to a replica that its metadata do not name,
// because they could not be written. The host of that replica may start it, so the guest needs a lease.
func writesToUnnamedReplica(g ft.Guest, h ft.ReplicationHealth) bool {
	if !hasRole(g, ft.RolePrimary) || lockStep(g) {
		return false
	}
	return !g.Pair.Replication.ReplicaRequired && h.Joined > g.Pair.Replication.Generation
}

// runsFromStaleDisks reports whether a guest runs from outdated disks. After a failover the old host keeps those disks, and an operator may
// start the guest there by mistake. An outdated COLO secondary also runs, but does not count, because its output reaches
// nobody.
func runsFromStaleDisks(g ft.Guest) bool {
	if !hasRole(g, ft.RoleSecondary) {
		return false
	}
	state := g.Pair.State()
	if g.State == ft.GuestPaused && !lockStep(g) { // libvirt may execute a paused start after its failover was abandoned
		return state == ft.FormerPrimary
	}
	if g.State != ft.GuestRunning {
		return false
	}
	return state == ft.FormerPrimary || state.Outdated() && !lockStep(g)
}
