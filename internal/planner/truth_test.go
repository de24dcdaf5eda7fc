package planner_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/planner"
)

// truth tries every sequence of moves of a small cluster. It returns the smallest possible number of
// secondaries that must leave their host but cannot, and the fewest moves that lead to it. It uses no code of
// the planner: placements are strings, and a step is any single move that the documented rules allow.
func truth(s ft.Snapshot) (left, moves int) {
	host := map[ft.HostID]int{}
	for i, h := range s.Hosts {
		host[h.Name] = i
	}
	start := make([]byte, len(s.Pairs))
	for i, p := range s.Pairs {
		start[i] = byte(host[p.FirstSecondary().Host])
	}
	separate := func(i, h int) bool {
		p := s.Pairs[i]
		level, keys := asked(s, p.SeparateBy, p.Level(s.Policy))
		for _, key := range keys { // each host has one value
			if s.Hosts[h].Labels.More.Values(key)[0] == s.Hosts[host[p.Primary.Host]].Labels.More.Values(key)[0] {
				return false
			}
		}
		return s.Hosts[h].Domain(level) != s.Hosts[host[p.Primary.Host]].Domain(level)
	}
	right := func(i, h int) bool { return separate(i, h) && !s.Hosts[h].Draining }
	may := func(at string, i, h int) bool {
		p := s.Pairs[i]
		if p.Pinned || !s.Hosts[h].Open() || s.Hosts[h].Name == p.Primary.Host || separate(i, int(at[i])) && !separate(i, h) {
			return false
		}
		free := s.Hosts[h].Free
		for j, q := range s.Pairs {
			if int(start[j]) == h {
				free = free.Add(q.Demand)
			}
			if int(at[j]) == h {
				free = free.Sub(q.Demand)
			}
		}
		return p.Demand.Fits(free)
	}
	wrong := func(at string) int {
		n := 0
		for i := range s.Pairs {
			if !right(i, int(at[i])) {
				n++
			}
		}
		return n
	}
	left = wrong(string(start))
	seen := map[string]bool{string(start): true}
	level := []string{string(start)}
	for n := 1; len(level) > 0; n++ {
		var next []string
		for _, at := range level {
			for i := range s.Pairs {
				for h := range s.Hosts {
					if h == int(at[i]) || !may(at, i, h) {
						continue
					}
					to := []byte(at)
					to[i] = byte(h)
					if !seen[string(to)] {
						seen[string(to)] = true
						next = append(next, string(to))
						if w := wrong(string(to)); w < left {
							left, moves = w, n
						}
					}
				}
			}
		}
		level = next
	}
	return left, moves
}

// tiny makes a cluster with at most 4 hosts and 6 pairs, and little free capacity.
func tiny(rnd *rand.Rand) ft.Snapshot {
	s := ft.Snapshot{Version: 1, Policy: ft.DefaultPolicy()}
	hosts, racks, most := 2+rnd.IntN(3), 2+rnd.IntN(2), 1+rnd.Int64N(4)
	for i := range hosts {
		h := ft.Host{
			Name: ft.HostID(fmt.Sprint("h", i)), Labels: ft.Labels{Pod: fmt.Sprint("p", i%2), Rack: fmt.Sprint("r", rnd.IntN(racks))},
			Capacity: ft.Resources{CPU: 60, MemoryMiB: 60, DiskGiB: 60, NICMbps: 60},
			Free:     ft.Resources{CPU: rnd.Int64N(most + 1), MemoryMiB: rnd.Int64N(2*most + 1), DiskGiB: 9, NICMbps: 9},
		}
		h.Cordoned, h.Draining = rnd.IntN(20) == 0, rnd.IntN(20) == 0
		s.Hosts = append(s.Hosts, h)
	}
	for i := range 1 + rnd.IntN(6) {
		instance := func(kind string) *ft.Instance {
			return &ft.Instance{Domain: fmt.Sprint("vm", i, kind), Host: s.Hosts[rnd.IntN(hosts)].Name}
		}
		p := ft.Pair{Name: fmt.Sprint("vm", i), Primary: instance("p"), Secondaries: []ft.Instance{*instance("s")}, Pinned: rnd.IntN(20) == 0}
		p.Demand = ft.Resources{CPU: rnd.Int64N(most + 1), MemoryMiB: 1 + rnd.Int64N(2*most), DiskGiB: 1, NICMbps: 1}
		if rnd.IntN(8) == 0 {
			p.Separation = ft.LevelPod
		}
		s.Pairs = append(s.Pairs, p)
	}
	return s
}

func checkTruth(t *testing.T, s ft.Snapshot, what string) (moved bool) {
	t.Helper()
	o := planner.Options{Approach: ft.ApproachOptimal}
	plan, err := planner.Plan(s, o)
	if err != nil {
		t.Fatal(err)
	}
	left, moves := truth(s)
	if len(plan.Unresolved) != left || len(plan.Moves) != moves {
		t.Errorf("%s: the plan leaves %d with %d moves, the truth is %d with %d\n%+v\n%+v\n%v", what, len(plan.Unresolved), len(plan.Moves), left, moves, s.Hosts, s.Pairs, plan.Moves)
	}
	checkPlan(t, s, o, plan)
	return moves > 0
}

// eachSeed checks that many random clusters. At least atLeast of them must have had anything to move.
func eachSeed(t *testing.T, clusters, atLeast int, check func(seed uint64) (moved bool)) {
	t.Helper()
	n := 0
	for seed := range uint64(clusters * *moreTruth) {
		if check(seed) {
			n++
		}
		if t.Failed() {
			return
		}
	}
	if n < atLeast {
		t.Errorf("only %d of the clusters had anything to move", n)
	}
}

// For a small cluster, no sequence of moves leaves fewer violations than the plan, or as few with fewer
// moves.
func TestTruthOfSmallClusters(t *testing.T) {
	tier.Check(t)
	eachSeed(t, 2000, 500, func(seed uint64) (moved bool) {
		return checkTruth(t, tiny(rand.New(rand.NewPCG(seed, 7))), fmt.Sprint("seed ", seed))
	})
}

// The same if fault domains cross: racks, power feeds and switches.
func TestTruthOfCrossingDomains(t *testing.T) {
	tier.Check(t)
	eachSeed(t, 2000, 300, func(seed uint64) (moved bool) {
		rnd := rand.New(rand.NewPCG(seed, 8))
		s := tiny(rnd)
		s.Policy.Keys = []string{"power", "switch"}[:1+seed%2]
		for h := range s.Hosts {
			for _, key := range s.Policy.Keys {
				more, err := s.Hosts[h].Labels.More.With(key, fmt.Sprint("v", rnd.IntN(3)))
				if err != nil {
					t.Fatal(err)
				}
				s.Hosts[h].Labels.More = more
			}
		}
		return checkTruth(t, s, fmt.Sprint("seed ", seed))
	})
}

// TestTruthOfEveryPlacement tries every cluster with four hosts in two racks, each with capacity for one secondary or none, and
// three pairs with their secondaries anywhere. The primaries are on a and c.
func TestTruthOfEveryPlacement(t *testing.T) {
	tier.Check(t)
	for code := range 1 << 4 * 64 * 4 {
		s := ft.Snapshot{Version: 1, Policy: ft.DefaultPolicy()}
		x := code
		digit := func(n int) int { d := x % n; x /= n; return d }
		one := ft.Resources{CPU: 1, MemoryMiB: 1}
		for i := range 4 {
			h := ft.Host{Name: ft.HostID(rune('a' + i)), Labels: ft.Labels{Rack: fmt.Sprint("r", i/2)}, Capacity: ft.Resources{CPU: 9, MemoryMiB: 9}}
			if digit(2) == 1 {
				h.Free = one
			}
			s.Hosts = append(s.Hosts, h)
		}
		for i := range 3 {
			p := ft.Pair{Name: fmt.Sprint("vm", i), Demand: one, Secondaries: []ft.Instance{{Domain: fmt.Sprint(i, "s"), Host: s.Hosts[digit(4)].Name}}}
			on := 0
			if i > 0 {
				on = 2 * digit(2)
			}
			p.Primary = &ft.Instance{Domain: fmt.Sprint(i, "p"), Host: s.Hosts[on].Name}
			s.Pairs = append(s.Pairs, p)
		}
		if code%3 != 0 && *moreTruth == 1 { // with -truth 2 all of them
			continue
		}
		if checkTruth(t, s, fmt.Sprint("code ", code)); t.Failed() {
			return
		}
	}
}
