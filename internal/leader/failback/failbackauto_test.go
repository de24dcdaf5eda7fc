package failback

import (
	"slices"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/round"
)

func TestAHostMustBeHealthyLongerAfterEachFailure(t *testing.T) {
	tests := []struct {
		name     string
		failures int
		lastWas  time.Duration
		want     time.Duration
	}{
		{name: "it has never failed", want: 10 * time.Minute},
		{name: "one failure", failures: 1, want: 10 * time.Minute},
		{name: "two failures", failures: 2, want: 70 * time.Minute},
		{name: "four failures", failures: 4, want: 250 * time.Minute},
		{name: "very many failures", failures: 500, want: 24*time.Hour + 10*time.Minute},
		{name: "failures of last week", failures: 4, lastWas: 7 * 24 * time.Hour, want: 10 * time.Minute},
	}
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, test := range tests {
		d := newHealthTracker(&round.Round{Cluster: &assess.Cluster{Now: now}})
		d.State.Settings.Auto.Failback = 10 * time.Minute
		d.State.Ledger.HostFailures = []ft.HostFailures{{Host: "host-a", Count: test.failures, At: now.Add(-test.lastWas)}}
		for healthyFor, wantDue := range map[time.Duration]bool{test.want - time.Second: false, test.want: true} {
			d.State.Healthy = map[ft.HostID]leader.HostHealth{"host-a": {Since: now.Add(-healthyFor)}}
			if why := d.whyHostIsUnproven("host-a"); why.IsZero() != wantDue {
				t.Errorf("%s, healthy for %v: got %q, want a wait of %v", test.name, healthyFor, why, test.want)
			}
		}
	}
}

func TestTheBrakeAndAMaintenanceHoldAutomaticFailbacks(t *testing.T) {
	tests := []struct {
		name   string
		change func(*leader.State)
		want   string
	}{
		{name: "nothing", change: func(*leader.State) {}},
		{name: "the brake", change: func(s *leader.State) { s.Brake = &leader.Braked{Text: ft.Verbatim("2 of 6 hosts lost")} }, want: "2 of 6 hosts lost"},
		{
			name: "a maintenance", want: "a rolling maintenance is in progress",
			change: func(s *leader.State) { s.Ledger.Controls.Maintenance = &ft.Maintenance{Phase: ft.MaintenanceReturning} },
		},
	}
	for _, test := range tests {
		d := newAdvisor(&round.Round{Cluster: &assess.Cluster{Now: time.Unix(3600, 0)}})
		d.State.Settings.Auto.Failback = time.Minute
		d.State.Healthy = map[ft.HostID]leader.HostHealth{"host-a": {Since: time.Unix(0, 0)}}
		test.change(&d.State)
		if got := d.whyFailbackIsHeld(ft.Failback{To: "host-a", Auto: true}).String(); got != test.want {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
}

func TestAFailedFailbackIsRetriedLessAndLessOften(t *testing.T) {
	tests := []struct {
		last ft.Failback
		want time.Duration
	}{
		{last: ft.Failback{State: ft.FailbackDone, To: "host-a"}},
		{last: ft.Failback{State: ft.FailbackFailed, To: "host-a", Failures: 1}, want: 5 * time.Minute},
		{last: ft.Failback{State: ft.FailbackFailed, To: "host-a", Failures: 3}, want: 45 * time.Minute},
		{last: ft.Failback{State: ft.FailbackFailed, To: "host-b", Failures: 3}},
		{last: ft.Failback{State: ft.FailbackCancelled, To: "host-a", Failures: 1}, want: leader.DefaultCooldown},
	}
	d := newAdvisor(&round.Round{Cluster: &assess.Cluster{Now: time.Unix(3600, 0), State: leader.State{Settings: leader.Settings{Auto: leader.Auto{Cooldown: leader.DefaultCooldown}}}}})
	for _, test := range tests {
		test.last.Ended = d.Now
		if got := d.failbackRetryWait(ft.FailoverRecord{Hosts: ft.GuestHosts{Preferred: "host-a"}, Failback: test.last}); got != test.want {
			t.Errorf("after %+v: got %v, want %v", test.last, got, test.want)
		}
	}
}

func TestAFailbackIsSubmittedOnlyForAGuestThatNoOperationClaims(t *testing.T) {
	record := func(pair string, request ft.Failback) ft.FailoverRecord {
		return ft.FailoverRecord{Pair: pair, UUID: pair, Host: "host-b", Hosts: ft.GuestHosts{Preferred: "host-a"}, Failback: request}
	}
	s := leader.State{Failbacks: map[string]leader.FailbackProgress{"due": {IsDue: true}, "claimed": {IsDue: true}, "released": {IsDue: true}}}
	for _, pair := range []string{"due", "claimed", "released", "waiting"} {
		s.Ledger.FailoverRecords = append(s.Ledger.FailoverRecords, record(pair, ft.Failback{}))
	}
	s.Ledger.FailoverRecords = append(s.Ledger.FailoverRecords,
		record("lost", ft.Failback{State: ft.FailbackOpen, Auto: true}), record("manual", ft.Failback{State: ft.FailbackOpen}))
	tasks := []ledger.Task{{Claims: ledger.Claims{Guests: []string{"claimed", "released"}}, Released: []string{"released"}}}
	if got, want := ToSubmit(s, tasks), []string{"due", "released", "lost"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
