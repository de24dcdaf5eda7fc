package ctl

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// With --follow each request is printed once, even if a host that was away reports it late, and none that is older than
// the requested period.
func TestAuditFollows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		now := time.Now()
		at := func(id string, ago time.Duration) wire.AuditedRequest {
			return wire.AuditedRequest{ID: id, At: now.Add(-ago), Who: "ann@host-a", What: "request " + id, Outcome: ft.OutcomeDone}
		}
		f := &fake{Audited: wire.Audit{Records: []wire.AuditedRequest{at("old", 100*time.Second), at("first", time.Minute)}, Missing: []wire.AuditHost{{Host: "host-b", Error: "it is offline"}}}}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		go func() {
			time.Sleep(20 * time.Second)
			f.Lock()
			defer f.Unlock()
			f.Audited = wire.Audit{Records: []wire.AuditedRequest{at("old", 100*time.Second), at("late", 30*time.Second), at("first", time.Minute)}}
		}()
		is := ftctl(ctx, f, "audit", "--follow", "--since", "90s")
		for what, want := range map[string]int{"request old": 0, "request first": 1, "request late": 1} {
			if got := strings.Count(is.stdout, what); got != want {
				t.Errorf("%s: %d times, want %d:\n%s", what, got, want, is.stdout)
			}
		}
		if n := strings.Count(is.stderr, "host-b did not send"); n != 1 {
			t.Errorf("of host-b it is said %d times that it is away: %s", n, is.stderr)
		}
	})
}

// The audit has the outcome of what an operator or the leader has begun, and --refused lists the failures.
func TestAuditHasOutcomes(t *testing.T) {
	f := &fake{
		Audited: wire.Audit{Records: []wire.AuditedRequest{{ID: "a", Who: "ann@host-a", What: "fence host=host-b", Outcome: ft.OutcomeBegun}}},
	}
	f.OnEvents = func(wire.EventFilter) ([]ft.Event, error) {
		return []ft.Event{
			{Seq: 1, Kind: ft.EventOperator, By: "ann@host-a", Text: "paused"},
			{Seq: 2, Kind: ft.EventOperator, By: "ann@host-a", Outcome: ft.OutcomeBegun, Text: "host-b is being switched off"},
			{Seq: 3, Kind: ft.EventOperator, By: "ann@host-a", Outcome: ft.OutcomeFailed, Text: "host-b could not be switched off"},
			{Seq: 4, Kind: ft.EventFailover, Outcome: ft.OutcomeFailed, Text: "failover of web failed"},
			{Seq: 5, Kind: ft.EventFailover, Outcome: ft.OutcomeDone, Text: "db is running on host-c"},
			{Seq: 6, Kind: ft.EventFailover, Text: "mail can be failed over"},
		}, nil
	}
	for _, tt := range []struct{ args, want string }{
		{"audit", "begun fence;failed host-b;failed failover;done db;done mail"},
		{"audit --refused", "failed host-b;failed failover"},
	} {
		is := ftctl(t.Context(), f, strings.Fields(tt.args)...)
		var got []string
		for line := range strings.Lines(is.stdout) {
			words := strings.Fields(line)
			got = append(got, words[3]+" "+words[4])
		}
		if s := strings.Join(got, ";"); s != tt.want {
			t.Errorf("%s: %s, want %s\n%s%s", tt.args, s, tt.want, is.stdout, is.stderr)
		}
	}
}

func TestTheAuditLineOfAHoldNamesTheGuest(t *testing.T) {
	f := &fake{
		Audited:  wire.Audit{Records: []wire.AuditedRequest{{ID: "a", Host: "host-a", What: "point archive=far uuid=u-1 keep_s=3600 hold=3", Outcome: ft.OutcomeDone}}},
		Reported: overview.Status{Guests: []overview.GuestStatus{{Name: "web", UUID: "u-1"}}},
	}
	if got := ftctl(t.Context(), f, "audit"); !strings.Contains(got.stdout, "point web archive=far keep_s=3600 hold=3") {
		t.Errorf("got %+v, want the guest's name", got)
	}
}
