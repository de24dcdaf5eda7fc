package ledger

import (
	"testing"
	"time"

	"ftagent/internal/ft"
)

func TestAFaultOnThePreferredHostIsRememberedUntilTheGuestReturns(t *testing.T) {
	tests := []struct {
		name      string
		lastKnown ft.LastKnownGuest
		want      ft.HostID
	}{
		{name: "its host was lost"},
		{name: "its start was withdrawn", lastKnown: ft.LastKnownGuest{Stopped: ft.StopWithdrawn}, want: "host-a"},
		{name: "it kept crashing", lastKnown: ft.LastKnownGuest{Stopped: ft.StopCrashed, Crashes: ft.Crashes{Remedy: ft.RemedyFailover}}, want: "host-a"},
	}
	for _, test := range tests {
		l := &Ledger{Version: ft.LedgerMinimum}
		protectOn(t, l, "web", "host-a")
		l.FailoverRecords[0].LastKnown = test.lastKnown
		takeOver(t, l, ft.Failover{To: "host-b"}, ft.EndPromoted)
		if got := l.FailoverRecord("web").FailedOn; got != test.want {
			t.Errorf("%s: got the failed host %q, want %q", test.name, got, test.want)
		}
		takeOver(t, l, ft.Failover{To: "host-a", Planned: true, Switch: true}, ft.EndSwapped)
		if got := l.FailoverRecord("web").FailedOn; got != "" {
			t.Errorf("%s: got the failed host %q after the guest's return, want none", test.name, got)
		}
	}
}

func TestAnOperatorsFailbackOutlivesTheAutomaticOneThatItReplaces(t *testing.T) {
	l := &Ledger{Version: ft.LedgerMinimum}
	protectOn(t, l, "web", "host-a")
	takeOver(t, l, ft.Failover{To: "host-b"}, ft.EndPromoted)
	apply := func(second int64, change FailbackChange) {
		t.Helper()
		e := Entry{Kind: EntryObserved, Failbacks: []FailbackChange{change}, AuditInfo: ft.AuditInfo{At: time.Unix(second, 0)}}
		if err := l.Apply(0, e); err != nil || e.Needs() != ft.LedgerMinimum {
			t.Fatalf("got %v and the version %d, want the version %d", err, e.Needs(), ft.LedgerMinimum)
		}
	}
	open := func(isAutomatic bool) FailbackChange {
		return FailbackChange{Pair: "web", UUID: "web", Failback: ft.Failback{State: ft.FailbackOpen, To: "host-a", Auto: isAutomatic}}
	}
	apply(1, open(true))
	endOfAutomatic := EndFailback(l.FailoverRecord("web"), ft.FailbackCancelled, "auto.failback was turned off")
	apply(2, open(false))
	apply(3, endOfAutomatic)
	apply(4, open(true))
	if got := l.FailoverRecord("web").Failback; !got.Open() || got.Auto {
		t.Fatalf("got %+v, want the operator's open request", got)
	}
	for want := 1; want <= 2; want++ {
		apply(5, EndFailback(l.FailoverRecord("web"), ft.FailbackFailed, "no capacity"))
		apply(6, open(true))
		if got := l.FailoverRecord("web").Failback.Failures; got != want {
			t.Errorf("got %d failures, want %d", got, want)
		}
	}
}

func TestARepeatedFailbackMayPermitAnOverwrite(t *testing.T) {
	l := &Ledger{Version: ft.LedgerMinimum}
	protectOn(t, l, "web", "host-a")
	takeOver(t, l, ft.Failover{To: "host-b"}, ft.EndPromoted)
	for _, overwrite := range []bool{false, true, false} {
		change := FailbackChange{Pair: "web", UUID: "web", Failback: ft.Failback{State: ft.FailbackOpen, To: "host-a", Overwrite: overwrite}}
		l.changeFailbacks(Entry{Failbacks: []FailbackChange{change}})
	}
	if got := l.FailoverRecord("web").Failback; !got.Overwrite {
		t.Errorf("got %+v, want the permission to overwrite", got)
	}
	l.changeFailbacks(Entry{Failbacks: []FailbackChange{EndFailback(l.FailoverRecord("web"), ft.FailbackFailed, "host-a is dead")}})
	if last := l.Events[len(l.Events)-2:]; last[0].Outcome != ft.OutcomeBegun || last[1].Outcome != ft.OutcomeFailed {
		t.Errorf("got the events %+v, want outcomes, without which an incident hides them", last)
	}
}
