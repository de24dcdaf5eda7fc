package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"ftagent/internal/archive/instant"
	"ftagent/internal/archive/store"
	"ftagent/internal/archive/stream"
	"ftagent/internal/base/text"
	"ftagent/internal/ft/wire"
)

const (
	// minRequestedRetention is the minimum retention time of a requested restore point. It counts towards the setting
	// max_requested for that long, so max_requested also limits the rate of requests.
	minRequestedRetention = time.Hour
	// A failed request is retried every requestRetryInterval for up to requestTimeout. It can fail briefly, for example until
	// the leader learns that the guest has stopped.
	requestRetryInterval = time.Second
	requestTimeout       = 20 * time.Second
	// maxRememberedRequests is how many finished requests are remembered, so that their callers can fetch the results.
	maxRememberedRequests = 16
	reasonMax             = 200
)

// requests holds the cluster's requests for an immediate restore point of one guest. Only the last request can be unfinished.
type requests struct {
	mu  sync.Mutex
	all []*request
}

// request is one request for a restore point. It is finished once point or err is set.
type request struct {
	wire.PointRequest
	failingSince time.Time
	point        *store.Point
	err          error
}

// unfinished returns the unfinished request, or nil. The caller holds r.mu.
func (r *requests) unfinished() *request {
	if n := len(r.all); n > 0 && r.all[n-1].point == nil && r.all[n-1].err == nil {
		return r.all[n-1]
	}
	return nil
}

// next returns the unfinished request, or the zero value if there is none.
func (r *requests) next() wire.PointRequest {
	r.mu.Lock()
	defer r.mu.Unlock()
	if open := r.unfinished(); open != nil {
		return open.PointRequest
	}
	return wire.PointRequest{}
}

// recordResult records the result of a backup run for the unfinished request. An error ends the request only after
// requestTimeout.
func (r *requests) recordResult(point store.Point, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch open := r.unfinished(); {
	case err == nil:
		open.point = &point
	case open.failingSince.IsZero():
		open.failingSince = time.Now()
	case time.Since(open.failingSince) > requestTimeout:
		open.err = fmt.Errorf("no restore point was taken, because %w", err)
	}
}

// find returns a copy of the request with an ID, and whether it is known.
func (r *requests) find(id string) (request, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := slices.IndexFunc(r.all, func(known *request) bool { return known.ID == id }); i >= 0 {
		return *r.all[i], true
	}
	return request{}, false
}

func (r *requests) add(requested wire.PointRequest) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all = append(r.all[max(0, len(r.all)-maxRememberedRequests):], &request{PointRequest: requested})
}

// requestPoint accepts a request for a restore point, or returns its progress if it is already known. A request for several guests
// is accepted for all of them. It is not accepted while one of them has an unfinished request, or if it has no retention time.
func (w *guestWorker) requestPoint(requested wire.PointRequest) (wire.PointProgress, error) {
	progress := wire.PointProgress{Pull: w.currentState().progress}
	if requested.ID == "" || len(requested.ID) > nameMax {
		return progress, stream.ErrProtocol
	}
	if len(requested.With) > instant.MembersMax {
		return progress, instant.ErrTooMany
	}
	planner := &w.archive.planner
	planner.mu.Lock()
	defer planner.mu.Unlock()
	if known, isKnown := w.requests.find(requested.ID); isKnown {
		if known.point != nil {
			progress.Point = new(known.point.Summary(0, time.Now()))
		}
		progress.Accepted = true
		if known.err != nil && len(known.With) > 1 {
			return progress, fmt.Errorf("for %s, %w", w.name(), known.err)
		}
		return progress, known.err
	}
	if requested.KeepS == 0 {
		return progress, nil
	}
	members, missing := w.membersOf(requested)
	if slices.ContainsFunc(members, func(member *guestWorker) bool { return member.requests.next().ID != "" }) {
		return progress, nil
	}
	if err := w.checkMaxRequested(1); err != nil {
		return progress, err
	}
	requested.KeepS = min(max(requested.KeepS, int64(minRequestedRetention.Seconds())), int64(w.archive.site.MaxKeep.Seconds()))
	requested.Reason = shortLine(requested.Reason)
	for _, member := range members {
		member.requests.add(requested)
	}
	if len(requested.With) > 1 {
		planner.begin(members, requested, missing)
	}
	w.wakePulls.signal()
	progress.Accepted = true
	return progress, nil
}

// membersOf returns this worker and those of the other guests that can take part in a request. If one cannot, missing says why.
func (w *guestWorker) membersOf(requested wire.PointRequest) (members []*guestWorker, missing string) {
	members = []*guestWorker{w}
	if len(requested.With) <= 1 {
		return members, ""
	}
	for _, other := range w.archive.allowedWorkers() {
		if other == w || !slices.Contains(requested.With, other.guest.UUID) {
			continue
		}
		if _, isKnown := other.requests.find(requested.ID); isKnown {
			missing = other.name() + " got its restore point earlier"
		} else if err := other.checkMaxRequested(1); err != nil {
			missing = instant.DescribeLeaving(other.name(), err.Error())
		} else {
			members = append(members, other)
		}
	}
	if missing == "" && len(members) < len(requested.With) {
		missing = "the cluster does not offer one of the guests for backup"
	}
	return members, missing
}

// checkRequests returns the error that count further requests for restore points would get, as far as it is known in advance.
func (w *guestWorker) checkRequests(ctx context.Context, count int) error {
	if err := w.checkMaxRequested(count); err != nil {
		return err
	}
	guest, err := (&pull{Puller: w.archive.puller, guest: w.guest}).lookUpGuest(ctx)
	if err == nil && len(guest.Replicas) == 0 {
		err = errors.New("it has no in-sync replica")
	}
	if err != nil {
		return fmt.Errorf("no restore point of %s can be taken, because %w", w.name(), err)
	}
	return nil
}

// checkMaxRequested returns an error if count further restore points would exceed max_requested. Expiring the oldest requested
// restore point instead would let the cluster delete restore points.
func (w *guestWorker) checkMaxRequested(count int) error {
	points, err := w.guest.Points()
	if err != nil {
		return err
	}
	kept := len(w.archive.site.Retention()(w.name()).Requested(points))
	switch left := w.archive.site.MaxRequested - kept; {
	case left <= 0:
		return fmt.Errorf("the guest already has %d restore points that are kept on request, and max_requested allows no more", kept)
	case left < count:
		return fmt.Errorf("%d more restore points are needed, and max_requested allows only %d more", count, left)
	}
	return nil
}

func shortLine(s string) string { return text.Line(fmt.Sprintf("%.*s", reasonMax, s)) }
