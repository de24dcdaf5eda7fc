package uptime

import (
	"slices"
	"time"

	"ftagent/internal/ft"
)

// This file reads the record for ftctl history, which is about the guests in pairs.

// Exposures returns the compliance history's list of pairs with their times from this record, counted up to now. Only the time
// with a replica in the wrong place is left from that history.
func (r Record) Exposures(pairs []ft.PairExposure, now time.Time) []ft.PairExposure {
	byPair := r.ByPair()
	pairs = slices.Clone(pairs)
	for i := range pairs {
		x := &pairs[i]
		*x = x.At(now)
		if g := byPair[x.Pair]; g != nil {
			totals := r.Account(g, g.Began, now, now).Totals
			totals.Add(g.Before)
			x.UnprotectedS, x.UnknownS = totals.UnprotectedS, totals.UnknownS
			x.DownS, x.StoppedS = totals.DownS, totals.StoppedS
			x.State = string(g.Current.State)
		}
	}
	return pairs
}

// ByPair returns the guests that are in a pair now, by the pair's name.
func (r Record) ByPair() map[string]*Guest {
	byPair := map[string]*Guest{}
	for _, g := range r.Guests {
		if g.Pair != "" && g.Current.State != Absent {
			byPair[g.Pair] = g
		}
	}
	return byPair
}

// Trend is how many of the guests that are in a pair now were not protected over time. A guest that is stopped on purpose does not
// count as such.
type Trend struct {
	From   time.Time `json:"from"`   // when the first span begins; the last one ends now
	Guests int       `json:"guests"` // the number of guests
	// For each of a number of equal spans of time, the guests that were down, unknown or unprotected at some time in it.
	Exposed    []int `json:"exposed"`
	ExposedNow int   `json:"exposed_now"` // the number of guests that are down, unknown or unprotected now
}

const trendSpans = 60

// Trend returns the trend since the record began, or nil if it has no guest in a pair.
func (r Record) Trend(now time.Time) *Trend {
	t := &Trend{From: later(r.Began, now.Add(-Retention)), Exposed: make([]int, trendSpans)}
	spanOf := func(at time.Time) int64 {
		return min(trendSpans-1, seconds(t.From, at)*trendSpans/max(1, seconds(t.From, now)))
	}
	for _, g := range r.ByPair() {
		t.Guests++
		if g.Current.State.isExposed() {
			t.ExposedNow++
		}
		counted := int64(-1)
		for _, p := range r.Account(g, t.From, now, now).Periods {
			for i := max(counted+1, spanOf(p.From)); p.State.isExposed() && i <= spanOf(p.To.Add(-time.Second)); i++ {
				t.Exposed[i]++
				counted = i
			}
		}
	}
	if t.Guests == 0 {
		return nil
	}
	return t
}

func (s State) isExposed() bool { return s == Down || s == Unknown || s == Unprotected }
