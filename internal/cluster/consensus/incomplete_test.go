package consensus

import (
	"io"
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
)

// An older agent keeps the number of a newer version in its snapshot, but not the records that belong to that version.
func TestAnUnconfirmedSnapshotHasALowerVersion(t *testing.T) {
	var own textSink
	if err := (ledgerSnapshot{ledger.Ledger{Version: ft.LedgerNewest}}).Persist(&own); err != nil {
		t.Fatal(err)
	}
	for stored, want := range map[string]int{
		own.String(): ft.LedgerNewest,
		`{"version":1,"ledger":{"version":5},"custody":true}`: 5,
		`{"version":1,"ledger":{"version":6}}`:                3,
		`{"version":1,"ledger":{"version":4},"custody":true}`: 4,
		`{"version":1,"ledger":{"version":5}}`:                3,
		`{"version":1,"ledger":{"version":4}}`:                3,
		`{"version":1,"ledger":{"version":2}}`:                2,
	} {
		machine := &fsm{changed: func() {}}
		err := machine.Restore(io.NopCloser(strings.NewReader(stored)))
		if got := machine.clone().Version; err != nil || got != want {
			t.Errorf("%s: got version %d, %v; want %d", stored, got, err, want)
		}
	}
}
