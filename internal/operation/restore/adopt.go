package restore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// A host keeps listing a restore whose command has not finished, so that repeating the command only completes that restore, and does
// not overwrite the guest's new writes. This file makes a batch continue what an earlier leader or an earlier command has begun.

// startReportTimeout is how long after a host has started a guest the status may still show the guest as stopped.
const startReportTimeout = 10 * time.Second

// adopt finds out how far the members have got, and chooses the phase with which the batch continues.
func (w worker) adopt(ctx context.Context) error {
	first := w.members[0]
	if w.HasFinished(first.guest) {
		w.recapitulate(ctx)
		return nil
	}
	if err := w.checkHeld(&w.State); err != nil {
		return err
	}
	if w.isUndone() {
		w.phase = undoing
		return nil
	}
	if err := w.awaitEarlierLeader(ctx); err != nil {
		return err
	}
	if w.isJoint() {
		AdoptJointState(w.Status, w.restorations())
	}
	for _, m := range w.members {
		m.before = m.guestIn(w.Status)
		if err := w.findEarlier(ctx, m); err != nil {
			return err
		}
	}
	for _, m := range w.members {
		if err := w.takeOver(ctx, m); err != nil {
			return err
		}
	}
	switch {
	case w.isJoint() || first.needsData:
		w.phase = fetching
	case first.canBeAborted() && !w.IsInterrupted():
		w.phase = stopping
	default:
		w.phase = replacing
	}
	return nil
}

// isUndone reports whether an earlier leader has given the members their old states back after a cancellation.
func (w worker) isUndone() bool {
	for _, m := range w.members {
		if !slices.Contains(w.Saved.Undone, m.guest.Key()) && !wire.SaysRestoreIsUndone(w.Result(m.guest)) {
			return false
		}
	}
	return w.Cancel != nil
}

// awaitEarlierLeader lets the hosts report the last requests of an earlier leader. A host that seemed to wait could otherwise be asked
// to restore a guest for a second time.
func (w worker) awaitEarlierLeader(ctx context.Context) error {
	if !w.IsResumed {
		return nil
	}
	_, err := w.Await(ctx, reportTimeout-time.Since(w.plannedAt), func() bool { return false })
	return err
}

// findEarlier sets a member's Earlier from the record of its host. For a joint restore, that may also be the record of an operation that
// this one has replaced. It returns an error if the host may have replaced the guest's state already, and no longer says so.
func (w worker) findEarlier(ctx context.Context, m *member) error {
	if !w.IsResumed && !m.isJoint() && !m.Earlier.IsFinishing() {
		return nil
	}
	wasPastFetching := m.continuesEarlier() && m.Earlier.Stage != ft.RestoreReady
	mayBeReplaced := w.HasBegun(m.guest) || wasPastFetching || m.hasWrittenData(w.Status)
	var open ft.RestoreProgress
	isOwn := func() bool {
		open = operation.OpenRestore(w.Status, m.guest.UUID)
		if m.isJoint() {
			open = m.ProgressIn(w.Status)
		}
		return m.isReportedAs(open)
	}
	if !isOwn() && mayBeReplaced { // The host's agent may be restarting.
		_, _ = w.Await(ctx, hostTimeout, isOwn) // After a cancellation too, the operator must learn that the guest's data are unknown.
	}
	switch {
	case isOwn():
		m.Request.Host = open.Host
		m.progress, m.Earlier = open, ft.RestoreProgress{}
		isUnderWay := open.IsFinishing() && (w.IsResumed || !open.IsStuck())
		if isUnderWay || open.Stage == ft.RestoreDone && mayBeReplaced {
			m.Earlier = open
			return nil
		}
	case mayBeReplaced:
		hint := m.statusCommand()
		if m.isJoint() {
			hint += ", or abandon the restore with --cancel --force"
		}
		return exit.New(exit.Failed, fmt.Sprintf("no host reports the restore of %s any more; the guest has either its old data or the restored data", m.guest.Name), hint)
	}
	if !m.Request.New && w.HasExpired() { // The operator no longer expects the guest to lose its recent writes.
		return operation.ErrExpired
	}
	return nil
}

// takeOver makes a member continue from its Earlier.
func (w worker) takeOver(ctx context.Context, m *member) error {
	if !m.continuesEarlier() {
		m.needsData = true
		return nil
	}
	m.progress = m.Earlier
	switch {
	case m.progress.IsFinishing():
		m.pending = m.Request
		m.pending.ID = m.progress.Request
		return nil
	case m.isJoint():
		return w.keepStarted(ctx, m)
	}
	return w.closeUnlessRunning(ctx, m)
}

// keepStarted takes over a member that an earlier attempt has finished. If its start has failed, only the start is repeated. If an
// operator has shut it down since, it stays off.
func (w worker) keepStarted(ctx context.Context, m *member) error {
	_, err := w.Await(ctx, startReportTimeout, func() bool {
		return m.progress.Halted || isAsRestored(m.guestIn(w.Status), m.progress.StaysOff)
	})
	state := m.guestIn(w.Status).State
	if m.progress.Halted && state != overview.ServiceRunning {
		m.progress.Stage = ft.RestoreStarting
		return err
	}
	m.progress.Halted, m.progress.Error = false, ""
	m.Request.StayOff = state == overview.ServiceOff
	return err
}

// closeUnlessRunning closes a restore that an earlier command has left in the stage RestoreDone, and returns an error, if the
// guest has stopped since or has never started. Otherwise each later command would wait in vain for the guest, and none could
// restore it again. It does not begin another restore, because the operator has confirmed only the completion of this one.
func (w worker) closeUnlessRunning(ctx context.Context, m *member) error {
	m.progress.Halted, m.progress.Error = false, "" // The operator may have started the guest since the earlier failure.
	isRunning, err := w.Await(ctx, startReportTimeout, func() bool { return isAsRestored(m.guestIn(w.Status), m.Request.StayOff) })
	if isRunning || err != nil {
		return err
	}
	m.progress.Halted = true
	if _, err := w.leader.Restore(ctx, closeRequest(m.Earlier, w.By)); err != nil {
		return err
	}
	if m.isRecreated() && m.guestIn(w.Status).Pair == "" {
		w.Warn("%s is not protected; if you keep it, run %s", m.guest.Name, m.protectCommand())
	}
	hint := "repeat this command to restore it again; or, to keep its current data, start it as " + m.statusCommand() + " advises"
	return exit.New(exit.Failed, m.guest.Name+" was restored by an earlier command, but is not running", hint)
}

// isAsRestored reports whether a guest is in the state in which a restore leaves it: running, or shut off if it is to stay off.
func isAsRestored(g overview.GuestStatus, stayOff bool) bool {
	return g.State == overview.ServiceRunning || stayOff && g.State == overview.ServiceOff
}

// recapitulate ends a batch that an earlier leader has finished, and whose results it has recorded.
func (w worker) recapitulate(ctx context.Context) {
	for _, m := range w.members {
		m.progress = m.doneOn(m.guestIn(w.Status).Host)
		if open := operation.OpenRestore(w.Status, m.guest.UUID); open.Stage == ft.RestoreDone && open.Source == m.Request.Source {
			m.progress = open
			w.closeFinished(ctx, m)
		}
	}
	AdoptJointState(w.Status, w.restorations())
	w.sayUndo()
	w.end(true)
}

func (b *batch) restorations() (all []*Restoration) {
	for _, m := range b.members {
		all = append(all, &m.Restoration)
	}
	return all
}
