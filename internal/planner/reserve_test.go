package planner_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reserve"
	"ftagent/internal/planner"
)

// guestsOnRacks returns hosts a, b, c and so on, in a rack each, with the given memory in GiB. Each placement, such as "abc", is a
// mirrored guest with 2 GiB on the first host, and a replica on each of the others. The guests are vm1, vm2 and so on.
func guestsOnRacks(mode ft.ReserveMode, gib []int64, placements ...string) ft.Snapshot {
	s := ft.Snapshot{Version: 1, Policy: ft.DefaultPolicy()}
	s.Policy.Reserve = mode
	for h, size := range gib {
		name, whole := string(rune('a'+h)), ft.Resources{CPU: 64, MemoryMiB: size << 10, DiskGiB: 1000}
		s.Hosts = append(s.Hosts, ft.Host{Name: ft.HostID(name), Labels: ft.Labels{Rack: "r" + name}, Capacity: whole, Free: whole})
	}
	for i, at := range placements {
		p := ft.Pair{Name: fmt.Sprint("vm", i+1), Mechanism: ft.MechanismMirror, Demand: twoGiB, CopyGiB: 10}
		var copies []ft.Instance
		for _, h := range at {
			host := &s.Hosts[h-'a']
			host.Free = host.Free.Sub(twoGiB).Clamp(host.Capacity)
			copies = append(copies, ft.Instance{Domain: p.Name, Host: host.Name})
		}
		p.Primary = &copies[0]
		p.Secondaries = copies[1:]
		if len(copies) > 2 {
			p.Replicas = len(copies) - 1
		}
		s.Pairs = append(s.Pairs, p)
	}
	return s
}

var twoGiB = ft.Resources{CPU: 1, MemoryMiB: 2048, DiskGiB: 10}

func plannedWithReserve(t *testing.T, s ft.Snapshot, o planner.Options) (plan ft.Plan, moves, short string) {
	t.Helper()
	plan, err := planner.Plan(s, o)
	if err != nil {
		t.Fatal(err)
	}
	var all, names []string
	for _, m := range plan.Moves {
		all = append(all, m.String())
	}
	for _, x := range reserve.Of(planner.Apply(s, plan)).Shortages() {
		names = append(names, x.Pair)
	}
	slices.Sort(all)
	slices.Sort(names)
	return plan, strings.Join(all, ", "), strings.Join(names, " ")
}

func TestRebalanceRepairsTheReserve(t *testing.T) {
	s := guestsOnRacks(ft.ReserveOneFailure, []int64{7, 7, 7}, "ab", "ab", "ba", "bc", "ca", "cb")
	plan, moves, short := plannedWithReserve(t, s, planner.Options{})
	if moves != "vm1 b -> c" || short != "" || len(plan.Unresolved) > 0 {
		t.Errorf("got the moves %q, the shortages %q and the problems %v, want only vm1 b -> c", moves, short, plan.Unresolved)
	}
	s.Pairs[0].Pinned, s.Pairs[1].Pinned = true, true
	if plan, moves, _ = plannedWithReserve(t, s, planner.Options{}); moves != "" || len(plan.Unresolved) != 1 || plan.Unresolved[0].Pair != "vm2" {
		t.Errorf("with pins: got the moves %q and the problems %v, want only a problem for vm2", moves, plan.Unresolved)
	}
}

// Host b can start 5 GiB and host c 3 GiB, so the two replicas must trade places. The larger one waits for the smaller.
func TestRebalanceExchangesReplicas(t *testing.T) {
	s := guestsOnRacks(ft.ReserveOneFailure, []int64{16, 5, 3}, "ac", "ab")
	s.Pairs[0].Demand.MemoryMiB = 4096
	s.Hosts[2].Free.MemoryMiB = 0
	plan, moves, short := plannedWithReserve(t, s, planner.Options{})
	if moves != "vm1 c -> b, vm2 b -> c" || short != "" {
		t.Fatalf("got the moves %q and the shortages %q", moves, short)
	}
	if last := plan.Moves[1]; last.Pair != "vm1" || !slices.Equal(last.After, []int{1}) {
		t.Errorf("got %+v as the last move, want vm1 after move 1", last)
	}
}

func TestAShortageNeverCostsAReplica(t *testing.T) {
	// Host c is gone, and the other two are completely full.
	s := guestsOnRacks(ft.ReserveOneFailure, []int64{4, 4}, "a", "a", "b", "b")
	if plan, _, _ := plannedWithReserve(t, s, planner.Options{Protect: planner.ProtectOptions{Only: true}}); len(plan.Moves) != 4 || len(plan.Unresolved) > 0 {
		t.Errorf("got the moves %v and the problems %v, want four replicas", plan.Moves, plan.Unresolved)
	}
	s.Pairs[0].FirstCopy = true
	plan, _, _ := plannedWithReserve(t, s, planner.Options{Protect: planner.ProtectOptions{Only: true}})
	if len(plan.Moves) != 3 || len(plan.Unresolved) != 1 || !strings.Contains(plan.Unresolved[0].Reason, "nearest is b (memory 2 GiB short)") {
		t.Errorf("got the moves %v and the problems %v, want no replica for the new guest", plan.Moves, plan.Unresolved)
	}
}

func TestADrainProceedsWithoutReserve(t *testing.T) {
	s := guestsOnRacks(ft.ReserveOneFailure, []int64{7, 7, 7}, "ab", "ac", "ba", "bc")
	s.Pairs[1].Priority = 1
	for _, only := range []bool{false, true} {
		plan, moves, short := plannedWithReserve(t, s, planner.Options{Drain: []string{"c"}, DrainOnly: only})
		if moves != "vm2 c -> b, vm4 c -> a" || short != "vm1 vm4" || len(plan.Unresolved) > 0 {
			t.Errorf("got the moves %q, the shortages %q and the problems %v", moves, short, plan.Unresolved)
		}
	}
	guest := ft.Pair{Name: "c/plain", Demand: twoGiB, Secondaries: []ft.Instance{{Domain: "plain", Host: "c"}}}
	if plan, err := planner.Leave(s, []ft.HostID{"c"}, []planner.Leaver{{Guest: guest}}); err != nil || len(plan.Moves) != 1 {
		t.Errorf("got %v, %v and %v, want the unprotected guest to use a reserve", plan.Moves, plan.Unresolved, err)
	}
}

func TestMovedReplicasAreSpread(t *testing.T) {
	s := guestsOnRacks(ft.ReserveOneFailure, []int64{16, 5, 5, 16}, "ad", "ad", "ad", "ad")
	if _, moves, short := plannedWithReserve(t, s, planner.Options{Drain: []string{"d"}, DrainOnly: true}); strings.Count(moves, "-> b") != 2 || short != "" {
		t.Errorf("got the moves %q and the shortages %q, want two replicas on each of b and c", moves, short)
	}
}

func TestDrillStartsGuestsByPriorityAndCapacity(t *testing.T) {
	for _, mode := range []ft.ReserveMode{ft.ReserveEachReplica, ft.ReserveOneFailure} {
		s := guestsOnRacks(mode, []int64{7, 7, 7}, "ac", "ac")
		s.Pairs[1].Priority = 1
		s.Hosts[2].Used, s.Hosts[2].Free.MemoryMiB = ft.Compute{CPU: 1, MemoryMiB: 4096}, 0 // an unprotected guest
		d, err := planner.Drill(s, []string{"host=a"}, planner.DrillOptions{})
		if err != nil {
			t.Fatal(err)
		}
		want := planner.DrillPair{Pair: "vm1", Loses: planner.LossCapacity, Why: "c is 1 GiB of memory short to start it"}
		if d.OK() || d.Summary.Lost != 1 || fmt.Sprint(d.Pairs[0]) != fmt.Sprint(want) || d.Pairs[1].RunsOn != "c" {
			t.Errorf("%v: got %+v, want vm2 to start and %+v", mode, d, want)
		}
		if all, err := planner.DrillAll(s, ft.LevelUnset, planner.DrillOptions{}); err != nil || all.NPlusOne {
			t.Errorf("%v: got N+1 (%v)", mode, err)
		}
	}
}

func TestDrillReportsTooFewCPUs(t *testing.T) {
	s := guestsOnRacks(ft.ReserveOneFailure, []int64{7, 7, 7}, "ac", "ac")
	s.Hosts[2].Used = ft.Compute{CPU: 63, MemoryMiB: 1024}
	d, err := planner.Drill(s, []string{"host=a"}, planner.DrillOptions{})
	if err != nil || d.OK() || d.Summary.Lost != 0 || d.Summary.OverCPU != 1 {
		t.Errorf("got %+v (%v), want both guests to start, and one of them beyond the vCPUs", d.Summary, err)
	}
}

func TestDrillOfTwoFailures(t *testing.T) {
	s := guestsOnRacks(ft.ReserveOneFailure, []int64{7, 7, 3, 3}, "abc", "bac", "abd")
	if short := reserve.Of(s).Shortages(); len(short) > 0 {
		t.Fatalf("the cluster must survive one failure, but has the shortages %v", short)
	}
	d, err := planner.Drill(s, []string{"host=a", "host=b"}, planner.DrillOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if d.Pairs[0].RunsOn != "c" || d.Pairs[1].Loses != planner.LossCapacity || d.Pairs[2].RunsOn != "d" {
		t.Errorf("got %+v, want no memory for vm2", d.Pairs)
	}
}

func TestDrillCountsDegradedGuests(t *testing.T) {
	s := guestsOnRacks(ft.ReserveOneFailure, []int64{7, 7, 7}, "ab", "ac", "ba", "bc", "ca", "cb")
	d, err := planner.Drill(s, []string{"host=a"}, planner.DrillOptions{})
	if err != nil || !d.OK() || d.Summary.ProtectedAgain != 4 || d.Summary.ShortOfReserve != 6 {
		t.Errorf("got %+v (%v), want four new replicas and six degraded guests", d.Summary, err)
	}
}

func TestWhatIfAHostIsRemoved(t *testing.T) {
	placements := []string{"ab", "bc", "cd", "da", "ac", "bd"}
	// The three remaining hosts survive a failure only if each can run three guests.
	for size, want := range map[int64]bool{7: true, 5: false} {
		s := guestsOnRacks(ft.ReserveOneFailure, []int64{7, size, size, 7}, placements...)
		got, err := planner.Suppose(s, planner.WhatIfOptions{Remove: []string{"d"}})
		if err != nil || got.NPlusOne != want || len(got.Homeless) > 0 || (got.Buy == nil) != want {
			t.Errorf("b and c with %d GiB: got %+v (%v), want N+1 to be %v", size, got, err, want)
		}
	}
}

func TestEveningOutMovesReplicasToAnEmptyHost(t *testing.T) {
	s := guestsOnRacks(ft.ReserveOneFailure, []int64{16, 16, 16}, "ab", "ab", "ab", "ba", "ba", "ba")
	for _, o := range []planner.Options{{Even: 0.2}, {LevelGain: planner.DefaultLevelGain}} {
		if _, moves, short := plannedWithReserve(t, s, o); strings.Count(moves, "-> c") != 4 || short != "" {
			t.Errorf("%+v: got the moves %q and the shortages %q, want four replicas on c", o, moves, short)
		}
	}
}

func TestEveningOutKeepsTheReserve(t *testing.T) {
	// If vm1 or vm2 ran on b, then b could no longer start vm3 after the loss of c.
	s := guestsOnRacks(ft.ReserveOneFailure, []int64{8, 8, 8}, "ab", "ab", "cb", "ac")
	s.Pairs[2].Demand.MemoryMiB, s.Hosts[1].Free.MemoryMiB, s.Hosts[2].Free.MemoryMiB = 6656, 0, 0
	if got := planner.Switchovers(s, func(string) bool { return true }); slices.ContainsFunc(got, func(r planner.Route) bool { return r.To == "b" && r.Pair != "vm3" }) {
		t.Errorf("got %v, want no guest of a on b", got)
	}
}

func TestExplainNamesAShortage(t *testing.T) {
	for _, mode := range []ft.ReserveMode{ft.ReserveEachReplica, ft.ReserveOneFailure} {
		e, err := planner.Explain(guestsOnRacks(mode, []int64{8, 3}, "ab", "ab"), "vm2", planner.Options{})
		const want = "b would be 1 GiB of memory short to start it after the loss of rack ra"
		if err != nil || e.Outcome != planner.OutcomeStuck || e.Now != want || e.Demand != twoGiB {
			t.Errorf("%v: got %v, %q and %v (%v), want stuck and %q", mode, e.Outcome, e.Now, e.Demand, err, want)
		}
	}
}
