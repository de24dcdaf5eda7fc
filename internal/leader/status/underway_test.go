package status

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
)

func TestAFailureIsNotMentionedTwice(t *testing.T) {
	retried := reasons.RepairRetried.With(reasons.ReplicaNotCreated.With("host-a", "there is no network inner"), "22:00:02")
	overwrites := reasons.WouldOverwriteLastReplica.With("host-a", "web")
	for _, tt := range []struct {
		reason ft.Reason
		why    string
		want   bool
	}{
		{retried, "on host-a, there is no network inner", true},
		{retried, "on host-a, the pool is full", false},
		{reasons.NoOtherHostForReplica.With(overwrites), overwrites.String(), true},
		{reasons.ResyncsNext.With("host-a"), "on host-a, the pool is full", false},
	} {
		if got := mentionsFailure(tt.reason.String(), tt.why, "host-a"); got != tt.want {
			t.Errorf("%q in %q: got %v, want %v", tt.why, tt.reason, got, tt.want)
		}
	}
}
