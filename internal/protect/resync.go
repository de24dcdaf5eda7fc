package protect

import (
	"time"

	"ftagent/internal/ft"
)

// ReportResync reports how much of the disks is done.
func (t *Job) ReportResync(p ft.Progress, detail string) {
	t.Status.MirrorFraction, t.Status.Progress = p.Fraction(), p
	t.Stage(ft.StageMirroring, detail)
}

// Meter adds the elapsed time and the rate to the progress of one copy or comparison.
type Meter struct {
	began, at time.Time
	done      uint64
	rate      float64 // bytes per second
}

// meterOver is the time in which a rate loses most of its weight.
const meterOver = 10 * time.Second

// Measure returns the progress with Elapsed and, from the second second on, with BytesPerSecond.
func (m *Meter) Measure(now time.Time, p ft.Progress) ft.Progress {
	if m.began.IsZero() {
		m.began, m.at, m.done = now, now, p.DoneBytes
	}
	p.Elapsed = now.Sub(m.began)
	if step := now.Sub(m.at); step >= time.Second {
		rate := float64(p.DoneBytes-min(m.done, p.DoneBytes)) / step.Seconds()
		m.rate += (rate - m.rate) * min(1, step.Seconds()/min(p.Elapsed, meterOver).Seconds())
		m.at, m.done = now, p.DoneBytes
	}
	p.BytesPerSecond = uint64(m.rate)
	return p
}

// Stall detects a resync or a migration that makes no progress.
type Stall struct {
	After time.Duration
	at    float64
	since time.Time
}

// Stalled reports whether it has made no progress for too long. A host that is cut off does not close its
// connections, and the guest's writes wait for it, too.
func (s *Stall) Stalled(now time.Time, at float64) bool {
	if s.since.IsZero() || at != s.at {
		s.at, s.since = at, now
	}
	return now.Sub(s.since) >= s.After
}
