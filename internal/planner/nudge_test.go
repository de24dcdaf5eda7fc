package planner

import (
	"math/rand/v2"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
)

// Free capacity that no guest fits into and that no move changes must not affect the plan of a tight cluster, where one move
// more or less changes all the moves that follow.
func TestCapacityThatNoGuestFitsInto(t *testing.T) {
	tier.Check(t)
	for seed := range uint64(6) {
		rnd := rand.New(rand.NewPCG(seed, 3))
		s := cluster(12, 3, 0.02, false, seed)
		for h := range s.Hosts {
			f := &s.Hosts[h].Free // whole units
			f.MemoryMiB, f.DiskGiB, f.NICMbps = f.MemoryMiB-f.MemoryMiB%2048, f.DiskGiB-f.DiskGiB%20, f.NICMbps-f.NICMbps%50
			s.Hosts[h].Capacity = s.Hosts[h].Capacity.Add(ft.Resources{MemoryMiB: 2048, DiskGiB: 20, NICMbps: 50})
		}
		plan, err := Plan(s, Options{})
		if err != nil {
			t.Fatal(err)
		}
		if after := len(plan.Moves[len(plan.Moves)-1].After); len(plan.Moves) < 20 || after == 0 {
			t.Fatalf("seed %d: %d moves, the last waits for %d: it was to be a tight cluster", seed, len(plan.Moves), after)
		}
		for h := range s.Hosts {
			f := &s.Hosts[h].Free
			f.MemoryMiB, f.DiskGiB, f.NICMbps = f.MemoryMiB+rnd.Int64N(2048), f.DiskGiB+rnd.Int64N(20), f.NICMbps+rnd.Int64N(50)
		}
		other, err := Plan(s, Options{})
		if err != nil {
			t.Fatal(err)
		}
		if d := cmp.Diff(plan.Moves, other.Moves); d != "" {
			t.Errorf("seed %d: other moves:\n%s", seed, d)
		}
	}
}
