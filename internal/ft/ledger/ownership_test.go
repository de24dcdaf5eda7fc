package ledger

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ownership"
)

func applyAll(l *Ledger, entries ...Entry) error {
	for _, e := range entries {
		e.Applies = versionOwnership
		if err := l.Apply(0, e); err != nil {
			return err
		}
	}
	return nil
}

// protectOn begins the protection of a guest whose UUID is its name.
func protectOn(t *testing.T, l *Ledger, name string, primaryHost ft.HostID) ownership.Guest {
	t.Helper()
	g, err := l.Guest(name, name, nil).Protect(name, primaryHost, ft.PairSettings{Mechanism: ft.MechanismMirror}, time.Time{})
	if err == nil {
		err = applyAll(l, l.ExportProtect(g)...)
	}
	if err != nil {
		t.Fatal(err)
	}
	return g
}

// A leader that is wrong about a copy must not get its decision into the ledger.
func TestTheLedgerRefusesWhatTheRecordDoesNotList(t *testing.T) {
	for name, e := range map[string]Entry{
		"a lease on another host":   {Kind: EntryServe, Instance: &ft.LeaseHolder{Pair: "web", UUID: "web", Host: "host-b", Generation: 7}},
		"a failover to that host":   {Kind: EntryFailover, Failover: &ft.Failover{Pair: "web", UUID: "web", From: "host-a", To: "host-b", Generation: 7, RecordRevision: 1}},
		"the request of a namesake": {Kind: EntryStandalone, Instance: &ft.LeaseHolder{Pair: "web", UUID: "another", Host: "host-b", Generation: 7}},
	} {
		for version, want := range map[int]error{versionSets: nil, versionOwnership: ErrSuperseded} { // older voters accept each
			l := &Ledger{Version: version}
			protectOn(t, l, "web", "host-a")
			if err := applyAll(l, e); !errors.Is(err, want) {
				t.Errorf("%s, in version %d: got %v, want %v", name, version, err, want)
			}
		}
	}
}

func TestUnprotectedGuestsDoNotPileUp(t *testing.T) {
	l := &Ledger{Version: versionOwnership}
	for i := range unprotectedMax + 2 {
		g := protectOn(t, l, fmt.Sprint("web-", i), "host-a")
		if err := applyAll(l, l.ExportUnprotect(g, nil)...); err != nil {
			t.Fatal(err)
		}
	}
	if len(l.FailoverRecords) != unprotectedMax || !l.HasEnded("web-0") {
		t.Errorf("got %d records; want %d, and the first guest still unprotected", len(l.FailoverRecords), unprotectedMax)
	}
}
