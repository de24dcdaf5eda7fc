package uptime

import (
	"slices"
	"time"
)

// Backups is the record of the restore points that one archive has taken of a guest, whether or not it still has them.
type Backups struct {
	Archive string `json:"archive"`
	// EveryS is the interval at which restore points are expected now, in seconds. It is 0 if none is expected any more.
	EveryS int64 `json:"every_s,omitempty"`
	// Last is the time of the newest restore point, or the time from which one is expected if that is later.
	Last   time.Time `json:"last"`
	Number int       `json:"number,omitempty"` // the number of the newest restore point, if known
	Runs   []Run     `json:"runs,omitempty"`   // oldest first
}

// Run counts the restore points after From, up to and including To. Restore points that arrive on time extend one run, so a
// guest that misses none has only one.
type Run struct {
	From   time.Time `json:"from"`
	To     time.Time `json:"to"`
	Taken  int64     `json:"taken,omitempty"`
	Missed int64     `json:"missed,omitempty"`
	// GapS is the longest wait for a restore point in seconds, without the time for which the guest was stopped on purpose.
	GapS int64 `json:"gap_s,omitempty"`
}

// BackupAccount is what the record says about one guest's backups on one archive in a range of time.
type BackupAccount struct {
	Archive string `json:"archive"` // the archive's name
	Taken   int64  `json:"taken"`   // the number of restore points that were taken, including those that have expired since
	// The number of whole intervals that passed without a restore point. Time for which the guest was stopped does not count.
	Missed int64 `json:"missed"`
	// The longest wait for a restore point that overlaps the range, in seconds. Time for which the guest was stopped does not count.
	LongestGapS int64 `json:"longest_gap_s"`
}

// account counts the backups between from and to, and reports whether any were expected or taken.
func (b *Backups) account(g *Guest, from, to time.Time) (account BackupAccount, ok bool) {
	account.Archive = b.Archive
	runs := b.Runs
	if b.EveryS > 0 && b.Last.Before(to) {
		runs = append(slices.Clip(runs), b.waitUntil(g, to))
	}
	for _, run := range runs {
		if run.From.Before(to) && run.To.After(from) {
			ok = true
			account.Taken += share(run.Taken, run.From, run.To, from, to)
			account.Missed += share(run.Missed, run.From, run.To, from, to)
			account.LongestGapS = max(account.LongestGapS, run.GapS)
		}
	}
	return account, ok
}

// Seen is what the status says about a guest's backups on one archive.
type Seen struct {
	Archive string    `json:"archive"`
	EveryS  int64     `json:"every_s,omitempty"` // see Backups
	Newest  time.Time `json:"newest,omitzero"`   // the time of the newest restore point, if there is one
	Number  int       `json:"number,omitempty"`  // its number, if known
}

// jitter is by how much the time of one restore point varies between the reports of its archive.
const jitter = 2 * time.Second

// IsNews reports whether a guest's record is missing something that was seen. g may be nil.
func (s Seen) IsNews(g *Guest) bool {
	if g == nil {
		return true
	}
	i := slices.IndexFunc(g.Backups, func(b Backups) bool { return b.Archive == s.Archive })
	return i < 0 || g.Backups[i].EveryS != s.EveryS || g.Backups[i].takenSince(s) > 0
}

// takenSince returns the number of restore points that the record does not have yet. Several can be taken between two reports.
func (b *Backups) takenSince(s Seen) int64 {
	canCount := b.EveryS > 0 && (b.Number > 0 || len(b.Runs) == 0)
	switch age := s.Newest.Sub(b.Last); {
	case canCount && s.Number > b.Number && age >= -jitter:
		return int64(s.Number - b.Number)
	case age > jitter:
		return 1
	}
	return 0
}

// see updates the record of a guest's backups on one archive.
func (g *Guest) see(s Seen, now time.Time) {
	g.Backups = slices.Clone(g.Backups)
	i := slices.IndexFunc(g.Backups, func(b Backups) bool { return b.Archive == s.Archive })
	if i < 0 {
		i = len(g.Backups)
		g.Backups = append(g.Backups, Backups{Archive: s.Archive})
	}
	b := &g.Backups[i]
	b.Runs = slices.Clone(b.Runs)
	newest := wholeSecond(s.Newest)
	switch taken := b.takenSince(s); {
	case taken > 0 && b.EveryS == 0:
		b.Runs = append(b.Runs, Run{From: newest.Add(-time.Second), To: newest, Taken: 1})
		b.Last, b.Number = newest, s.Number
	case taken > 0:
		b.addPoints(g, later(newest, b.Last.Add(time.Second)), taken)
		b.Number = s.Number
	case b.EveryS == 0:
		b.Last = now
	}
	if s.EveryS == 0 && b.EveryS > 0 {
		b.Runs = append(b.Runs, b.waitUntil(g, now))
	}
	b.EveryS = s.EveryS
	b.limit(now)
}

// addPoints counts the restore points up to a time, and those that were missed.
func (b *Backups) addPoints(g *Guest, at time.Time, taken int64) {
	run := b.waitUntil(g, at)
	run.Taken = taken
	run.Missed = max(0, (run.GapS+b.EveryS/2)/b.EveryS-taken)
	if taken > 1 { // Only the time of the last one is known.
		run.GapS = min(run.GapS, (run.Missed+1)*b.EveryS)
	}
	b.Last = at
	if n := len(b.Runs); n > 0 && b.isOnTime(b.Runs[n-1]) && b.isOnTime(run) {
		b.Runs[n-1] = b.Runs[n-1].joined(run)
		return
	}
	b.Runs = append(b.Runs, run)
}

// isOnTime reports whether the restore points of a run are spread evenly at the current interval.
func (b *Backups) isOnTime(run Run) bool {
	expectedS := run.Taken * b.EveryS
	deviationS := max(seconds(run.From, run.To), expectedS) - min(seconds(run.From, run.To), expectedS)
	return run.Missed == 0 && 2*deviationS < expectedS
}

func (r Run) joined(next Run) Run {
	return Run{From: r.From, To: next.To, Taken: r.Taken + next.Taken, Missed: r.Missed + next.Missed, GapS: max(r.GapS, next.GapS)}
}

// waitUntil returns the run without a restore point from the last one until a time. The restore point that is due may take one
// interval to arrive before it counts as missed.
func (b *Backups) waitUntil(g *Guest, to time.Time) Run {
	run := Run{From: b.Last, To: to, GapS: max(0, seconds(b.Last, to)-g.restedFor(b.Last, to))}
	if b.EveryS > 0 {
		run.Missed = max(0, run.GapS/b.EveryS-1)
	}
	return run
}

// restedFor returns the seconds between from and to for which the guest was stopped on purpose, or did not exist.
func (g *Guest) restedFor(from, to time.Time) int64 {
	var total int64
	add := func(p Period) {
		if p.State != Stopped && p.State != Absent {
			return
		}
		if part, ok := p.within(from, to); ok {
			total += part.Seconds()
		}
	}
	for _, p := range g.Periods {
		add(p)
	}
	current := g.Current
	current.To = to
	add(current)
	return total
}
