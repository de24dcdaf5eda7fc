package ui

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// A drill says when the guests start, and why not earlier.
func TestWhenGuestsStartAgain(t *testing.T) {
	for _, tt := range []struct {
		name  string
		after float64
		fence bool
		want  string
	}{
		{"by the clock", 20, false, "A mirrored guest starts failover.promote_after (20s) after its host last responded, and has to boot\n"},
		{"after the watchdog", 30, false, "A mirrored guest starts 30s after its host last responded, when its watchdog has reset it, and has to boot\n"},
		{"with a fence device", 20, true, "powers the host off.\n        If no device responds, it starts up to 40s later, and without a watchdog only when you confirm it\n"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			p := &Page{}
			p.drillOutage(&overview.Outage{StartAgain: 1, StartAgainS: tt.after}, &overview.Status{Failover: &overview.FailoverTerms{Mode: "auto", LostAfterS: 5, PromoteAfterS: 20, Fence: tt.fence}})
			if !strings.HasSuffix(p.String(), tt.want) {
				t.Errorf("%s\nwant at its end %s", p, tt.want)
			}
		})
	}
}

// A drill says for each kind of guest what would happen, and how long that takes.
func TestWhatHappensToEachKind(t *testing.T) {
	unpaired := 1
	o := overview.Outage{StartAgain: 41, StartAgainS: 39.5, Continue: 6, ContinueS: 5, Promote: 1, Wait: 2, Down: 3, Unpaired: &unpaired}
	got := (&Page{}).describeOutage(&o, &overview.Status{Failover: &overview.FailoverTerms{Mode: "auto", Fence: true}})
	want := []string{
		"41 mirrored guests start again after about 40s", "6 COLO guests continue after about 5s",
		"1 replicated pair is promoted when its host has been powered off", "2 replicated pairs stay down unless you or the application promote the secondary",
		"3 guests have no replica elsewhere and stay down", "1 unprotected guest stays down",
	}
	if diff := cmp.Diff(got, want); diff != "" {
		t.Errorf("-got +want:\n%s", diff)
	}
}

// Without a watchdog or a fence device, the automatic mode waits for an operator.
func TestWhoWaitsForAnOperator(t *testing.T) {
	p := &Page{}
	p.drillOutage(&overview.Outage{StartAgain: 3, Confirm: 2, StartAgainS: 30}, &overview.Status{Failover: &overview.FailoverTerms{Mode: "auto", LostAfterS: 5, PromoteAfterS: 20}})
	for _, want := range []string{"1 mirrored guest starts again after about 30s", "2 mirrored guests wait for you to confirm that their hosts are off", "check it, then use ftctl failover --all"} {
		if !strings.Contains(strings.Join(strings.Fields(p.String()), " "), want) {
			t.Errorf("%s\nwant %s", p, want)
		}
	}
}

func TestADeadVoterCountsAsLost(t *testing.T) {
	s := overview.Status{
		Failover: &overview.FailoverTerms{Voters: []ft.HostID{"a", "b", "c"}},
		Hosts:    []overview.HostStatus{{Host: ft.Host{Name: "a"}}, {Host: ft.Host{Name: "b"}}, {Host: ft.Host{Name: "c", State: ft.StateDead}}},
	}
	got := (&Page{}).describeOutage(new(s.OutageOf([]ft.HostID{"a"})), &s)
	if len(got) != 1 || !strings.HasSuffix(got[0], "(2 of 3 would be lost)") {
		t.Errorf("got %q, want two lost voters", got)
	}
}
