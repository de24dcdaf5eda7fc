package planner

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"ftagent/internal/base/tier"
	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"

	"github.com/google/go-cmp/cmp"
)

// nearlyFull makes a cluster with a few hosts and pairs of a few sizes. Its free capacity is scattered in small pieces.
func nearlyFull(rnd *rand.Rand) ft.Snapshot {
	s := ft.Snapshot{Version: 1, Policy: ft.DefaultPolicy()}
	hosts := 2 + rnd.IntN(4)
	for i := range hosts {
		h := ft.Host{
			Name: ft.HostID(fmt.Sprint("h", i)), Labels: ft.Labels{Rack: fmt.Sprint("r", rnd.IntN(3))},
			Capacity: ft.Resources{CPU: 90, MemoryMiB: 90, DiskGiB: 90, NICMbps: 90},
			Free:     ft.Resources{CPU: rnd.Int64N(5), MemoryMiB: rnd.Int64N(8), DiskGiB: rnd.Int64N(6), NICMbps: 9},
		}
		h.Cordoned, h.Draining = rnd.IntN(15) == 0, rnd.IntN(15) == 0
		s.Hosts = append(s.Hosts, h)
	}
	sizes := make([]ft.Resources, 2+rnd.IntN(3))
	for i := range sizes {
		n := 1 + rnd.Int64N(4)
		sizes[i] = ft.Resources{CPU: n, MemoryMiB: n * (1 + rnd.Int64N(2)), DiskGiB: n, NICMbps: rnd.Int64N(2)}
	}
	for i := range 2 + rnd.IntN(5) {
		instance := func(kind string) *ft.Instance {
			return &ft.Instance{Domain: fmt.Sprint("vm", i, kind), Host: s.Hosts[rnd.IntN(hosts)].Name}
		}
		s.Pairs = append(s.Pairs, ft.Pair{
			Name: fmt.Sprint("vm", i), Primary: instance("p"), Secondaries: []ft.Instance{*instance("s")},
			Demand: sizes[rnd.IntN(len(sizes))], Pinned: rnd.IntN(20) == 0,
		})
	}
	return s
}

// inPieces makes a cluster with a few hosts that have 1 or 3 GiB free. One pair needs 1 GiB, the others 2 or
// 4.
func inPieces(rnd *rand.Rand) ft.Snapshot {
	s := nearlyFull(rnd)
	for i := range s.Hosts {
		s.Hosts[i].Free = ft.Resources{MemoryMiB: 1 + 2*rnd.Int64N(2)}
	}
	for i := range s.Pairs {
		s.Pairs[i].Demand = ft.Resources{MemoryMiB: 2 + 2*rnd.Int64N(2)}
	}
	s.Pairs[0].Demand.MemoryMiB = 1
	return s
}

// If it is proven that a secondary never moves, no order of moves moves it.
func TestScatteredIsAProof(t *testing.T) {
	tier.Check(t)
	proofs, beyond, counted := 0, 0, 0
	for seed := range uint64(12000) {
		s := nearlyFull(rand.New(rand.NewPCG(seed, 3)))
		if seed >= 8000 {
			s = inPieces(rand.New(rand.NewPCG(seed, 3)))
		}
		w := newWorld(fdmatrix.Build(s), Options{Approach: ft.ApproachOptimal})
		newModel(w)
		x := newExact(w)
		if len(w.infeasibilities) == 0 || !x.explore() {
			continue
		}
		for _, r := range x.placements {
			for i, p := range x.pairs {
				if need := amountsOf(w.need[p]); w.infeasibilities[need] != nil && hostInKey(r.key, i) != w.table.Rows[p].Secondary {
					t.Fatalf("seed %d: %s moves, though %s\n%+v\n%+v", seed, w.snap.Pairs[p].Name, w.infeasibilities[need].why(), s.Hosts, s.Pairs)
				}
			}
		}
		spare := w.facts().spare
		for need, x := range w.infeasibilities {
			proofs++
			if need.fits(&spare) {
				beyond++
			}
			if len(x.minimalTotals(&need, x.takers)) > 0 {
				counted++
			}
		}
	}
	if proofs < 1000 || beyond < 200 || counted < 30 {
		t.Errorf("only %d proofs, %d of them for what is less than the spare units of all hosts, %d by the count of pieces alone", proofs, beyond, counted)
	}
}

// scatteredPlace returns a cluster in which x and y are full, and a and b have 2 CPUs and 5 MiB free each.
// The secondaries that can move need 2 CPUs and 2 MiB, and big needs 4 CPUs and 8 MiB. In whole units, a and
// b together have enough for it.
func scatteredPlace() ft.Snapshot {
	s := ft.Snapshot{Version: 1, Policy: ft.DefaultPolicy()}
	for name, free := range map[ft.HostID]ft.Resources{"x": {}, "y": {}, "a": {CPU: 2, MemoryMiB: 5}, "b": {CPU: 2, MemoryMiB: 5}} {
		rack := map[ft.HostID]string{"x": "r1", "y": "r1", "a": "r2", "b": "r3"}[name]
		s.Hosts = append(s.Hosts, ft.Host{Name: name, Labels: ft.Labels{Rack: rack}, Capacity: ft.Resources{CPU: 90, MemoryMiB: 90}, Free: free})
	}
	pair := func(name string, primary, secondary ft.HostID, need ft.Resources) {
		s.Pairs = append(s.Pairs, ft.Pair{Name: name, Primary: &ft.Instance{Domain: name + "p", Host: primary}, Secondaries: []ft.Instance{{Domain: name + "s", Host: secondary}}, Demand: need})
	}
	pair("big", "x", "y", ft.Resources{CPU: 4, MemoryMiB: 8})
	for i, on := range []ft.HostID{"a", "a", "a", "b", "b", "b", "a", "b", "a", "b"} {
		pair(fmt.Sprint("vm", i), "x", on, ft.Resources{CPU: 2, MemoryMiB: 2})
	}
	return s
}

// The reason for the unresolved pair is the proof, with its numbers. The remedy is the smallest addition that
// was seen to help.
func TestScatteredIsTheReason(t *testing.T) {
	want := []ft.Problem{{
		Pair: "big", Code: ft.ProblemNoCapacity,
		Reason: "both instances in rack r1, and the other replicas cannot be split, and however they are placed, no host has capacity for its " +
			"4 cpu and 8 MiB of memory: including the fragments left on other hosts, at least 6 cpu and 12 MiB of memory would be needed, " +
			"and all open hosts together have 4 cpu and 10 MiB of memory",
		Remedy: "2 cpu more on a",
	}}
	plan, err := Plan(scatteredPlace(), Options{Approach: ft.ApproachOptimal})
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(want, plan.Unresolved); d != "" {
		t.Errorf("unresolved (-want +got):\n%s", d)
	}
}

// The budget for explanations is shared by a whole plan. When it is used up, a proof is reported without
// numbers.
func TestScatteredWithoutFigures(t *testing.T) {
	w := newWorld(fdmatrix.Build(scatteredPlace()), Options{Approach: ft.ApproachOptimal})
	newModel(w)
	x := w.infeasibilities[amounts{4, 8, 0, 0}]
	if x == nil {
		t.Fatal("there is no proof for big")
	}
	before := x.explainBudget
	x.explain()
	if spent := before - x.explainBudget; spent <= 0 {
		t.Errorf("an explanation spent %d", spent)
	}
	x.explainBudget = 0
	const want = "the other replicas cannot be split, and however they are placed, no host has capacity for its 4 cpu and 8 MiB of memory in one piece"
	if got, cure := x.why(), x.remedy(w.snapshot); got != want || cure != "" {
		t.Errorf("with nothing to spend: %q, remedy %q, want %q and none", got, cure, want)
	}
}

// The amount that is reported as missing is never too small.
func TestListedIsEnough(t *testing.T) {
	for mib, want := range map[int64]string{512: "512 MiB of memory", 8192: "8 GiB of memory", 8210: "8.1 GiB of memory", 2871: "2.9 GiB of memory"} {
		if got := formatResources(ft.Resources{MemoryMiB: mib}); got != want {
			t.Errorf("%d MiB: %q, want %q", mib, got, want)
		}
	}
}
