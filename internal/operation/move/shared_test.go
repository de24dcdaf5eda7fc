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

func TestAGuestOnSharedStorageKeepsItsOwnSettings(t *testing.T) {
	for _, isStrict := range []bool{false, true} {
		var record ft.FailoverRecord
		record.LastKnown.Settings = ft.PairSettings{Strict: isStrict, ActivityLog: "never"}
		settings := currentSettings(record, ft.Pair{Strict: true}, ft.PairProtection{RequireWatchdog: true})
		if got := (ft.Options{Settings: settings}).Inherited(); got.Strict != isStrict || got.ActivityLog != "never" || !got.RequireWatchdog {
			t.Errorf("with strict %v, the new protection gets %+v", isStrict, got)
		}
	}
}
