package store

import (
	"slices"
	"testing"
	"time"
)

// requestedHistory is a guest that gets a point every two hours, after some requested points.
type requestedHistory struct {
	rule   Rule
	points []Point
}

func newRequestedHistory(requests int, keep time.Duration) *requestedHistory {
	h := &requestedHistory{rule: Rule{Every: 15 * time.Minute, All: day, Days: 30}, points: []Point{{Number: 1, Taken: newYear}}}
	for range requests {
		h.add(time.Minute)
		h.points[len(h.points)-1].KeepS = int64(keep.Seconds())
	}
	return h
}

func (h *requestedHistory) add(gap time.Duration) {
	last := h.points[len(h.points)-1]
	h.points = append(h.points, Point{Number: last.Number + 1, Taken: last.Taken.Add(gap)})
}

// pass takes and expires points for some time.
func (h *requestedHistory) pass(duration time.Duration) {
	const gap = 2 * time.Hour
	for range duration / gap {
		h.add(gap)
		expired := h.rule.Expired(h.points)
		h.points = slices.DeleteFunc(h.points, func(p Point) bool { return slices.Contains(expired, p.Number) })
	}
}

func (h *requestedHistory) want(t *testing.T, when string, want int) {
	t.Helper()
	listed := 0
	for _, p := range h.points {
		if p.KeepS > 0 {
			listed++
		}
	}
	if counted := len(h.rule.Requested(h.points)); listed != want || counted != want {
		t.Errorf("%s: %d requested points are listed and %d count towards the limit, want %d", when, listed, counted, want)
	}
}

func TestRequestedPointsExpireInAThinnedHistory(t *testing.T) {
	for _, keep := range []time.Duration{7 * day, 30 * day, 42 * day, 45 * day, 90 * day, 365 * day} {
		h := newRequestedHistory(3, keep)
		h.pass(keep - 2*time.Hour)
		h.want(t, "just before "+keep.String(), 3)
		h.pass(2 * time.Hour)
		h.want(t, "after "+keep.String(), 0)
	}
}

func TestAJumpOfTheClockCostsARequestedPointAQuarterOfItsTime(t *testing.T) {
	for _, jump := range []time.Duration{3650 * day, -3650 * day} {
		h := newRequestedHistory(1, 200*day)
		h.pass(3*day + 6*time.Hour)
		h.add(jump)
		h.pass(146 * day)
		h.want(t, "149 days and a jump of "+jump.String(), 1)
		h.pass(day)
		h.want(t, "150 days and a jump of "+jump.String(), 0)
		if oldest := h.points[0].Taken; h.points[len(h.points)-1].Taken.Sub(oldest).Abs() > 31*day {
			t.Errorf("the point of %v outlasts the request", oldest)
		}
	}
}
