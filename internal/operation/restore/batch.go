package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// batch has the guests that are restored together. Their states are replaced at most once, because a second restore would discard
// their new writes. Its progress is not stored: the first step reads it from the hosts' records and from the task's marks.
type batch struct {
	members        []*member
	isOneOfSeveral bool      // isOneOfSeveral is true if the operation continues after a failure of this batch.
	plannedAt      time.Time // plannedAt is when this leader has first planned the goal.

	phase phase
	taken map[phase]int // taken counts the steps of each phase.
	// afterStall is the phase to which the batch returns after the phase stalled.
	afterStall phase
	err        error // err is why the batch has failed.
	isCutShort bool  // isCutShort is true if a cancellation has kept the batch from its goal.
}

// member is a guest of a batch.
type member struct {
	Restoration
	guest  operation.Guest
	before overview.GuestStatus // before is the guest as it was before the batch's first request.
	// progress is what the guest's host has last reported, and shown is what the operator was last told about the pending request.
	progress, shown ft.RestoreProgress
	// pending is the request that the host has accepted and not completed. It is zero if there is none.
	pending wire.RestoreRequest

	needsData   bool // needsData is true until the host has been asked to fetch the data.
	isProtected bool // isProtected is true once the restored guest has the replicas that the operation gives it.
	hasResult   bool // hasResult is true once this run has recorded what has become of the guest.
}

// phase is the step that a batch takes next.
type phase int

const (
	adopting   phase = iota // find out what earlier attempts have done
	fetching                // have the hosts fetch the data, while the guests run
	stopping                // shut the guests down, and continue up to the point of no return
	replacing               // have the disks written, and the guests started
	stalled                 // wait for a host whose writes keep failing
	protecting              // give the guests their replicas
	concluding              // report the restored guests
	undoing                 // after a failure or a cancellation, give the guests their old states back if possible
	ended
)

// worker takes one step of a batch.
type worker struct {
	*batch
	*operation.Run
	leader Leader
	kind   operation.Kind
}

// plan adds the batch's next step to an effect.
func (b *batch) plan(l Leader, s *operation.State, e *operation.Effect) {
	due := b.due(s)
	if due == ended {
		return
	}
	step, work := b.stepFor(due, s)
	if n := b.taken[due]; n > 0 { // A cancelled operation takes no step twice.
		step.Name += fmt.Sprintf(" (attempt %d)", n+1)
	}
	if due <= replacing {
		step.Harms = b.harms()
	}
	if due > adopting && due <= protecting {
		step.Guests = s.Held(b.guests())
	}
	step.Do = func(ctx context.Context, r *operation.Run) error {
		b.phase = due
		b.taken[due]++
		w := worker{batch: b, Run: r, leader: l, kind: step.Kind}
		w.explainInterruption()
		w.endStep(work(w, ctx))
		return nil // Restore.finish returns the batch's error. The run would repeat a step of which only some requests are safe to repeat.
	}
	e.Add(step)
	if due == protecting {
		e.Stop = func(ctx context.Context, r *operation.Run) error { return r.StopGuests(ctx, b.guests()) }
	}
}

// due returns the phase whose step is next, which a cancellation or a newer request may have changed.
func (b *batch) due(s *operation.State) phase {
	isCalledOff := b.isCalledOff(s)
	isBeforeReplacing := b.phase == fetching || b.phase == stopping
	switch {
	case isCalledOff && b.phase == protecting:
		return concluding
	case isCalledOff && isBeforeReplacing && !b.mayBeWritten(s):
		return undoing
	}
	return b.phase
}

// stepFor returns the name and the kind of a phase's step, and its work.
func (b *batch) stepFor(p phase, s *operation.State) (operation.Step, func(worker, context.Context) error) {
	step := func(kind operation.Kind, name string) operation.Step {
		return operation.Step{Kind: kind, Name: name + " " + (&operation.Scope{Guests: b.guests()}).Names()}
	}
	first, early := b.members[0], operation.Stoppable
	if b.mayBeWritten(s) || p == adopting && s.IsResumed {
		early = operation.Closing
	}
	switch p {
	case adopting:
		return step(early, "the search for an unfinished restore of"), worker.adopt
	case fetching:
		return step(early, "the transfer of the data of"), worker.fetch
	case stopping:
		if b.isJoint() || first.canBeAborted() || first.Copy {
			return step(early, "the shutdown of"), worker.stop
		}
		return step(operation.Final, "the restore of"), worker.stop
	case replacing:
		if first.Copy { // A copy overwrites nothing, and its removal may take over at any time.
			return step(operation.UnderWay, "the restore of"), worker.replace
		}
		return step(operation.Closing, "the restore of"), worker.replace
	case stalled: // A newer request may take over, because the writes may never succeed.
		return step(operation.UnderWay, "the wait for the failing writes of"), worker.awaitWrites
	case protecting:
		return step(operation.Stoppable, "the protection of"), worker.protect
	case concluding:
		return step(operation.Closing, "the end of the restore of"), worker.conclude
	case undoing, ended:
	}
	return step(operation.Closing, "the cleanup after the restore of"), worker.undo
}

// endStep chooses the phase that follows a step with an error. A step that succeeds sets the phase itself.
func (w worker) endStep(err error) {
	mayBeCalledOff := w.kind == operation.Stoppable || w.kind == operation.Final
	switch {
	case err == nil:
	case errors.Is(err, errStuck):
		w.phase, w.afterStall = stalled, w.phase
	case errors.Is(err, operation.ErrStopped) && mayBeCalledOff: // The next plan sees why.
	case errors.Is(err, operation.ErrStopped):
		w.handOver()
	default:
		w.err = err
		w.phase = undoing
	}
}

// handOver ends a batch whose unfinished work a newer request has taken over. A rollback then counts as failed, and not as cancelled,
// because its host may still overwrite the disks.
func (w worker) handOver() {
	for _, m := range w.members {
		open := m.reportedIn(w.Status)
		if m.hasResult || !open.IsFinishing() {
			continue
		}
		line := fmt.Sprintf("a newer request has taken over the restore of %s, while %s", m.guest.Name, phrase.RestoreStage(open))
		if m.Request.New {
			w.report(m, line)
		} else {
			w.err = cmp.Or(w.err, error(exit.New(exit.Failed, line, m.statusCommand())))
		}
	}
	w.end(false)
}

// end ends the batch. isComplete is false if a cancellation or a newer request may have kept it from its goal.
func (w worker) end(isComplete bool) {
	w.phase = ended
	if !isComplete && !w.IsEnding() {
		w.err = cmp.Or(w.err, w.checkHeld(&w.State))
	}
	if w.err == nil {
		w.isCutShort = !isComplete
		return
	}
	if points := w.undoPoints(); points != "" {
		w.err = fmt.Errorf("%w; %s", w.err, points)
	}
	for _, m := range w.members {
		if !m.hasResult {
			w.RecordFailure(m.guest, w.err)
		}
	}
	if w.isOneOfSeveral {
		w.ShowFailure(w.err)
	}
}

// report shows and records what has become of a member.
func (w worker) report(m *member, line string) {
	m.hasResult = true
	w.Done(m.guest, line)
}

// explainInterruption sets what ftctl says after Ctrl-C.
func (w worker) explainInterruption() {
	m := w.members[0]
	host, name := m.Request.Host, m.Request.Guest
	switch {
	case w.phase == protecting, w.phase == concluding:
	case w.phase <= fetching && w.kind == operation.Stoppable: // prepare names the guest whose data is being fetched.
	case w.isJoint():
		w.IfInterrupted("interrupted: all guests get either their old data or the restored data", "ftctl status")
	case w.phase == undoing && !m.isFinishing():
		w.IfInterrupted(fmt.Sprintf("interrupted: %s is unchanged", name), m.resumeHint())
	case m.Request.New && !m.Copy:
		w.IfInterrupted(fmt.Sprintf("interrupted: %s finishes the restore of %s automatically", host, name), m.RepeatCommand+" protects it afterwards")
	default:
		w.IfInterrupted(fmt.Sprintf("interrupted: %s finishes the restore of %s automatically", host, name), m.statusCommand())
	}
}

// isCalledOff reports whether the batch must begin no further work.
func (b *batch) isCalledOff(s *operation.State) bool { return s.IsEnding() || b.checkHeld(s) != nil }

func (b *batch) isJoint() bool { return b.members[0].isJoint() }

// mayBeWritten reports whether this operation may have asked a host to write a member of a joint restore. All members must then be
// completed.
func (b *batch) mayBeWritten(s *operation.State) bool {
	return b.isJoint() && s.HasBegun(b.members[0].guest)
}

func (b *batch) guests() (guests []operation.Guest) {
	for _, m := range b.members {
		guests = append(guests, m.guest)
	}
	return guests
}

// checkHeld returns an error if a newer request has taken a member from the operation.
func (b *batch) checkHeld(s *operation.State) error {
	if i := slices.IndexFunc(b.members, func(m *member) bool { return !s.Holds(m.guest) }); i >= 0 {
		return operation.LeftAlone(b.members[i].guest)
	}
	return nil
}

func (b *batch) harms() (harms []string) {
	for _, m := range b.members {
		if !m.Request.New {
			harms = append(harms, "overwrite the disks of "+m.guest.Name)
		}
		if m.Deleted != nil {
			harms = append(harms, "delete the replicas of the deleted guest "+m.guest.Name)
		}
	}
	return harms
}
