package worker

import (
	"context"
	"maps"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
)

// This file is the Pool's main loop. It lists the guests once a second and after each libvirt event, and then starts the routines
// (periodic jobs, see Routine) that are due for each guest. Each call of a routine runs in its own goroutine.

const (
	// ListEvery is how old the newest listing may get. Events cannot replace regular listings, because libvirt sends none for
	// some changes.
	ListEvery = time.Second
	// listGrace delays Run's own listing slightly, so that the listings of another regular caller of List serve both.
	listGrace = ListEvery / 20
	// costlyMax is the number of guests for which a costly routine may begin after one listing.
	costlyMax = 8
	// forgetAfter is how long a worker is kept after its guest has gone and it was last used.
	forgetAfter = 5 * time.Minute
)

// run is the state of one routine in one worker.
type run struct {
	schedule             // guarded by Pool.mu
	task     *clock.Task // the last call of Do, or nil; only Pool.Run uses it
}

// Add adds routines for all workers. It must be called before anything else uses the pool.
func (p *Pool) Add(routines ...Routine) { p.routines = append(p.routines, routines...) }

// Hurry makes the named routine of a guest due at once.
func (p *Pool) Hurry(uuid, routine string) {
	p.hurry(uuid, func(r Routine) bool { return r.Name == routine })
	p.wake.Raise()
}

func (p *Pool) hurry(uuid string, which func(Routine) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	w := p.of(uuid)
	for i, r := range p.routines {
		w.runs[i].hurried = w.runs[i].hurried || which(r)
	}
}

// Run lists the guests regularly and after each event, and starts their routines, until ctx ends. It never waits for an
// individual guest.
func (p *Pool) Run(ctx context.Context) error {
	for triedAt := (time.Time{}); ctx.Err() == nil; {
		event := p.takeEvent()
		if event || p.untilList(ctx, triedAt) <= 0 {
			triedAt = clock.Now(ctx)
			p.refresh(ctx, event)
		}
		p.stepAll(ctx)
		p.wake.Wait(ctx, p.untilList(ctx, triedAt))
	}
	uuids, workers := p.all()
	for _, uuid := range uuids {
		workers[uuid].stop()
	}
	return nil
}

func (p *Pool) takeEvent() (event bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	event, p.eventPending = p.eventPending, false
	return event
}

// untilList returns the time until Run must list the guests again. triedAt is when Run last attempted that.
func (p *Pool) untilList(ctx context.Context, triedAt time.Time) time.Duration {
	if at := p.Newest().At; at.After(triedAt) {
		triedAt = at.Add(listGrace)
	}
	return triedAt.Add(ListEvery).Sub(clock.Now(ctx))
}

// refresh lists the guests. After an event, it passes the listing to the functions that OnEvent has registered.
func (p *Pool) refresh(ctx context.Context, event bool) {
	// An error is ignored here, because the agent's report already says that libvirt does not answer.
	if l, err := p.List(ctx); err == nil && event {
		for _, handler := range p.eventHandlers {
			handler(ctx, l)
		}
	}
}

func (p *Pool) all() (sorted []string, workers map[string]*worker) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Sorted(maps.Keys(p.workers)), maps.Clone(p.workers)
}

// stepAll advances all routines of all workers, and removes the workers that are no longer used.
func (p *Pool) stepAll(ctx context.Context) {
	uuids, workers := p.all()
	begun := make([]int, len(p.routines))
	for _, uuid := range uuids {
		w := workers[uuid]
		for i, r := range p.routines {
			if p.step(ctx, uuid, w, i, !r.Costly || begun[i] < costlyMax) {
				begun[i]++
			}
		}
		if p.forget(clock.Now(ctx), uuid, w) {
			w.stop()
		}
	}
}

// step begins or ends one routine of a worker, as decide says. It reports whether the routine has begun. If mayBegin is false,
// a routine that is due has to wait.
func (p *Pool) step(ctx context.Context, uuid string, w *worker, routine int, mayBegin bool) (begins bool) {
	r := &p.routines[routine]
	state := &w.runs[routine]
	p.mu.Lock()
	g, describedAt := w.guest, w.describedAt
	p.mu.Unlock()
	wanted := g.Pair != nil && g.Pair.Replication != nil && r.Wanted(g)

	p.mu.Lock()
	var next step
	state.schedule, next = decide(state.schedule, wanted, r.Delay, describedAt)
	begins = next == stepBegin && mayBegin
	if begins {
		state.running, state.hurried = true, false
	}
	p.mu.Unlock()

	switch {
	case begins:
		p.startRoutine(ctx, r, state, g, describedAt)
	case next == stepEnd && r.End != nil && state.task != nil:
		state.task.Cancel()
		r.End(uuid)
	}
	return begins
}

// startRoutine runs a routine once in the background. It is not part of step, which would then copy g to the heap on every call.
func (p *Pool) startRoutine(ctx context.Context, r *Routine, state *run, g ft.Guest, describedAt time.Time) {
	state.stop()
	state.task = clock.Start(ctx, func(ctx context.Context) {
		interval := r.Do(ctx, g)
		p.mu.Lock()
		defer p.mu.Unlock()
		state.running = false
		state.endedAt = clock.Now(ctx)
		state.dueAt = describedAt.Add(interval)
	})
}

// forget removes a worker that has had no guest and no work for forgetAfter, and reports whether it did.
func (p *Pool) forget(now time.Time, uuid string, w *worker) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	used := w.guest.UUID != "" || len(w.queue) > 0 || slices.ContainsFunc(w.runs, func(r run) bool { return r.running })
	if used || w.unusedSince.IsZero() {
		w.unusedSince = now
	}
	if now.Sub(w.unusedSince) < forgetAfter {
		return false
	}
	delete(p.workers, uuid)
	return true
}

func (w *worker) stop() {
	for i := range w.runs {
		w.runs[i].stop()
	}
}

func (r *run) stop() {
	if r.task != nil {
		r.task.Stop()
	}
}
