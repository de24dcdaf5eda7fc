package planner

import (
	"slices"
	"testing"

	"ftagent/internal/ft"
)

// Guests that are protected host after host, in turns, would meet the same least loaded host in each turn.
func TestTheReplicasOfAHostAreSpread(t *testing.T) {
	s := mirroredOn(slices.Repeat([]string{"ac", "bd", "ce", "df", "ea", "fb"}, 8)...)
	for i := range s.Pairs {
		s.Pairs[i].Secondaries = nil
	}
	for i := range s.Hosts {
		s.Hosts[i].Free = s.Hosts[i].Capacity
	}
	plan, err := Plan(s, Options{Protect: ProtectOptions{Only: true}})
	if err != nil || len(plan.Moves) != len(s.Pairs) {
		t.Fatalf("got %d moves, %v, want one for each guest", len(plan.Moves), err)
	}
	shared, load := map[ft.HostID]int{}, map[ft.HostID]int{}
	for _, m := range plan.Moves {
		from := ft.PairByName(s.Pairs, m.Pair).Primary.Host
		shared[min(from, m.To)+max(from, m.To)]++
		load[m.To]++
	}
	for hosts, n := range shared {
		if n > 6 || len(shared) != 12 {
			t.Fatalf("%s share %d replicas: got %v, want about 4 for any two hosts in different racks", hosts, n, shared)
		}
	}
	for host, n := range load {
		if n < 7 || n > 9 {
			t.Errorf("%s got %d replicas, want about 8", host, n)
		}
	}
}
