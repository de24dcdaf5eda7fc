package decide

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

func TestAGuestThatRunsAtBothSitesIsDegraded(t *testing.T) {
	for running, want := range map[bool]overview.ProtectionLevel{true: overview.ProtectionLevelDegraded, false: overview.ProtectionLevelProtected} {
		w := orderedWorld(t, ft.StartOrders{"a": {}, "b": {}})
		instance := ft.RecoveryInstance{Of: uuidOf("a"), Name: "ftagent-restored-a", Connected: true, Running: running, Rivalled: true}
		w.ledger.ArchiveReports.Archives = map[string]*ft.Archive{"far": {Name: "far", RecoveryInstances: []ft.RecoveryInstance{instance}}}
		lines := w.guestLines()
		if lines["a"].Protection != want || lines["b"].Protection != overview.ProtectionLevelProtected {
			t.Errorf("running %v: a is %s and b is %s, want %s and protected", running, lines["a"].Protection, lines["b"].Protection, want)
		}
		if running {
			wantText(t, "the reason", lines["a"].Reason, "also running as a recovery instance on the archive far")
			wantText(t, "the advice", lines["a"].Detail, "ftctl restore a --home")
		}
	}
}

// Until the leader has seen the original run again, it does not fail the guest over automatically.
func TestAGuestThatWasRestoredOnAnArchiveWaitsForAnOperator(t *testing.T) {
	w := orderedWorld(t, ft.StartOrders{"a": {}})
	instance := ft.RecoveryInstance{Of: uuidOf("a"), Name: "ftagent-restored-a", Connected: true}
	w.ledger.ArchiveReports.Archives = map[string]*ft.Archive{"far": {Name: "far", RecoveryInstances: []ft.RecoveryInstance{instance}}}
	if got := w.guestLines()["a"]; got.Protection != overview.ProtectionLevelDegraded || got.IfLost.Flaw != overview.FlawOperator {
		t.Errorf("it is %s with the flaw %q, want it degraded because it waits for an operator", got.Protection, got.IfLost.Flaw)
	}
}
