package plans

import (
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
	"ftagent/internal/leader/round"
)

func TestDrainWhenTheClockGoesBack(t *testing.T) {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	l := ledger.Ledger{Version: ft.LedgerNewest}
	drain := ledger.Entry{Kind: ledger.EntryDrain, Term: 3, Applies: ft.LedgerNewest, AuditInfo: ft.AuditInfo{By: "ann@host-a", At: now.Add(24 * time.Hour)}, Target: "host-b"}
	if err := l.Apply(3, drain); err != nil {
		t.Fatal(err)
	}
	if targets, _ := NewPlanner(round.Begin(now, leader.State{Ledger: l}, nil)).drainTargets(); len(targets) != 1 {
		t.Error("a drain waits for tomorrow")
	}
}
