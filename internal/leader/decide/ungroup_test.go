package decide

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
)

func TestAnUnsetGroupIsKeptUntilAllMembersWereSeen(t *testing.T) {
	w := requiredWorld(t)
	for _, name := range []string{"web", "away"} {
		w.commit(ledger.Entry{Kind: ledger.EntryObserved, Unset: &ft.GroupMetadata{Name: name, Version: 1, Members: []ft.GroupGuest{{UUID: uuidOf(name)}}}})
	}
	if w.step(); len(w.ledger.Unset) != 1 || w.ledger.Unset[0].Name != "away" {
		t.Errorf("got %+v, want only the group whose member no host reports", w.ledger.Unset)
	}
}
