package planner_test

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/ft/reserve"
	"ftagent/internal/planner"

	"pgregory.net/rapid"
)

// clustersWithReserve gives the clusters of clustersWithSets realistic amounts of memory, of which many hosts have too little.
func clustersWithReserve(t *rapid.T) ft.Snapshot {
	s := clustersWithSets(t)
	s.Policy.Reserve = ft.ReserveOneFailure
	for i := range s.Hosts {
		h := &s.Hosts[i]
		h.Capacity.MemoryMiB, h.Free.MemoryMiB = 64<<10, 0
		h.Used = ft.Compute{CPU: 100 - rapid.Int64Range(2, 30).Draw(t, "spare cpu"), MemoryMiB: (64 - rapid.Int64Range(0, 14).Draw(t, "spare")) << 10}
	}
	for i := range s.Pairs {
		p := &s.Pairs[i]
		p.Demand.MemoryMiB <<= 10
		p.Priority = rapid.IntRange(0, 1).Draw(t, "priority")
		if p.Mechanism == ft.MechanismMirror {
			p.Resident = rapid.IntRange(0, 9).Draw(t, "resident") == 9
			p.FirstCopy = rapid.IntRange(0, 3).Draw(t, "first") == 3
		}
	}
	return s
}

func TestPlansWithReserveLeaveNothingToDo(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := clustersWithReserve(t)
		o := planner.Options{Approach: rapid.SampledFrom([]ft.Approach{ft.ApproachAuto, ft.ApproachAuto, ft.ApproachMove, ft.ApproachSwap}).Draw(t, "approach")}
		for range ft.MaxReplicas + 1 { // A plan adds or removes only one replica of a guest.
			plan, err := planner.Plan(s, o)
			if err != nil {
				t.Fatal(err)
			}
			before := s
			s = planner.Apply(s, plan)
			again, err := planner.Plan(s, o)
			if err != nil {
				t.Fatal(err)
			}
			if len(again.Moves) == 0 {
				return
			}
			resizes := func(m ft.Move) bool { return m.Kind == ft.KindProtect || m.Kind == ft.KindShrink }
			if !slices.ContainsFunc(again.Moves, resizes) || !slices.ContainsFunc(plan.Moves, resizes) {
				t.Fatalf("after %v, the next plan has %v, for\n%s", plan.Moves, again.Moves, before.Canonical())
			}
		}
	})
}

// Only a replica that must move, or that replaces a lost one, may make a guest short.
func TestOptionalMovesKeepTheReserve(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := clustersWithReserve(t)
		s.Rules = nil
		for i := range s.Hosts {
			s.Hosts[i].Draining = false
		}
		for range ft.MaxReplicas {
			plan, err := planner.Plan(s, planner.Options{})
			if err != nil {
				t.Fatal(err)
			}
			s = planner.Apply(s, plan)
		}
		o := planner.Options{LevelGain: 0.01}
		if rapid.Bool().Draw(t, "even") {
			o = planner.Options{Even: 0.01}
		}
		plan, err := planner.Plan(s, o)
		if err != nil {
			t.Fatal(err)
		}
		if before, after := reserve.Of(s).Shortages(), reserve.Of(planner.Apply(s, plan)).Shortages(); len(before) == 0 && len(after) > 0 {
			t.Fatalf("%v cause the shortages %v", plan.Moves, after)
		}
	})
}

// The drills of a survey share one model, so each must leave it as it was. Without a shortage, every guest starts.
func TestDrillsAgreeWithTheReserve(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := clustersWithReserve(t)
		s.Policy.Reserve = ft.ReserveMode(rapid.IntRange(0, 1).Draw(t, "mode"))
		for i := range s.Hosts {
			s.Hosts[i].State = ft.StateAlive
		}
		all, err := planner.DrillAll(s, ft.LevelUnset, planner.DrillOptions{})
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range all.Drills {
			alone, err := planner.Drill(s, d.Domains, planner.DrillOptions{})
			if err == nil && reflect.DeepEqual(alone.Hosts, d.Hosts) && fmt.Sprint(alone.Pairs, alone.Summary) != fmt.Sprint(d.Pairs, d.Summary) {
				t.Fatalf("%v: got %+v in the survey, and %+v alone", d.Domains, d, alone)
			}
			if d.Summary.LostCapacity+d.Summary.OverCPU > 0 && !reserve.Of(s).AnyShortage() {
				t.Fatalf("%v: %+v, although no guest is short", d.Domains, d.Pairs)
			}
		}
	})
}

func TestPlacedGuestsKeepTheReserve(t *testing.T) {
	tier.Check(t)
	rapid.Check(t, func(t *rapid.T) {
		s := clustersWithReserve(t)
		o := planner.PlaceOptions{Copies: 40, Replicas: rapid.IntRange(1, 2).Draw(t, "replicas"), Others: 2}
		placed, err := planner.Place(s, twoGiB, o)
		if err != nil || len(placed.Places) < o.Copies && placed.Reason == "" {
			t.Fatalf("got %+v (%v), want places or a reason", placed, err)
		}
		c, guest := reserve.Of(s), &ft.Pair{Mechanism: ft.MechanismMirror, Demand: twoGiB}
		before := c.Shortages()
		for _, place := range placed.Places {
			from := c.Host(place.Primary)
			from.Run(twoGiB.Compute())
			c.Host(place.Secondary).Add(guest, from)
			for _, r := range place.Further {
				c.Host(r.Host).Add(guest, from)
			}
		}
		if after := c.Shortages(); !slices.Equal(after, before) {
			t.Fatalf("%+v change the shortages from %v to %v", placed.Places, before, after)
		}
		for _, p := range s.Pairs {
			if _, err := planner.Explain(s, p.Name, planner.Options{}); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// With "each-replica", the facts that the leader adds for the reserve change neither a plan nor its ID.
func TestEachReplicaPlansIgnoreTheReserve(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := clustersWithSets(t)
		want, err := planner.Plan(s, planner.Options{})
		if err != nil {
			t.Fatal(err)
		}
		for i := range s.Hosts {
			s.Hosts[i].Used = ft.Compute{CPU: 200, MemoryMiB: 200}
		}
		for i := range s.Pairs {
			s.Pairs[i].Resident, s.Pairs[i].FirstCopy = i%2 == 0, true
		}
		if got, err := planner.Plan(s, planner.Options{}); err != nil || bytesOf(got) != bytesOf(want) {
			t.Fatalf("got %s (%v), want %s", bytesOf(got), err, bytesOf(want))
		}
	})
}
