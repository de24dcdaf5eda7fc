package operation

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
)

// restoreHostTimeout is how long ftctl waits for a host that has stopped reporting a restore, for example while its agent
// restarts.
const restoreHostTimeout = time.Minute

// While a host does not report a restore, ftctl prints a warning after firstWarningDelay, and repeats it every warningInterval.
const (
	firstWarningDelay = 3 * time.Second
	warningInterval   = 15 * time.Second
)

// restoreReportTimeout is the time within which a host is expected to report a request that it has accepted.
const restoreReportTimeout = 3 * time.Second

// Restoration describes the restore of one guest from an archive. A restore has two steps. The host first fetches the data
// (wire.RestorePrepare), and then replaces the guest's state with it (wire.RestoreFinish).
type Restoration struct {
	// Request is the request without its ID and action, which each step fills in. For a new guest, the host may be empty too.
	Request wire.RestoreRequest `json:"request,omitzero"`
	// Archived holds the settings that a new guest gets, unless Copy is set.
	Archived wire.ArchivedGuest `json:"archived,omitzero"`
	// Copy means that the new guest is only a copy, and is not protected afterwards.
	Copy bool `json:"copy,omitzero"`
	// Earlier is the progress of the same restore, if an interrupted command has already started it. Otherwise it is zero.
	Earlier ft.RestoreProgress `json:"earlier,omitzero"`
	// Deleted describes the replicas that remain in the cluster of a deleted guest that is restored as a new one. They are
	// removed once all data is fetched. It is nil if nothing remains.
	Deleted *ft.DeletedGuest `json:"deleted,omitzero"`
	// Lost is set if the cluster still knows the guest, but has no usable copy of it.
	Lost *ft.LostGuest `json:"lost,omitzero"`
	// RepeatCommand is the command that continues the restore.
	RepeatCommand string `json:"repeat_command,omitzero"`
	// beforeFinish is called before the host is asked to replace the guest's state. beforeClose is called before it
	// is asked to forget the completed restore.
	beforeFinish, beforeClose func(context.Context) error
}

// restore restores a guest, and waits until it is protected. The operator must already have confirmed the restore. If there is
// an error, the result shows how far the restore got.
func (r *Runner) restore(ctx context.Context, job Restoration) (progress ft.RestoreProgress, err error) {
	job.Request.By = r.By
	progress = job.Earlier
	switch {
	case progress.IsFinishing():
		progress, err = r.watchRestore(ctx, job, progress.Request, progress.Request)
	case progress.Stage == ft.RestoreDone:
		// The operator may have started the guest since the earlier failure.
		progress.Halted = false
		progress.Error = ""
		if err = r.closeUnlessRunning(ctx, job); err != nil {
			progress.Halted = true
		}
	default:
		progress, err = r.transfer(ctx, job)
	}
	if err != nil {
		return progress, err
	}
	if progress.Stage == ft.RestoreDone {
		r.Note(progress.Guest, progress.Notes...)
	}
	if progress.Halted {
		return progress, job.failure(progress)
	}
	if err := r.protectRestored(ctx, job); err != nil {
		return progress, err
	}
	if err := job.beforeClose(ctx); err != nil {
		return progress, err
	}
	if err := r.CloseRestore(ctx, progress); err != nil {
		r.Report.Warn("%s will keep listing the restore for an hour (%v)", progress.Host, err)
	}
	return progress, nil
}

// OpenRestore returns the restore of the guest with this UUID, or the zero value if the status has none.
func OpenRestore(s ft.Status, uuid string) ft.RestoreProgress {
	if i := slices.IndexFunc(s.Restores, func(r ft.RestoreProgress) bool { return r.UUID == uuid }); i >= 0 {
		return s.Restores[i]
	}
	return ft.RestoreProgress{}
}

// CloseRestore tells a host to forget a restore, and to delete any fetched data that was not used.
func (r *Runner) CloseRestore(ctx context.Context, progress ft.RestoreProgress) error {
	_, err := r.Cluster.Restore(ctx, wire.RestoreRequest{ID: rand.Text(), Do: wire.RestoreClose, Guest: progress.Guest, UUID: progress.UUID, Host: progress.Host, Source: progress.Source, By: r.By})
	return err
}

// transfer runs both steps of a restore. If the guest's current state cannot be saved, it needs Request.NoUndo. It finds that out before
// the guest is stopped if possible.
func (r *Runner) transfer(ctx context.Context, job Restoration) (progress ft.RestoreProgress, err error) {
	if job.Request.Host, err = r.HostFor(ctx, job); err != nil {
		return progress, err
	}
	before, err := r.statusWithRetry(ctx)
	if err != nil {
		return progress, err
	}
	progress, err = r.restoreStep(ctx, job, wire.RestorePrepare, job.reportedIn(before).Request)
	if err == nil && progress.Stage == ft.RestoreReady && job.Deleted != nil {
		err = r.dropDeleted(ctx, *job.Deleted)
	}
	// RestoreReady means that the data is fetched. The host stays in that stage if it cannot save the guest's state, and NoUndo
	// then gives the reason.
	for err == nil && progress.Stage == ft.RestoreReady {
		if progress.NoUndo != "" && !job.Request.NoUndo {
			return progress, LossNotAccepted(DescribeNoUndo(job.Request.Guest, progress.NoUndo))
		}
		if progress.Halted {
			break
		}
		if err = job.beforeFinish(ctx); err == nil {
			progress, err = r.restoreStep(ctx, job, wire.RestoreFinish, progress.Request)
		}
	}
	return progress, err
}

// restoreStep sends the request for one step, and watches it. previous is the ID of the request that the host has reported
// until now.
func (r *Runner) restoreStep(ctx context.Context, job Restoration, do wire.RestoreAction, previous string) (ft.RestoreProgress, error) {
	job.Request.ID = rand.Text()
	job.Request.Do = do
	if _, err := retry(ctx, pollFast, pairChangeTimeout, transient, func() (wire.OperationResponse, error) { return r.Cluster.Restore(ctx, job.Request) }); err != nil {
		return ft.RestoreProgress{}, unknownOutcome(ctx, err)
	}
	return r.watchRestore(ctx, job, job.Request.ID, previous)
}

// watchRestore shows the progress of the request with this id until the host has completed the step or has halted. previous is
// the ID of the request that the host reported before this one.
func (r *Runner) watchRestore(ctx context.Context, job Restoration, id, previous string) (progress ft.RestoreProgress, _ error) {
	var lastWarning time.Time
	// other remembers a restore of the same guest by another command. That restore may finish before this command gives up
	// waiting for its own.
	var other ft.RestoreProgress
	for lastSeen, lastShown := time.Now(), time.Now(); clock.Sleep(ctx, pollFast) == nil; {
		s, _ := r.Cluster.Status(ctx) // Errors are ignored, because a restore continues through a change of leader.
		i := slices.IndexFunc(s.Restores, func(r ft.RestoreProgress) bool { return r.Request == id })
		if i < 0 { // The host does not report this request.
			if open := job.reportedIn(s); open.Request != "" && open.Request != previous {
				other = open
			}
			if other.Request != "" && (progress.Request == id || time.Since(lastSeen) > restoreReportTimeout) {
				return progress, job.replacedBy(other)
			}
			if err := job.checkUnreported(s, time.Since(lastSeen)); err != nil {
				return progress, err
			}
			if time.Since(lastSeen) > firstWarningDelay && time.Since(lastWarning) > warningInterval {
				lastWarning = time.Now()
				r.Report.Warn("%s has not reported the restore of %s for %v; waiting up to %v", job.Request.Host, job.Request.Guest, time.Since(lastSeen).Round(time.Second), restoreHostTimeout)
			}
			continue
		}
		before := progress
		other = ft.RestoreProgress{}
		progress = s.Restores[i]
		lastSeen = time.Now()
		switch {
		case progress.Halted, progress.Stage == ft.RestoreReady, progress.Stage == ft.RestoreDone:
			return progress, nil
		case progress.Stage == ft.RestoreSaving && job.Lost != nil: // A lost guest has no state to save.
		case progress.Stage != before.Stage:
			lastShown = time.Now()
			r.Report.Say("%s: %s", progress.Guest, phrase.RestoreStage(progress))
		case progress.Error != "" && before.Error == "":
			r.Report.Warn("%s is retrying, because %s", progress.Host, progress.Error)
		// At least 1 MiB is left.
		case progress.LeftBytes >= 1<<20 && progress.DoneBytes != before.DoneBytes && time.Since(lastShown) > transferProgressInterval:
			lastShown = time.Now()
			r.Report.Say("  %v of %v", ft.MiB(progress.DoneBytes>>20), ft.MiB((progress.DoneBytes+progress.LeftBytes)>>20))
		}
	}
	if job.Request.Do == wire.RestorePrepare {
		return progress, exit.New(exit.Interrupted, fmt.Sprintf("interrupted: %s continues to fetch the data, and leaves %s unchanged", job.Request.Host, job.Request.Guest), job.resumeHint())
	}
	hint := "ftctl status " + text.Shell(job.Request.Guest)
	if job.Request.New && !job.Copy {
		hint = job.RepeatCommand + " protects it afterwards"
	}
	return progress, exit.New(exit.Interrupted, fmt.Sprintf("interrupted: %s finishes the restore of %s automatically", job.Request.Host, job.Request.Guest), hint)
}

// reportedIn returns the restore of the guest that the request's host reports, or the zero value.
func (job Restoration) reportedIn(s ft.Status) ft.RestoreProgress {
	for _, open := range s.Restores {
		if open.UUID == job.Request.UUID && open.Host == job.Request.Host {
			return open
		}
	}
	return ft.RestoreProgress{}
}

// replacedBy returns the error for a command whose request was replaced on the host by the request of another command. Only a
// prepare request is known to have changed nothing.
func (job Restoration) replacedBy(other ft.RestoreProgress) error {
	name := job.Request.Guest
	source := phrase.RestoreSource(other.Source)
	hint := "ftctl status " + text.Shell(name)
	if job.Request.Do == wire.RestorePrepare {
		return exit.New(exit.Refused, fmt.Sprintf("this command has not restored %s, because another command is restoring it from %s", name, source), hint)
	}
	return exit.New(exit.Failed, fmt.Sprintf("another command has taken over the restore of %s, and restores it from %s", name, source), hint)
}

// checkUnreported returns an error if ftctl should stop waiting for a host that has not reported the restore for the duration
// unreportedFor.
func (job Restoration) checkUnreported(s ft.Status, unreportedFor time.Duration) error {
	name := job.Request.Guest
	host := job.Request.Host
	g := GuestWithUUID(s, job.Request.UUID)
	if !job.Request.New && g.State == ft.ServiceRunning && g.Host != host {
		what := fmt.Sprintf("%s was lost during the restore, so %s was failed over to %s with its data from before the restore", host, name, g.Host)
		return exit.New(exit.Unavailable, what, "to restore it there, repeat "+job.RepeatCommand)
	}
	if unreportedFor <= restoreHostTimeout {
		return nil
	}
	what := fmt.Sprintf("%s no longer reports the restore of %s; the guest has either its old data or the restored data", host, name)
	return exit.New(exit.Unavailable, what, fmt.Sprintf("see ftctl status %s, and then repeat %s", text.Shell(name), job.RepeatCommand))
}

// resumeHint tells the operator how to continue or cancel an unfinished restore.
func (job Restoration) resumeHint() string {
	return fmt.Sprintf("run %s to continue the restore, or ftctl restore %s --cancel to delete the fetched data", job.RepeatCommand, text.Shell(job.Request.Guest))
}

// failure returns the error for a restore that has halted.
func (job Restoration) failure(progress ft.RestoreProgress) error {
	switch {
	case progress.Stage == ft.RestoreDone:
		return exit.New(exit.Failed, fmt.Sprintf("%s was restored on %s, but did not start: %s", progress.Guest, progress.Host, progress.Error), "ftctl status "+text.Shell(progress.Guest))
	case progress.Stage == ft.RestoreReady && progress.Source.RecoveryInstance != "":
		return exit.New(exit.Failed, fmt.Sprintf("%s has not returned from the archive, and may be shut off on both sides: %s", progress.Guest, progress.Error),
			fmt.Sprintf("run %s to continue the restore; until then, you can start the guest on the archive with virsh start %s", job.RepeatCommand, text.Shell(progress.Source.RecoveryInstance)))
	case progress.New, progress.Mixed:
		return exit.New(exit.Failed, fmt.Sprintf("%s was not restored: %s", progress.Guest, progress.Error), job.resumeHint())
	}
	return exit.New(exit.Failed, fmt.Sprintf("%s was not restored, and is unchanged: %s", progress.Guest, progress.Error), job.resumeHint())
}

// PreferRollback returns a refusal that names the rollback of a pair's guest, if that is why the guest is not running. Otherwise it
// returns err.
func PreferRollback(s ft.Status, pair string, err error) error {
	guest := GuestOf(s, pair)
	if open := OpenRestore(s, guest.UUID); err != nil && open.IsFinishing() {
		why := fmt.Sprintf("%s is being rolled back to %s", guest.Name, phrase.RestoreSource(open.Source))
		return &ft.Fault{Code: ft.FaultRefused, Cause: ft.CauseInProgress, NotApplied: true, Text: why, Hint: "wait until the rollback has ended"}
	}
	return err
}
