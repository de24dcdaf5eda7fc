package planner

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"

	"github.com/google/go-cmp/cmp"
)

// Four hosts have 1 GiB free each. Most secondaries need 2 GiB, only a few need 1 GiB, and a host can only be
// completely full with one of those.
func TestTooFewPieces(t *testing.T) {
	plan := func(small ...ft.HostID) []ft.Problem {
		s := ft.Snapshot{Version: 1, Policy: ft.DefaultPolicy()}
		host := func(name ft.HostID, rack string, free int64) {
			s.Hosts = append(s.Hosts, ft.Host{Name: name, Labels: ft.Labels{Rack: rack}, Capacity: ft.Resources{MemoryMiB: 65536}, Free: ft.Resources{MemoryMiB: free}})
		}
		pair := func(secondary ft.HostID, need int64) {
			name := fmt.Sprint("vm", len(s.Pairs))
			s.Pairs = append(s.Pairs, ft.Pair{
				Name: name, Primary: &ft.Instance{Domain: name + "p", Host: "x"},
				Secondaries: []ft.Instance{{Domain: name + "s", Host: secondary}}, Demand: ft.Resources{MemoryMiB: need},
			})
		}
		host("x", "r1", 0)
		host("y", "r1", 0)
		pair("y", 4096)
		for i, h := range []ft.HostID{"a", "b", "c", "d"} {
			host(h, fmt.Sprint("r", 2+i), 1024)
			pair(h, 2048)
			pair(h, 2048)
		}
		for _, h := range small {
			pair(h, 1024)
		}
		plan, err := Plan(s, Options{Approach: ft.ApproachOptimal})
		if err != nil {
			t.Fatal(err)
		}
		return plan.Unresolved
	}
	want := []ft.Problem{{
		Pair: "vm0", Code: ft.ProblemNoCapacity,
		Reason: "both instances in rack r1, and the other replicas cannot be split, and however they are placed, no host has capacity for its 4 GiB of memory: " +
			"in whole units of 2 GiB of memory, all open hosts together have at most 2 GiB of memory to spare",
		Remedy: "1 GiB of memory more on b",
	}}
	if d := cmp.Diff(want, plan("a")); d != "" {
		t.Errorf("with one that needs 1 GiB: unresolved (-want +got):\n%s", d)
	}
	if left := plan("a", "b", "c", "d"); len(left) > 0 {
		t.Errorf("with one on each host: unresolved %v", left)
	}
}

// If the size of which there are too few pieces differs from host to host, the reason has no numbers, unless
// the lattice gives a proof too. Then it has the lattice's numbers.
func TestTooFewPiecesHereAndThere(t *testing.T) {
	for seed, test := range map[uint64]struct {
		need amounts
		want string
	}{
		1074: {amounts{4, 4, 4, 1}, "no host has capacity for its 4 cpu, 4 MiB of memory, 4 GiB of disk and 1 Mbit/s of network in one piece"},
		7758: {amounts{4, 8, 4, 0}, "no host has capacity for its 4 cpu, 8 MiB of memory and 4 GiB of disk: including the fragments left on other hosts, " +
			"at least 14 cpu, 19 MiB of memory and 10 GiB of disk would be needed, and all open hosts together have 11 cpu, 13 MiB of memory and 7 GiB of disk"},
	} {
		w := newWorld(fdmatrix.Build(nearlyFull(rand.New(rand.NewPCG(seed, 3)))), Options{Approach: ft.ApproachOptimal})
		newModel(w)
		x := w.infeasibilities[test.need]
		if x == nil || !x.tooFewPieces(&x.demand, x.takers) || x.tooFewAnywhere(&x.demand) != nil {
			t.Errorf("seed %d: the pieces that are too few do not differ from host to host", seed)
		} else if got := x.why(); !strings.HasSuffix(got, test.want) {
			t.Errorf("seed %d: %q, want its end %q", seed, got, test.want)
		}
	}
}
