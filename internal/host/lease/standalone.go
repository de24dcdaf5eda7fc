package lease

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/host/syncrep"
)

// This file handles mirrored guests that run, or need to run, without their replicas. Such a replica misses writes, so it must
// first be "outdated": recorded, by the leader or by its own host, as unfit for any failover. Until then the guest's lease has
// "lapsed" and the guest is paused, unless an operator overrides that with ftctl standalone. The end of the file reports such
// pauses and waits to the cluster. A "diskless" guest is one whose own disk has failed, so that only its replica is current.

// outdate handles a guest that was started without its replicas. Unless they can be attached, it has them outdated, so that no
// failover can discard what the guest writes. If that is not possible either, it pauses the guest, and destroys it if the leader
// says that it serves elsewhere.
func (e *Enforcer) outdate(ctx context.Context, g ft.Guest) {
	if !e.qemuAnswers(ctx, g.UUID) {
		return
	}
	if g.Pair.State() == ft.Diskless {
		e.destroyStale(ctx, g)
		return
	}
	keepErr := e.keepReplicas(ctx, g)
	if keepErr == nil || !e.qemuAnswers(ctx, g.UUID) { // A process that has ended during the attempt leaves its replicas current.
		return
	}
	g, err := e.coverInterruptedSync(ctx, g)
	if err == nil {
		err = e.outdateOrLapse(ctx, g, errors.Is(keepErr, ErrLeaderSilent))
	}
	if err == nil {
		e.o.Log.Warn().Str("guest", g.Name).Msg("the guest is not writing to its replica, which is now outdated")
		e.trackStart(ctx, g)
		e.recordOutdated(g.UUID, g.Pair.Replication.Generation)
		e.checkNow.Raise() // A guest that was started paused waits for the next check.
		return
	}
	if ctx.Err() != nil {
		return
	}
	e.o.Log.Debug().Err(err).Str("guest", g.Name).Msg("the replica of a restarted guest could not be outdated: trying again")
	e.lapse(ctx, g.UUID)
	e.destroyIfRevoked(ctx, g)
}

// trackStart has the writes of a guest's new process recorded before the guest is resumed. If that fails, the resync compares
// the disks.
func (e *Enforcer) trackStart(ctx context.Context, g ft.Guest) {
	if e.o.TrackStart == nil {
		return
	}
	ctx, cancel := clock.WithTimeout(ctx, resumeTimeout)
	defer cancel()
	e.o.TrackStart(ctx, g)
}

// qemuAnswers reports whether the guest's QEMU answers. That distinguishes a restart from a crash, after which the replica must
// stay current. libvirt's listing cannot, because the relay notices the end of a process before libvirt does.
func (e *Enforcer) qemuAnswers(ctx context.Context, uuid string) bool {
	ctx, cancel := clock.WithTimeout(ctx, CallTimeout)
	defer cancel()
	return e.o.Host.Answers(ctx, uuid)
}

// destroyStale terminates a diskless guest that was started from its stale local images. Only its replica has the current data.
func (e *Enforcer) destroyStale(ctx context.Context, g ft.Guest) {
	quick, cancel := clock.WithTimeout(ctx, stopTimeout)
	defer cancel()
	err := e.o.Host.Destroy(quick, g.UUID)
	e.o.Log.Error().Err(err).Str("guest", g.Name).Msg("the guest was started from stale images and is being stopped: run ftctl failover to start it from its replica")
}

// outdateOrLapse has the replicas of a restarted guest outdated.
//
// If no leader has been reachable for the length of a lease, the guest may already run elsewhere. The replicas' hosts then get
// only outdateSelfTimeout to answer, and the guest is paused before any longer wait. As long as those hosts answer, the absence
// of a leader neither causes a pause nor prolongs one. The same applies if leaderIsSilent, because this start has already waited
// for the leader in vain.
func (e *Enforcer) outdateOrLapse(ctx context.Context, g ft.Guest, leaderIsSilent bool) error {
	// The lease may have been lost by the previous process, so the new one must be paused as well.
	if e.Paused(g.UUID) {
		e.lapse(ctx, g.UUID)
	}
	if leaderIsSilent || e.sinceContact(ctx) >= ft.DefaultTolerance.Lease() {
		quick, cancel := clock.WithTimeout(ctx, outdateSelfTimeout)
		defer cancel()
		if e.o.ReplicaMonitor.OutdateSelf(quick, replicasOf(g)) == nil {
			return nil
		}
		e.lapse(ctx, g.UUID)
	}
	return e.o.ReplicaMonitor.Outdate(ctx, replicasOf(g))
}

// coverInterruptedSync handles a guest that was restarted during a resync. That resync may have completed a replica that the
// metadata do not name yet, so the metadata are advanced to cover it. It returns the guest with the new metadata.
//
// If the order of the resync is still running, perhaps waiting for a leader, it is interrupted and an error is returned. A
// later check then tries again.
func (e *Enforcer) coverInterruptedSync(ctx context.Context, g ft.Guest) (ft.Guest, error) {
	if !(Observation{Guest: g}).syncing() {
		return g, nil
	}
	if e.busy(g.UUID) {
		e.interrupt(ctx, g.UUID)
		return g, errors.New("an order is still working on the guest")
	}
	meta, err := g.Pair.Apply(ft.Reboot{})
	if err == nil {
		err = e.o.Host.Write(ctx, g, ft.Reboot{})
	}
	g.Pair = &meta
	return g, err
}

// recordOutdated records that no replica up to the given generation will ever be promoted, and wakes the guard to resume the
// guest. The leader is asked again whether the guest may serve.
func (e *Enforcer) recordOutdated(uuid string, generation int) {
	e.with(uuid, func(p *primary) {
		p.outdatedUpTo = max(p.outdatedUpTo, generation)
		p.endedGeneration = 0
		p.triedToKeep = false
		p.Deny()
		p.wakeGuard.Raise()
		e.o.Host.Outdated(uuid, generation)
	})
	e.o.Report()
}

// Wait describes why a mirrored guest is blocked, and by which replicas.
type Wait struct {
	Guest    ft.Guest
	Why      string // empty if the guest is not waiting
	Replicas []syncrep.Replica
}

// waitOf returns what a guest is waiting for. The caller holds e.mu.
func (e *Enforcer) waitOf(uuid string) (w Wait) {
	p := e.primaries[uuid]
	if p == nil || !p.listed.State.Active() {
		return w
	}
	o := e.observation(time.Time{}, uuid, p) // the basis does not depend on the time
	switch basis := p.basis(o); {
	case o.Guest.Pair.State() == ft.Diskless: // a diskless guest can never continue without its replica
	case basis == basisHeartbeats && o.ReplicaStatus.Fresh && o.ReplicaStatus.WaitReason != "":
		w.Why = o.ReplicaStatus.WaitReason
		w.Replicas = o.ReplicaStatus.Required
	case basis == basisNone && p.Paused():
		w.Why = fmt.Sprintf("it was started without its replica on %s, which may take over", o.Guest.Pair.Replication.Peer.Host)
		w.Replicas = replicasOf(o.Guest)
	}
	w.Guest = p.listed
	return w
}

// Waits returns a Wait for each running guest that writes through the relay, sorted by UUID. It does not block.
func (e *Enforcer) Waits() (all []Wait) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, uuid := range slices.Sorted(maps.Keys(e.primaries)) {
		if w := e.waitOf(uuid); usesRelay(w.Guest) {
			all = append(all, w)
		}
	}
	return all
}

// Standalone lets a waiting guest continue without its replicas, for ftctl standalone. forced is true if neither a leader nor
// the replicas' hosts could be told, so that a replica might still take over. It returns a refusal if one of them says that the
// guest is being failed over.
func (e *Enforcer) Standalone(ctx context.Context, w Wait) (forced bool, err error) {
	e.o.Gate.CopyStates.Override(w.Guest.UUID, w.Guest.Pair.Replication.Generation)
	forced, err = e.o.ReplicaMonitor.Override(ctx, w.Replicas)
	if errors.Is(err, syncrep.ErrTakenOver) {
		return false, &ft.Refusal{Code: ft.RefusedOutdated, Detail: "the guest has been failed over, or is about to be"}
	}
	if err == nil {
		e.recordOutdated(w.Guest.UUID, w.Replicas[len(w.Replicas)-1].Generation)
	}
	return forced, err
}

// AsReported returns a guest as it is reported to the cluster. It adds the guest's health, and why the guest is stopped or waiting.
//
// A pause by the agent is reported in the health, and not as an operator's pause as libvirt shows it. Otherwise the leader
// would never fail the guest over.
func (e *Enforcer) AsReported(g ft.Guest) ft.Guest {
	h, known := e.o.Host.Health(g.UUID)
	if g.Stopped == ft.StopShutOff && g.Exit == ft.ExitUnobserved { // A signal may have ended the process.
		g.StopUnknown = true
	}
	if e.keptOff(g) {
		g.Stopped, g.StopUnknown = ft.StopDestroyed, false
	}
	if e.arrivedOff(g) {
		g.Stopped = ft.StopShutOff
	}
	g.StartFailure = e.startFailure(g)
	g.NeverAlone = !g.State.Active() && e.o.Gate.CopyStates.Of(g.UUID).NeverAlone()
	g.RanAlone = e.o.Gate.CopyStates.Of(g.UUID).RanAlone()
	g.StartDue = e.isDue(g) || g.StartFailure != nil
	e.mu.Lock()
	defer e.mu.Unlock()
	p := e.primaries[g.UUID]
	if p != nil && p.pausedBriefly() && usesRelay(g) { // the health probe sees the brief pause too, so hide it there as well
		// only a pause after a switchover has sent the guest's memory is reported
		h.Paused = h.Sent
	}
	switch {
	case g.Stopped != ft.StopPaused:
	case p != nil && p.pausedBriefly():
		g.State, g.Stopped = ft.GuestRunning, ft.StopNone
	case e.pausedByAgent(g.UUID):
		g.State = ft.GuestRunning
		g.Stopped = ft.StopNone
		h.Paused = true
		known = true
	}
	if !known {
		return g
	}
	if usesRelay(g) {
		h.Tolerance = e.o.ReplicaMonitor.Status(g.UUID).Tolerance
	}
	mayBeAttaching := h.Protection == ft.ProtectionUnknown && p != nil && p.triedToKeep // The health then has its own reason.
	if w := e.waitOf(g.UUID); w.Why != "" && g.Pair != nil && !mayBeAttaching {
		h.Reason = reasons.BlockedByReplica.With(w.Why, g.Called(), e.o.Name).String()
		h.ReasonCode = reasons.BlockedByReplica.Code
	}
	return h.Shown(g)
}

// pausedByAgent reports whether a pause that libvirt shows was made by an agent. For a guest that no check has seen yet, it
// reads the stored lease. The caller holds e.mu.
func (e *Enforcer) pausedByAgent(uuid string) bool {
	if p := e.primaries[uuid]; p != nil {
		return p.agentPaused
	}
	return e.lastCheck.mayHaveMissed(uuid) && e.readStoredLease(uuid).Paused
}
