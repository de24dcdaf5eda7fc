package archives

import (
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
)

func TestTheAlarmsOfAnArchive(t *testing.T) {
	now := time.Date(2026, 1, 5, 12, 0, 0, 0, time.UTC)
	there := now.Add(-4 * time.Minute) // the archive's clock is a little wrong
	for _, test := range []struct {
		name       string
		heard, off time.Duration
		ahead      time.Duration
		has        ft.Archived
		problems   []string
		want       string
	}{
		{name: "in time", has: ft.Archived{Last: there.Add(-44 * time.Minute)}},
		{name: "late", has: ft.Archived{Last: there.Add(-50 * time.Minute), Error: "why"}, want: "; why"},
		{name: "off since before its point", off: 3 * time.Hour, has: ft.Archived{Last: there.Add(-2 * time.Hour)}},
		{name: "off since after its point", off: time.Hour, has: ft.Archived{Last: there.Add(-2 * time.Hour)}, want: "of db since"},
		{name: "with a longer interval of its own", has: ft.Archived{Last: there.Add(-2 * time.Hour), EveryS: 3600}},
		{name: "in its first copy", has: ft.Archived{Pull: &ft.PullProgress{Full: true}}, want: "yet; all of its data is being read"},
		{name: "no point", want: "of db yet"},
		{name: "silent", heard: time.Hour, has: ft.Archived{Last: there.Add(-time.Hour)}, want: "has not reported"},
		{name: "ahead", ahead: 1440 * time.Hour, has: ft.Archived{Last: there.Add(1440 * time.Hour)}, want: "the clock is 60 days ahead of"},
		{name: "behind", ahead: -time.Hour, has: ft.Archived{Last: there.Add(-time.Hour)}, want: "the clock is 64 minutes behind"},
		{name: "full", has: ft.Archived{Last: there}, problems: []string{"it is full"}, want: "far, it is full"},
		{name: "no boot", has: ft.Archived{Last: there, TestBoot: &ft.TestBootOutcome{Error: "why"}}, want: "the test boot of db"},
	} {
		report := wire.ArchiveReport{Now: there.Add(test.ahead - test.heard), EveryS: 900, Problems: test.problems, Guests: map[string]ft.Archived{"1": test.has, "2": {Points: 1}}}
		record := WithReport(ft.Archive{Name: "far", Opened: ft.OpenedGuests{UUIDs: []string{"1"}}}, now.Add(-test.heard), report, []wire.CatalogGuest{{UUID: "1"}})
		s := overview.Status{Guests: []overview.GuestStatus{{Name: "db", Pair: "db", UUID: "1", Kind: "mirror"}, {Name: "web", Pair: "web", UUID: "2", Kind: "mirror"}}}
		if test.off > 0 {
			s.Guests[0].State, s.Guests[0].Since = overview.ServiceOff, now.Add(-test.off)
		}
		PublishArchive(&s, &ft.View{Protected: []ft.PairView{{Pair: "db"}, {Pair: "web"}}}, now, record)
		if len(s.Alarms) != min(len(test.want), 1) || test.want != "" && !strings.Contains(s.Alarms[0].Text, test.want) {
			t.Errorf("%s: got %+v, want %q", test.name, s.Alarms, test.want)
		}
		if len(record.Guests) != 1 || s.Guests[1].Archived != nil {
			t.Errorf("%s: the archive speaks of a guest that is not opened to it", test.name)
		}
	}
}

func TestAStandingProblemOfAnArchiveDoesNotHideItsSilence(t *testing.T) {
	s, now := overview.Status{}, time.Date(2026, 1, 5, 12, 0, 0, 0, time.UTC)
	PublishArchive(&s, &ft.View{}, now, ft.Archive{Name: "far", Heard: now.Add(-time.Hour), EveryS: 60, Problems: []string{"it is full"}})
	if got := summary.Conditions(&s, now); len(got) != 2 {
		t.Errorf("got %+v, want a condition for each", got)
	}
}
