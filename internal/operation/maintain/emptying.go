package maintain

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/operation"
	"ftagent/internal/operation/drain"
	"ftagent/internal/operation/move"
	"ftagent/internal/operation/plans"
	"ftagent/internal/operation/replicas"
)

// emptying returns the stages that close the hosts of a batch, move their guests away, and check that the hosts can be stopped.
func (t *turn) emptying() []stage {
	stages := []stage{
		{name: "the end of the claims", do: t.release},
		{name: "the wait for the hours of maintenance", do: t.awaitHours},
		{name: "the report of the batch", do: t.announce},
		{name: "the wait for healthy hosts", do: func(ctx context.Context) error { return t.awaitHealthy(ctx, 0) }},
		{name: "the order of the batches", do: t.deferLeader},
		{name: "the claims", do: t.claim},
		{name: "the creation of temporary replicas", do: t.addTemporary},
		{name: "the size of the batch", do: t.split},
		{name: "the wait for replicas on other hosts", do: t.awaitDispensable},
		// All hosts are closed first, so that no guest moves to another host of the batch.
		{name: "the closing of the hosts", do: func(ctx context.Context) error { return t.setDrained(ctx, t.batch, ledger.EntryDrain) }},
	}
	for _, h := range t.batch {
		d := &drain.Drainer{Target: string(h), Hosts: []ft.HostID{h}, Primaries: true, IsClosed: true, IsMaintenance: true, Mover: t.goal.mover}
		stages = append(stages,
			stage{name: "the check of the guests on " + d.Target, do: func(ctx context.Context) error { return t.beginDrain(ctx, d) }},
			stage{
				name:  "the result of the drain of " + d.Target,
				first: func(ctx context.Context, l Leader, s *operation.State) []operation.Step { return d.Steps(ctx, l, s) },
				do:    func(ctx context.Context) error { return t.endDrain(ctx, d) },
			})
	}
	return append(stages, stage{name: "the wait for the resyncs", do: t.awaitCaughtUp}, stage{name: "the check before the program", do: t.beginWork})
}

// awaitHours waits for the daily period in which batches may start.
func (t *turn) awaitHours(ctx context.Context) error {
	isOpen := func() (bool, error) { return IsWithinDailyPeriod(t.State.Between, time.Now().In(t.goal.zone())) }
	if open, err := isOpen(); open || err != nil {
		return err
	}
	t.Log("waiting for %s", t.State.Between)
	_, err := t.await(ctx, operation.NoLimit, func() bool {
		open, _ := isOpen() // The period was valid above.
		return open
	})
	return err
}

// deferLeader moves the batch to the end of the round if the leader is one of its hosts. Maintaining the leader last saves an election.
func (t *turn) deferLeader(ctx context.Context) error {
	rest, leader := t.State.Batches[t.State.Done:], t.Run.Status.Leader
	if len(rest) == 1 || leader == nil || !slices.Contains(t.batch, *leader) {
		return nil
	}
	t.Log("%s is the leader now, so its batch is moved to the end", *leader)
	return t.rearrange(ctx, slices.Concat(rest[1:], rest[:1]))
}

// rearrange reopens the hosts of the current batch, and replaces all unfinished batches with rest.
func (t *turn) rearrange(ctx context.Context, rest [][]ft.HostID) error {
	// The hosts are still closed if the round was stopped while it emptied them.
	if err := t.setDrained(ctx, t.batch, ledger.EntryUndrain); err != nil {
		return err
	}
	return t.Write(ctx, func(next *ft.Maintenance) { next.Batches = slices.Concat(next.Batches[:next.Done], rest) })
}

// beginDrain shows what the guests of a host leave behind. It stops the round before any of them moves if one must not.
func (t *turn) beginDrain(ctx context.Context, d *drain.Drainer) error {
	snapshot, err := t.Leader.Snapshot(ctx)
	if err != nil {
		return err
	}
	defer quieten(t.Run, t.Log)()
	_, err = d.Announce(ctx, t.Leader, &t.Run.State, t.Run.Log, snapshot)
	t.began, t.isBusy = time.Now(), err == nil
	return err
}

// endDrain says what has stayed on a host. It returns an error unless the round may continue without moving that.
func (t *turn) endDrain(ctx context.Context, d *drain.Drainer) error {
	t.isBusy = false
	defer quieten(t.Run, t.Log)()
	err := d.Finish(ctx, t.Leader, t.Run)
	if t.hasChanged() {
		return ErrChanged
	}
	for _, u := range d.Unmoved {
		t.staying = append(t.staying, phrase.Guest(u.Pair)+" stays: "+u.Reason)
		t.Log("%s cannot be moved: %s", phrase.Guest(u.Pair), u.Reason)
	}
	if failed, hasFailed := errors.AsType[*plans.FailedMovesError](err); hasFailed && failed.Why != "" { // The plan's progress was not shown.
		err = fmt.Errorf("%w: %s", err, failed.Why)
	}
	switch noPlace, hasNoPlace := errors.AsType[*replicas.NoPlaceError](err); {
	case err == nil && len(d.Unmoved) > 0:
	case err == nil && d.KeptReplicas > 0:
		t.Log("%s has only %s left, after %v", d.Target, phrase.Count(d.KeptReplicas, "replica"), Since(t.began))
	case err == nil:
		t.Log("%s is empty, after %v", d.Target, Since(t.began))
	case hasNoPlace: // If a rack has only one host, there is often no other place for its replicas.
		t.staying = append(t.staying, noPlace.Error())
		t.Log("%s has replicas that no other host can take: their guests run without these replicas during its maintenance", d.Target)
	// --restart-guests covers only guests that cannot move, and not those that a temporary error, snapshots or a pause hold back.
	case HasNoLeader(err):
		return err
	case !t.State.Restart, t.Run.Status.Paused(), errors.As(err, new(*move.SnapshotsError)):
		return err
	default:
		t.staying = append(t.staying, firstLine(err))
		t.Log("%s is not empty; %s", d.Target, firstLine(err))
	}
	return nil
}

// beginWork begins the working phase, if the hosts can be stopped.
func (t *turn) beginWork(ctx context.Context) error {
	why, err := t.ReasonsNotToStop(ctx, t.batch)
	if err != nil {
		return err
	}
	if len(why) > 0 {
		return ReasonsError(append(why, t.staying...))
	}
	t.Run.Saved.Exposed = pairsWithReplicaOn(&t.Run.Status, t.batch)
	if err := t.Run.Save(ctx); err != nil {
		return err
	}
	return t.Write(ctx, func(next *ft.Maintenance) { next.Phase, next.Worked = ft.MaintenanceWorking, nil })
}
