package uptime

import (
	"cmp"
	"slices"
	"time"
)

// This file bounds the size of the record. Each guest has a limit for each state, so nothing but outages can displace an outage.
// At a limit, the oldest item is dropped if it is past the Retention. Otherwise two neighbours are summarised, which keeps the
// totals. Nothing is dropped below a limit, so a wrong clock cannot erase the record.

const (
	outagesMax = 128  // for each guest
	periodsMax = 48   // for each guest and other state
	runsMax    = 48   // for each guest and archive
	deletedMax = 2048 // guests that no longer exist
)

// limit enforces the limit for the periods of one state. The caller must own g.Periods.
func (g *Guest) limit(state State, now time.Time) {
	var places []int
	for i := range g.Periods {
		if g.Periods[i].State == state {
			places = append(places, i)
		}
	}
	if len(places) <= periodsMax || state == Down && len(places) <= outagesMax {
		return
	}
	if oldest := g.Periods[places[0]]; now.Sub(oldest.To) > Retention {
		g.Began = oldest.To
		g.Periods = slices.DeleteFunc(g.Periods, func(p Period) bool { return !p.To.After(oldest.To) })
		return
	}
	k := cheapest(len(places)-1, func(k int) float64 {
		first, second := g.Periods[places[k]], g.Periods[places[k+1]]
		if first.DataLost != second.DataLost {
			return costOfJoining(first.From, second.To, now) * penalty
		}
		return costOfJoining(first.From, second.To, now)
	})
	g.Periods[places[k]] = g.Periods[places[k]].joined(g.Periods[places[k+1]])
	g.Periods = slices.Delete(g.Periods, places[k+1], places[k+1]+1)
}

func (p Period) joined(next Period) Period {
	sum := Period{
		State: p.State, From: p.From, To: next.To, Cause: p.Cause, Bounded: p.Bounded || next.Bounded, DataLost: p.DataLost || next.DataLost,
		Count: max(1, p.Count) + max(1, next.Count), TotalS: p.Seconds() + next.Seconds(),
	}
	if p.Cause != next.Cause {
		sum.Cause = "several causes"
	}
	return sum
}

// limit enforces the limit for runs. The caller must own b.Runs.
func (b *Backups) limit(now time.Time) {
	for len(b.Runs) > runsMax {
		if now.Sub(b.Runs[0].To) > Retention {
			b.Runs = b.Runs[1:]
			continue
		}
		k := cheapest(len(b.Runs)-1, func(k int) float64 { return costOfJoining(b.Runs[k].From, b.Runs[k+1].To, now) })
		b.Runs = slices.Replace(b.Runs, k, k+2, b.Runs[k].joined(b.Runs[k+1]))
	}
}

// penalty makes a summary the last choice.
const penalty = 1e9

// costOfJoining rates a summary that would reach from one time to another. Short and old ones are cheapest. Summaries stay within
// a calendar month in UTC, so that the totals of a month stay exact.
func costOfJoining(from, to, now time.Time) float64 {
	cost := float64(1+seconds(from, to)) / float64(1+seconds(to, now))
	if from.Month() != to.Month() {
		return cost * penalty
	}
	return cost
}

// cheapest returns the number below n with the lowest cost.
func cheapest(n int, cost func(int) float64) int {
	best, lowest := 0, cost(0)
	for k := 1; k < n; k++ {
		if c := cost(k); c < lowest {
			best, lowest = k, c
		}
	}
	return best
}

// limitDeleted drops deleted guests beyond the limit: first those past the Retention, then those that had neither an outage nor a
// backup, and always the oldest first. The caller must own r.Guests.
func (r *Record) limitDeleted(now time.Time) {
	var deleted []*Guest
	for _, g := range r.Guests {
		if g.Current.State == Absent {
			deleted = append(deleted, g)
		}
	}
	if len(deleted) <= deletedMax {
		return
	}
	worth := make(map[*Guest]int, len(deleted))
	for _, g := range deleted {
		worth[g] = g.worthKeeping(now)
	}
	slices.SortStableFunc(deleted, func(a, b *Guest) int {
		return cmp.Or(cmp.Compare(worth[a], worth[b]), a.Current.From.Compare(b.Current.From))
	})
	for _, g := range deleted[:len(deleted)-deletedMax] {
		i, _ := r.index(g.ID)
		r.Guests = slices.Delete(r.Guests, i, i+1)
	}
}

// worthKeeping ranks a deleted guest.
func (g *Guest) worthKeeping(now time.Time) int {
	switch {
	case now.Sub(g.Current.From) > Retention:
		return 0
	case slices.ContainsFunc(g.Periods, func(p Period) bool { return p.State == Down }):
		return 3
	case len(g.Backups) > 0:
		return 2
	}
	return 1
}
