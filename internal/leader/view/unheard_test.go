package view

import (
	"testing"
	"time"

	"ftagent/internal/ft"
)

func TestALeaderThatCannotBeAsked(t *testing.T) {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	const s, none = time.Second, 0
	tests := []struct {
		name        string
		leads, b, c time.Duration // how long it leads, and the ages of the other voters' reports
		state       ft.HostState  // of host-c
		want        bool
	}{
		{name: "both are late", leads: time.Hour, b: 8 * s, c: 12 * s, want: true},
		{name: "one gets through", leads: time.Hour, b: 7 * s, c: time.Minute},
		{name: "one is dead", leads: time.Hour, b: time.Minute, c: time.Minute, state: ft.StateDead},
		{name: "it is new", leads: 7 * s, b: none, c: none},
		{name: "it has never heard them", leads: 8 * s, b: none, c: none, want: true},
	}
	for _, tt := range tests {
		in := Inputs{
			Now: now, Leads: now.Add(-tt.leads), Leadership: ft.Leadership{Leader: "host-a"}, MaxAge: 15 * s, Voters: []ft.HostID{"host-a", "host-b", "host-c"},
			Members: []ft.Member{{Host: "host-a"}, {Host: "host-b"}, {Host: "host-c", State: tt.state}, {Host: "host-d"}},
		}
		for h, age := range map[ft.HostID]time.Duration{"host-a": s, "host-b": tt.b, "host-c": tt.c} {
			if age != none {
				in.Reports = append(in.Reports, Received{At: now.Add(-age), Report: ft.Report{Availability: ft.Availability{Host: h}}})
			}
		}
		if got := Build(in).StepDownReason.String(); (got != "") != tt.want {
			t.Errorf("%s: got %q, want it to give way: %v", tt.name, got, tt.want)
		}
	}
}
