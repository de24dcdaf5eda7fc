package archive

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ftagent/internal/archive/instant"
	"ftagent/internal/archive/store"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// This file decides when the restore points of several guests are taken at one instant: on the schedule of an application, which
// is an [[application]] table of the settings, or on request. It gives each guest's worker an appointment, and pulltogether.go
// has what the worker then does.

const (
	// minPatience is the least time that the members of an instant wait for each other's transfers.
	minPatience = 30 * time.Second
	// separateWarningAfter is how many restore points in a row must be separate before the archive warns.
	separateWarningAfter = 3
)

// planner gives out appointments. All members of an instant get theirs under one lock, and each worker keeps them in order. Two
// instants therefore never wait for each other.
type planner struct {
	mu           sync.Mutex // acquired before the locks of a worker and of its requests
	applications map[string]*application
	appointments map[*guestWorker][]*appointment
}

// application is the state of an [[application]] table.
type application struct {
	members []*guestWorker
	missing string    // why a guest that the table includes cannot take part, or empty
	beganAt time.Time // when its last instant was begun
}

// appointment asks a guest's worker to take part in an instant.
type appointment struct {
	instant.Member
	request    wire.PointRequest // zero for a scheduled instant
	members    []*guestWorker
	patience   time.Duration // how long to wait for the transfers of the other members
	unfinished *atomic.Int32 // the number of members that have not finished their appointments
}

// offer tells each worker whether the cluster offers its guest, and assigns the offered guests to their applications. It does both
// under the planner's lock, so that no instant begins with only some of its members. offered has the guests' names, by UUID.
func (a *Archive) offer(offered map[string]string) {
	p := &a.planner
	p.mu.Lock()
	defer p.mu.Unlock()
	var dropouts []string
	for _, uuid := range slices.Sorted(maps.Keys(a.guestWorkers)) {
		worker := a.guestWorkers[uuid]
		worker.setOffered(offered[uuid])
		if worker.hasDroppedOut() {
			dropouts = append(dropouts, worker.name())
		}
	}
	names := slices.Collect(maps.Values(offered))
	for _, table := range a.site.Applications {
		app := &application{}
		if earlier := p.applications[table.Name]; earlier != nil {
			app.beganAt = earlier.beganAt
		}
		for _, uuid := range slices.Sorted(maps.Keys(offered)) {
			if a.site.ApplicationOf(offered[uuid]) == table.Name {
				app.members = append(app.members, a.guestWorkers[uuid])
			}
		}
		for _, name := range slices.Concat(slices.DeleteFunc(slices.Clone(table.Guests), ft.IsPattern), dropouts) {
			if a.site.ApplicationOf(name) == table.Name && !slices.Contains(names, name) {
				app.missing = "the cluster does not offer " + name + " for backup"
			}
		}
		p.applications[table.Name] = app
	}
}

// hasDroppedOut reports whether the cluster has recently stopped offering a guest that was not deleted. Until the guest is retired,
// a pattern still expects it.
func (w *guestWorker) hasDroppedOut() bool {
	return !w.missingSince.IsZero() && w.guest.Retired().IsZero() && w.guest.Deleted().IsZero()
}

// nextWork returns a worker's next appointment, or else its unfinished request, which has no ID if there is none. If the guest's
// restore point is due, and the last instant of its application is as old as the guest's interval, it begins the next instant.
func (p *planner) nextWork(w *guestWorker, isDue bool) (*appointment, wire.PointRequest) {
	p.mu.Lock()
	defer p.mu.Unlock()
	request := w.requests.next()
	isIdle := len(p.appointments[w]) == 0 && request.ID == ""
	for _, app := range p.applications {
		isTime := isDue && time.Since(app.beganAt) >= w.backupInterval()
		if isIdle && isTime && slices.Contains(app.members, w) {
			app.beganAt = time.Now()
			p.begin(app.members, wire.PointRequest{}, app.missing)
		}
	}
	if len(p.appointments[w]) == 0 {
		return nil, request
	}
	next := p.appointments[w][0]
	p.appointments[w] = p.appointments[w][1:]
	if len(p.appointments[w]) > 0 {
		w.wakePulls.signal()
	}
	return next, next.request
}

// begin gives each member an appointment for a new instant. If missing is not empty, it is why another guest cannot take part, and
// the members get separate restore points. The caller holds p.mu.
func (p *planner) begin(members []*guestWorker, request wire.PointRequest, missing string) {
	var names []string
	patience := 24 * time.Hour
	for _, w := range members {
		names = append(names, w.name())
		patience = min(patience, max(w.backupInterval(), minPatience))
		if progress := w.currentState().progress; progress.Full && progress.LeftBytes > fullFromBytes {
			missing = "a full backup of " + w.name() + " is not complete yet"
		}
	}
	if len(members) > instant.MembersMax {
		missing = instant.ErrTooMany.Error()
	}
	attempt := instant.New(names)
	if missing != "" {
		attempt.Abandon(missing)
	}
	unfinished := new(atomic.Int32)
	unfinished.Store(int32(len(members)))
	for i, w := range members {
		// A worker that is busy for days must not collect an appointment for each instant that it has missed.
		isMissed := func(old *appointment) bool { return old.request.ID == "" && old.Separate() != "" }
		next := &appointment{Member: instant.Member{Instant: attempt, Index: i}, request: request, members: members, patience: patience, unfinished: unfinished}
		p.appointments[w] = append(slices.DeleteFunc(p.appointments[w], isMissed), next)
		w.wakePulls.signal()
	}
}

// finish ends an appointment. The last member to do so has all of them expire restore points, because a guest keeps those of an
// instant while another guest does.
func (at *appointment) finish() {
	if at.unfinished.Add(-1) > 0 {
		return
	}
	for _, w := range at.members {
		w.wakeUpkeep.signal()
	}
}

// whyAlone returns why a restore point that is taken without an appointment counts as separate, or an empty string if it does not.
func (w *guestWorker) whyAlone(request wire.PointRequest) string {
	switch state := w.currentState(); {
	case len(request.With) > 1:
		return cmp.Or(state.leftBecause, "its first attempt has failed")
	case request.ID != "", state.nextIsEarly: // An extra restore point, as after a restore, replaces none of an instant.
	case w.archive.site.ApplicationOf(state.offeredAs) != "":
		return cmp.Or(state.leftBecause, state.offeredAs+" had no restore point from the last instant")
	}
	return ""
}

// problems returns a warning for each application that has no guests, or that keeps getting separate restore points.
func (p *planner) problems() (all []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(p.applications)) {
		members := p.applications[name].members
		isSeparate := func(w *guestWorker) bool { return w.currentState().staysSeparate != "" }
		if len(members) == 0 {
			all = append(all, fmt.Sprintf("the application %s has no guest that the cluster offers for backup", name))
		} else if i := slices.IndexFunc(members, isSeparate); i >= 0 {
			all = append(all, fmt.Sprintf("the latest restore points of the application %s are separate, because %s", name, members[i].currentState().staysSeparate))
		}
	}
	return all
}

// lastingSeparation returns why a guest's newest separate restore point is separate, if it has had several since its last instant.
// Otherwise it returns an empty string.
func lastingSeparation(points []store.Point) string {
	var reasons []string
	for _, p := range slices.Backward(points) {
		if p.Instant != "" {
			break
		}
		if p.Separate != "" {
			reasons = append(reasons, p.Separate)
		}
	}
	if len(reasons) < separateWarningAfter {
		return ""
	}
	return reasons[0]
}
