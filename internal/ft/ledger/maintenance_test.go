package ledger

import (
	"errors"
	"testing"

	"ftagent/internal/ft"
)

// A maintenance may be continued from two terminals. Only the one that knows the latest change can
// write the next.
func TestMaintenanceIsWrittenByWhoKnowsIt(t *testing.T) {
	b := newBook(t)
	m := ft.Maintenance{Count: 1, Each: "./upgrade.sh", On: "adm1", Batches: [][]ft.HostID{{"host-a"}, {"host-b"}}}
	write := func(m ft.Maintenance) error {
		return b.ledger.Apply(b.ledger.Term, Entry{Kind: EntryMaintain, Term: b.ledger.Term, Maintenance: &m})
	}
	if err := write(m); err != nil {
		t.Fatal(err)
	}
	next := m
	next.Count, next.Phase = 2, ft.MaintenanceWorking
	if err := write(next); err != nil {
		t.Fatal(err)
	}
	next.Phase = ft.MaintenancePaused
	if err := write(next); !errors.Is(err, ErrMaintenance) {
		t.Errorf("an entry about a round that has moved on: %v", err)
	}
	now := b.ledger.Controls.Maintenance
	if now.Phase != ft.MaintenanceWorking || now.String() != "batch 1 of 2 (host-a): working" {
		t.Errorf("%v: %s", now.Phase, now)
	}
	for name, wrong := range map[string]ft.Maintenance{
		"no batch":         {Count: 3},
		"an empty batch":   {Count: 3, Batches: [][]ft.HostID{{}}},
		"twice":            {Count: 3, Batches: [][]ft.HostID{{"host-a"}, {"host-a"}}},
		"beyond its end":   {Count: 3, Batches: [][]ft.HostID{{"host-a"}}, Done: 1},
		"a name with a /":  {Count: 3, Batches: [][]ft.HostID{{"host/a"}}},
		"more than are in": {Count: 3, Batches: [][]ft.HostID{{"host-a"}}, Done: 2, Phase: ft.MaintenanceDone},
	} {
		if err := write(wrong); err == nil {
			t.Errorf("%s is taken", name)
		}
	}
}
