package planner_test

import (
	"fmt"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/planner"
)

// A brief reason leaves out what the move's other fields say.
func TestBriefReasons(t *testing.T) {
	pair := func(primary, secondary ft.HostID) []ft.Pair {
		return []ft.Pair{{Name: "vm", Primary: &ft.Instance{Domain: "p", Host: primary}, Secondaries: []ft.Instance{{Domain: "s", Host: secondary}}, Demand: ft.Resources{CPU: 1}}}
	}
	group := []ft.Group{{Name: "db", Keep: 2}}
	for i, h := range []ft.HostID{"h1", "h2", "h3"} {
		group[0].Members = append(group[0].Members, ft.GroupMember{Instance: ft.Instance{Domain: fmt.Sprint("pg-", i), Host: h}, Demand: ft.Resources{CPU: 1}})
	}
	for _, tt := range []struct {
		name   string
		pairs  []ft.Pair
		groups []ft.Group
		drain  []string
		want   string
	}{
		{name: "one rack", pairs: pair("h1", "h2"), want: "both instances there"},
		{name: "one host", pairs: pair("h1", "h1"), want: "both instances there"},
		{name: "a drain", pairs: pair("h1", "h3"), drain: []string{"h3"}, want: "leaves a draining host"},
		{name: "a group", groups: group, want: "2 of 3 there: losing it loses the majority"},
	} {
		s := ft.Snapshot{Version: ft.SnapshotVersion, Policy: ft.DefaultPolicy(), Pairs: tt.pairs, Groups: tt.groups}
		for i, rack := range []string{"r1", "r1", "r2", "r3"} {
			s.Hosts = append(s.Hosts, ft.Host{Name: ft.HostID(fmt.Sprint("h", i+1)), Labels: ft.Labels{Rack: rack}, State: ft.StateAlive, Capacity: ft.Resources{CPU: 8}, Free: ft.Resources{CPU: 4}})
		}
		plan, err := planner.Plan(s, planner.Options{Approach: ft.ApproachAuto, Drain: tt.drain})
		if err != nil || len(plan.Moves) != 1 || plan.Moves[0].Brief != tt.want {
			t.Errorf("%s: %+v, %v, want one move because %q", tt.name, plan.Moves, err, tt.want)
		}
	}
}
