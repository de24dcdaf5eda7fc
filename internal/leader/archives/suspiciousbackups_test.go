package archives

import (
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

func TestSuspiciousBackupsAreAWarningUntilAcknowledged(t *testing.T) {
	stored, now := ft.Archive{Name: "far", Opened: ft.OpenedGuests{All: true}}, time.Date(2026, 1, 5, 12, 0, 0, 0, time.UTC)
	catalog := []wire.CatalogGuest{{UUID: "1", Name: "db", Pair: "db"}}
	report := func(suspicion *ft.Suspicion, wantEvents, wantAlarms, wantPassedOn int) {
		t.Helper()
		now = now.Add(30 * time.Second)
		record := WithReport(stored, now, wire.ArchiveReport{Now: now, EveryS: 3600, Guests: map[string]ft.Archived{"1": {Last: now, Suspicion: suspicion}}}, catalog)
		events := SuspicionEvents(stored, record, catalog)
		stored = record
		s := overview.Status{Guests: []overview.GuestStatus{{Name: "db", Pair: "db", UUID: "1", Kind: "mirror"}}}
		PublishArchive(&s, &ft.View{Protected: []ft.PairView{{Pair: "db"}}}, now, stored)
		if len(events) != wantEvents || len(s.Alarms) != wantAlarms || stored.AcknowledgedSuspicions["1"] != wantPassedOn {
			t.Fatalf("after a report of %+v: got %+v, %+v and %v; want %d events, %d alarms and the acknowledgement %d",
				suspicion, events, s.Alarms, stored.AcknowledgedSuspicions, wantEvents, wantAlarms, wantPassedOn)
		}
		for _, alarm := range s.Alarms {
			if alarm.Code != ft.AlarmSuspiciousBackup || !strings.Contains(alarm.Text, "restore point 5 is held") {
				t.Errorf("got %+v, want the first held restore point", alarm)
			}
		}
	}
	report(nil, 0, 0, 0)
	report(&ft.Suspicion{Held: 5, Last: 5}, 1, 1, 0)
	report(&ft.Suspicion{Held: 5, Last: 6}, 0, 1, 0)
	stored, _ = AcknowledgeSuspicions(stored)
	report(&ft.Suspicion{Held: 5, Last: 6}, 0, 0, 6)
	report(&ft.Suspicion{Held: 5, Last: 9}, 1, 1, 6)
	report(nil, 0, 0, 0)
	report(&ft.Suspicion{Held: 5, Last: 5}, 1, 1, 0)
}
