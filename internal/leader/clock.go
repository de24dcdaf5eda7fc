package leader

import (
	"time"

	"ftagent/internal/ft"
)

// ago returns the time that has passed since a timestamp in the ledger. A timestamp in the future comes from a leader whose
// clock was ahead. ago returns the absolute difference, so that nothing waits until that future time.
func (d *decision) ago(at time.Time) time.Duration { return d.now.Sub(at).Abs() }

// formatTime formats a time in the leader's time zone.
func (d *decision) formatTime(at time.Time) string {
	return ft.ZonedTime(at.In(d.now.Location()).Round(time.Second))
}
