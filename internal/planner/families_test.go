package planner_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"ftagent/internal/base/tier"
	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/planner"
)

// family makes small clusters of one kind, with at most 4 hosts and 6 pairs, and random places for all
// secondaries.
type family struct {
	name string
	host func(rnd *rand.Rand, i int) ft.Host
	pair func(rnd *rand.Rand, p *ft.Pair)
	then func(rnd *rand.Rand, s *ft.Snapshot)
}

func rack(name string) ft.Labels { return ft.Labels{Rack: name} }

func cube(n int64) ft.Resources { return ft.Resources{CPU: n, MemoryMiB: n, DiskGiB: n, NICMbps: n} }

var families = []family{
	{
		name: "hosts of three sizes",
		host: func(rnd *rand.Rand, i int) ft.Host {
			return ft.Host{Labels: rack(fmt.Sprint("r", rnd.IntN(3))), Free: cube(rnd.Int64N([]int64{2, 4, 12}[rnd.IntN(3)]))}
		},
		pair: func(rnd *rand.Rand, p *ft.Pair) { p.Demand = cube([]int64{1, 2, 4, 8}[rnd.IntN(4)]) },
		then: func(_ *rand.Rand, s *ft.Snapshot) { // capacity: what is used plus what is free
			for h := range s.Hosts {
				host := &s.Hosts[h]
				host.Capacity = host.Free.Add(cube(1))
				for _, p := range s.Pairs {
					if p.FirstSecondary().Host == host.Name {
						host.Capacity = host.Capacity.Add(p.Demand)
					}
				}
			}
		},
	},
	{
		name: "another resource on each host",
		host: func(rnd *rand.Rand, i int) ft.Host {
			free := [4]int64{9, 9, 9, 9}
			free[i], free[(i+1)%4] = rnd.Int64N(4), rnd.Int64N(6)
			return ft.Host{
				Labels: rack(fmt.Sprint("r", rnd.IntN(3))), Capacity: cube(50),
				Free: ft.Resources{CPU: free[0], MemoryMiB: free[1], DiskGiB: free[2], NICMbps: free[3]},
			}
		},
		pair: func(rnd *rand.Rand, p *ft.Pair) {
			p.Demand = ft.Resources{CPU: rnd.Int64N(4), MemoryMiB: rnd.Int64N(4), DiskGiB: rnd.Int64N(4), NICMbps: rnd.Int64N(4)}
			p.CopyGiB = rnd.Int64N(3)
		},
	},
	{
		name: "four levels, some left out",
		host: func(rnd *rand.Rand, i int) ft.Host {
			h := ft.Host{Capacity: cube(50), Free: cube(rnd.Int64N(4))}
			for _, label := range []*string{&h.Labels.Datacenter, &h.Labels.Pod, &h.Labels.Rack, &h.Labels.Chassis} {
				if rnd.IntN(5) > 0 {
					*label = fmt.Sprint(rnd.IntN(2))
				}
			}
			return h
		},
		pair: func(rnd *rand.Rand, p *ft.Pair) {
			p.Demand = cube(1 + rnd.Int64N(2))
			if rnd.IntN(3) == 0 {
				p.Separation = ft.Levels()[rnd.IntN(len(ft.Levels()))]
			}
		},
		then: func(rnd *rand.Rand, s *ft.Snapshot) {
			s.Policy.Separation = ft.Levels()[rnd.IntN(len(ft.Levels()))]
		},
	},
	{
		name: "chassis inside racks",
		host: func(rnd *rand.Rand, i int) ft.Host {
			return ft.Host{Labels: ft.Labels{Rack: fmt.Sprint("r", i/2), Chassis: fmt.Sprint("c", rnd.IntN(2))}, Capacity: cube(50), Free: cube(rnd.Int64N(3))}
		},
		pair: func(rnd *rand.Rand, p *ft.Pair) {
			p.Demand = cube(1 + rnd.Int64N(2))
			p.Separation = []ft.Level{ft.LevelUnset, ft.LevelUnset, ft.LevelRack}[rnd.IntN(3)]
		},
		then: func(_ *rand.Rand, s *ft.Snapshot) { s.Policy.Separation = ft.LevelChassis },
	},
	{
		name: "hosts for primaries only",
		host: func(rnd *rand.Rand, i int) ft.Host {
			h := ft.Host{Labels: rack(fmt.Sprint("r", i%3)), Capacity: cube(50), Free: cube(rnd.Int64N(4))}
			if h.Cordoned = i == 3; i == 2 {
				h.Free = ft.Resources{}
			}
			return h
		},
		pair: func(rnd *rand.Rand, p *ft.Pair) { p.Demand = cube(1 + rnd.Int64N(3)) },
		then: func(rnd *rand.Rand, s *ft.Snapshot) {
			for i := range s.Pairs {
				p := &s.Pairs[i]
				p.Primary.Host = s.Hosts[len(s.Hosts)-1-rnd.IntN(min(2, len(s.Hosts)))].Name
				p.FirstSecondary().Host = s.Hosts[rnd.IntN(max(1, len(s.Hosts)-1))].Name
			}
		},
	},
	{
		name: "hosts that do not answer",
		host: func(rnd *rand.Rand, i int) ft.Host {
			h := ft.Host{Labels: rack(fmt.Sprint("r", rnd.IntN(3))), Capacity: cube(50), Free: cube(rnd.Int64N(4))}
			if rnd.IntN(3) == 0 {
				h.State = []ft.HostState{ft.StateSuspect, ft.StateDead}[rnd.IntN(2)]
			}
			return h
		},
		pair: func(rnd *rand.Rand, p *ft.Pair) { p.Demand = cube(1 + rnd.Int64N(3)) },
	},
	{
		name: "full hosts with one hole",
		host: func(rnd *rand.Rand, i int) ft.Host {
			return ft.Host{Labels: rack(fmt.Sprint("r", rnd.IntN(3))), Capacity: cube(50)}
		},
		pair: func(rnd *rand.Rand, p *ft.Pair) { p.Demand = cube([]int64{1, 1, 2, 3}[rnd.IntN(4)]) },
		then: func(rnd *rand.Rand, s *ft.Snapshot) {
			s.Hosts[rnd.IntN(len(s.Hosts))].Free = s.Pairs[rnd.IntN(len(s.Pairs))].Demand
		},
	},
	{
		name: "a rack that is drained",
		host: func(rnd *rand.Rand, i int) ft.Host {
			return ft.Host{Labels: rack(fmt.Sprint("r", i%3)), Capacity: cube(50), Free: cube(rnd.Int64N(5)), Draining: i%3 == 0}
		},
		pair: func(rnd *rand.Rand, p *ft.Pair) {
			p.Demand, p.Pinned = cube(1+rnd.Int64N(3)), rnd.IntN(10) == 0
		},
	},
}

func (f *family) make(rnd *rand.Rand, ruled bool) ft.Snapshot {
	s := ft.Snapshot{Version: 1, Policy: ft.DefaultPolicy()}
	for i := range 2 + rnd.IntN(3) {
		h := f.host(rnd, i)
		h.Name = ft.HostID(fmt.Sprint("h", i))
		s.Hosts = append(s.Hosts, h)
	}
	for i := range 1 + rnd.IntN(6) {
		instance := func(kind string) *ft.Instance {
			return &ft.Instance{Domain: fmt.Sprint("vm", i, kind), Host: s.Hosts[rnd.IntN(len(s.Hosts))].Name}
		}
		p := ft.Pair{Name: fmt.Sprint("vm", i), Primary: instance("p"), Secondaries: []ft.Instance{*instance("s")}}
		f.pair(rnd, &p)
		s.Pairs = append(s.Pairs, p)
	}
	if f.then != nil {
		f.then(rnd, &s)
	}
	if ruled && len(s.Pairs) > 1 {
		r := ft.Rule{
			Name: "rule", Type: []ft.RuleType{ft.RuleAffinity, ft.RuleAntiAffinity}[rnd.IntN(2)],
			Scope: []ft.Scope{ft.ScopeSecondary, ft.ScopeSecondary, ft.ScopeBoth}[rnd.IntN(3)], Level: ft.Levels()[rnd.IntN(4)],
		}
		for i := range 2 + rnd.IntN(len(s.Pairs)-1) {
			r.Members = append(r.Members, s.Pairs[i].Name)
		}
		s.Rules = []ft.Rule{r}
	}
	return s
}

// For every family, optimal leaves the fewest violations possible with the fewest moves. The plans of swap
// and move are valid, and never better than that.
func TestTruthOfFamilies(t *testing.T) {
	tier.Check(t)
	for i, f := range families {
		t.Run(f.name, func(t *testing.T) {
			moved := 0
			for seed := range uint64(150 * *moreTruth) {
				rnd := rand.New(rand.NewPCG(seed, 100+uint64(i)))
				s := f.make(rnd, seed%3 == 0)
				o := planner.Options{RepairRules: seed%6 == 0}
				what := fmt.Sprint("seed ", seed)
				plan := checkOptimal(t, what, s, o)
				checkPlan(t, s, planner.Options{Approach: ft.ApproachOptimal, RepairRules: o.RepairRules}, plan)
				if len(plan.Moves) > 0 {
					moved++
				}
				checkFaithful(t, what, s)
				if t.Failed() {
					t.Fatalf("%+v\n%+v\n%+v\n%+v", o, s.Hosts, s.Pairs, s.Rules)
				}
			}
			if moved < 25**moreTruth {
				t.Errorf("only %d clusters had anything to move", moved)
			}
		})
	}
}

// checkFaithful checks the plans of swap and move against the documented rules. Both ignore draining, so the
// expected result is computed without it.
func checkFaithful(t *testing.T, what string, s ft.Snapshot) {
	t.Helper()
	bare := s
	bare.Hosts = append([]ft.Host(nil), s.Hosts...)
	for h := range bare.Hosts {
		bare.Hosts[h].Cordoned = bare.Hosts[h].Cordoned || bare.Hosts[h].Draining
		bare.Hosts[h].Draining = false
	}
	truth, _ := read(t, bare, planner.Options{}).search()
	for _, a := range []ft.Approach{ft.ApproachSwap, ft.ApproachMove} {
		o := planner.Options{Approach: a}
		plan, err := planner.Plan(s, o)
		if err != nil {
			t.Fatal(err)
		}
		checkPlan(t, s, o, plan)
		checkEveryOrder(t, s, o, plan)
		bad := 0
		for _, row := range fdmatrix.Build(planner.Apply(s, plan)).Rows {
			if row.Status != ft.PairCompliant {
				bad++
			}
		}
		if bad < truth.misplaced || len(plan.Unresolved) != bad {
			t.Errorf("%s: %v leaves %d and lists %d; no plan leaves fewer than %d", what, a, bad, len(plan.Unresolved), truth.misplaced)
		}
	}
}

// TestTruthOfEveryHole tries every cluster with four hosts in two or three racks, all full except one, and
// three pairs, one of which may be twice as large.
func TestTruthOfEveryHole(t *testing.T) {
	tier.Check(t)
	for code := range 4 * 2 * 2 * 64 * 64 {
		x := code
		digit := func(n int) int { d := x % n; x /= n; return d }
		s := ft.Snapshot{Version: 1, Policy: ft.DefaultPolicy()}
		hole, racks, large := digit(4), 2+digit(2), digit(2)
		for i := range 4 {
			h := ft.Host{Name: ft.HostID(rune('a' + i)), Labels: rack(fmt.Sprint("r", i%racks)), Capacity: cube(9)}
			if i == hole {
				h.Free = cube(int64(1 + large))
			}
			s.Hosts = append(s.Hosts, h)
		}
		at := func(kind string, i int) *ft.Instance {
			return &ft.Instance{Domain: fmt.Sprint(i, kind), Host: s.Hosts[digit(4)].Name}
		}
		for i := range 3 {
			p := ft.Pair{Name: fmt.Sprint("vm", i), Demand: cube(1), Primary: at("p", i), Secondaries: []ft.Instance{*at("s", i)}}
			if i == 0 {
				p.Demand = cube(int64(1 + large))
			}
			s.Pairs = append(s.Pairs, p)
		}
		if code%37 != 0 && *moreTruth == 1 { // -truth 2 tries all; 37 still covers every hole, rack and placement
			continue
		}
		checkOptimal(t, fmt.Sprint("code ", code), s, planner.Options{})
		if t.Failed() {
			return
		}
	}
}
