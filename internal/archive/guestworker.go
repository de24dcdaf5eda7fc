package archive

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/archive/store"
	"ftagent/internal/base/clock"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// retiredAfter is how long a guest must be missing from the catalog before it counts as retired, which means that ftctl restore
// --all leaves it out.
const retiredAfter = time.Hour

// guestWorker maintains the restore points of one guest, and is the only writer of the guest's directory. It runs five loops
// concurrently: backups (called pulls), upkeep (expiry and merges), checks of the stored files, checks of booted restore points,
// and test boots. They block each other only briefly.
//
// Backups run only while the cluster offers the guest, which means that the guest is in the leader's catalog of guests to back
// up.
type guestWorker struct {
	archive *Archive
	guest   store.Guest
	log     zerolog.Logger

	wakePulls, wakeUpkeep, wakeChecks wakeup
	requests                          requests

	missingSince time.Time // since when the guest is missing from the catalog; used only by setOffered
	dirModified  time.Time // the last known modification time of the guest's directory; used only by noticeChanges

	refreshMu sync.Mutex // keeps an older result of refreshSummary from overwriting a newer one
	mu        sync.Mutex
	state     workerState
}

// workerState is what a guestWorker currently knows about its guest.
type workerState struct {
	offeredAs     string // the guest's name in the catalog, or empty if it is not offered
	name          string // the guest's name in the newest restore point
	summary       ft.Archived
	waitsS        []int64         // see ft.RecentPoints; it ends with the newest restore point in summary
	damage        string          // a sentence about damaged restore points, or empty
	unbootable    string          // why this machine cannot boot the newest restore point, or empty
	progress      ft.PullProgress // the progress of the next restore point
	staysSeparate string          // why the guest keeps getting separate restore points, or empty
	leftBecause   string          // why the guest's last instant has failed, or empty

	bootedProblems []string // a sentence for each recovery instance whose restore point is damaged or cannot be checked
	hasTPM         bool     // a restore point has a TPM state
	isTPMLeftOut   bool     // the newest restore point is missing its TPM state

	// nextIsEarly and lastWasEarly report whether pullEarly has brought forward the next restore point, or the previous one.
	nextIsEarly, lastWasEarly bool

	checkRequestedAt time.Time // when the cluster requested the check that has not ended yet, or zero

	pullErr, upkeepErr, checkErr, tpmErr error
}

// wakeup is a channel that wakes a loop. It buffers one signal, and is never closed.
type wakeup chan struct{}

// signal wakes the loop without blocking.
func (w wakeup) signal() {
	select {
	case w <- struct{}{}:
	default:
	}
}

func newGuestWorker(a *Archive, g store.Guest) *guestWorker {
	w := &guestWorker{archive: a, guest: g, log: a.log.With().Str("uuid", g.UUID).Logger(), wakePulls: make(wakeup, 1), wakeUpkeep: make(wakeup, 1)}
	w.wakeChecks = make(wakeup, 1)
	_, _ = w.refreshSummary() // runUpkeep tries again and reports any error
	return w
}

func (w *guestWorker) run(ctx context.Context) {
	clock.All(ctx, []func(context.Context){w.runPulls, w.runUpkeep, w.runChecks, w.runBootedChecks, w.runTestBoots})
}

// currentState returns a copy of the worker's state.
func (w *guestWorker) currentState() workerState {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.state
}

// updateState modifies the worker's state under its lock.
func (w *guestWorker) updateState(change func(*workerState)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change(&w.state)
}

func (w *guestWorker) name() string {
	state := w.currentState()
	return cmp.Or(state.name, state.offeredAs, w.guest.UUID)
}

func (w *guestWorker) backupInterval() time.Duration { return w.archive.site.For(w.name()).Every }

// setOffered records the guest's name in the latest catalog. An empty name means that the cluster does not offer the guest.
func (w *guestWorker) setOffered(name string) {
	w.recordRetirement(name != "")
	w.updateState(func(state *workerState) {
		if state.offeredAs == "" && name != "" {
			w.wakePulls.signal()
		}
		state.offeredAs = name
	})
}

// recordRetirement stores whether the cluster has stopped offering the guest. It waits for retiredAfter first, because guests
// can be missing from the last catalogs of a site that is failing.
func (w *guestWorker) recordRetirement(offered bool) {
	if offered {
		w.missingSince = time.Time{}
	} else {
		// A guest without a restore point since this archive joined may belong to a lost cluster, and be waiting for its restore.
		if w.currentState().summary.Last.Before(w.archive.cluster.joinedAt) {
			return
		}
		w.missingSince = cmp.Or(w.missingSince, time.Now())
		if time.Since(w.missingSince) < retiredAfter {
			return
		}
	}
	if err := w.guest.SetRetired(w.missingSince); err != nil {
		w.log.Debug().Err(err).Msg("cannot record whether the cluster offers the guest for backup")
	}
}

// report returns the guest's part of the archive's report to the leader.
func (w *guestWorker) report() (summary ft.Archived, waitsS []int64, problems []string) {
	state := w.currentState()
	summary = state.summary
	summary.EveryS = int64(w.backupInterval().Seconds())
	if w.archive.site.BootEvery > 0 {
		summary.TestBoot = BootLog(w.guest).Last()
	}
	if state.pullErr != nil {
		summary.Error = state.pullErr.Error()
	}
	if state.offeredAs != "" && state.progress != (ft.PullProgress{}) {
		summary.Pull = &state.progress
	}
	problems = append(problems, state.bootedProblems...)
	if state.isTPMLeftOut {
		problems = append(problems, fmt.Sprintf("the newest restore point of %s has no TPM state; put the passphrase back in %s", w.name(), w.archive.store.Passphrase))
	}
	if state.tpmErr != nil {
		problems = append(problems, fmt.Sprintf("older TPM states of %s are still unencrypted (%v)", w.name(), state.tpmErr))
	}
	if state.damage != "" {
		problems = append(problems, state.damage)
	}
	if state.unbootable != "" {
		problems = append(problems, state.unbootable)
	}
	if state.upkeepErr != nil {
		problems = append(problems, fmt.Sprintf("the restore points of %s cannot be expired or merged (%v)", w.name(), state.upkeepErr))
	}
	if state.checkErr != nil {
		problems = append(problems, fmt.Sprintf("the restore points of %s cannot be checked (%v)", w.name(), state.checkErr))
	}
	return summary, state.waitsS, problems
}

// refreshSummary reads the guest's inventory and updates the summary of its restore points. A restore point with a time in the future
// does not count as the latest, because it would hide that backups have stopped.
func (w *guestWorker) refreshSummary() (store.Inventory, error) {
	w.refreshMu.Lock()
	defer w.refreshMu.Unlock()
	inventory, err := w.guest.Inventory()
	if err != nil {
		return inventory, err
	}
	var summary ft.Archived
	var name, damage string
	points := inventory.Points()
	bytes := inventory.Bytes()
	for _, p := range points {
		name = cmp.Or(p.Guest, name)
		damage = cmp.Or(p.Damaged, damage)
		summary.Bytes += bytes[p.Number]
		if p.Damaged != "" {
			continue
		}
		summary.Points++
		if !p.IsAhead(time.Now()) {
			summary.Last, summary.LastNumber = p.Taken, p.Number
		}
	}
	summary = WithDefences(summary, points)
	summary.Reduced = describeReduction(w.archive.site.Archive, points)
	if damage != "" {
		damage = fmt.Sprintf("%d of the restore points of %s are damaged, because %s; check the disk", len(points)-summary.Points, cmp.Or(name, w.guest.UUID), damage)
	}
	w.updateState(func(state *workerState) {
		if damage != "" && state.damage == "" {
			w.log.Error().Strs("problems", []string{damage}).Msg("the restore points of a guest need attention")
		}
		if summary.Reduced != "" && summary.Reduced != state.summary.Reduced {
			w.log.Warn().Str("guest", name).Str("how", summary.Reduced).Msg("the backup coverage of a guest was reduced")
		}
		if summary.Suspicion != nil && state.summary.Suspicion == nil {
			w.log.Warn().Str("guest", name).Int("held_point", summary.Suspicion.Held).Msg("a backup looks like the work of ransomware")
			w.archive.wakeReports.signal()
		}
		state.name = name
		state.summary = summary
		state.waitsS = store.WaitsBefore(points, summary.LastNumber)
		state.damage = damage
		state.staysSeparate = lastingSeparation(points)
		state.hasTPM = slices.ContainsFunc(points, store.Point.HasTPM)
		state.isTPMLeftOut = len(points) > 0 && points[len(points)-1].TPMLeftOut
	})
	return inventory, nil
}

// runPulls takes restore points on schedule and on request, until ctx is done.
func (w *guestWorker) runPulls(ctx context.Context) {
	for ctx.Err() == nil {
		delay := w.timeUntilNextPull()
		if w.currentState().offeredAs == "" {
			delay = w.backupInterval()
		}
		at, request := w.archive.planner.nextWork(w, delay <= 0)
		if request.ID != "" {
			w.requests.recordResult(w.pull(ctx, request, at))
			delay = requestRetryInterval
		} else if at != nil || delay <= 0 {
			delay = 0
			if _, err := w.pull(ctx, request, at); err != nil {
				delay = w.archive.retryInterval()
			}
		}
		_, _ = clock.Receive(ctx, max(delay, time.Millisecond), w.wakePulls) // the loop condition checks ctx
	}
}

// timeUntilNextPull returns the time until the next scheduled backup. It counts from the newest restore point, so restarts cannot
// increase the backup rate. If the clock was set back, the backup is due immediately.
func (w *guestWorker) timeUntilNextPull() time.Duration {
	age := time.Since(w.currentState().summary.Last)
	if age < 0 || w.currentState().nextIsEarly {
		return 0
	}
	return w.backupInterval() - age
}

// pullEarly makes the next restore point due immediately, as is useful after a restore. It never does so twice in a row, so a
// compromised cluster can at most double the backup rate.
func (w *guestWorker) pullEarly() {
	w.updateState(func(state *workerState) { state.nextIsEarly = !state.lastWasEarly })
	w.wakePulls.signal()
}

// recordPoint updates the state after a new restore point. before is the state when that backup run started.
func (state *workerState) recordPoint(before workerState, request wire.PointRequest) {
	state.progress = ft.PullProgress{}
	state.lastWasEarly = before.nextIsEarly && request.ID == ""
	state.nextIsEarly = state.nextIsEarly && !before.nextIsEarly
}

// dueFreeze returns the guest's setting freeze_daily if the next restore point is the first of its day.
func (w *guestWorker) dueFreeze() config.Freeze {
	const day = 24 * time.Hour
	if w.currentState().summary.Last.Truncate(day).Equal(time.Now().Truncate(day)) {
		return config.FreezeNever
	}
	return w.archive.site.For(w.name()).FreezeDaily
}

// pull takes one restore point, and logs and records the result. at is nil unless the guest takes part in an instant of several.
func (w *guestWorker) pull(ctx context.Context, request wire.PointRequest, at *appointment) (point store.Point, err error) {
	began := time.Now()
	before := w.currentState()
	var received uint64
	if at != nil {
		defer at.finish()
		point, received, err = w.pullTogether(ctx, w.newPuller(request), at)
	} else {
		puller := w.newPuller(request)
		puller.Separate = w.whyAlone(request)
		point, received, err = w.pullInSlot(ctx, puller)
	}
	if err == nil {
		w.log.Info().Str("guest", point.Guest).Int("point", point.Number).Str("host", string(point.Host)).
			Uint64("received_bytes", received).Dur("took_ms", time.Since(began)).Msg("restore point taken")
		w.updateState(func(state *workerState) { state.recordPoint(before, request) })
		w.wakeUpkeep.signal()
		_, err = w.refreshSummary()
	} else {
		isNewError := before.pullErr == nil || before.pullErr.Error() != err.Error()
		if received > 0 || (isNewError && ctx.Err() == nil) {
			w.log.Warn().Err(err).Str("guest", w.name()).Uint64("received_bytes", received).Msg("no restore point taken")
		}
	}
	w.updateState(func(state *workerState) {
		state.pullErr = err
		state.progress.EndsInS = 0
	})
	return point, err
}

// newPuller returns the Puller for the guest's next restore point.
func (w *guestWorker) newPuller(request wire.PointRequest) Puller {
	puller := w.archive.puller
	rate := pullRate{}
	freeze := w.dueFreeze()
	puller.Request = request
	puller.Request.Freeze = request.Freeze || freeze == config.FreezeAlways
	puller.FreezeIfHarmless = freeze == config.FreezeAuto
	puller.Watch = func(progress ft.PullProgress) {
		progress.EndsInS = rate.secondsFor(progress, time.Now())
		w.updateState(func(state *workerState) {
			state.progress = progress
			if progress.Full && progress.EndsInS > 0 {
				// Clear the old error now, because a full backup may take days.
				state.pullErr = nil
			}
		})
	}
	return puller
}

// pullInSlot runs a backup of this guest alone.
func (w *guestWorker) pullInSlot(ctx context.Context, puller Puller) (point store.Point, received uint64, err error) {
	err = w.inSlot(ctx, func(ctx context.Context) (err error) {
		var more uint64
		point, more, err = puller.Pull(ctx, w.guest)
		received += more
		return err
	})
	return point, received, err
}

// inSlot runs a transfer once a slot is free. Slots limit how many backups of all guests run at once. Whenever the transfer has to
// yield its slot to another guest, inSlot waits for the next one and calls it again.
func (w *guestWorker) inSlot(ctx context.Context, transfer func(context.Context) error) (err error) {
	backupSlot := slot{limits: w.archive.limits, lane: w.archive.limits.pulls, progress: func() ft.PullProgress { return w.currentState().progress }}
	for {
		w.updateState(func(state *workerState) { state.progress.Waiting = true })
		yielded, waitErr := backupSlot.run(ctx, func(ctx context.Context) {
			w.updateState(func(state *workerState) { state.progress.Waiting = false })
			err = transfer(ctx)
		})
		if !yielded || err == nil {
			return cmp.Or(waitErr, err)
		}
	}
}

// pullRate estimates a backup's throughput from the progress since it was first observed. The estimate includes the time spent
// waiting for other guests.
type pullRate struct {
	since     time.Time
	doneBytes uint64
}

// secondsFor returns the estimated remaining time of a backup in seconds, or 0 if it is not known yet.
func (r *pullRate) secondsFor(p ft.PullProgress, now time.Time) int64 {
	if r.since.IsZero() || p.DoneBytes <= r.doneBytes {
		r.since = now
		r.doneBytes = p.DoneBytes
		return 0
	}
	return 1 + int64(now.Sub(r.since).Seconds()*float64(p.LeftBytes)/float64(p.DoneBytes-r.doneBytes))
}
