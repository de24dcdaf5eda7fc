package restore

import (
	"cmp"
	"context"
	"fmt"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
)

// conclude reports the restored members. After a success, it has their hosts forget the restore. After a cancellation or a failure, the
// hosts keep their records, so that the repeated command only completes the restore. A rollback that has got here is never listed as
// cancelled, because it has overwritten the disks.
func (w worker) conclude(ctx context.Context) error {
	isComplete := true
	var result string
	for _, m := range w.members {
		if m.progress.Halted {
			w.err = cmp.Or(w.err, error(m.failure(m.progress)))
			continue
		}
		result = w.describeResult(m) + undoNote(m.progress)
		// The leader resyncs the replicas of an existing guest in any case.
		if isUnprotected := !m.isProtected && m.getsReplicas(w.Status); isUnprotected && m.Request.New {
			result += "; to protect it, run " + m.protectCommand()
			isComplete = false
		} else if isUnprotected {
			result += "; it is not protected yet"
		}
		m.hasResult = true
		w.Record(m.guest, result)
	}
	if w.isJoint() {
		result = w.undoPoints()
	}
	if isComplete && !w.isOneOfSeveral && result != "" {
		w.Summarize(result)
	}
	if isComplete && !w.isCalledOff(&w.State) && w.err == nil {
		w.markFinished(ctx)
	}
	w.sayRestored()
	w.end(isComplete)
	return nil
}

// markFinished saves that the members are restored, and only then closes the records that show it.
func (w worker) markFinished(ctx context.Context) {
	if w.err = w.MarkFinished(ctx, w.guests()...); w.err != nil {
		return
	}
	for _, m := range w.members {
		w.closeFinished(ctx, m)
	}
}

// closeFinished is CloseFinished, except that it leaves a joint restore to ftctl. If ftctl was killed or has lost its connection, the
// operator has not seen the result, and will repeat the command. The published API recognizes a repetition by its request.
func (w worker) closeFinished(ctx context.Context, m *member) {
	if !m.isJoint() || w.IsUnwatched {
		CloseFinished(ctx, w.leader, w.Run, m.progress)
	}
}

// sayRestored shows the results of the members that have started, and the commands that clean up after the restore or undo it.
func (w worker) sayRestored() {
	for _, m := range w.members {
		if m.progress.Halted {
			continue
		}
		w.Say("%s", w.describeResult(m))
		if instance := m.progress.Source.RecoveryInstance; instance != "" {
			w.Say("  To clean up on the archive: %s", text.Command("ftctl restore {} --remove", instance))
		}
	}
	if w.isJoint() || !w.members[0].progress.Halted {
		w.sayUndo()
	}
}

// describeResult is describeRestored, unless the guest has stopped since its host started it.
func (w worker) describeResult(m *member) string {
	// Without a failure, the status may only be late. It never lists the guest of a rehearsal.
	hasStopped := w.err != nil && m.Request.Rehearsal == nil && !isAsRestored(m.guestIn(w.Status), m.Request.StayOff)
	if hasStopped {
		return fmt.Sprintf("%s was restored on %s from %s, but is not running", m.progress.Guest, m.progress.Host, phrase.RestoreSource(m.progress.Source))
	}
	return m.describeRestored(w.Status, m.progress)
}

// describeRestored returns the result of a completed restore.
func (one Restoration) describeRestored(s overview.Status, done ft.RestoreProgress) string {
	source := phrase.RestoreSource(done.Source)
	if now := one.guestIn(s); now.State == overview.ServiceRunning { // It may have moved while it got its replicas.
		done.Host = now.Host
	}
	if one.Request.StayOff {
		return fmt.Sprintf("%s was restored on %s from %s, and remains shut off", done.Guest, done.Host, source)
	}
	line := fmt.Sprintf("%s is running on %s, restored from %s; %.1f MiB were transferred", done.Guest, done.Host, source, float64(done.SentBytes)/(1<<20))
	if !done.New || done.Source.RecoveryInstance != "" {
		line += fmt.Sprintf(", and the guest was down for %.0f s", done.DownS)
	}
	return line
}

// undoNote returns the end of a guest's result that names its undo point, or an empty string if it has none.
func undoNote(progress ft.RestoreProgress) string {
	if progress.UndoPoint == 0 {
		return ""
	}
	return fmt.Sprint("; its undo point is restore point ", progress.UndoPoint)
}

// undoPoints names the undo points of the members that may have been written. It returns an empty string if there are none.
func (b *batch) undoPoints() string {
	var points []string
	for _, m := range b.members {
		point := cmp.Or(m.commonUndoPoint(), m.progress.UndoPoint)
		if point != 0 && ft.RestoreCommitting.Before(m.progress.Stage) {
			points = append(points, fmt.Sprintf("restore point %d of %s", point, m.guest.Name))
		}
	}
	switch len(points) {
	case 0:
		return ""
	case 1:
		return "the undo point is " + points[0]
	}
	return "the undo points are " + text.List(points)
}

// sayUndo shows the commands that undo a restore. That is one command for all members whose undo points are from one instant.
func (w worker) sayUndo() {
	archive := ArchiveFlag(w.Status, w.members[0].Request.Source)
	var names []string
	var first int
	for _, m := range w.members {
		if point := m.commonUndoPoint(); point != 0 {
			names = append(names, m.guest.Name)
			first = cmp.Or(first, point)
		}
	}
	if first != 0 {
		w.Say("  To undo the restore: %s", text.Command(fmt.Sprintf("ftctl restore {} --in-place --at %d%s", first, archive), names...))
	}
	for _, m := range w.members {
		switch own := m.progress.UndoPoint; {
		case own == 0, own == m.commonUndoPoint():
		case m.commonUndoPoint() == 0:
			w.Say("  To undo the restore: %s", text.Command(fmt.Sprintf("ftctl restore {} --in-place --at %d%s", own, archive), m.guest.Name))
		default:
			w.Say("  What %s has written since that instant is in its restore point %d.", m.guest.Name, own)
		}
	}
}

// commonUndoPoint returns a member's undo point at the instant before the first attempt, or 0.
func (m *member) commonUndoPoint() int {
	return ofMember(m.Restoration, m.Request.Joint.Shared.UndoPoints)
}
