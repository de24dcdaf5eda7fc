package protect

import (
	"context"
	"errors"
	"reflect"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/worker"
	"ftagent/internal/machine/qmp"
)

// observer watches one primary or secondary. It passes QEMU's events and answers to the driver's Probe, and publishes the
// probe's verdict on the instance's health, regardless of any other work on the guest. It takes exclusive access to the guest
// only when it has to change something.
//
// If a primary's secondary is lost, the observer has the leader mark that secondary as outdated in the ledger, so that no
// failover uses it. It then "drops" the secondary, and the guest runs standalone.
type observer struct {
	Instance
	probe      Probe
	generation int                  // the number of the secondary in the metadata that the probe was last given
	health     ft.ReplicationHealth // the most recent verdict
}

// run watches the instance until ctx is cancelled. It reconnects whenever the session with QEMU fails.
func (o *observer) run(ctx context.Context) {
	for ctx.Err() == nil {
		if err := o.runSession(ctx); err != nil && ctx.Err() == nil {
			o.Log.Debug().Err(err).Msg("no session with QEMU: trying again")
		}
		o.Workers.RecordChange(o.UUID)
		o.probe.Offline(ctx) // The other instance can be lost while this QEMU hangs.
		o.publishVerdict(ctx)
		_ = clock.Sleep(ctx, WatchEvery) // The loop condition checks ctx.
	}
}

// runSession opens one connection to QEMU's monitor, and handles events and polls until the connection fails or ctx is cancelled.
func (o *observer) runSession(ctx context.Context) error {
	if err := CheckMonitor(ctx, o.Hypervisor, o.UUID); err != nil {
		return err
	}
	s, err := o.Hypervisor.OpenSession(ctx, o.UUID)
	if err != nil {
		return err
	}
	defer s.Close()
	events, err := s.Events(ctx)
	if err != nil {
		return err
	}
	o.Workers.RecordChange(o.UUID) // Events before this session were missed, so anything may have changed.
	o.probe.Opened(clock.Now(ctx))
	for nextPollAt := clock.Now(ctx).Add(WatchEvery); ; {
		e, err := qmp.NextEvent(ctx, nextPollAt.Sub(clock.Now(ctx)), events)
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			return err
		case e.Event == "":
			o.publishVerdict(ctx) // The poll is due. Publish a verdict first, because QEMU may be slow to answer or may hang.
			nextPollAt = clock.Now(ctx).Add(o.pollEvery())
		default:
			o.Workers.RecordChange(o.UUID)
			if !o.probe.Event(ctx, s, e) {
				continue
			}
		}
		if err := o.probe.Poll(ctx, s); err != nil {
			for range len(events) { // Handle the queued events, which would otherwise be lost with the session.
				o.probe.Event(ctx, s, <-events)
			}
			return err
		}
		o.publishVerdict(ctx)
		o.act(ctx, s)
	}
}

// pollEvery returns the interval between polls of the instance. Before a replica takes over, it waits for a time that counts
// from the poll that saw the last heartbeat of its guest. So a replica that receives heartbeats, or has recently begun to miss
// them, is polled twice as often. A host with many guests keeps the normal interval and accepts the delay.
func (o *observer) pollEvery() time.Duration {
	if o.Workers.Crowded() {
		return WatchEvery
	}
	m := o.Metadata()
	isRequiredReplica := m != nil && m.Role == ft.RoleSecondary && m.Replication.ReplicaRequired
	// DisconnectedFor is how long the replica has been out of contact with its guest
	if isRequiredReplica && o.health.DisconnectedFor < time.Minute {
		return WatchEvery / 2
	}
	return WatchEvery
}

// publishVerdict gives the probe the current metadata, and publishes the probe's verdict for Engine.Health. It triggers a report to the
// leader if the verdict has changed significantly.
func (o *observer) publishVerdict(ctx context.Context) {
	g := o.Workers.Guest(o.UUID)
	if o.metadataOf(g) == nil {
		return
	}
	state := g.Pair.State()
	if state == ft.Replacing && !o.Held() { // No order is running, so a failed order has left this state behind.
		if meta, err := g.Pair.Apply(ft.AbortReplacement{}); err == nil {
			g.Pair = &meta
		}
	}
	o.generation = g.Pair.Replication.Generation
	o.probe.Described(g)
	if state == ft.Protected && worker.Recall[watchState](o.Workers, o.UUID).outdatedUpTo >= o.generation {
		o.probe.Outdated()
	}
	previous := o.health
	h := o.probe.Verdict(clock.Now(ctx))
	o.health = h
	degradedPrimary := h.Role == ft.RolePrimary && h.Protection == ft.ProtectionDegraded
	if h.Protection != previous.Protection || degradedPrimary {
		o.Workers.RecordChange(o.UUID)
	}
	worker.Change(o.Workers, o.UUID, func(w *watchState) {
		if w.observer == o {
			w.health = h
		}
	})
	if needsPromptReport(previous, h) {
		o.Leader.ReportSoon()
	}
}

// needsPromptReport reports whether two verdicts differ in something that the leader should learn before the next regular report.
func needsPromptReport(previous, current ft.ReplicationHealth) bool {
	stateChanged := previous.Protection != current.Protection || previous.Paused != current.Paused || previous.PeerSilent != current.PeerSilent
	trackingChanged := previous.Tracked != current.Tracked || len(previous.TrackedOn) != len(current.TrackedOn)
	return stateChanged || trackingChanged || !reflect.DeepEqual(previous.Disks, current.Disks)
}

// act makes a primary drop its secondary if the probe says that the secondary is lost, and otherwise lets the probe reconcile
// the instance. While other work holds the guest, act only records the reason as Lost, and that work must drop the secondary
// itself. While the guest is paused because its lease has ended, act changes nothing.
func (o *observer) act(ctx context.Context, s Session) {
	lostReason, certain := o.probe.MustLeave(clock.Now(ctx))
	if lostReason != "" && !certain && o.peerHealthy(ctx) {
		lostReason = ""
	}
	worker.Remember(o.Workers, o.UUID, Lost(lostReason))
	switch {
	case o.Metadata() == nil || o.Leases.State(o.UUID).Paused():
	case lostReason == "":
		o.probe.Reconcile(ctx, s)
	case !o.Held():
		err := o.Workers.Do(ctx, o.UUID, worker.LostReplica, func(ctx context.Context) error { return o.goStandalone(ctx, s, lostReason) })
		if worker.Postponed(err) != nil {
			o.Log.Warn().Err(err).Str("why", lostReason).Msg("the replica is lost, and the guest could not drop it yet: trying again")
		}
	}
}

// peerHealthy asks the secondary's host, and reports whether that host considers the pair protected.
func (o *observer) peerHealthy(ctx context.Context) bool {
	ctx, cancel := clock.WithTimeout(ctx, VouchWithin)
	defer cancel()
	m := o.Metadata()
	if m == nil || m.Replication.Peer.Host == "" {
		return false
	}
	g, err := o.Peers.Guest(ctx, m.Replication.Peer.Host, o.UUID)
	return err == nil && g.Health != nil && g.Health.Protection == ft.ProtectionProtected
}

// goStandalone makes a primary continue without its lost secondary. The leader must first record in the ledger that the
// secondary is outdated. Without that confirmation the primary keeps waiting, because the secondary may have been promoted, and
// both would then serve.
func (o *observer) goStandalone(ctx context.Context, s Session, why string) error {
	meta, err := o.Reload(ctx)
	if err != nil {
		return err
	}
	if meta == nil || meta.Replication.Generation != o.generation { // An order that has just finished has given the primary another secondary.
		o.probe.Replaced(clock.Now(ctx))
		return nil
	}
	leaving, err := o.withUnrecordedReplica(*meta)
	if err != nil {
		return err
	}
	err = o.Leases.Confirm(ctx, o.UUID, leaving, true) // true makes the leader outdate the secondary.
	if !errors.As(err, new(*ft.Refusal)) && !ft.NotApplied(err) {
		o.probe.Outdated() // The ledger has, or may have, outdated the secondary. Keep trying to drop it even if it recovers.
	}
	if err != nil {
		return err
	}
	level := o.Log.Warn
	if meta.Replication.Suspended != nil {
		level = o.Log.Info
	}
	level().Str("why", why).Msg("the guest continues without its replica")
	ctx, cancel := clock.WithTimeout(ctx, CleanupTimeout)
	defer cancel()
	departure, err := o.probe.Leave(ctx, s, LinkOf(o.UUID, *leaving.Replication), why)
	if err != nil {
		return err
	}
	defer o.Leader.ReportSoon()
	_, err = o.Store().Update(ctx, o.UUID, *meta, ft.GoStandalone{Generation: departure.Newest, Resync: departure.Resync})
	return err
}

// withUnrecordedReplica raises the generation in meta to that of a replica which a failed order has made required, but has not
// recorded. Such a replica must be outdated and dropped with the others. The metadata of a standalone guest do not show that it
// exists, so after a restart of the guest it would miss writes and could still take over.
func (o *observer) withUnrecordedReplica(meta ft.PairMetadata) (ft.PairMetadata, error) {
	if !meta.Replication.ReplicaRequired || o.health.Joined <= meta.Replication.Generation {
		return meta, nil
	}
	return meta.Apply(ft.SkipGenerations{UpTo: o.health.Joined})
}
