package planner_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/planner"
)

var moreTruth = flag.Int("truth", 1, "how many times as many random clusters are compared with the truth")

// search tries every sequence of valid moves. It returns the smallest possible number of secondaries that
// must leave their host but cannot, and the fewest moves that lead to it.
func (r *reading) search() (left wrongs, moves int) {
	hosts := len(r.s.Hosts)
	var pairs, power []int
	start, states := 0, 1
	for p := range r.sec {
		if r.movable(p) {
			pairs, power = append(pairs, p), append(power, states)
			start += states * r.sec[p]
			states *= hosts
		}
	}
	stand := func(code int) []int {
		at := slices.Clone(r.sec)
		for i, p := range pairs {
			at[p] = code / power[i] % hosts
		}
		return at
	}
	kept := make([][]int, states) // per placement: how far each rule is broken
	measure := func(code int, at []int) []int {
		if kept[code] == nil {
			kept[code] = r.measures(at)
		}
		return kept[code]
	}
	worse := func(was, is []int, lenient bool) bool {
		for i := range is {
			if is[i] > was[i] && (!lenient || !r.lenient(&r.rules[i/2])) {
				return true
			}
		}
		return false
	}
	seen := make([]bool, states)
	seen[start] = true
	first := measure(start, r.sec)
	left = r.countWrong(r.sec)
	for n, level := 0, []int{start}; len(level) > 0; n++ {
		var next []int
		for _, code := range level {
			at := stand(code)
			now := measure(code, at)
			if w := r.countWrong(at); w.compare(left) < 0 && !worse(first, now, false) {
				left, moves = w, n
			}
			free := r.free(at)
			for i, p := range pairs {
				for h := range hosts {
					to := code + (h-at[p])*power[i]
					if seen[to] || !r.goes(p, at[p], h) || !r.s.Pairs[p].Demand.Fits(free[h]) {
						continue
					}
					then := slices.Clone(at)
					then[p] = h
					if !worse(now, measure(to, then), true) {
						seen[to] = true
						next = append(next, to)
					}
				}
			}
		}
		level = next
	}
	return left, moves
}

// ruled makes a cluster with at most 4 hosts and 6 pairs, with rules, draining and cordoned hosts, pinned
// pairs, and pairs with their own separation.
func ruled(rnd *rand.Rand) ft.Snapshot {
	s := ft.Snapshot{Version: 1, Policy: ft.DefaultPolicy()}
	pick := func(levels ...ft.Level) ft.Level { return levels[rnd.IntN(len(levels))] }
	s.Policy.Separation = pick(ft.LevelRack, ft.LevelRack, ft.LevelHost, ft.LevelChassis)
	rare := func(n int) bool { return rnd.IntN(n) == 0 }
	hosts, racks, most := 2+rnd.IntN(3), 2+rnd.IntN(3), 1+rnd.Int64N(4)
	for i := range hosts {
		rack := rnd.IntN(racks)
		h := ft.Host{
			Name: ft.HostID(fmt.Sprint("h", i)), Capacity: ft.Resources{CPU: 60, MemoryMiB: 60, DiskGiB: 60, NICMbps: 60},
			Labels: ft.Labels{Pod: fmt.Sprint("p", rack%2), Rack: fmt.Sprint("r", rack), Chassis: fmt.Sprint("c", rnd.IntN(2))},
			Free:   ft.Resources{CPU: rnd.Int64N(2*most + 1), MemoryMiB: rnd.Int64N(3*most + 1), DiskGiB: 9, NICMbps: 9},
		}
		if rare(16) {
			h.Labels = ft.Labels{}
		}
		if rare(30) {
			h.State = []ft.HostState{ft.StateDead, ft.StateSuspect}[rnd.IntN(2)]
		}
		h.Cordoned, h.Draining = rare(16), rare(10)
		s.Hosts = append(s.Hosts, h)
	}
	for i := range 1 + rnd.IntN(6) {
		instance := func(kind string) *ft.Instance {
			return &ft.Instance{Domain: fmt.Sprint("vm", i, kind), Host: s.Hosts[rnd.IntN(hosts)].Name}
		}
		p := ft.Pair{Name: fmt.Sprint("vm", i), Primary: instance("p"), Secondaries: []ft.Instance{*instance("s")}, Pinned: rare(12)}
		p.Demand = ft.Resources{CPU: rnd.Int64N(most + 1), MemoryMiB: 1 + rnd.Int64N(2*most), DiskGiB: 1, NICMbps: 1}
		if rare(8) {
			p.Separation = pick(ft.LevelPod, ft.LevelRack)
		}
		if rare(30) {
			p.Secondaries = nil
		}
		if rare(40) {
			p.Conflict = "two primaries"
		}
		s.Pairs = append(s.Pairs, p)
	}
	for i := range 1 + rnd.IntN(3) {
		r := ft.Rule{
			Name: fmt.Sprint("rule", i), Type: []ft.RuleType{ft.RuleAffinity, ft.RuleAntiAffinity}[rnd.IntN(2)],
			Scope: []ft.Scope{ft.ScopeSecondary, ft.ScopeSecondary, ft.ScopeBoth, ft.ScopePrimary}[rnd.IntN(4)],
			Level: pick(ft.LevelUnset, ft.LevelHost, ft.LevelChassis, ft.LevelRack, ft.LevelPod),
		}
		for j := range s.Pairs {
			if rnd.IntN(2) == 0 {
				r.Members = append(r.Members, s.Pairs[j].Name)
			}
		}
		if len(r.Members) == 0 {
			r.Members = []string{s.Pairs[0].Name}
		}
		s.Rules = append(s.Rules, r)
	}
	return s
}

// checkOptimal compares a plan of optimal with the best possible result, carries it out in every order, and
// checks its unresolved pairs against the problems left at the end.
func checkOptimal(t failer, what string, s ft.Snapshot, o planner.Options) (plan ft.Plan) {
	t.Helper()
	o.Approach = ft.ApproachOptimal
	plan, err := planner.Plan(s, o)
	if err != nil {
		t.Fatalf("%s: %v", what, err)
	}
	r := read(t, s, o)
	left, moves := r.search()
	at := r.end(plan)
	if n := r.countWrong(at); n != left || len(plan.Moves) != moves {
		t.Errorf("%s: the plan leaves %+v with %d moves, the truth is %+v with %d: %+v", what, n, len(plan.Moves), left, moves, plan.Moves)
	}
	checkEveryOrder(t, s, o, plan)
	checkListed(t, r, at, plan)
	again, err := planner.Plan(planner.Apply(s, plan), o)
	if err != nil || len(again.Moves) > 0 {
		t.Errorf("%s: the plan of the result: %v %+v after %+v", what, err, again.Moves, plan.Moves)
	}
	return plan
}

// checkListed checks that optimal lists exactly those pairs as unresolved that have a problem or break a rule
// after all moves.
func checkListed(t failer, r *reading, at []int, plan ft.Plan) {
	t.Helper()
	var want, got []string
	for p, pair := range r.s.Pairs {
		primaries := slices.ContainsFunc(r.rules, func(rule readRule) bool {
			return rule.Scope != ft.ScopeSecondary && slices.Contains(rule.members, p) && r.primaryBreaks(&rule, p)
		})
		hidden := slices.ContainsFunc(r.rules, func(rule readRule) bool {
			on := func(h int) bool { return h >= 0 && rule.hidden[h] }
			return slices.Contains(rule.members, p) && (rule.Scope != ft.ScopeSecondary && on(r.prim[p]) || rule.Scope != ft.ScopePrimary && on(at[p]))
		})
		if r.wrong(p, at) || r.breaksAny(p, at) || primaries || hidden || r.lost(p) {
			want = append(want, pair.Name)
		}
	}
	for _, u := range plan.Unresolved {
		if got = append(got, u.Pair); u.Reason == "" || u.Remedy == "" || u.Code == ft.ProblemUnset {
			t.Errorf("unresolved %+v lacks something", u)
		}
	}
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("unresolved are %v, want %v: %+v", got, want, plan.Unresolved)
	}
}

// lost reports whether an instance of the pair is on a dead host.
func (r *reading) lost(p int) bool {
	dead := func(h int) bool { return h >= 0 && r.s.Hosts[h].State == ft.StateDead }
	return dead(r.prim[p]) || dead(r.sec[p])
}

// primaryBreaks is like breaks, for a primary among primaries.
func (r *reading) primaryBreaks(rule *readRule, p int) bool {
	x := *rule
	x.Scope = ft.ScopeSecondary
	d := -1
	if r.prim[p] >= 0 {
		d = x.of[r.prim[p]]
	}
	if d < 0 {
		return false
	}
	count := map[int]int{}
	for _, q := range x.members {
		if r.prim[q] >= 0 {
			count[x.of[r.prim[q]]]++
		}
	}
	if x.Type == ft.RuleAntiAffinity {
		return count[d] > 1
	}
	for e, n := range count {
		if n > count[d] || n == count[d] && e < d {
			return true
		}
	}
	return false
}

// No plan for a small cluster with rules can be improved: none leaves more problems or takes more moves than
// necessary, and no rule becomes worse in any order of its moves.
func TestTruthWithRules(t *testing.T) {
	tier.Check(t)
	n := map[string]int{}
	for seed := range uint64(5000 * *moreTruth) {
		rnd := rand.New(rand.NewPCG(seed, 11))
		s := ruled(rnd)
		o := planner.Options{RepairRules: rnd.IntN(2) == 0}
		if rnd.IntN(4) == 0 {
			o.Drain = []string{string(s.Hosts[0].Name)}
		}
		plan := checkOptimal(t, fmt.Sprint("seed ", seed), s, o)
		if t.Failed() {
			t.Fatalf("%+v\n%+v\n%+v\n%+v", o, s.Hosts, s.Pairs, s.Rules)
		}
		if len(plan.Moves) > 0 {
			n[fmt.Sprintf("moves, repair %v", o.RepairRules)]++
		}
		if slices.ContainsFunc(plan.Unresolved, func(u ft.Problem) bool { return u.Code == ft.ProblemRule }) {
			n["left for a rule"]++
		}
	}
	t.Log(n)
	if n["moves, repair true"] < 200 || n["moves, repair false"] < 200 || n["left for a rule"] < 200 {
		t.Errorf("the clusters show little: %v", n)
	}
}

// crowded adds compliant pairs without demand or rules until the cluster is too large for the exact search.
// They do not change the best possible result.
func crowded(s ft.Snapshot) ft.Snapshot {
	s.Hosts, s.Pairs = slices.Clone(s.Hosts), slices.Clone(s.Pairs)
	for i, rack := range []string{"yonder", "beyond"} {
		s.Hosts = append(s.Hosts, ft.Host{Name: ft.HostID(rack), Labels: ft.Labels{Pod: fmt.Sprint("far", i), Rack: rack, Chassis: "c"}, Cordoned: true})
	}
	for i := range 10 {
		s.Pairs = append(s.Pairs, ft.Pair{
			Name: fmt.Sprint("zz", i), Primary: &ft.Instance{Domain: fmt.Sprint("zz", i, "p"), Host: "yonder"},
			Secondaries: []ft.Instance{{Domain: fmt.Sprint("zz", i, "s"), Host: "beyond"}},
		})
	}
	return s
}

// If a secondary must leave its host and breaks a rule there, it leaves even if it breaks the rule elsewhere
// too and rules are to be repaired. This also holds in a large cluster, and planning again gives an empty
// plan.
func TestRepairingDrainsAsWell(t *testing.T) {
	s := ft.Snapshot{Version: 1, Policy: ft.DefaultPolicy()}
	for i, name := range []ft.HostID{"a", "c", "d", "e"} {
		s.Hosts = append(s.Hosts, ft.Host{Name: name, Labels: rack(fmt.Sprint("r", i)), Capacity: cube(9), Draining: name == "c"})
	}
	s.Hosts[2].Free = cube(1)
	rule := ft.Rule{Name: "together", Type: ft.RuleAffinity, Scope: ft.ScopeSecondary, Level: ft.LevelHost}
	for _, p := range []ft.Pair{{Name: "x"}, {Name: "y", Pinned: true}, {Name: "z", Pinned: true}} {
		p.Primary, p.Secondaries = &ft.Instance{Domain: p.Name + "p", Host: "a"}, []ft.Instance{{Domain: p.Name + "s", Host: "e"}}
		if p.Demand = cube(1); p.Name == "x" {
			p.FirstSecondary().Host = "c"
		}
		s.Pairs, rule.Members = append(s.Pairs, p), append(rule.Members, p.Name)
	}
	s.Rules = []ft.Rule{rule}
	o := planner.Options{Approach: ft.ApproachOptimal, RepairRules: true}
	checkOptimal(t, "small", s, o)
	s = crowded(s)
	plan := planned(t, s, o)
	if len(plan.Moves) != 1 || plan.Moves[0].Pair != "x" || plan.Moves[0].To != "d" {
		t.Errorf("the plan is %+v", plan.Moves)
	}
	checkListed(t, read(t, s, o), read(t, s, o).end(plan), plan)
	if again := planned(t, planner.Apply(s, plan), o); len(again.Moves) > 0 {
		t.Errorf("the plan of the result is %+v", again.Moves)
	}
}

// The searches for larger clusters also come close to the best possible result, and break no rule.
func TestTruthWithRulesSearched(t *testing.T) {
	tier.Check(t)
	worse, longer, cases := 0, 0, 0
	for seed := range uint64(250 * *moreTruth) {
		rnd := rand.New(rand.NewPCG(seed, 13))
		s := ruled(rnd)
		o := planner.Options{Approach: ft.ApproachOptimal, RepairRules: rnd.IntN(2) == 0}
		left, moves := read(t, s, o).search()
		s = crowded(s)
		plan, err := planner.Plan(s, o)
		if err != nil {
			t.Fatal(err)
		}
		r := read(t, s, o)
		at := r.end(plan)
		n := r.countWrong(at)
		if n.compare(left) < 0 || n == left && len(plan.Moves) < moves {
			t.Errorf("seed %d: the plan leaves %+v with %d moves, better than the truth of %+v with %d", seed, n, len(plan.Moves), left, moves)
		}
		checkEveryOrder(t, s, o, plan)
		checkListed(t, r, at, plan)
		if again, err := planner.Plan(planner.Apply(s, plan), o); err != nil || len(again.Moves) > 0 {
			t.Errorf("seed %d: the plan of the result: %v %+v after %+v", seed, err, again.Moves, plan.Moves)
		}
		if t.Failed() {
			t.Fatalf("%+v\n%+v\n%+v\n%+v", o, s.Hosts, s.Pairs, s.Rules)
		}
		if moves > 0 {
			cases++
		}
		if n.compare(left) > 0 {
			worse++
		} else if len(plan.Moves) > moves {
			longer++
		}
	}
	t.Logf("of %d clusters %d are left worse than need be, %d take more moves", cases, worse, longer)
	if worse*20 > cases || longer*20 > cases {
		t.Errorf("of %d clusters %d are left worse than need be, %d take more moves", cases, worse, longer)
	}
}
