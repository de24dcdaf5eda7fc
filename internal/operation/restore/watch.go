package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/client"
)

// This file sends a request to a member's host, and follows the host's reports about it.

const (
	// hostTimeout limits the wait for a host that has stopped reporting a restore, for example while its agent restarts.
	hostTimeout = time.Minute
	// reportTimeout is the time within which a host is expected to report a request that it has accepted.
	reportTimeout = 3 * time.Second
	// warningInterval is how often a warning is repeated while a host does not report a restore.
	warningInterval = 15 * time.Second
	// progressInterval is how often the progress of a transfer to or from an archive is shown.
	progressInterval = 10 * time.Second
)

// errStuck ends a step while the writes of a host keep failing. The step is taken again once they succeed.
var errStuck = errors.New("the disks cannot be written")

// isBusy reports whether the member's host is working on a request.
func (m *member) isBusy() bool { return m.pending.ID != "" }

// isFinishing reports whether the pending request asks for more than the transfer of the data.
func (m *member) isFinishing() bool { return m.isBusy() && m.pending.Do != wire.RestorePrepare }

// checkCalledOff returns operation.ErrStopped if the step must send no further request.
func (w worker) checkCalledOff(ctx context.Context) error {
	if w.kind != operation.Stoppable {
		return nil
	}
	_ = w.Refresh(ctx) // Only the task is needed, which is read in any case.
	if w.Cancel != nil {
		return operation.ErrStopped
	}
	return nil
}

// request returns once a member's host has accepted a request, which is then pending.
func (w worker) request(ctx context.Context, m *member, request wire.RestoreRequest) error {
	if err := cmp.Or(w.checkCalledOff(ctx), w.checkHeld(&w.State)); err != nil {
		return err
	}
	blocksOthers := m.progress.IsBarred() && request.Do != wire.RestorePrepare && w.phase == replacing
	err := w.send(ctx, request, blocksOthers)
	if errors.Is(err, operation.ErrStopped) && w.awaitReport(ctx, m, request.ID) { // An attempt without a response has arrived.
		err = nil
	}
	if err == nil {
		m.pending, m.shown = request, ft.RestoreProgress{}
	}
	return err
}

// send returns once a host has accepted a request. blocksOthers means that the other members stay off without this one, so that it
// is worth waiting for an agent that is restarting.
func (w worker) send(ctx context.Context, request wire.RestoreRequest, blocksOthers bool) error {
	err := w.Try(ctx, func() error {
		_, err := w.leader.Restore(ctx, request)
		if blocksOthers {
			return operation.Again(err, hostTimeout)
		}
		return operation.AgainIf(operation.IsTransient, err, operation.PairChangeTimeout)
	})
	othersMayHaveChanged := w.isJoint() && request.Do != wire.RestorePrepare
	if f, isFault := errors.AsType[*ft.Fault](err); isFault && f.NotApplied && othersMayHaveChanged {
		return exit.Restate(err, exit.Of(f.Code), f.Text, f.Hint)
	}
	return client.UnknownOutcome(ctx, err)
}

// awaitReport waits briefly until a member's host reports a request, and returns whether it does.
func (w worker) awaitReport(ctx context.Context, m *member, id string) bool {
	isReported, _ := w.AwaitWork(ctx, reportTimeout, func() bool { return m.reportedIn(w.Status).Request == id }) // The next wait ends too.
	return isReported
}

// follow watches a member's pending request until the host has completed it, or until isEnough, which may be nil. It returns an error if
// the restore cannot continue. If the guest's current state cannot be saved, that needs Request.NoUndo, which is found out before the
// guest is stopped if possible.
func (w worker) follow(ctx context.Context, m *member, isEnough func() bool) error {
	if !m.isBusy() {
		return nil
	}
	// Ctrl-C leaves a transfer running, and the rollback of a single guest. A later request can still stop them.
	isCalledOff := func() bool {
		keepsRunning := w.IsInterrupted() && (w.phase == fetching || !w.isJoint())
		return w.kind == operation.Stoppable && w.Cancel != nil && !keepsRunning
	}
	isStuck := func() bool { return m.progress.Request == m.pending.ID && m.progress.IsStuck() }
	hasEnough := func() bool { return isEnough != nil && isEnough() }
	err := w.watch(ctx, m, w.Log, func() bool { return isCalledOff() || isStuck() || hasEnough() })
	switch p := m.progress; {
	case err != nil:
		return err
	case m.isBusy() && isCalledOff():
		return operation.ErrStopped
	case isStuck():
		return errStuck
	case m.isBusy():
	case p.Stage == ft.RestoreReady && p.NoUndo != "" && !m.Request.NoUndo:
		return LossNotAccepted(describeNoUndo(m.guest.Name, p.NoUndo))
	// A guest that is restored but does not start must not keep the other members off.
	case p.Halted && (p.Stage != ft.RestoreDone || p.IsBarred()):
		return w.withDamageHint(ctx, p.Source, m.failure(p))
	}
	return nil
}

// awaitWrites waits until no host's writes are failing.
func (w worker) awaitWrites(ctx context.Context) error {
	_, err := w.AwaitWork(ctx, operation.NoLimit, func() bool {
		return !slices.ContainsFunc(w.members, func(m *member) bool { return m.isBusy() && m.reportedIn(w.Status).IsStuck() })
	})
	w.phase = w.afterStall
	return err
}

// watch shows the progress of a member's pending request, until the host has completed it or has halted, or until isEnough.
func (w worker) watch(ctx context.Context, m *member, log operation.Log, isEnough func() bool) (err error) {
	v := watcher{member: m, Log: log, previous: m.progress.Request, seenAt: time.Now(), shownAt: time.Now()}
	_, waitErr := w.AwaitWork(ctx, operation.NoLimit, func() bool {
		err = v.read(w.Status)
		return err != nil || !m.isBusy() || isEnough()
	})
	return cmp.Or(waitErr, err)
}

// watcher reads the reports about a member's pending request.
type watcher struct {
	*member
	operation.Log
	previous string // previous is the ID of the request that the host has reported before the watch.
	// other is a restore of the same guest by another command, which may finish before the watch gives up waiting for its own.
	other                     ft.RestoreProgress
	seenAt, shownAt, warnedAt time.Time
}

// read updates the member from a status. It returns an error if the host will not complete the request.
func (v *watcher) read(s overview.Status) error {
	i := slices.IndexFunc(s.Restores, func(open ft.RestoreProgress) bool { return open.Request == v.pending.ID })
	if i < 0 {
		return v.miss(s)
	}
	v.progress = s.Restores[i]
	v.other = ft.RestoreProgress{}
	v.seenAt = time.Now()
	if v.progress.Halted || v.progress.Waiting || isAtRest(v.progress.Stage) {
		v.pending = wire.RestoreRequest{}
		return nil
	}
	v.show()
	return nil
}

func isAtRest(stage ft.RestoreStage) bool { return stage == ft.RestoreReady || stage == ft.RestoreDone }

// miss deals with a status in which the host does not report the request.
func (v *watcher) miss(s overview.Status) error {
	if open := v.reportedIn(s); open.Request != "" && open.Request != v.previous {
		v.other = open
	}
	unreportedFor := time.Since(v.seenAt)
	wasReported := v.progress.Request == v.pending.ID
	if v.other.Request != "" && (wasReported || unreportedFor > reportTimeout) {
		return v.replacedBy(v.other)
	}
	if err := v.checkUnreported(s, unreportedFor); err != nil {
		return err
	}
	if unreportedFor > reportTimeout && time.Since(v.warnedAt) > warningInterval {
		v.warnedAt = time.Now()
		v.Warn("%s has not reported the restore of %s for %v; waiting up to %v", v.Request.Host, v.Request.Guest, unreportedFor.Round(time.Second), hostTimeout)
	}
	return nil
}

// show tells the operator what has changed in the member's progress.
func (v *watcher) show() {
	before, now := v.shown, v.progress
	v.shown = now
	isCopying := now.LeftBytes >= 1<<20 && now.DoneBytes != before.DoneBytes
	switch {
	case now.Stage == ft.RestoreSaving && (v.Lost != nil || now.New): // There is no state to save.
	case now.Stage == ft.RestoreStarting && v.Request.StayOff:
	case now.Stage == ft.RestoreCommitting && now.Error == "": // This takes only a moment.
	case now.Stage != before.Stage:
		v.shownAt = time.Now()
		v.Note(now.Guest, phrase.RestoreStage(now))
	case now.Error != "" && before.Error == "":
		v.Warn("%s is retrying, because %s", now.Host, now.Error)
	case isCopying && time.Since(v.shownAt) > progressInterval:
		v.shownAt = time.Now()
		v.Say("  %v of %v", ft.MiB(now.DoneBytes>>20), ft.MiB((now.DoneBytes+now.LeftBytes)>>20))
	}
}

// withDamageHint replaces the hint of a failed restore if the archive lists its restore point as damaged, because repeating the
// command would then fail again.
func (w worker) withDamageHint(ctx context.Context, source ft.RestoreSource, failure *exit.Error) error {
	archived, _ := w.leader.ArchivedGuest(ctx, source.Archive, source.UUID) // Without an answer, the hint stays.
	if slices.ContainsFunc(archived.Points, func(p wire.PointSummary) bool { return p.Number == source.Point && p.Damaged != "" }) {
		failure.Hint = fmt.Sprintf("choose another restore point with --at; %s shows which are intact", text.Command("ftctl points {} --check", archived.Name))
	}
	return failure
}

// replacedBy returns the error for a command whose request was replaced on the host by the request of another command. Only a
// prepare request is known to have changed nothing.
func (m *member) replacedBy(other ft.RestoreProgress) error {
	name := m.Request.Guest
	source := phrase.RestoreSource(other.Source)
	hint := m.statusCommand()
	if m.pending.Do == wire.RestorePrepare {
		return exit.New(exit.Refused, fmt.Sprintf("this command has not restored %s, because another command is restoring it from %s", name, source), hint)
	}
	return exit.New(exit.Failed, fmt.Sprintf("another command has taken over the restore of %s, and restores it from %s", name, source), hint)
}

// checkUnreported returns an error if the operation should stop waiting for a host that has not reported the restore for the duration
// unreportedFor.
func (one Restoration) checkUnreported(s overview.Status, unreportedFor time.Duration) error {
	name := one.Request.Guest
	host := one.Request.Host
	g := one.guestIn(s)
	if !one.Request.New && g.State == overview.ServiceRunning && g.Host != host {
		return one.failedOver(g.Host)
	}
	if unreportedFor <= hostTimeout {
		return nil
	}
	what := fmt.Sprintf("%s no longer reports the restore of %s; the guest has either its old data or the restored data", host, name)
	return exit.New(exit.Unavailable, what, fmt.Sprintf("see %s, and then repeat %s", one.statusCommand(), one.RepeatCommand))
}

// failedOver returns the error for a guest that has left the host of its restore.
func (one Restoration) failedOver(to ft.HostID) error {
	what := fmt.Sprintf("%s was lost during the restore, so %s was failed over to %s with its data from before the restore", one.Request.Host, one.Request.Guest, to)
	return exit.New(exit.Unavailable, what, "to restore it there, repeat "+one.RepeatCommand)
}

// failure returns the error for a restore that has halted.
func (one Restoration) failure(progress ft.RestoreProgress) *exit.Error {
	switch {
	case progress.Stage == ft.RestoreDone:
		return exit.New(exit.Failed, fmt.Sprintf("%s was restored on %s, but did not start: %s", progress.Guest, progress.Host, progress.Error), one.statusCommand())
	case progress.Stage == ft.RestoreReady && progress.Source.RecoveryInstance != "":
		return exit.New(exit.Failed, fmt.Sprintf("%s has not returned from the archive, and may be shut off on both sides: %s", progress.Guest, progress.Error),
			fmt.Sprintf("run %s to continue the restore; until then, you can start the guest on the archive with %s", one.RepeatCommand, text.Command("virsh start", progress.Source.RecoveryInstance)))
	case progress.New, progress.Mixed, progress.IsBarred():
		return exit.New(exit.Failed, fmt.Sprintf("%s was not restored: %s", progress.Guest, progress.Error), one.resumeHint())
	}
	return exit.New(exit.Failed, fmt.Sprintf("%s was not restored, and is unchanged: %s", progress.Guest, progress.Error), one.resumeHint())
}
