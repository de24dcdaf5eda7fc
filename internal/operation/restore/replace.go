package restore

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// This file has the steps that replace the states of a batch's members. Several members go through the stages in step. A single one
// waits for nobody, so its host gets one request for all stages. See the design of package rollback.

// fetch has the hosts fetch the data of one member after another, so that the check of the free space for each member counts the data
// of those before it. For a member that an earlier request has taken further, it only waits until the host has completed that request.
func (w worker) fetch(ctx context.Context) error {
	for _, m := range w.members {
		if m.needsData {
			if err := w.prepare(ctx, m); err != nil {
				return err
			}
		}
		if err := w.follow(ctx, m, nil); err != nil {
			return err
		}
	}
	w.phase = stopping
	return nil
}

func (w worker) prepare(ctx context.Context, m *member) error {
	err := w.Try(ctx, func() (err error) {
		m.Request.Host, err = m.chooseHost(ctx, w.leader, w.Status)
		return err
	})
	if err != nil {
		return err
	}
	host, name := m.Request.Host, m.Request.Guest
	w.IfInterrupted(fmt.Sprintf("interrupted: %s continues to fetch the data, and leaves %s unchanged", host, name), m.resumeHint())
	earlier := m.reportedIn(w.Status)
	if err := w.request(ctx, m, m.newRequest(wire.RestorePrepare, w.By)); err != nil {
		return err
	}
	m.progress, m.needsData = earlier, false
	return nil
}

// stop takes the members to the point of no return.
func (w worker) stop(ctx context.Context) error {
	for _, m := range w.members {
		if m.progress.Stage != ft.RestoreReady || m.Deleted == nil {
			continue
		}
		if err := w.dropDeleted(ctx, *m.Deleted); err != nil {
			return err
		}
	}
	stop := w.stopAlone
	if w.isJoint() {
		stop = w.commitMembers
	}
	if err := stop(ctx); err != nil {
		return err
	}
	w.phase = replacing
	return nil
}

// stopAlone asks the host of a single guest for all stages, and returns when the host can no longer be stopped.
func (w worker) stopAlone(ctx context.Context) error {
	m := w.members[0]
	if err := w.markBegun(ctx); err != nil {
		return err
	}
	if err := w.requestStages(ctx, m, ft.RestoreDone); err != nil || !m.canBeAborted() {
		return err
	}
	return w.follow(ctx, m, func() bool { return !m.canBeAborted() })
}

// canBeAborted reports whether the host of a single guest can give the guest its old state back. See also isCommitted.
func (m *member) canBeAborted() bool {
	// The leader retires the copies of a lost guest at once, and a recovery instance cannot be started again from here.
	hasOldState := !m.Request.New && m.Lost == nil && m.Request.Source.RecoveryInstance == ""
	return hasOldState && !m.progress.Mixed && m.progress.Stage.Before(ft.RestoreCompleting)
}

// commitMembers stops the members of a joint restore in the reverse of their start order, and has them all committed.
func (w worker) commitMembers(ctx context.Context) error {
	w.planUndo()
	for _, turn := range slices.Backward(w.startTurns()) {
		if err := w.advance(ctx, turn, ft.RestoreStopping); err != nil {
			return err
		}
	}
	if err := w.advance(ctx, w.members, ft.RestoreCompleting); err != nil {
		return err
	}
	w.shareUndoPoints()
	if err := w.advance(ctx, w.members, ft.RestoreCommitting); err != nil {
		return err
	}
	return w.markBegun(ctx)
}

// markBegun saves that the hosts may be asked to write the members' disks. It fails if a cancellation was committed first.
func (w worker) markBegun(ctx context.Context) error {
	before := w.Saved.Begun
	if w.HasBegun(w.members[0].guest) {
		return nil
	}
	if err := w.MarkBegun(ctx, w.guests()...); err != nil {
		return err
	}
	err := w.checkCalledOff(ctx)
	if err == nil {
		return nil
	}
	w.Saved.Begun = before
	return cmp.Or(w.Save(ctx), err) // With the mark, the next leader would complete a joint restore that this one has begun to abort.
}

// replace waits until all members are written, and then has them started in their order.
func (w worker) replace(ctx context.Context) error {
	err := w.markBegun(ctx)
	if err == nil && w.isJoint() {
		err = w.completeMembers(ctx)
	} else if err == nil {
		err = w.follow(ctx, w.members[0], nil)
	}
	if err != nil {
		return err
	}
	for _, m := range w.members {
		w.Note(m.progress.Guest, m.progress.Notes...)
	}
	w.phase = protecting
	return nil
}

func (w worker) completeMembers(ctx context.Context) error {
	if err := w.advance(ctx, w.members, ft.RestoreWriting); err != nil {
		return err
	}
	if err := w.recordWritten(ctx); err != nil {
		return err
	}
	for _, turn := range w.startTurns() {
		if err := cmp.Or(w.awaitPredecessors(ctx, turn...), w.checkNoneHasMoved(ctx)); err != nil {
			return err
		}
		if err := w.advance(ctx, turn, ft.RestoreDone); err != nil {
			return err
		}
	}
	w.recordStarted(ctx)
	return nil
}

// advance has the hosts of some members work at the same time, until each has completed a stage. It waits for all hosts that have
// accepted, so that none is still working when it fails.
func (w worker) advance(ctx context.Context, members []*member, until ft.RestoreStage) (err error) {
	for _, m := range members {
		if err = w.requestStages(ctx, m, until); err != nil {
			break
		}
	}
	for _, m := range members {
		if !errors.Is(err, errStuck) {
			err = cmp.Or(err, w.follow(ctx, m, nil))
		}
	}
	return err
}

// requestStages asks a member's host for the stages up to until, unless it has been asked already.
func (w worker) requestStages(ctx context.Context, m *member, until ft.RestoreStage) error {
	if m.isBusy() || !m.progress.Stage.Before(until) {
		return nil
	}
	request := m.newRequest(wire.RestoreContinue, w.By)
	if m.progress.Stage == ft.RestoreReady {
		request.Do = wire.RestoreFinish
	}
	if until != ft.RestoreDone {
		request.Joint.Until = until
	}
	return w.request(ctx, m, request)
}

// planUndo makes the members of a joint restore request their undo points at one instant. Unless the commit has begun, members that
// an earlier attempt has left waiting begin again, because the others may have run since.
func (w worker) planUndo() {
	isCommitted := slices.ContainsFunc(w.members, func(m *member) bool { return m.progress.IsBarred() })
	undo := wire.PointRequest{ID: rand.Text()}
	for _, m := range w.members {
		if m.progress.Waiting && !isCommitted {
			m.progress.Stage = ft.RestoreReady
		}
		isSaved := m.progress.IsBarred() || ft.RestoreStopping.Before(m.progress.Stage)
		if !isSaved && !m.Request.New && m.guest.Pair != "" {
			undo.With = append(undo.With, m.guest.UUID)
		}
	}
	for _, m := range w.members {
		m.Request.Joint.Operation = w.TaskID()
		if len(undo.With) > 1 && slices.Contains(undo.With, m.guest.UUID) {
			m.Request.Joint.Undo = undo
		}
	}
}

// shareUndoPoints adds the undo points of one instant to the members' further requests, unless an earlier attempt has done so.
func (b *batch) shareUndoPoints() {
	first := slices.IndexFunc(b.members, func(m *member) bool { return m.progress.UndoInstant != "" })
	if first < 0 || b.members[0].Request.Joint.Shared.UndoPoints != nil {
		return
	}
	points := listOfMembers(b.members, func(m *member) int {
		if m.progress.UndoInstant != b.members[first].progress.UndoInstant {
			return 0
		}
		return m.progress.UndoPoint
	})
	for _, m := range b.members {
		m.Request.Joint.Shared.UndoPoints = points
	}
}

// recordWritten has the hosts store that all members are written. No member may start unless the hosts of all that wait have done so.
func (w worker) recordWritten(ctx context.Context) error {
	if err := w.checkHeld(&w.State); err != nil {
		return err
	}
	hosts := listOfMembers(w.members, func(m *member) ft.HostID { return m.progress.Host })
	for _, m := range w.members {
		m.Request.Joint.Shared.WrittenOn = hosts
		if !m.progress.Waiting {
			continue
		}
		if err := w.send(ctx, m.newRequest(wire.RestoreRecord, w.By), true); err != nil {
			return err
		}
	}
	return nil
}

// recordStarted has the hosts store that no member waits any more, so that they forget the restore sooner.
func (w worker) recordStarted(ctx context.Context) {
	if slices.ContainsFunc(w.members, func(m *member) bool { return m.progress.Halted }) {
		return
	}
	for _, m := range w.members {
		m.Request.Joint.Shared.AllStarted = true
		_, _ = w.leader.Restore(ctx, m.newRequest(wire.RestoreRecord, w.By)) // A host that misses this only keeps its record for longer.
	}
}

// checkNoneHasMoved returns an error if an operator has failed a member over to an outdated replica, which has its old data.
func (w worker) checkNoneHasMoved(ctx context.Context) error {
	if err := w.Try(ctx, func() error { return operation.Again(w.Refresh(ctx), operation.PairChangeTimeout) }); err != nil {
		return err
	}
	for _, m := range w.members {
		g := m.guestIn(w.Status)
		isRestored := m.progress.Stage == ft.RestoreDone && !LeftRestoredData(g, m.progress)
		hasMoved := g.State == overview.ServiceRunning && g.Host != m.progress.Host
		if hasMoved && !isRestored {
			return m.failedOver(g.Host)
		}
	}
	return nil
}

// dropDeleted removes the remaining replicas of a deleted guest, and waits until no host reports one. If any of their hosts is
// not alive, it removes none of them, and the leader retires them all when the restore finishes.
func (w worker) dropDeleted(ctx context.Context, deleted ft.DeletedGuest) error {
	if slices.ContainsFunc(deleted.Replicas, func(host ft.HostID) bool { return !isAlive(w.Status, host) }) {
		return nil
	}
	if err := w.checkCalledOff(ctx); err != nil {
		return err
	}
	if err := w.Try(ctx, func() error { return w.leader.UnsetPair(ctx, deleted.UUID) }); err != nil {
		return err
	}
	w.Record(operation.Guest{}, "the replicas of the deleted guest "+deleted.Name+" were removed")
	// An older copy on another host, such as one from a failover, is kept. The leader retires it when the restore finishes.
	isReplica := func(stale overview.StaleCopy) bool {
		return stale.UUID == deleted.UUID && slices.Contains(deleted.Replicas, stale.Host)
	}
	isGone, err := w.AwaitWork(ctx, operation.PairChangeTimeout, func() bool {
		g := operation.GuestWithUUID(w.Status, deleted.UUID)
		isListed := slices.ContainsFunc(w.Status.Deleted, func(other ft.DeletedGuest) bool { return other.UUID == deleted.UUID })
		hasNoCopy := g.UUID == "" || g.Lost != nil
		return hasNoCopy && !isListed && !slices.ContainsFunc(w.Status.StaleCopies, isReplica)
	})
	if isGone || err != nil {
		return err
	}
	return exit.New(exit.Failed, "a host still has a copy of the deleted guest", "ftctl status shows the command that removes it")
}
