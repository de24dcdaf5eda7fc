package planner

import (
	"fmt"
	"slices"
	"testing"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
)

// Moves that do not wait for each other are in the order in which people count: vm-2 before vm-10.
func TestMovesAreInNaturalOrder(t *testing.T) {
	s := ft.Snapshot{Version: ft.SnapshotVersion, Policy: ft.DefaultPolicy()}
	capacity := ft.Resources{CPU: 64, MemoryMiB: 1 << 16, DiskGiB: 1 << 10}
	for i, h := range []ft.HostID{"a", "b", "c"} {
		s.Hosts = append(s.Hosts, ft.Host{Name: h, Labels: ft.Labels{Rack: fmt.Sprintf("r%d", max(i, 1))}, State: ft.StateAlive, Capacity: capacity, Free: capacity})
	}
	for _, n := range []int{1, 10, 100, 2, 20, 3} { // sorted by bytes, as in a snapshot
		name := fmt.Sprintf("vm-%d", n)
		s.Pairs = append(s.Pairs, ft.Pair{
			Name: name, Demand: ft.Resources{CPU: 1, MemoryMiB: 1024},
			Primary: &ft.Instance{Domain: name + "p", Host: "a"}, Secondaries: []ft.Instance{{Domain: name + "s", Host: "b"}},
		})
	}
	plan, err := Plan(s, Options{})
	if err != nil || len(plan.Moves) != len(s.Pairs) {
		t.Fatalf("%+v, %v", plan.Moves, err)
	}
	for i, m := range plan.Moves[1:] {
		if text.CompareNatural(plan.Moves[i].Pair, m.Pair) > 0 {
			t.Errorf("move %d is of %s, after %s", m.ID, m.Pair, plan.Moves[i].Pair)
		}
	}
}

// numbered returns a cluster with equal free hosts, each in a rack of its own, and pairs with both instances on another host.
func numbered(hosts, pairs []int) ft.Snapshot {
	s := ft.Snapshot{Version: ft.SnapshotVersion, Policy: ft.DefaultPolicy()}
	need := ft.Resources{CPU: 2, MemoryMiB: 4096}
	for _, n := range append([]int{0}, hosts...) {
		s.Hosts = append(s.Hosts, ft.Host{Name: ft.HostID(fmt.Sprintf("host-%d", n)), Labels: ft.Labels{Rack: fmt.Sprintf("r%d", n)}, Capacity: need, Free: need})
	}
	s.Hosts[0].Capacity, s.Hosts[0].Free = ft.Resources{CPU: 64, MemoryMiB: 1 << 17}, ft.Resources{}
	for _, n := range pairs {
		name := fmt.Sprintf("vm-%d", n)
		s.Pairs = append(s.Pairs, ft.Pair{Name: name, Demand: need, Primary: &ft.Instance{Domain: name + "p", Host: "host-0"}, Secondaries: []ft.Instance{{Domain: name + "s", Host: "host-0"}}})
	}
	return s
}

// Of equal hosts and pairs, the planner takes host-2 before host-10 and vm-2 before vm-10, and lists them so. The lists of
// JSON are sorted by bytes.
func TestEqualsAreTakenInNaturalOrder(t *testing.T) {
	for _, order := range [][]int{{1, 10, 2}, {10, 2, 1}, {1, 2, 10}} {
		for _, approach := range []ft.Approach{ft.ApproachAuto, ft.ApproachMove, ft.ApproachOptimal} {
			plan, err := Plan(numbered(order, order), Options{Approach: approach})
			if err != nil {
				t.Fatal(err)
			}
			got := ""
			for _, m := range plan.Moves {
				got += fmt.Sprintf("%s %s, ", m.Pair, m.To)
			}
			if want := "vm-1 host-1, vm-2 host-2, vm-10 host-10, "; got != want {
				t.Errorf("%v of %v: got %s want %s", approach, order, got, want)
			}
			domains, cells := []ft.Domain{"r0", "r1", "r10", "r2"}, [][]int{{0, 1, 1, 1}, {0, 0, 0, 0}, {0, 0, 0, 0}, {0, 0, 0, 0}}
			if !slices.Equal(plan.Matrix.Domains, domains) || !slices.EqualFunc(plan.Matrix.After, cells, slices.Equal) {
				t.Errorf("%v of %v: the matrix is %+v", approach, order, plan.Matrix)
			}
		}
		// There is capacity for two of the four secondaries.
		plan, err := Plan(numbered(order[:2], append([]int{20}, order...)), Options{})
		if err != nil || len(plan.Unresolved) != 2 || plan.Unresolved[0].Pair != "vm-10" || plan.Unresolved[1].Pair != "vm-20" {
			t.Errorf("%v: left are %+v, %v", order, plan.Unresolved, err)
		}
		s := numbered(order, order)
		places, err := Place(s, ft.Resources{CPU: 1, MemoryMiB: 1024}, PlaceOptions{})
		if err != nil || places.Places[0].Primary != "host-1" || places.Places[0].Secondary != "host-2" {
			t.Errorf("%v: place takes %+v, %v", order, places.Places, err)
		}
		why, err := Explain(s, "vm-1", Options{})
		if err != nil {
			t.Fatal(err)
		}
		for _, hosts := range [][]Candidate{places.Hosts, why.Hosts} {
			got := ""
			for _, h := range hosts {
				got += fmt.Sprintf("%s %d, ", h.Host, h.Rank)
			}
			if want := "host-1 1, host-2 2, host-10 3, host-0 0, "; got != want {
				t.Errorf("%v: got %s want %s", order, got, want)
			}
		}
	}
}
