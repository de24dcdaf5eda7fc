package planner_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/planner"
)

// asked returns the level and the other labels that a pair or a group asks for, which is what it names itself or else
// the policy's.
func asked(s ft.Snapshot, own ft.SeparateBy, policy ft.Level) (ft.Level, []string) {
	if len(own) == 0 {
		return policy, s.Policy.Keys
	}
	level, keys := ft.LevelHost, []string{}
	for _, name := range own {
		switch name {
		case "host":
		case "rack":
			level = ft.LevelRack
		case "pod":
			level = ft.LevelPod
		default:
			keys = append(keys, name)
		}
	}
	return level, keys
}

// ownRequests are more than the policy of the tests below asks for, less, and something else.
var ownRequests = []ft.SeparateBy{nil, {"host"}, {"power"}, {"pod"}, {"rack", "power"}, {"switch", "rack"}, {"power", "switch"}}

// wired gives each host one power feed and one switch.
func wired(rnd *rand.Rand, s ft.Snapshot) ft.Snapshot {
	for h := range s.Hosts {
		s.Hosts[h].Labels.More = ft.MoreLabels(fmt.Sprintf("power=v%d switch=v%d", rnd.IntN(3), rnd.IntN(3)))
	}
	return s
}

// The plan for pairs that ask for a separation of their own is the best that any moves lead to.
func TestTruthOfPairsWithTheirOwnSeparation(t *testing.T) {
	tier.Check(t)
	eachSeed(t, 2000, 300, func(seed uint64) (moved bool) {
		rnd := rand.New(rand.NewPCG(seed, 10))
		s := wired(rnd, tiny(rnd))
		s.Policy.Keys = [][]string{nil, {"power"}}[seed%2]
		for p := range s.Pairs {
			s.Pairs[p].SeparateBy = ownRequests[rnd.IntN(len(ownRequests))]
		}
		return checkTruth(t, s, fmt.Sprint("seed ", seed))
	})
}

// The same for groups.
func TestTruthOfGroupsWithTheirOwnSeparation(t *testing.T) {
	tier.Check(t)
	eachSeed(t, 100, 30, func(seed uint64) (moved bool) {
		rnd := rand.New(rand.NewPCG(seed, 11))
		s := wired(rnd, tiny(rnd))
		s.Pairs = s.Pairs[:min(len(s.Pairs), rnd.IntN(3))]
		for i := range s.Hosts {
			s.Hosts[i].Free.MemoryMiB += rnd.Int64N(5)
			s.Hosts[i].Free.CPU += 2
		}
		s = withGroupsOf(rnd, s, [][]int{{3}, {3, 3}}[seed%2]...)
		for g := range s.Groups {
			s.Groups[g].SeparateBy = ownRequests[rnd.IntN(len(ownRequests))]
		}
		return checkGroupTruth(t, s, fmt.Sprint("seed ", seed))
	})
}

// Hosts without the label that the policy asks for are good enough for a pair that asks for less. Swap and move, which
// go by the policy's fault domains, leave it alone.
func TestAPairThatAsksForLessNeedsNoRackLabel(t *testing.T) {
	capacity, size := ft.Resources{CPU: 9, MemoryMiB: 9}, ft.Resources{CPU: 1, MemoryMiB: 1}
	s := ft.Snapshot{Version: 1, Policy: ft.DefaultPolicy(), Pairs: []ft.Pair{{
		Name: "vm", Demand: size, SeparateBy: ft.SeparateBy{"host"},
		Primary: &ft.Instance{Domain: "p", Host: "a"}, Secondaries: []ft.Instance{{Domain: "s", Host: "a"}},
	}}}
	for _, h := range []ft.HostID{"a", "b"} {
		s.Hosts = append(s.Hosts, ft.Host{Name: h, Capacity: capacity, Free: capacity})
	}
	for approach, moves := range map[ft.Approach]int{ft.ApproachOptimal: 1, ft.ApproachSwap: 0, ft.ApproachMove: 0} {
		plan, err := planner.Plan(s, planner.Options{Approach: approach})
		if err != nil || len(plan.Moves) != moves {
			t.Errorf("%v: %v, %+v; want %d moves", approach, err, plan.Moves, moves)
		}
	}
}
