package planner_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/planner"
)

// traded makes a cluster with ten secondaries of a few sizes and the given free capacity per host. Many secondaries have been
// swapped, so that some are in their primary's rack.
func traded(rnd *rand.Rand, hosts, racks int, free ft.Resources) ft.Snapshot {
	s := ft.Snapshot{Version: 1, Policy: ft.DefaultPolicy()}
	for i := range hosts {
		s.Hosts = append(s.Hosts, ft.Host{
			Name: ft.HostID(fmt.Sprintf("h%02d", i)), Labels: ft.Labels{Rack: fmt.Sprint("r", i%racks)},
			Capacity: ft.Resources{CPU: 90, MemoryMiB: 900}, Free: free,
		})
	}
	for i := range 10 * hosts {
		at, n := i%hosts, int64([]int{1, 1, 2, 2, 4, 4, 8}[rnd.IntN(7)])
		on := (at + 1 + rnd.IntN(racks-1)) % hosts
		s.Pairs = append(s.Pairs, ft.Pair{
			Name: fmt.Sprintf("vm%03d", i), Demand: ft.Resources{CPU: n, MemoryMiB: n * (2 + rnd.Int64N(2))},
			Primary: &ft.Instance{Domain: fmt.Sprint("p", i), Host: s.Hosts[on].Name}, Secondaries: []ft.Instance{{Domain: fmt.Sprint("s", i), Host: s.Hosts[at].Name}},
		})
	}
	for range 20 * hosts {
		a, b := &s.Pairs[rnd.IntN(len(s.Pairs))], &s.Pairs[rnd.IntN(len(s.Pairs))]
		if a.Demand == b.Demand && a.Primary.Host != b.FirstSecondary().Host && b.Primary.Host != a.FirstSecondary().Host {
			a.FirstSecondary().Host, b.FirstSecondary().Host = b.FirstSecondary().Host, a.FirstSecondary().Host
		}
	}
	return s
}

// If a host of a nearly full cluster is drained, large secondaries that only change places move before small ones that use up
// capacity permanently. So only pairs on the drained host are left, and the reason says how many of them would fit.
func TestChangesOfPlaceComeFirst(t *testing.T) {
	tier.Check(t)
	for seed, most := range map[uint64]int{2: 6} {
		s := traded(rand.New(rand.NewPCG(seed, 17)), 12, 3, ft.Resources{CPU: 1, MemoryMiB: 2})
		s.Hosts[4].Draining = true
		o, told := planner.Options{Approach: ft.ApproachOptimal}, 0
		plan := planned(t, s, o)
		checkPlan(t, s, o, plan)
		if n := len(plan.Unresolved); n > most {
			t.Errorf("seed %d: %d left, want at most %d", seed, n, most)
		}
		for _, u := range plan.Unresolved {
			if strings.Contains(u.Reason, "is draining") && strings.Contains(u.Reason, "no sequence of moves") {
				t.Errorf("seed %d: %s is left: %s", seed, u.Pair, u.Reason)
			}
			if strings.Contains(u.Reason, "replicas must leave closed hosts and need") {
				told++
			}
		}
		if told == 0 {
			t.Errorf("seed %d: no reason says how many there is room for", seed)
		}
	}
}
