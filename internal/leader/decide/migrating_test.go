package decide

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/leader/records"
)

func TestNoProtectionBeginsDuringAMigration(t *testing.T) {
	w := newWorld(t)
	w.leaves("host-e")
	for uuid, want := range map[string]ft.Cause{uuidOf("vm-2p"): ft.CauseInPlan, uuidOf("namesake"): ""} {
		guest := ft.Instance{Domain: "vm-2p", Host: "host-b", UUID: uuid}
		_, _, err := records.Protect(w.now, &w.ledger, new(w.view()), "new", guest, ft.PairSettings{Mechanism: ft.MechanismMirror})
		if ft.CauseOf(err) != want {
			t.Errorf("guest %s: %v, want the cause %q", uuid, err, want)
		}
	}
}

func TestNoMigrationBeginsOnceTheLedgerHasAProtection(t *testing.T) {
	w := newWorld(t)
	guest := ft.Instance{Domain: "vm-2p", Host: "host-b", UUID: uuidOf("vm-2p")}
	entries, _, err := records.Protect(w.now, &w.ledger, new(w.view()), "new", guest, ft.PairSettings{Mechanism: ft.MechanismMirror})
	if err != nil {
		t.Fatal(err)
	}
	w.leaves("host-e")
	for _, e := range entries {
		w.commit(e)
	}
	w.want("result 1 skipped "+ft.RefusedNotSecondary, "end partly")
}
