package summary_test

import (
	"slices"
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/doctor"
	"ftagent/internal/monitor/summary"
)

func TestAMissingReplicaIsAWarningEverywhere(t *testing.T) {
	w := newWorld()
	w.mirror("web", "b", "d")
	s := w.status()
	shows := func(lines ...string) {
		t.Helper()
		for _, line := range lines {
			if !strings.Contains(scrape(t, s), "ftagent_pair_replicas_"+line) {
				t.Errorf("the metrics lack %s", line)
			}
		}
	}
	shows(`wanted{pair="web"} 1`, `in_sync{pair="web"} 1`)

	g, x := &s.Guests[0], s.Pairs[0].Protection
	g.Wanted, g.Replicas = 3, []ft.ReplicaStatus{{Host: "d", InSync: true}, {Host: "a", InSync: true}, {Host: "c"}}
	x.Wanted, x.Replicas, s.Failover.Voters = g.Wanted, g.Replicas, []ft.HostID{"a", "b", "c"}
	s.Pairs[0].Secondaries = append(s.Pairs[0].Secondaries, overview.InstanceStatus{Instance: ft.Instance{Host: "a"}})
	shows(`wanted{pair="web"} 3`, `in_sync{pair="web"} 2`)
	if got := summary.Conditions(s, now); len(got) == 0 || got[0].Key != "pair/web/replicas" || got[0].Severity != ft.SeverityWarning {
		t.Errorf("got the conditions %+v, want a warning", got)
	}
	for _, code := range []string{"replicas", "replicas-voters"} {
		if got := doctor.Examine(wire.Round{Status: s}); !slices.ContainsFunc(got, func(f doctor.Finding) bool { return f.Code == code }) {
			t.Errorf("got the findings %+v, want %s", got, code)
		}
	}
}
