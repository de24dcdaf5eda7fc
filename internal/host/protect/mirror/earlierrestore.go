package mirror

import (
	"context"
	"errors"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/host/worker"
)

// This file watches the undo files of a replica whose resync is unfinished (earlier.go), and restores its earlier state. The
// replica is then an ordinary outdated replica again, which needs neither the files nor its process.

const (
	// undoEvery is the interval between two checks of a replica's undo files.
	undoEvery = 2 * time.Second
	// restoreRetriedFor is how long a new resync waits for a QEMU that fails to restore the earlier state.
	restoreRetriedFor = 30 * time.Second
)

// isUnfinished reports whether g is a replica with a process, whose resync has not completed.
func isUnfinished(g ft.Guest) bool { return runsAsReplica(g) && !g.Pair.State().WasInSync() }

// watchEarlier is the worker routine for an unfinished replica. It gives up undo files that are incomplete or would fill their
// file system, and restores the earlier state of a replica whose resync was abandoned.
func (r *Replicas) watchEarlier(ctx context.Context, listed ft.Guest) time.Duration {
	again := undoEvery
	err := r.Workers.Try(ctx, listed.UUID, worker.Upkeep, func(ctx context.Context) error {
		ctx, cancel := clock.WithTimeout(ctx, protect.CleanupTimeout)
		defer cancel()
		g, err := r.Hypervisor.Guest(ctx, listed.UUID)
		if err != nil || !isUnfinished(g) {
			return err
		}
		before := r.undos.get(g.UUID)
		state, err := r.queryUndo(ctx, g.UUID)
		switch {
		case err != nil:
			return err
		case !state.Earlier.IsKept() && state.HasFiles:
			return r.giveUpEarlier(ctx, g, lossOf(state.Earlier))
		case !state.Earlier.IsKept():
			again = r.Workers.PollInterval(updateEvery)
		case state.Restoring, g.Pair.State().Outdated():
			_, err = r.restoreEarlier(ctx, g)
		case r.fillsScratch(ctx, before, state):
			return r.giveUpEarlier(ctx, g, ft.EarlierNoSpace)
		}
		return err
	})
	if err != nil {
		r.Log.Debug().Err(err).Str("guest", listed.Name).Msg("the earlier state of a replica could not be checked: trying again")
	}
	return again
}

// lossOf returns why an earlier state is not kept. earlier is nil if an agent was stopped while it removed the files.
func lossOf(earlier *ft.EarlierState) ft.EarlierLoss {
	if earlier == nil {
		return ft.EarlierFailed
	}
	return earlier.Loss
}

// fillsScratch reports whether undo files that have changed from one state to another are about to fill their file system.
func (r *Replicas) fillsScratch(ctx context.Context, before, after datapath.UndoState) bool {
	needed := freeNeeded(before, after)
	if needed == 0 {
		return false
	}
	free, known := r.Hypervisor.ScratchFree(ctx)
	return known && free < needed
}

// queryUndo returns the present state of a replica's undo files.
func (r *Replicas) queryUndo(ctx context.Context, uuid string) (datapath.UndoState, error) {
	err := r.WithMonitor(ctx, uuid, func(m protect.Monitor) error { return r.refreshUndo(ctx, uuid, protect.On(m)) })
	return r.undos.get(uuid), err
}

// forgetUndo is called when a replica is no longer unfinished, or has no process.
func (r *Replicas) forgetUndo(uuid string) { r.undos.set(uuid, datapath.UndoState{}) }

// restoreEarlier ends the resync of an unfinished replica that keeps its earlier state, and restores that state. It returns the
// replica's new description, or g if there is nothing to restore. The caller has exclusive access to the replica.
//
// The metadata change last, so an interrupted call leaves a replica that only another call can make usable. The copying
// continues in QEMU meanwhile.
func (r *Replicas) restoreEarlier(ctx context.Context, g ft.Guest) (ft.Guest, error) {
	if !isUnfinished(g) {
		return g, nil
	}
	state, err := r.queryUndo(ctx, g.UUID)
	if err != nil || !state.Earlier.IsKept() {
		return g, err
	}
	if err := r.OutdateSelf(ctx, g); err != nil { // Nothing exports the images of an outdated replica again.
		return g, err
	}
	err = r.withDisks(ctx, g.UUID, func(q protect.QEMU, specs []ft.DiskSpec, _ []datapath.Disk) error {
		if err := NewSecondary(q.Monitor).endExports(ctx); err != nil {
			return err
		}
		disks, err := datapath.WithVariables(ctx, q, specs)
		if err != nil {
			return err
		}
		return datapath.RestoreEarlier(ctx, q, disks)
	})
	if err == nil {
		err = r.Gate.CopyStates.EndOverwriting(g.UUID)
	}
	if err != nil {
		return g, err
	}
	if g, err = r.Hypervisor.Guest(ctx, g.UUID); err != nil {
		return g, err
	}
	if err := r.Apply(ctx, g, ft.RestoreEarlier(*state.Earlier)); err != nil {
		return g, err
	}
	r.Log.Info().Str("guest", g.Name).Int("generation", state.Earlier.Generation).Msg("the resync was undone, and the replica has its earlier state")
	if err := r.endUndo(ctx, g.UUID, ""); err != nil {
		r.Log.Warn().Err(err).Str("guest", g.Name).Msg("the undo files of a replica stay until its process exits")
	}
	return r.Hypervisor.Guest(ctx, g.UUID)
}

// restoreBeforeResync returns the old instance g as a new resync should find it: with its earlier state, which would otherwise
// end with its process. If that state cannot be restored, as when the process hangs, the resync goes ahead unless its order
// prefers another host.
func (r *Replicas) restoreBeforeResync(ctx context.Context, order ft.Order, g ft.Guest) (ft.Guest, error) {
	for deadline := clock.Now(ctx).Add(restoreRetriedFor); ; {
		restored, failure := r.restoreEarlier(ctx, g)
		switch {
		case failure == nil:
			return r.invalidateIfOverwritten(ctx, restored)
		case ctx.Err() != nil, errors.As(failure, new(*ft.Refusal)): // The copying continues in QEMU, or a failover needs the replica.
			return g, failure
		}
		current, err := r.Hypervisor.Guest(ctx, g.UUID)
		if err != nil {
			return g, err
		}
		g = current
		if clock.Now(ctx).Before(deadline) && !errors.Is(failure, datapath.ErrUndoFailed) {
			_ = clock.Sleep(ctx, protect.RetryDelay) // The next attempt fails if ctx has ended.
			continue
		}
		r.Log.Warn().Err(failure).Str("guest", g.Name).Msg("the earlier state of a replica cannot be restored")
		if order.KeepEarlier {
			return g, r.refuseOverwrite(ft.EarlierFailed)
		}
		return r.invalidateIfOverwritten(ctx, g)
	}
}

// restoreForFailover returns the instance g as a failover to the outdated copy of a generation should find it.
func (r *Replicas) restoreForFailover(ctx context.Context, g ft.Guest, generation int) (ft.Guest, error) {
	if !isUnfinished(g) {
		return r.invalidateIfOverwritten(ctx, g)
	}
	state, err := r.queryUndo(ctx, g.UUID)
	if err != nil || valueOf(state.Earlier).Generation != generation {
		return g, err
	}
	return r.restoreEarlier(ctx, g)
}

// invalidateIfOverwritten marks a stopped copy as incomplete if a power failure has brought back the metadata from before its
// resync. It returns the copy's new description. The caller has exclusive access to it.
func (r *Replicas) invalidateIfOverwritten(ctx context.Context, g ft.Guest) (ft.Guest, error) {
	if !r.isOverwritten(g) {
		return g, nil
	}
	r.Log.Warn().Str("guest", g.Name).Msg("a power failure has interrupted a resync, so the replica is incomplete")
	if err := r.Apply(ctx, g, ft.Invalidate{}); err != nil {
		return g, err
	}
	return r.Hypervisor.Guest(ctx, g.UUID)
}

func (r *Replicas) isOverwritten(g ft.Guest) bool {
	if !isReplica(g) || g.State.Active() || !g.Pair.State().WasInSync() {
		return false
	}
	generation := g.Pair.Replication.Generation
	return generation > 0 && r.Gate.CopyStates.Overwritten(g.UUID) == generation
}

// checkOverwritten is the worker routine that calls invalidateIfOverwritten, so that the status does not offer such a copy.
func (r *Replicas) checkOverwritten(ctx context.Context, listed ft.Guest) time.Duration {
	if !r.isOverwritten(listed) {
		return time.Hour
	}
	_ = r.Workers.Try(ctx, listed.UUID, worker.Upkeep, func(ctx context.Context) error { // After an error, the next call tries again.
		g, err := r.Hypervisor.Guest(ctx, listed.UUID)
		if err == nil {
			_, err = r.invalidateIfOverwritten(ctx, g)
		}
		return err
	})
	return undoEvery
}

// dropUnlessComplete removes a replica that an order did not complete. If the guest has no current replica and that host has a
// complete copy or keeps its earlier state, the replica is only outdated, because it may be the guest's last resort. If the host
// does not say what it has, the replica stays as it does after a failed removal, unless it is the guest's first.
func (j *Job) dropUnlessComplete(ctx context.Context, host ft.HostID, generation int) {
	if host == "" || j.Metadata.State().HasReplica() {
		j.DropSecondary(ctx, host, generation)
		return
	}
	switch isComplete, err := j.hasCompleteCopy(ctx, host); {
	case isComplete:
		j.reportOutdated(ctx, host, generation)
	case err != nil && generation > 1:
		j.Log.Warn().Err(err).Str("host", string(host)).Msg("an unfinished replica remains as a stale copy, because its host may have the guest's last complete copy")
	default:
		j.DropSecondary(ctx, host, generation)
	}
}

func (j *Job) hasCompleteCopy(ctx context.Context, host ft.HostID) (bool, error) {
	ctx, cancel := clock.WithTimeout(ctx, protect.DropWithin)
	defer cancel()
	g, err := j.Peers.Guest(ctx, host, j.Order.GuestUUID())
	if hasCode(err, ft.RefusedNotHere) {
		return false, nil
	}
	return err == nil && isReplica(g) && g.Restored().Pair.State().WasInSync(), err
}
