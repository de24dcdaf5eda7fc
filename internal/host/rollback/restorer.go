package rollback

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/statefile"
	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
)

const (
	// abandonedTimeout is how long an unfinished restore and its downloaded data are kept after the last activity.
	abandonedTimeout = 3 * 24 * time.Hour
	// finishedRetention is how long a finished restore is still reported, unless other members of a joint restore may be unfinished.
	finishedRetention = time.Hour
)

// Restorer executes the restores of a host, at most one at a time for each guest. A restore fetches a restore point from the
// archive (the backup server), either as a new guest or over an existing guest's disks, which is called a rollback.
//
// Each restore is a job with its own goroutine. ftctl sends it a request to prepare, which downloads the data, and then one to
// finish, which stops the guest and writes the data, or one to close, which cancels it. A restore is committed, and can no
// longer be cancelled, once it reaches the stage RestoreWriting. Jobs are stored, and resume after a restart of the agent.
type Restorer struct {
	damaged []string // the names of the records that New could not read
	o       Options
	newJobs chan *job // passes new jobs to Run; never closed

	mu   sync.Mutex
	jobs map[string]*job // by the guest's UUID
}

// pendingRequest is a request on its way to a job. The channel result is buffered, so sending the one answer never blocks.
type pendingRequest struct {
	wire.RestoreRequest
	result chan error
}

// New returns a Restorer with the restores that an earlier agent has stored. Nothing is resumed until Run is called.
func New(o Options) *Restorer {
	r := &Restorer{o: o, newJobs: make(chan *job), jobs: map[string]*job{}}
	names, _ := o.Files.Names() // The error is ignored, because the starting agent has just read its other state files from the same directory.
	for _, name := range names {
		if !strings.HasPrefix(name, filePrefix) || !strings.HasSuffix(name, fileSuffix) {
			continue
		}
		stored, err := statefile.Load[record](o.Files, name)
		if err != nil {
			o.Log.Error().Err(err).Msg("a restore cannot be resumed, and must be repeated")
			r.damaged = append(r.damaged, name)
			continue
		}
		r.jobs[stored.UUID] = newJob(o, stored)
	}
	return r
}

// HadDamagedRecord reports whether the record of a guest's restore could not be read when the agent started.
func (r *Restorer) HadDamagedRecord(uuid string) bool {
	return slices.Contains(r.damaged, filePrefix+uuid+fileSuffix)
}

// Run resumes the stored restores and executes new ones, until ctx ends.
func (r *Restorer) Run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	for _, j := range r.allJobs() {
		if j.Stage != "" { // a job without a stage was just created for a request, and arrives through r.newJobs
			running.Go(func() { r.serve(ctx, j, j.resume) })
		}
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case j := <-r.newJobs:
			running.Go(func() { r.serve(ctx, j, func(context.Context) {}) })
		}
	}
}

func (r *Restorer) allJobs() []*job {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Values(r.jobs))
}

// All returns the progress of the restores that are not closed, sorted by guest UUID.
func (r *Restorer) All() (all []ft.RestoreProgress) {
	for _, j := range r.allJobs() {
		if progress := j.published.Load(); progress.Stage != "" {
			all = append(all, *progress)
		}
	}
	slices.SortFunc(all, func(a, b ft.RestoreProgress) int { return strings.Compare(a.UUID, b.UUID) })
	return all
}

// KeepsGuestOff reports whether a rollback has stopped a guest that was running, and has yet to start it again.
func (r *Restorer) KeepsGuestOff(uuid string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	j := r.jobs[uuid]
	return j != nil && j.keepsGuestOff.Load()
}

// Submit passes a request to the guest's restore job, and returns when the job has accepted or refused it. A request to prepare
// or to remove creates the job if there is none. The further progress is available from All.
func (r *Restorer) Submit(ctx context.Context, request wire.RestoreRequest) error {
	r.mu.Lock()
	j, isServed := r.jobs[request.UUID]
	if !isServed && (request.Do == wire.RestorePrepare || request.Do == wire.RestoreRemove) {
		j = newJob(r.o, record{RestoreProgress: ft.RestoreProgress{UUID: request.UUID}, SavedAt: time.Now()})
		r.jobs[request.UUID] = j
	}
	r.mu.Unlock()
	switch {
	case j == nil && request.Do == wire.RestoreClose:
		return nil
	case j == nil:
		return refuse(request, "has no prepared restore")
	}
	pending := pendingRequest{request, make(chan error, 1)}
	// Hand a new job to Run, send the request to the job, and wait for the result. A channel variable is set to nil once its
	// send is done or not needed, which disables that case.
	for newJobs, requests := r.newJobs, j.requests; ; {
		if isServed {
			newJobs = nil
		}
		select {
		case newJobs <- j:
			isServed = true
		case requests <- pending:
			requests = nil
		case err := <-pending.result:
			return err
		case <-ctx.Done():
			if !isServed {
				r.forget(request.UUID)
			}
			return ctx.Err()
		}
	}
}

func (r *Restorer) forget(uuid string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.jobs, uuid)
	r.o.Changed()
}

// refuse returns the refusal "GUEST why on HOST".
func refuse(request wire.RestoreRequest, why string) error {
	return &ft.Fault{Code: ft.FaultRefused, Text: fmt.Sprintf("%s %s on %s", request.Guest, why, request.Host), Hint: text.Command("ftctl status", request.Guest)}
}

// serve is the goroutine of a job. It starts initialWork, and then handles the job's requests until the job is closed. It
// closes an abandoned job itself. It stops the running task before it starts another, so only one task at a time works on the
// job.
func (r *Restorer) serve(ctx context.Context, j *job, initialWork func(context.Context)) {
	uuid := j.UUID
	task := clock.Start(ctx, initialWork)
	defer func() { task.Stop() }()
	for ctx.Err() == nil {
		request, _ := clock.Receive(ctx, time.Minute, j.requests) // the loop checks ctx
		if noRequestArrived := request.result == nil; noRequestArrived {
			if ctx.Err() != nil || task.Ended().IsZero() || !j.isAbandoned(ctx) {
				continue
			}
			request = pendingRequest{wire.RestoreRequest{Do: wire.RestoreClose}, make(chan error, 1)}
		}
		if execute, err := shouldExecute(*j.published.Load(), request.RestoreRequest); !execute {
			request.result <- err
			continue
		}
		task.Stop()
		work, err := j.accept(ctx, request.RestoreRequest)
		if jobIsClosed := err == nil && work == nil; jobIsClosed {
			r.forget(uuid)
			request.result <- nil
			return
		}
		request.result <- err
		if err != nil {
			work = j.resume
		}
		task = clock.Start(ctx, work)
	}
}

// shouldExecute reports whether a request is to be executed, given the restore's current progress. It returns false and no
// error for a repetition of the last request.
//
// While the guest is down for a restore, that restore can be closed only before its commit, and can be prepared again only if
// it is stuck, which means that its writes keep failing. A waiting member of a joint restore may begin again.
func shouldExecute(current ft.RestoreProgress, request wire.RestoreRequest) (execute bool, err error) {
	isCommitted := current.Stage == ft.RestoreWriting || current.Stage == ft.RestoreStarting
	mayBeginAgain := current.Waiting && !current.IsBarred()
	switch {
	case request.ID != "" && request.ID == current.Request:
		return false, nil
	case request.Do == wire.RestoreRemove && (current.Stage == "" || current.New): // No data of a copy is worth waiting for.
	case request.Do == wire.RestoreRemove:
		return false, refuse(request, "is being rolled back")
	case request.Do == wire.RestoreContinue, request.Do == wire.RestoreAbort, request.Do == wire.RestoreRecord:
		err := checkJointRequest(current, request)
		return err == nil, err
	case request.Do == wire.RestoreFinish && current.Stage == "":
		return false, refuse(request, "has no such prepared restore")
	case request.Do == wire.RestoreFinish && mayBeginAgain && current.Source == request.Source:
	case request.Do == wire.RestoreFinish && (current.Stage != ft.RestoreReady || current.Source != request.Source), closesAnother(current, request):
		// The text ends with a comma, because refuse appends " on HOST".
		return false, refuse(request, "has another restore, from "+phrase.RestoreSource(current.Source)+",")
	case current.IsStuck(), request.Do == wire.RestoreClose && !isCommitted: // These requests are allowed even while the guest is down.
	case current.Waiting && current.IsBarred(): // The guest stays off, whatever becomes of the request.
	case current.IsFinishing():
		return false, refuse(request, "is being restored from "+phrase.RestoreSource(current.Source))
	}
	return true, nil
}

// closesAnother reports whether a request to close is meant for an earlier restore, which the current one has replaced.
func closesAnother(current ft.RestoreProgress, request wire.RestoreRequest) bool {
	bothAreKnown := current.Stage != "" && request.Source != ft.RestoreSource{}
	return request.Do == wire.RestoreClose && bothAreKnown && current.Source != request.Source
}
