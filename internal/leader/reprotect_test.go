package leader

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
)

// A guest that cannot write matters more than its next replica, and both reasons together are too long for one message.
func TestTheReasonOfABlockedGuestIsNotExtended(t *testing.T) {
	const waitReason = "a host is not responding"
	blocked := phrase.BlockedByReplica("its replica on host-d does not answer", "web", "host-b")
	for name, test := range map[string]struct {
		repair         RepairState
		reported, want string
	}{
		"blocked":                 {RepairState{WaitReason: ft.Verbatim(waitReason)}, blocked, blocked},
		"blocked before a resync": {RepairState{WaitReason: ft.Verbatim(waitReason), ResyncsTo: "host-c"}, blocked, blocked},
		"not blocked":             {RepairState{WaitReason: ft.Verbatim(waitReason)}, "its replica was lost", "its replica was lost; " + waitReason},
	} {
		state := State{Repairs: map[string]RepairState{"web": test.repair}}
		got := state.Explain("web", ft.PairProtection{State: ft.ProtectionUnprotected, Reason: test.reported})
		if got.Reason != test.want {
			t.Errorf("%s: got %q, want %q", name, got.Reason, test.want)
		}
	}
}
