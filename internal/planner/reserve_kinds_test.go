package planner_test

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reserve"
	"ftagent/internal/planner"
)

func TestACOLOSecondarySharesNoReserve(t *testing.T) {
	s := guestsOnRacks(ft.ReserveOneFailure, []int64{7, 7, 7}, "ac", "bc", "bc")
	colo := &s.Pairs[0]
	colo.Mechanism = ft.MechanismCOLO
	colo.Demand, colo.CacheMiB = twoGiB.OfSecondary(), twoGiB.MemoryMiB
	s.Hosts[2].Used = colo.Demand.Compute()

	// The secondary occupies 4 GiB of c, so only one of the two guests from b could start there.
	reserves := reserve.Of(s)
	if got := reserves.Host("c").Usage(); got.Used.MemoryMiB != 4096 || got.Reserved.MemoryMiB != 4096 {
		t.Errorf("got %+v on c, want 4 GiB used and 4 GiB reserved", got)
	}
	if got := reserves.Shortages(); len(got) != 1 || got[0].Pair != "vm3" {
		t.Errorf("got the shortages %v, want one of vm3", got)
	}
	d, err := planner.Drill(s, []string{"host=a"}, planner.DrillOptions{})
	if err != nil || d.Summary.Lost != 0 || d.Pairs[0].RunsOn != "c" {
		t.Errorf("got %+v, %v; want the secondary to take over on c", d.Pairs, err)
	}
	if plan, moves, short := plannedWithReserve(t, s, planner.Options{}); len(plan.Moves) != 1 || short != "" {
		t.Errorf("got the moves %q, after which %q are short; want one move that ends the shortage", moves, short)
	}
}

func TestAMemberOfAGroupTakesNoReserve(t *testing.T) {
	// c has more unused memory than d, but reserves it for the two guests on b.
	for gibOfD, want := range map[int64]ft.HostID{3: "d", 1: ""} {
		s := guestsOnRacks(ft.ReserveOneFailure, []int64{4, 6, 5, gibOfD}, "bc", "bc")
		s.Pairs[0].Pinned, s.Pairs[1].Pinned = true, true
		group := ft.Group{Name: "db", Keep: 2}
		for name, h := range []int{0, 0, 1} {
			host, member := &s.Hosts[h], string(rune('x'+name))
			host.Free = host.Free.Sub(twoGiB)
			group.Members = append(group.Members, ft.GroupMember{Instance: ft.Instance{Domain: member, UUID: member, Host: host.Name}, Demand: twoGiB})
		}
		s.Groups = []ft.Group{group}
		plan, moves, short := plannedWithReserve(t, s, planner.Options{})
		var got ft.HostID
		for _, m := range plan.Moves {
			got += m.To
		}
		if got != want || short != "" {
			t.Errorf("d has %d GiB: got the moves %q, after which %q are short; want a move to %q", gibOfD, moves, short, want)
		}
	}
}
