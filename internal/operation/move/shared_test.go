package move

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/operation"
)

func TestAGuestOnSharedStorageLosesItsProtectionOnlyAFewTimes(t *testing.T) {
	var done attempts
	s := &operation.State{Saved: operation.Saved{Shared: &operation.SharedSwitch{}}}
	refusal := operation.Again(&ft.Fault{Code: ft.FaultRefused, Cause: ft.CauseCatchingUp, Text: "not yet"}, operation.NoLimit)
	for attempt := 1; attempt <= attemptsMax; attempt++ {
		if err := done.afterShared(s, refusal); operation.IsTemporary(err) != (attempt < attemptsMax) {
			t.Errorf("attempt %d returns %#v", attempt, err)
		}
	}
}
