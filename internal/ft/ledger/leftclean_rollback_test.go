package ledger

import "testing"

func TestARollbackPassesOverTheCopiesOfCleanFailovers(t *testing.T) {
	l := Ledger{LeftClean: []LeftClean{{UUID: "web", Host: "host-a", UpTo: 3}, {UUID: "db", Host: "host-a", UpTo: 9}}}
	if _, needed := l.PassOverLeftClean("shop"); needed {
		t.Error("a guest without such copies needs an entry")
	}
	entry, needed := l.PassOverLeftClean("web")
	l.recordPassedOver(*entry.Retired)
	if !needed || !l.WasPassedOver("web", "web", 3) {
		t.Error("the old copy still counts as safe to delete")
	}
	if l.WasPassedOver("web", "web", 4) || l.WasRetired("web", 3) {
		t.Error("a newer replica is passed over, or the old copy counts as replaced by a restore")
	}
}
