package planner

import (
	"testing"

	"ftagent/internal/base/tier"
	"ftagent/internal/fdmatrix"
)

// If hardly any two secondaries have the same size, the first rounds find nothing useful. But one of the
// variants leaves no pair if it may run to its end, also when it starts where the rounds ended.
func TestVaryGoesToTheEnd(t *testing.T) {
	tier.Check(t)
	m := newModel(newWorld(fdmatrix.Build(clusterOf(mixed, 12, 4, 0.0075, false, 1)), Options{}))
	first := newTrials(m, variants, 0, nil)
	first.runRounds()
	if first.best.unsolved < 10 {
		t.Fatalf("the first rounds leave %d: the test shows nothing", first.best.unsolved)
	}
	for _, from := range [][]step{nil, first.best.moves} {
		best, ways := m.vary(variants, 0, from)
		s := newSearch(m, 1, 0)
		s.replay(best.moves)
		if best.unsolved > 0 || s.unsolved != best.unsolved || len(ways) == 0 {
			t.Errorf("after %d moves: %d left (%d by its moves), want 0", len(from), best.unsolved, s.unsolved)
		}
	}
}

// Searches run ahead of their turn. Once an earlier one is good enough, their results do not count.
func TestRoundsEndInTurn(t *testing.T) {
	tier.Check(t)
	m := newModel(newWorld(fdmatrix.Build(clusterOf(mixed, 12, 4, 0.0075, false, 1)), Options{}))
	first := newTrials(m, variants, 0, nil)
	first.run(first.prepare(0, 2, nil), m.quickWork(), 0, first.done)
	first.workLimit = first.work + 1
	first.run(first.prepare(2, 4, nil), m.quickWork(), 0, first.done)
	if len(first.all) != 3 {
		t.Errorf("%d searches were taken, want the two before it was enough and the one with which it was", len(first.all))
	}
	before := len(first.all[1].moves)
	first.workLimit = first.work + 1
	first.run(first.all[:2], anyWork, 64, first.done)
	if n := len(first.all[1].moves); n != before {
		t.Errorf("the second search has %d moves, want the %d with which it was taken", n, before)
	}
}
