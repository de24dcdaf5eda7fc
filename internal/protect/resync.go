package protect

import (
	"context"
	"time"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
)

// AwaitResync waits until the disks are copied. An error from check, which may be nil, ends the wait.
func (t *Job) AwaitResync(ctx context.Context, next *Target, old *Target, check func() error) error {
	s := Stall{After: StallAfter}
	if old.Protects() { // an old secondary that hangs delays the resync: allow time to detect that first
		s.After = max(s.After, t.Settings.CheckpointDelay+t.Settings.HangAfter+StallAfter/2)
	}
	for {
		var copied ft.Progress
		ready := false
		err := t.Retry(ctx, func() (err error) { // the resync continues without us
			if copied, ready, err = t.p.ResyncProgress(ctx, next.Link); OutcomeUnknown(err) {
				t.LeaveLostSecondary(ctx, next.Host, old)
			}
			return err
		})
		if err != nil {
			return err
		}
		if !ready && s.Stalled(clock.Now(ctx), copied.Fraction()) {
			return Refuse(ft.RefusedStalled, "the resync to %s has made no progress for %v", next.Host, s.After)
		}
		if check != nil {
			if err := check(); err != nil {
				return err
			}
		}
		t.ReportResync(copied, "the disk is copied to "+string(next.Host))
		if why := t.Cancelled(); why != nil {
			return why
		}
		if t.LeaveLostSecondary(ctx, next.Host, old) {
			s = Stall{After: StallAfter} // writes to the lost secondary delayed the resync
		}
		if ready {
			return nil
		}
		if err := clock.Sleep(ctx, LookAgain); err != nil {
			return err
		}
	}
}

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
