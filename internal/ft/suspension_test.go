package ft

import (
	"testing"
	"time"
)

func TestSuspensionIsOver(t *testing.T) {
	now := time.Date(2026, 3, 1, 2, 0, 0, 0, time.UTC)
	for left, want := range map[time.Duration]bool{
		0: true, -time.Minute: true, time.Minute: false, SuspensionMax: false,
		365 * 24 * time.Hour: true, // a wrong clock wrote it
	} {
		if got := (Suspension{Until: now.Add(left)}).Over(now); got != want {
			t.Errorf("%v before its end: over %v, want %v", left, got, want)
		}
	}
}
