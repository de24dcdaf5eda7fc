package uptime

import (
	"slices"
	"time"

	"ftagent/internal/ft"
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
	// Bounded is true if the times of some restore points are unknown, so that Missed and GapS are upper bounds.
	Bounded bool `json:"bounded,omitempty"`
	// EveryS is set only in the last wait before the backups have ended. It is the interval that applied, which is needed if the
	// archive still reports a restore point from that time.
	EveryS int64 `json:"every_s,omitempty"`
}

// BackupAccount is what the record says about one guest's backups on one archive in a range of time.
type BackupAccount struct {
	Archive string `json:"archive"` // the archive's name
	Taken   int64  `json:"taken"`   // the number of restore points that were taken, including those that have expired since
	// The number of whole intervals that passed without a restore point. Time for which the guest was stopped does not count.
	Missed int64 `json:"missed"`
	// The longest wait for a restore point that overlaps the range, in seconds. Time for which the guest was stopped does not count.
	LongestGapS int64 `json:"longest_gap_s"`
	// The times of some restore points are unknown, so `missed` and `longest_gap_s` are upper bounds.
	Bounded bool `json:"bounded,omitempty"`
}

// account counts the backups between from and to, and reports whether any were expected or taken.
func (b *Backups) account(g *Guest, from, to time.Time) (account BackupAccount, ok bool) {
	account.Archive = b.Archive
	runs := b.Runs
	if b.EveryS > 0 && b.Last.Before(to) {
		runs = append(slices.Clip(runs), g.wait(b.Last, to, b.EveryS))
	}
	for _, run := range runs {
		if run.From.Before(to) && run.To.After(from) {
			ok = true
			account.Taken += share(run.Taken, run.From, run.To, from, to)
			account.Missed += share(run.Missed, run.From, run.To, from, to)
			account.LongestGapS = max(account.LongestGapS, run.GapS)
			account.Bounded = account.Bounded || run.Bounded
		}
	}
	return account, ok
}

// Seen is news about a guest's backups on one archive: a restore point, the interval, or both.
type Seen struct {
	Archive string    `json:"archive"`
	EveryS  int64     `json:"every_s,omitempty"` // see Backups
	Newest  time.Time `json:"newest,omitzero"`   // the time of a restore point, if there is one
	Number  int       `json:"number,omitempty"`  // its number, if known
}

// jitter is by how much the time of one restore point varies between the reports of its archive.
const jitter = 2 * time.Second

// BackupsOn returns the record of a guest's backups on an archive, and whether there is one.
func (g *Guest) BackupsOn(archive string) (Backups, bool) {
	for _, b := range g.Backups {
		if b.Archive == archive {
			return b, true
		}
	}
	return Backups{Archive: archive}, false
}

// UncountedPoints returns an item for each of an archive's recent restore points that the guest's record is missing, oldest first.
func (g *Guest) UncountedPoints(archive string, recent ft.RecentPoints) (news []Seen) {
	b, _ := g.BackupsOn(archive)
	point := Seen{Archive: archive, EveryS: b.EveryS, Newest: recent.Newest, Number: recent.Number}
	if b.takenSince(point) == 0 {
		return nil
	}
	news = append(news, point)
	for _, waitS := range recent.WaitsS {
		if point.Number <= 1 || point.Newest.Before(g.Began) {
			break
		}
		point.Number--
		point.Newest = point.Newest.Add(-time.Duration(waitS) * time.Second)
		if b.takenSince(point) == 0 {
			break
		}
		news = append(news, point)
	}
	slices.Reverse(news)
	return news
}

// takenSince returns the number of restore points, up to the one that was seen, that the record does not have yet. It trusts the
// numbers more than the times, which depend on the leader's clock. A number that has fallen belongs to a new series.
func (b *Backups) takenSince(s Seen) int64 {
	if s.Newest.IsZero() {
		return 0
	}
	if b.Number > 0 && s.Number >= b.Number {
		return int64(s.Number - b.Number)
	}
	hasNone := !slices.ContainsFunc(b.Runs, func(r Run) bool { return r.Taken > 0 })
	switch {
	case hasNone && b.awaits(s.Newest):
		return int64(max(1, s.Number))
	case hasNone, s.Newest.Sub(b.Last) > jitter:
		return 1
	}
	return 0
}

// awaits reports whether a restore point from the given time ends the current wait.
func (b *Backups) awaits(at time.Time) bool { return b.EveryS > 0 && b.Last.Sub(at) <= jitter }

// awaited reports whether a run is the last wait before the backups have ended, and a restore point from the given time falls into it.
func (r Run) awaited(at time.Time) bool {
	return r.EveryS > 0 && r.From.Sub(at) <= jitter && !at.After(r.To)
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
	if taken := b.takenSince(s); taken > 0 {
		b.addPoints(g, wholeSecond(s.Newest), taken)
		b.Number = s.Number
	}
	switch {
	case b.EveryS == 0 && s.EveryS > 0:
		b.Last = now
	case b.EveryS > 0 && s.EveryS == 0:
		b.Runs = append(b.Runs, g.wait(b.Last, now, b.EveryS))
	}
	b.EveryS = s.EveryS
	b.limit(now)
}

// addPoints counts restore points, the last of which is from the given time, and those that were missed before them.
func (b *Backups) addPoints(g *Guest, at time.Time, taken int64) {
	if taken > 1 {
		b.doubtWaitsBefore(at)
	}
	switch i := slices.IndexFunc(b.Runs, func(r Run) bool { return r.awaited(at) }); {
	case b.awaits(at):
		b.insert(len(b.Runs), g.runUntil(b.Last, at, b.EveryS, taken), b.EveryS)
	case i >= 0:
		wait := b.Runs[i]
		run := g.runUntil(wait.From, at, wait.EveryS, taken)
		b.Runs[i] = g.wait(run.To, wait.To, wait.EveryS)
		b.insert(i, run, wait.EveryS)
	default: // No restore point was expected at that time.
		run := Run{From: at.Add(-time.Second), To: at, Taken: taken}
		i, _ = slices.BinarySearchFunc(b.Runs, run, func(a, b Run) int { return a.From.Compare(b.From) })
		b.Runs = slices.Insert(b.Runs, i, run)
	}
	b.Last = later(b.Last, at)
}

// doubtWaitsBefore marks the waits between the last counted restore point and a time as bounded, because restore points of unknown
// times may have ended them earlier.
func (b *Backups) doubtWaitsBefore(at time.Time) {
	for i := len(b.Runs) - 1; i >= 0 && b.Runs[i].Taken == 0; i-- {
		if b.Runs[i].From.Before(at) {
			b.Runs[i].Bounded = true
		}
	}
}

// insert adds a run at an index, or extends the run before it if both are on time.
func (b *Backups) insert(i int, run Run, everyS int64) {
	follows := i > 0 && b.Runs[i-1].To.Equal(run.From)
	if follows && b.Runs[i-1].isOnTime(everyS) && run.isOnTime(everyS) {
		b.Runs[i-1] = b.Runs[i-1].joined(run)
		return
	}
	b.Runs = slices.Insert(b.Runs, i, run)
}

// isOnTime reports whether the restore points of a run are spread evenly at an interval. A scheduled backup can be a little late,
// but only a requested one is early.
func (r Run) isOnTime(everyS int64) bool {
	if r.Missed > 0 || r.Bounded {
		return false
	}
	lengthS, expectedS := seconds(r.From, r.To), r.Taken*everyS
	return 10*lengthS >= 9*expectedS && 2*lengthS < 3*expectedS
}

func (r Run) joined(next Run) Run {
	return Run{
		From: r.From, To: later(r.To, next.To), Taken: r.Taken + next.Taken, Missed: r.Missed + next.Missed,
		GapS: max(r.GapS, next.GapS), Bounded: r.Bounded || next.Bounded,
	}
}

// runUntil returns the run that ends with a restore point. That one counts for the nearest time at which one was due. If the run has
// several, the times of the others are unknown. They may all have been requested at the end, so they make up for no missed one.
func (g *Guest) runUntil(from, at time.Time, everyS, taken int64) Run {
	at = later(at, from)
	gapS := g.awakeFor(from, at)
	from = earlier(from, at.Add(-time.Second)) // An empty run would be in no range.
	return Run{From: from, To: at, Taken: taken, Missed: max(0, (gapS+everyS/2)/everyS-1), GapS: gapS, Bounded: taken > 1}
}

// wait returns a run without a restore point. The one that is due may take an interval to arrive before it counts as missed.
func (g *Guest) wait(from, to time.Time, everyS int64) Run {
	to = later(from, to)
	gapS := g.awakeFor(from, to)
	return Run{From: from, To: to, Missed: max(0, gapS/everyS-1), GapS: gapS, EveryS: everyS}
}

// awakeFor returns the seconds between from and to in which the guest needed backups.
func (g *Guest) awakeFor(from, to time.Time) int64 {
	return max(0, seconds(from, to)-g.restedFor(from, to))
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
