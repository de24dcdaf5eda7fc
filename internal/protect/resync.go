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
