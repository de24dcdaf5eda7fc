package planner

import (
	"fmt"
	"strings"
	"testing"

	"ftagent/internal/ft"
)

// The exact search also covers a large cluster if moves lead to few placements. Here the free capacity is split equally between
// c and d, and big fits only after both parts are on one host. Of 300 secondaries, only small and tiny fit into one part. If
// tiny may go to d, big follows. If neither may, the plan gives that as the reason.
func TestFewPlacements(t *testing.T) {
	for _, test := range []struct {
		tiny  ft.HostID // the host of its primary
		moves string
	}{
		{"f", "tiny to d, big to c"},
		{"e", ""},
	} {
		s := ft.Snapshot{Version: 1, Policy: ft.DefaultPolicy()}
		for i, name := range []ft.HostID{"a", "b", "c", "d", "e", "f"} {
			h := ft.Host{Name: name, Labels: ft.Labels{Rack: []string{"r1", "r1", "r2", "r3", "r3", "r4"}[i]}, Capacity: ft.Resources{CPU: 900}}
			h.Free.CPU = []int64{0, 0, 1, 1, 0, 0}[i]
			s.Hosts = append(s.Hosts, h)
		}
		pair := func(name string, primary, secondary ft.HostID, cpu int64) {
			s.Pairs = append(s.Pairs, ft.Pair{Name: name, Primary: &ft.Instance{Domain: name + "p", Host: primary}, Secondaries: []ft.Instance{{Domain: name + "s", Host: secondary}}, Demand: ft.Resources{CPU: cpu}})
		}
		pair("big", "a", "b", 2)
		pair("small", "e", "a", 1)
		pair("tiny", test.tiny, "c", 1)
		for i := range 297 {
			pair(fmt.Sprint("vm", i), []ft.HostID{"a", "c", "d"}[i%3], []ft.HostID{"c", "f", "b"}[i%3], 2+int64(i%5))
		}
		plan, err := Plan(s, Options{})
		if err != nil {
			t.Fatal(err)
		}
		var moves []string
		for _, m := range plan.Moves {
			moves = append(moves, fmt.Sprintf("%s to %s", m.Pair, m.To))
		}
		if got := strings.Join(moves, ", "); got != test.moves {
			t.Errorf("tiny with its primary on %s: moves %q, want %q", test.tiny, got, test.moves)
		}
		if test.moves != "" {
			continue
		}
		const want = "both instances in rack r1, and no sequence of moves fixes more violations: all 3 reachable placements were examined; " +
			"the nearest fit for it outside rack r1 is c (1 cpu short)"
		if len(plan.Unresolved) != 1 || plan.Unresolved[0].Reason != want {
			t.Errorf("unresolved: %+v, want big: %s", plan.Unresolved, want)
		}
	}
}
