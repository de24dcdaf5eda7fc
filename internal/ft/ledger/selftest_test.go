package ledger

import (
	"testing"

	"ftagent/internal/ft"
)

func TestOnlyATestGuestLeavesNoRecord(t *testing.T) {
	for uuid, want := range map[string]int{"web": 2, ft.SelftestUUID(7): 0} {
		l := &Ledger{Version: versionOwnership}
		protectOn(t, l, uuid, "host-a")
		if err := applyAll(l, Entry{Kind: EntryForget, Target: uuid}); err != nil {
			t.Fatal(err)
		}
		if got := len(l.FailoverRecords) + len(l.Ownership) + len(l.Ended); got != want {
			t.Errorf("%s: got %d records, want %d", uuid, got, want)
		}
	}
}
