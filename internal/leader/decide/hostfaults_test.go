package decide

import (
	"testing"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/leader"
	"ftagent/internal/leader/status"
	"ftagent/internal/monitor/summary"
)

// webWith returns the status of a cluster and of web, which runs on host-e with a replica on host-b, after a change to the view.
func webWith(t *testing.T, change func(*ft.View)) (*world, *overview.Status, *overview.GuestStatus) {
	w := mirrorWorld(t, leader.FailoverAuto)
	w.state.Ledger = w.ledger
	v := w.view()
	change(&v)
	s := fdmatrix.Status(v.Snapshot)
	s.Failover = &overview.FailoverTerms{Mode: "auto", Voters: []ft.HostID{"host-a", "host-c", "host-e"}}
	status.Publish(&s, w.now, w.state, &v)
	return w, &s, summary.Find(&s, "web")[0]
}

func TestTheEffectsOfAHostsFaults(t *testing.T) {
	const protected, degraded, down = "protected", "degraded", "down"
	for _, tt := range []struct {
		on    ft.HostID
		fault ft.HostFault
		want  string
	}{
		{"host-b", ft.HostFault{}, protected},
		{"host-b", ft.HostFault{Effect: "of a later version"}, protected},
		{"host-b", ft.HostFault{Effect: ft.EffectTakeover}, degraded},
		{"host-b", ft.HostFault{Effect: ft.EffectTakeover, Guest: "another"}, protected},
		{"host-e", ft.HostFault{Effect: ft.EffectTakeover}, protected},
		{"host-e", ft.HostFault{Effect: ft.EffectProtection}, degraded},
		{"host-d", ft.HostFault{Effect: ft.EffectProtection}, protected},
		{"host-e", ft.HostFault{Effect: ft.EffectService, Guest: uuidOf("web")}, down},
		{"host-e", ft.HostFault{Effect: ft.EffectService, Guest: "another"}, protected},
	} {
		tt.fault.Text, tt.fault.Remedy = "the fault", "the remedy"
		_, _, web := webWith(t, func(v *ft.View) { v.Host(tt.on).Faults = []ft.HostFault{tt.fault} })
		isNamed := web.Reason == "the fault" && web.Detail == "the remedy"
		if got := string(summary.DisplayStateOf(web)); got != tt.want || isNamed == (got == protected) {
			t.Errorf("%+v on %s: web is %s (%s; %s), want %s", tt.fault, tt.on, got, web.Reason, web.Detail, tt.want)
		}
	}
}

func TestAFrozenGuestIsCriticalAndDown(t *testing.T) {
	_, _, web := webWith(t, func(v *ft.View) {
		v.Host("host-e").Faults = []ft.HostFault{{Code: ft.AlarmFrozen, Guest: uuidOf("web"), Effect: ft.EffectService, Text: "web is frozen"}}
	})
	if !summary.Critical(web) || web.State != overview.ServiceDown || web.Reason != "web is frozen" || web.Recovery != overview.RecoveryRepair {
		t.Errorf("web is %+v", web)
	}
}

func TestAVoterThatCannotVoteDegradesTheGuestsOfTheOthers(t *testing.T) {
	for voter, want := range map[ft.HostID]overview.Flaw{"host-a": overview.FlawHost, "host-e": "", "host-d": ""} {
		if _, _, web := webWith(t, func(v *ft.View) { v.Host(voter).CannotVote = true }); web.IfLost.Flaw != want {
			t.Errorf("%s cannot vote: the flaw is %q, want %q", voter, web.IfLost.Flaw, want)
		}
	}
}
