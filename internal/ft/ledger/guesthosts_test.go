package ledger

import (
	"errors"
	"slices"
	"testing"

	"ftagent/internal/ft"
)

// takeOver lets the replica on a host take over the guest web, and ends the attempt as given.
func takeOver(t *testing.T, l *Ledger, f ft.Failover, end ft.FailoverEnd) {
	t.Helper()
	record := l.FailoverRecord("web")
	f.Pair, f.UUID = "web", "web"
	f.From = record.Host
	f.Generation = record.OutdatedUpTo + 1
	f.RecordRevision = record.Revision
	ended := f.WithEnd(end, "")
	for _, e := range []Entry{{Kind: EntryFailover, Failover: &f}, {Kind: EntryFailoverResult, Failover: &ended}} {
		if err := l.Apply(0, e); err != nil {
			t.Fatal(err)
		}
	}
}

func TestOnlyAnOperatorsSuccessfulSwitchoverChangesThePreferredHost(t *testing.T) {
	tests := []struct {
		name     string
		failover ft.Failover
		end      ft.FailoverEnd
		want     ft.HostID
	}{
		{name: "a failover", end: ft.EndPromoted, want: "host-a"},
		{name: "the switchover of a drain", failover: ft.Failover{Planned: true, Switch: true}, end: ft.EndSwapped, want: "host-a"},
		{name: "ftctl switch", failover: ft.Failover{Planned: true, Switch: true, Prefer: true}, end: ft.EndSwapped, want: "host-b"},
		{name: "ftctl switch that is cancelled", failover: ft.Failover{Planned: true, Switch: true, Prefer: true}, end: ft.EndVoid, want: "host-a"},
	}
	for _, test := range tests {
		l := &Ledger{Version: ft.LedgerMinimum}
		protectOn(t, l, "web", "host-a")
		test.failover.To = "host-b"
		takeOver(t, l, test.failover, test.end)
		if got := l.FailoverRecord("web").Hosts.Preferred; got != test.want {
			t.Errorf("%s: got the preferred host %q, want %q", test.name, got, test.want)
		}
	}
}

func TestAGuestOfAnOlderVersionPrefersItsHostAtTheUpgrade(t *testing.T) {
	l := &Ledger{Version: versionOwnership}
	protectOn(t, l, "web", "host-a")
	takeOver(t, l, ft.Failover{To: "host-b"}, ft.EndPromoted)
	older := l.Clone()
	if err := applyAll(l, Entry{Kind: EntryLedger, Ledger: &older, Version: ft.LedgerMinimum}); err != nil {
		t.Fatal(err)
	}
	if got := older.FailoverRecord("web").Hosts.Preferred; got != "" {
		t.Errorf("got the preferred host %q in a version that older voters share; want none", got)
	}
	takeOver(t, l, ft.Failover{To: "host-c"}, ft.EndPromoted)
	if got := l.FailoverRecord("web").Hosts.Preferred; got != "host-b" {
		t.Errorf("got the preferred host %q, want host-b", got)
	}
}

func TestAChangeOfHostsKeepsWhatItDoesNotName(t *testing.T) {
	l := &Ledger{Version: ft.LedgerMinimum}
	protectOn(t, l, "web", "host-a")
	allowed := ft.AllowedHosts{"licence=windows"}
	restrict := Entry{Kind: EntryObserved, Hosts: &HostsChange{Pair: "web", UUID: "web", SetsAllowed: true, Allowed: allowed}}
	prefer := Entry{Kind: EntryObserved, Hosts: &HostsChange{Pair: "web", UUID: "web", Preferred: "host-c"}}
	if err := applyAll(l, restrict, prefer); err != nil {
		t.Fatal(err)
	}
	if got := l.FailoverRecord("web").Hosts; got.Preferred != "host-c" || !slices.Equal(got.Allowed, allowed) {
		t.Errorf("got %+v, want host-c and %v", got, allowed)
	}
	if got := restrict.Needs(); got != ft.LedgerMinimum {
		t.Errorf("got the required version %d, want %d", got, ft.LedgerMinimum)
	}
	forAnother := Entry{Kind: EntryObserved, Hosts: &HostsChange{Pair: "web", UUID: "another", SetsAllowed: true}}
	if err := applyAll(l, forAnother); !errors.Is(err, ErrSuperseded) {
		t.Errorf("a change for another guest of that name: got %v, want %v", err, ErrSuperseded)
	}
}
