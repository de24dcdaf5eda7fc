package prerelay

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/metadata"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/host/worker"
	"ftagent/internal/machine/qmp"
)

// In release 99d470b, a mirrored guest's QEMU wrote directly to its replica, through a quorum block node. Current guests write
// through the relay, a process that acknowledges a write only when every required replica has it. A conversion moves a running
// guest from the quorums to the relay. The guest keeps its replica:
//
//	1  The replica's host admits the relay, and the relay connects to the replica. QEMU still writes to the replica directly.
//	2  The guest is paused. If the replica has missed no write, the relay replaces the quorums. The replica then becomes required,
//	   unless someone resumed the guest and it wrote in the meantime.
//	3  The guest is resumed. ReplicaRequired is set in its metadata, and then in the metadata of the replica.
//
// A write may have failed on the replica while no agent received QEMU's events, and every upgrade has such a gap. So step 3 also
// sets LogResync, which makes the leader verify and repair the replica.
//
// If the agent is stopped during step 1, the next one starts again. If step 2 has begun, the next agent finds a guest that writes to
// no replica, and asks the leader to mark the replica as outdated.

// conversion is the job that moves one guest from the old quorums to the relay.
type conversion struct {
	*mirror.Job
	driver   *Driver
	primary  primary
	openedAt time.Time // since when the job has been receiving QEMU's events
}

// errMayHaveMissedWrite means that the replica cannot be handed to the relay, because it may have missed a write. The probe decides
// whether the guest must drop the replica.
var errMayHaveMissedWrite = errors.New("the replica may have missed a write")

// errResumed means that the guest wrote to its disks after it was disconnected from its replica, and before it used the relay.
var errResumed = errors.New("someone resumed it during the conversion, so its replica is missing a write")

// convertInterval is the interval between two attempts to convert a guest.
const convertInterval = 10 * time.Second

// conversionState is the state that a guest's probe and its conversion share.
type conversionState struct {
	inSyncAt     time.Time // when a poll last confirmed that the replica receives every write
	isConverting bool      // set while the conversion changes the block graph; the probe then keeps its last verdict, because the graph shows no replica
}

// convertIfUpgraded is the worker routine that converts a guest once both of its hosts and all voters support the relay. It
// returns the delay until the next attempt.
func (e *Driver) convertIfUpgraded(ctx context.Context, g ft.Guest) time.Duration {
	if !e.o.Peers.Upgraded(g.Pair.Replication.Peer.Host) {
		return convertInterval
	}
	err := e.Workers.Do(ctx, g.UUID, worker.Upkeep, func(ctx context.Context) error { return e.convert(ctx, g.UUID) })
	e.RecordRefusal(g.UUID, g.Pair.Replication.Generation, err)
	if worker.Postponed(err) != nil {
		e.Log.Warn().Err(err).Str("guest", g.Name).Msg("the guest could not be connected to the relay: trying again")
	}
	return convertInterval
}

// freezeHealth makes the guest's probe keep its last verdict, or lets it judge again.
func (e *Driver) freezeHealth(uuid string, frozen bool) {
	worker.Change(e.Workers, uuid, func(h *conversionState) { h.isConverting = frozen })
}

// convert moves a guest to the relay. It does nothing unless the guest is protected, is not suspended, and writes to the
// replica that its metadata names.
func (e *Driver) convert(ctx context.Context, uuid string) error {
	g, err := e.Hypervisor.Guest(ctx, uuid)
	if err != nil {
		return err
	}
	if g.Pair.State() != ft.Protected || g.Pair.Replication.Suspended != nil || !g.Pair.AwaitsRelay() {
		return nil
	}
	t, err := e.Open(ctx, e.Lease(uuid), e.RefOf(g))
	if err != nil {
		return err
	}
	defer func() { t.Session.Close() }()
	if generations, err := e.Quorums.Written(ctx, t); err != nil || !slices.Contains(generations, g.Pair.Replication.Generation) {
		return err
	}
	c := &conversion{Job: t, driver: e, primary: newPrimary(t.Session), openedAt: clock.Now(ctx)}
	if err := c.join(ctx); err != nil {
		return errors.Join(err, e.Relay.Detach(ctx, uuid))
	}
	e.freezeHealth(uuid, true) // stays frozen until the probe is replaced by that of package mirror
	if err := c.swap(ctx); err != nil {
		e.freezeHealth(uuid, false)
		return err
	}
	t.Log.Info().Msg("the guest now uses the relay: writes are acknowledged only after its replica has them")
	e.ResendDefinition(uuid)
	// this routine is about to be cancelled, because the guest is converted
	ctx, cancel := clock.WithTimeout(context.WithoutCancel(ctx), protect.CleanupTimeout)
	defer cancel()
	return t.SendDefinition(ctx) // if this fails, the next update sends the definition
}

// join connects the relay to the replica. It then waits for the probe to confirm, in a poll that was made after this job began,
// that the replica receives every write.
func (t *conversion) join(ctx context.Context) error {
	if err := t.check(ctx); err != nil {
		return err
	}
	if err := t.JoinInSync(ctx); err != nil {
		return err
	}
	if err := clock.Sleep(ctx, 3*protect.WatchEvery); err != nil {
		return err
	}
	if !worker.Recall[conversionState](t.Workers, t.Order.GuestUUID()).inSyncAt.After(t.openedAt.Add(protect.WatchEvery)) {
		return errMayHaveMissedWrite
	}
	return t.check(ctx)
}

// check refuses a guest that has a block job, whose disks have changed, or whose UEFI variables are not being copied to the
// replica.
func (t *conversion) check(ctx context.Context) error {
	if err := t.primary.CheckNoJob(ctx); err != nil {
		return err
	}
	if err := t.CheckSameDisks(ctx); err != nil {
		return err
	}
	jobs, err := t.primary.Jobs(ctx)
	job := jobs[variablesOf(t.link())]
	copiesVariables := job != nil && job.Status == qmp.JobReady
	if err == nil && t.Definition.Guest().UEFI && !copiesVariables {
		return protect.Refuse(ft.RefusedOutdated, "its firmware variables were no longer being copied to its replica")
	}
	return err
}

func (t *conversion) link() protect.Link {
	l := protect.LinkOf(t.Order.GuestUUID(), *t.Metadata.Replication)
	l.TLS = t.driver.Identity != nil
	return l
}

// swap replaces the quorums with the relay, in one pause of the guest. If the swap fails midway, it gets the replica marked as
// outdated before it resumes the guest. It retries resuming the guest until the agent stops.
func (t *conversion) swap(ctx context.Context) error {
	swapCtx, cancel := clock.WithTimeout(context.WithoutCancel(ctx), protect.CleanupTimeout)
	defer cancel()
	initialState, err := protect.QueryState(swapCtx, t.Session)
	if err == nil {
		err = t.primary.QEMU.YieldAboveQuorums(swapCtx)
	}
	if err == nil {
		err = t.primary.QEMU.Stop(swapCtx) // completes and flushes all writes, even if the guest is already paused
	}
	resume := func(ctx context.Context) error {
		if !initialState.Running {
			return nil
		}
		return t.Retry(ctx, func() error { return t.primary.QEMU.Resume(ctx) })
	}
	if err != nil || t.missedWrite() {
		return errors.Join(cmp.Or(err, errMayHaveMissedWrite), retrySteps(ctx, resume), t.driver.Relay.Detach(ctx, t.Order.GuestUUID()))
	}
	if err := t.switchToRelay(swapCtx); err != nil {
		return errors.Join(err, retrySteps(ctx, t.giveUp, resume))
	}
	return retrySteps(ctx, resume, func(ctx context.Context) error {
		return t.Apply(ctx, ft.Reconfigure(func(m *ft.Replication) {
			m.ReplicaRequired = true
			m.LogResync = clock.Now(ctx).Unix()
		}))
	})
}

// retrySteps runs the steps in order, and repeats each until it succeeds. It gives up if the metadata has been changed by someone
// else, or at the first failure after ctx has ended.
func retrySteps(ctx context.Context, steps ...func(context.Context) error) error {
	for len(steps) > 0 {
		stepCtx, cancel := clock.WithTimeout(context.WithoutCancel(ctx), protect.CleanupTimeout)
		err := steps[0](stepCtx)
		cancel()
		if err == nil {
			steps = steps[1:]
		} else if errors.Is(err, metadata.ErrChanged) || clock.Sleep(ctx, protect.RetryDelay) != nil {
			return err
		}
	}
	return nil
}

// missedWrite reports whether QEMU has reported a failed write, or whether the event stream has closed, so that such a report
// may have been lost.
func (t *conversion) missedWrite() bool {
	for {
		select {
		case e, open := <-t.Events:
			if !open || e.Event == qmp.EventQuorumBad {
				return true
			}
		default:
			return false
		}
	}
}

// switchToRelay removes the replica and the quorums from the paused guest's QEMU, inserts the relay, and makes the replica required.
// It fails if the guest wrote in the meantime, because the replica would be missing that write.
func (t *conversion) switchToRelay(ctx context.Context) error {
	q := t.primary.QEMU
	l := t.link()
	guest := t.Definition.Guest()
	disks, err := datapath.WithVariables(ctx, q, guest.Disks)
	if err != nil {
		return err
	}
	detector, err := datapath.DetectWrites(ctx, q, disks)
	if err != nil {
		return err
	}
	for n := range l.Disks {
		if err := t.primary.DropReplicas(ctx, n, protect.IsReplicaNode); err != nil {
			return err
		}
	}
	if err := t.primary.remove(ctx, l); err != nil {
		return err
	}
	if err := datapath.TrackBelow(ctx, q, guest.Disks, l.Generation); err != nil {
		return err
	}
	if err := t.primary.RemoveQuorums(ctx, guest.Disks); err != nil {
		return err
	}
	if err := t.Attach(ctx); err != nil {
		return err
	}
	if err := datapath.TrackAbove(ctx, q, guest.Disks, l.Generation); err != nil {
		return err
	}
	if unchanged, err := detector.Unchanged(ctx, q); !unchanged || err != nil {
		return cmp.Or(err, errResumed)
	}
	if err := datapath.Forget(ctx, q, l.Generation); err != nil {
		return err
	}
	if t.missedWrite() {
		return errMayHaveMissedWrite
	}
	return t.RequireInSync(ctx)
}

// giveUp gets the replica marked as outdated in the ledger after a swap that failed midway, and drops it. The leader then
// orders a resync.
func (t *conversion) giveUp(ctx context.Context) error {
	generation := t.Metadata.Replication.Generation
	if err := t.OutdateUpTo(ctx, generation, ft.GoStandalone{Resync: true}); err != nil {
		return err
	}
	return t.Drop(ctx, generation)
}
