package records

import (
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/leader/reported"
)

func TestEachCrashIsOneEvent(t *testing.T) {
	for _, test := range []struct {
		was, next ft.Remedy
		want      string
	}{
		{was: ft.RemedyNone, next: ft.RemedyRestart, want: "is being restarted there"},
		{was: ft.RemedyRestart, next: ft.RemedyRestart},
		{was: ft.RemedyRestart, next: ft.RemedyNone},
		{was: ft.RemedyNone, next: ft.RemedyGivenUp, want: "will not be restarted again"},
		{was: ft.RemedyGivenUp, next: ft.RemedyGivenUp},
	} {
		record := &reported.Record{FailoverRecord: &ft.FailoverRecord{}}
		record.LastKnown.Crashes.Remedy = test.was
		got := restartEvents(record, &reported.Instance{Host: &ft.HostView{}, Guest: &ft.Guest{Pair: &ft.PairMetadata{Name: "web"}}}, ft.Crashes{Remedy: test.next, Restarts: 1})
		if len(got) != min(len(test.want), 1) || len(got) == 1 && !strings.Contains(got[0].Text, test.want) {
			t.Errorf("from %q to %q: got %+v, want %q", test.was, test.next, got, test.want)
		}
	}
}
