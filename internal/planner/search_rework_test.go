package planner

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"ftagent/internal/base/tier"
	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
)

// A stray move ends a violation, so it is a move that is necessary anyway.
func TestStrayMovesOneThatMust(t *testing.T) {
	w := newWorld(fdmatrix.Build(cluster(12, 3, 0.03, false, 1)), Options{})
	s := newSearch(newModel(w), 1, 0)
	for range 5 {
		left, n := s.unsolved, len(s.moves)
		s.randomMove()
		if len(s.moves) != n+1 || s.unsolved != left-1 {
			t.Fatalf("after a stray move: %d moves, %d left; before: %d, %d", len(s.moves), s.unsolved, n, left)
		}
	}
}

// A search with a limited number of moves does not exceed the limit, and leaves as few pairs as one without a
// limit. It makes no move if there are more pairs than allowed moves.
func TestSolveIsBrokenOff(t *testing.T) {
	shown := 0
	for seed := range uint64(8) {
		m := newModel(newWorld(fdmatrix.Build(cluster(12, 3, 0.02, false, seed)), Options{}))
		solve := func(most int) *search {
			s := newSearch(m, 1, 0)
			s.limit, s.moveLimit = 10*m.quickWork(), most
			s.solve(variants[0])
			return s
		}
		free := solve(0)
		if free.unsolved > 0 || len(free.moves) == newSearch(m, 1, 0).unsolved {
			continue
		}
		shown++
		if s := solve(len(free.moves)); s.unsolved != 0 || len(s.moves) > len(free.moves) {
			t.Errorf("seed %d: as many moves as it takes: %d left after %d moves, want 0 after %d", seed, s.unsolved, len(s.moves), len(free.moves))
		}
		if s := solve(len(free.moves) - 1); s.unsolved == 0 && len(s.moves) >= len(free.moves) {
			t.Errorf("seed %d: one move fewer than it takes: nothing left after %d moves, want fewer or some left", seed, len(s.moves))
		}
	}
	if shown == 0 {
		t.Error("no cluster takes more moves than it has violations: the test shows nothing")
	}
	s := newSearch(newModel(newWorld(fdmatrix.Build(cluster(12, 3, 0, true, 1)), Options{})), 1, 0)
	s.limit, s.moveLimit = s.quickWork(), s.unsolved-1
	if s.solve(variants[0]); len(s.moves) > 0 {
		t.Errorf("a pair more than moves, and room for all: %d moves made, want none", len(s.moves))
	}
}

// Capacity for x can only be freed by moving y, which is fine where it is. A search moves y only if it may make more moves than
// there are pairs left.
func TestFreeingCapacityKeepsToTheSlack(t *testing.T) {
	amount := func(n int64) ft.Resources { return ft.Resources{CPU: n, MemoryMiB: n, DiskGiB: n, NICMbps: n} }
	s := ft.Snapshot{Version: 1, Policy: ft.DefaultPolicy()}
	for i, free := range []int64{0, 0, 2, 2} {
		s.Hosts = append(s.Hosts, ft.Host{Name: ft.HostID(fmt.Sprint("h", i)), Labels: ft.Labels{Rack: fmt.Sprint("r", max(i, 1))}, Capacity: amount(9), Free: amount(free)})
	}
	pair := func(name string, need int64, primary, secondary int) {
		s.Pairs = append(s.Pairs, ft.Pair{
			Name: name, Demand: amount(need),
			Primary: &ft.Instance{Domain: name + "p", Host: s.Hosts[primary].Name}, Secondaries: []ft.Instance{{Domain: name + "s", Host: s.Hosts[secondary].Name}},
		})
	}
	pair("x", 4, 0, 1)
	pair("y", 2, 0, 2)
	m := newModel(newWorld(fdmatrix.Build(s), Options{}))
	ways := map[string]func(s *search, c int) bool{
		"gather":   func(s *search, c int) bool { return s.gather(c, 0, newHostSet(s.hosts), s.maxCost()) },
		"assemble": func(s *search, c int) bool { return s.assemble(c, 4, 24, variants[0]) },
		"condense": func(s *search, c int) bool { return s.condense(c) },
	}
	for name, way := range ways {
		for slack := range 2 {
			s := newSearch(m, 1, 0)
			s.moveLimit = s.unsolved + slack
			if got := way(s, m.class[m.group[0]]); got != (slack > 0) || len(s.moves) != slack {
				t.Errorf("%s, slack %d: room made %v, by %d moves", name, slack, got, len(s.moves))
			}
		}
	}
}

// Rework removes detours from plans that do not need them.
func TestReworkSavesDetours(t *testing.T) {
	tier.Check(t)
	for _, seed := range []uint64{0, 1, 5} {
		w := newWorld(fdmatrix.Build(cluster(12, 3, 0.015, false, seed)), Options{})
		m, items := newModel(w), w.pairsToMove()
		best, ways := m.vary(variants, len(items), nil)
		if best.unsolved > 0 || len(best.moves) == len(items) {
			t.Fatalf("seed %d: %d left after %d moves for %d pairs: the test shows nothing", seed, best.unsolved, len(best.moves), len(items))
		}
		if got := m.rework(best, ways, items)[0]; got.unsolved > 0 || len(got.moves) > len(items) {
			t.Errorf("seed %d: %d left after %d moves, want a move for each of %d pairs", seed, got.unsolved, len(got.moves), len(items))
		}
	}
}

// lastDetour finds the last detour and leaves the search in the state before it.
func TestLastDetour(t *testing.T) {
	found := map[bool]int{}
	for seed := range uint64(12) {
		m := newModel(newWorld(fdmatrix.Build(cluster(12, 3, 0.02, false, seed)), Options{}))
		s := newSearch(m, 1, 0)
		s.limit = m.quickWork()
		s.solve(variants[0])
		moves, again, want := slices.Clone(s.moves), newSearch(m, 1, 0), -1
		for i, x := range moves {
			left := again.unsolved
			if again.move(int(x.pair), int(x.to)); again.unsolved >= left {
				want = i
			}
		}
		got := s.lastDetour()
		found[got >= 0]++
		if got != want || len(s.moves) != max(got, 0) {
			t.Errorf("seed %d: last detour %d and %d moves stand, want %d", seed, got, len(s.moves), want)
		}
	}
	if found[true] == 0 {
		t.Error("no plan has a detour: the test shows nothing")
	}
}

// Parallel walks find the same plan as sequential ones, even if the pairs that they move have placement
// rules.
//
//test:goroutines
func TestWalksShareNothing(t *testing.T) {
	tier.Check(t)
	s := cluster(12, 3, 0.02, false, 3)
	plan := func(processors int) []hop {
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(processors))
		w := newWorld(fdmatrix.Build(s), Options{})
		w.optimal(0)
		return w.hops
	}
	same := func(when string) {
		if one, more := plan(1), plan(8); len(one) == 0 || !slices.Equal(one, more) {
			t.Errorf("%s: on one processor: %v\non eight: %v", when, one, more)
		}
	}
	same("without rules")
	for i := range 10 {
		s.Rules = append(s.Rules, ft.Rule{
			Name: fmt.Sprint("apart", i), Type: ft.RuleAntiAffinity, Scope: ft.ScopeSecondary, Level: ft.LevelHost,
			Members: []string{s.Pairs[20*i].Name, s.Pairs[20*i+7].Name, s.Pairs[20*i+13].Name},
		})
	}
	same("with rules")
}

// A search with a limited number of moves gives up at the first class that finds no way. This takes less work
// than trying everything.
func TestSolveGivesUpSoon(t *testing.T) {
	shown, long, short := 0, int64(0), int64(0)
	for seed := range uint64(400) {
		m := newModel(newWorld(fdmatrix.Build(nearlyFull(rand.New(rand.NewPCG(seed, 3)))), Options{}))
		solve := func(most int) *search {
			s := newSearch(m, 1, 0)
			s.limit, s.moveLimit = 10*m.quickWork(), most
			s.solve(variants[0])
			return s
		}
		free, brief := solve(0), solve(1<<20)
		if free.unsolved == 0 || len(free.moves) == 0 {
			continue
		}
		shown++
		long, short = long+free.work, short+brief.work
		if brief.unsolved == 0 {
			t.Errorf("seed %d: nothing left, and %d without a bound of moves", seed, free.unsolved)
		}
	}
	if shown == 0 || short > long/2 {
		t.Errorf("%d searches that fail take %d steps of work, and %d without a bound of moves; want half of it at most", shown, short, long)
	}
}

// A plan with many detours also improves near its end, because of searches that are not aborted for their
// number of moves. Without them, this plan has 172 moves.
func TestReworkManyDetours(t *testing.T) {
	tier.Check(t)
	w := newWorld(fdmatrix.Build(clusterOf(mixed, 20, 4, 0.0075, false, 7)), Options{})
	w.optimal(levelLoad)
	if left := len(w.pairsToMove()); left > 0 || len(w.hops) > 150 {
		t.Errorf("%d moves leave %d, want at most 150 and none", len(w.hops), left)
	}
}

// Guests of many sizes on full hosts need detours, and rework keeps them few.
func TestReworkOfMixedSizes(t *testing.T) {
	tier.Check(t)
	moves := 0
	for _, seed := range []uint64{6, 7} {
		w := newWorld(fdmatrix.Build(clusterOf(mixed, 12, 4, 0.01, false, seed)), Options{})
		w.optimal(levelLoad)
		moves += len(w.hops)
	}
	if moves > 148 {
		t.Errorf("%d moves, want at most 148", moves)
	}
}
