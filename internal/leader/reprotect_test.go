package leader

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
)

// A guest that cannot write matters more than its next replica, and both reasons together are too long for one message.
func TestTheReasonOfABlockedGuestIsNotExtended(t *testing.T) {
	const waitReason = "a host is not responding"
	blocked := reasons.BlockedByReplica.With("its replica on host-d does not answer", "web", "host-b").String()
	for name, test := range map[string]struct {
		repair               RepairState
		code, reported, want string
	}{
		"blocked":                 {RepairState{WaitReason: ft.Verbatim(waitReason)}, reasons.BlockedByReplica.Code, blocked, blocked},
		"blocked before a resync": {RepairState{WaitReason: ft.Verbatim(waitReason), ResyncsTo: "host-c"}, reasons.BlockedByReplica.Code, blocked, blocked},
		"not blocked":             {RepairState{WaitReason: ft.Verbatim(waitReason)}, "", "its replica was lost", "its replica was lost; " + waitReason},
	} {
		state := State{Repairs: map[string]RepairState{"web": test.repair}}
		protection := ft.PairProtection{State: ft.ProtectionUnprotected}
		protection.SetReason(ft.Reported(test.code, test.reported))
		got := state.Explain("web", protection)
		if got.Reason != test.want {
			t.Errorf("%s: got %q, want %q", name, got.Reason, test.want)
		}
	}
}
