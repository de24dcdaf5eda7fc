package planner

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"ftagent/internal/base/tier"
	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
)

// No sequence of moves leaves fewer secondaries on closed hosts than crowd says. If crowd applies to a plan,
// the reason contains its numbers.
func TestCrowdIsAProof(t *testing.T) {
	crowds, tight := 0, 0
	for seed := range uint64(3000) {
		rnd := rand.New(rand.NewPCG(seed, 5))
		s := nearlyFull(rnd)
		s.Hosts[rnd.IntN(len(s.Hosts))].Draining = true
		w := newWorld(fdmatrix.Build(s), Options{Approach: ft.ApproachOptimal})
		list, c := w.mustLeave(), w.facts().crowd
		x := newExact(w)
		if c == nil || !x.explore() {
			continue
		}
		crowds++
		least := len(list)
		for _, r := range x.placements {
			n := 0
			for i, p := range x.pairs {
				if h := hostInKey(r.key, i); !w.open[h] && (w.evacuate[h] || w.nonCompliant(p)) {
					n++
				}
			}
			least = min(least, n)
		}
		if least < c.leaving-c.fit || c.leaving != len(list) {
			t.Fatalf("seed %d: moves leave %d of %d, though there is room for only %d\n%+v\n%+v", seed, least, len(list), c.fit, s.Hosts, s.Pairs)
		}
		if least == c.leaving-c.fit {
			tight++
		}
	}
	if crowds < 300 || tight < 100 {
		t.Errorf("only %d crowds, %d of them with a plan that leaves no more", crowds, tight)
	}
}

// If changed destinations free up capacity for a pair that was unsolved, that pair moves in the same plan, not in the next one.
func TestScarcePlansAreStable(t *testing.T) {
	tier.Check(t)
	o := Options{Approach: ft.ApproachOptimal}
	for _, seed := range []uint64{30, 33} {
		s := cluster(12, 3, 0.02, false, seed)
		s.Hosts[seed%12].Draining = true
		w := newWorld(fdmatrix.Build(s), o)
		w.optimal(levelLoad)
		if left := len(w.pairsToMove()); left == 0 || len(w.hops) < 10 {
			t.Errorf("seed %d: %d moves leave %d: the test shows nothing", seed, len(w.hops), left)
		}
		again := newWorld(fdmatrix.Build(w.snapshot()), o)
		if again.optimal(levelLoad); len(again.hops) > 0 {
			t.Errorf("seed %d: the plan of the result is not empty: %v", seed, again.hops)
		}
	}
}

// Plans are also stable when rules are repaired. Moving a group away may free up capacity for other guests, which then move in
// the same plan.
func TestRepairedPlansAreStable(t *testing.T) {
	tier.Check(t)
	o := Options{Approach: ft.ApproachOptimal, RepairRules: true}
	for _, seed := range []uint64{66, 126} {
		rnd := rand.New(rand.NewPCG(seed, 9))
		s := cluster(12, 3, 0.02, false, seed)
		for i := range 6 {
			r := ft.Rule{Name: fmt.Sprint("r", i), Type: []ft.RuleType{ft.RuleAffinity, ft.RuleAntiAffinity}[rnd.IntN(2)], Level: []ft.Level{ft.LevelHost, ft.LevelRack}[rnd.IntN(2)], Scope: ft.ScopeSecondary}
			for _, p := range rnd.Perm(len(s.Pairs))[:2+rnd.IntN(4)] {
				r.Members = append(r.Members, s.Pairs[p].Name)
			}
			s.Rules = append(s.Rules, r)
		}
		s.Hosts[seed%12].Cordoned = true
		plan, err := Plan(s, o)
		if err != nil {
			t.Fatal(err)
		}
		if len(plan.Unresolved) == 0 || len(plan.Moves) < 10 {
			t.Errorf("seed %d: %d moves leave %d: the test shows nothing", seed, len(plan.Moves), len(plan.Unresolved))
		}
		again, err := Plan(Apply(s, plan), o)
		if err != nil {
			t.Fatal(err)
		}
		if len(again.Moves) > 0 {
			t.Errorf("seed %d: the plan of the result is not empty: %v", seed, again.Moves)
		}
	}
}
