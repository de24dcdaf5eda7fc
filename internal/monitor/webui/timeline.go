package webui

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"ftagent/internal/ft/overview"
	"ftagent/internal/monitor/summary"
)

// Point is a restore point of a guest.
type Point struct {
	Archive    string
	Number     int
	Taken      time.Time
	Size, Note string
	Damaged    bool
}

// Age returns the formatted age of the restore point.
func (p Point) Age() string { return summary.PointAge(int64(max(0, time.Since(p.Taken).Seconds()))) }

// pointList is the cached list of a guest's restore points, as the archives last reported it.
type pointList struct {
	Points      []Point // the newest first
	Error       string
	Answered    time.Time // Answered is when the list was received. It is zero before the first response.
	fingerprint string    // fingerprint is what was known about the guest's restore points when the list was requested.
	// fetching is true while a request is in progress.
	fetching bool
}

// pointLists caches the restore points of each guest, so that rendering a view never waits for a remote archive.
type pointLists struct {
	mu      sync.Mutex
	byGuest map[string]*pointList
	// lastOperation maps the key of a guest to the ID of its operation that has ended last. A backup or a rollback adds a restore point
	// long before the archive's next report shows it in the status.
	lastOperation sync.Map
}

// pointsLifetime is how long a cached list is used, unless the cluster status reports a change.
const pointsLifetime = 30 * time.Second

// timelineOf returns the restore points of the guest whose view is shown, or nil if it has none and gets none. A guest keeps its
// restore points when its backups end.
func (v *view) timelineOf(g *overview.GuestStatus, key string) *timeline {
	if len(v.Ended) > 0 {
		v.actions.points.lastOperation.Store(key, slices.MaxFunc(v.Ended, func(a, b operation) int { return a.Ended.Compare(b.Ended) }).ID)
	}
	list := v.actions.pointsOf(g, key)
	if len(g.Archived)+len(list.Points) == 0 {
		return nil
	}
	return newTimeline(list, time.Now())
}

// pointsOf immediately returns the cached restore points of a guest. If the cache is out of date, it starts a refresh in the
// background.
func (a *actions) pointsOf(g *overview.GuestStatus, key string) pointList {
	if len(g.Archived) == 0 && g.NoPoints == "" { // The cluster has no archive.
		return pointList{}
	}
	operation, _ := a.points.lastOperation.Load(key)
	fingerprint := fmt.Sprintln(operation)
	for _, archived := range g.Archived {
		fingerprint += fmt.Sprintln(archived.Archive, archived.Points, archived.Last.Unix())
	}
	a.points.mu.Lock()
	defer a.points.mu.Unlock()
	if a.points.byGuest == nil {
		a.points.byGuest = map[string]*pointList{}
	}
	list := a.points.byGuest[g.UUID+key] // The key includes the UUID, because another guest may later get the same name.
	if list == nil {
		list = &pointList{}
		a.points.byGuest[g.UUID+key] = list
	}
	outdated := list.fingerprint != fingerprint || time.Since(list.Answered) > pointsLifetime
	if outdated && !list.fetching {
		list.fetching = true
		list.fingerprint = fingerprint
		a.background(func(ctx context.Context) { a.fetchPoints(ctx, key, list) })
	}
	return *list
}

// fetchPoints fetches the restore points of a guest and stores them in list.
func (a *actions) fetchPoints(ctx context.Context, guest string, list *pointList) {
	points, err := a.Points(ctx, guest)
	slices.SortStableFunc(points, func(x, y Point) int { return y.Taken.Compare(x.Taken) })
	a.points.mu.Lock()
	defer a.points.mu.Unlock()
	*list = pointList{Points: points, Answered: time.Now(), fingerprint: list.fingerprint}
	if err != nil {
		list.Error = err.Error()
	}
}

// timeline is the template data for a graph of restore points by age. Its scale is logarithmic, because an archive keeps fewer
// restore points the older they are.
type timeline struct {
	pointList
	Ticks []tick // Ticks are sorted with the youngest first. The last one is the left end of the line.
	now   time.Time
}

type tick struct {
	Label string
	Age   time.Duration
}

// newTimeline returns a timeline whose ticks reach back just beyond the oldest restore point.
func newTimeline(list pointList, now time.Time) *timeline {
	const day = 24 * time.Hour
	t := &timeline{pointList: list, now: now}
	if len(list.Points) == 0 {
		return t
	}
	oldest := now.Sub(list.Points[len(list.Points)-1].Taken)
	for _, next := range []tick{{"now", 0}, {"10 min", 10 * time.Minute}, {"1 h", time.Hour}, {"1 d", day}, {"7 d", 7 * day}, {"35 d", 35 * day}, {"1 y", 365 * day}, {"10 y", 3650 * day}} {
		t.Ticks = append(t.Ticks, next)
		if next.Age > max(0, oldest) {
			break
		}
	}
	return t
}

// X returns the horizontal position of an age on the timeline, as a percentage.
func (t *timeline) X(age time.Duration) string {
	span := t.Ticks[len(t.Ticks)-1].Age
	return fmt.Sprintf("%.1f%%", 100-100*math.Log1p(min(max(0, age), span).Minutes())/math.Log1p(span.Minutes()))
}

// At returns the horizontal position of a restore point on the timeline.
func (t *timeline) At(p Point) string { return t.X(t.now.Sub(p.Taken)) }
