package status

import (
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
)

func TestAFailureIsNotMentionedTwice(t *testing.T) {
	failure := reasons.ReplicaNotCreated.With("host-a", "there is no network inner")
	retried := ft.JoinReasons("; ", reasons.NoReplica.With("replica"), reasons.RepairRetried.With(failure, time.Time{}))
	if !mentionsFailure(retried) {
		t.Errorf("%q does not count as mentioning the failure", retried)
	}
	if next := reasons.ResyncsNext.With("host-a"); mentionsFailure(next) {
		t.Errorf("%q counts as mentioning a failure", next)
	}
}
