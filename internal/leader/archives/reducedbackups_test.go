package archives

import (
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// reportingArchive follows the record of an archive with one guest through its reports.
type reportingArchive struct {
	t      *testing.T
	stored ft.Archive
	now    time.Time
}

// report checks how many events and alarms follow from the next report, which comes after 30 s.
func (a *reportingArchive) report(reduced string, wantEvents, wantAlarms int) {
	a.t.Helper()
	a.now = a.now.Add(30 * time.Second)
	catalog := []wire.CatalogGuest{{UUID: "1", Name: "db", Pair: "db"}}
	report := wire.ArchiveReport{Now: a.now, EveryS: 3600, Guests: map[string]ft.Archived{"1": {Last: a.now, Reduced: reduced}}}
	record := WithReport(a.stored, a.now, report, catalog)
	var events []ft.Event
	if IsReportDue(a.stored, record) {
		events = ReductionEvents(a.stored, record, catalog)
		a.stored = record
	}
	s := overview.Status{Guests: []overview.GuestStatus{{Name: "db", Pair: "db", UUID: "1", Kind: "mirror"}}}
	PublishArchive(&s, &ft.View{Protected: []ft.PairView{{Pair: "db"}}}, a.now, record)
	if len(events) != wantEvents || len(s.Alarms) != wantAlarms {
		a.t.Fatalf("after a report of %q: got the events %+v and the alarms %+v, want %d and %d", reduced, events, s.Alarms, wantEvents, wantAlarms)
	}
	for _, alarm := range s.Alarms {
		if alarm.Code != ft.AlarmBackupReduced || !strings.Contains(alarm.Text, "of db at far "+reduced) || !strings.HasSuffix(alarm.Text, "ftctl archive acknowledge far") {
			a.t.Errorf("got %+v, want the guest, the reduction and the command", alarm)
		}
	}
}

func TestReducedRestorePointsAreAWarningUntilAcknowledged(t *testing.T) {
	a := &reportingArchive{t: t, stored: ft.Archive{Name: "far", Opened: ft.OpenedGuests{All: true}}, now: time.Date(2026, 1, 5, 12, 0, 0, 0, time.UTC)}
	a.report("", 0, 0)
	a.report("miss vdb", 1, 1)
	a.report("miss vdb", 0, 1)

	a.stored, _ = Acknowledge(a.stored)
	a.report("miss vdb", 0, 0)
	a.report("miss vdb and vdc", 1, 1)

	a.stored, _ = Acknowledge(a.stored)
	a.report("", 0, 0)
	a.report("miss vdb and vdc", 1, 1)
	a.report("", 0, 0)
}

func TestManyReducedGuestsAreOneEvent(t *testing.T) {
	after := ft.Archive{Name: "far", Guests: map[string]ft.Archived{"1": {Reduced: "miss vdb"}, "2": {Reduced: "miss vdb"}}}
	events := ReductionEvents(ft.Archive{}, after, []wire.CatalogGuest{{UUID: "1", Name: "db"}, {UUID: "2", Name: "web"}, {UUID: "3", Name: "mail"}})
	if len(events) != 1 || !strings.Contains(events[0].Text, "of 2 guests at far") {
		t.Errorf("got %+v, want one event about two guests", events)
	}
}

func TestANewRestorePointIsStoredForTheNextLeader(t *testing.T) {
	start := time.Date(2026, 1, 5, 12, 0, 0, 0, time.UTC)
	report := func(heard, last time.Duration) ft.Archive {
		return ft.Archive{EveryS: 3600, Heard: start.Add(heard), Guests: map[string]ft.Archived{"web": {Last: start.Add(last)}}}
	}
	for name, tt := range map[string]struct {
		reported ft.Archive
		want     bool
	}{
		"a new restore point":       {report(time.Minute, 50*time.Second), true},
		"the same one, a bit later": {report(time.Minute, time.Second), false},
		"too soon after the last":   {report(5*time.Second, 4*time.Second), false},
	} {
		if got := IsReportDue(report(0, 0), tt.reported); got != tt.want {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}

func TestEachPassphraseIsAWarningUntilItsCopyIsConfirmed(t *testing.T) {
	stored, now := ft.Archive{Name: "far"}, time.Date(2026, 1, 5, 12, 0, 0, 0, time.UTC)
	report := func(passphraseID string, wantAlarm bool) {
		t.Helper()
		now = now.Add(30 * time.Second)
		if record := WithReport(stored, now, wire.ArchiveReport{Now: now, EveryS: 3600, PassphraseID: passphraseID}, nil); IsReportDue(stored, record) {
			stored = record
		}
		var s overview.Status
		PublishArchive(&s, &ft.View{}, now, stored) // A new leader has only the stored record.
		if got := len(s.Alarms) == 1 && s.Alarms[0].Code == ft.AlarmPassphrase; got != wantAlarm {
			t.Errorf("after a report of %q: got %+v, want an alarm: %v", passphraseID, s.Alarms, wantAlarm)
		}
	}
	report("", false)
	stored, _ = Acknowledge(stored)
	report("first", true)
	stored, _ = Acknowledge(stored)
	report("first", false)
	report("", false)
	report("first", false)
	report("second", true)
}
