package status

import "testing"

func TestAFailureIsNotMentionedTwice(t *testing.T) {
	const reason = "its replica could not be created on host-a; there is no network inner; the leader will retry at 22:00:02"
	for why, want := range map[string]bool{"on host-a, there is no network inner": true, "on host-a, the pool is full": false} {
		if got := mentionsFailure(reason, why, "host-a"); got != want {
			t.Errorf("%q: got %v, want %v", why, got, want)
		}
	}
}
