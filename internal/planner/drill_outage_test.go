package planner_test

import (
	"slices"
	"testing"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/reserve"
	"ftagent/internal/planner"
)

func TestTheOutageOfADrillCountsOnlyItsOwnShortages(t *testing.T) {
	// The hosts a and b share a rack, and c has the memory for only one of their two guests.
	s := guestsOnRacks(ft.ReserveOneFailure, []int64{7, 7, 3}, "ac", "bc")
	s.Hosts[1].Labels.Rack = "ra"
	s.Pairs[0].Priority = 1
	status := fdmatrix.Status(s)
	for i := range status.Pairs {
		status.Pairs[i].Protection = &ft.PairProtection{State: ft.ProtectionProtected}
	}
	shortages := reserve.Of(s).Shortages()
	if len(shortages) != 1 || shortages[0].Pair != "vm2" {
		t.Fatalf("got the shortages %v, want one of vm2", shortages)
	}
	vm2 := status.PairsByName()["vm2"]
	vm2.Shortages = []ft.ReplicaShortage{{Host: "c", Missing: shortages[0].Missing}}
	vm2.Confirm = true
	options := planner.DrillOptions{Status: &status}

	for selector, want := range map[string][3]int{"host=b": {1, 1, 0}, "rack=ra": {1, 0, 1}} {
		d, err := planner.Drill(s, []string{selector}, options)
		if err != nil {
			t.Fatal(err)
		}
		if got := [3]int{d.Outage.StartAgain, d.Outage.Confirm, d.Outage.NoMemory}; got != want {
			t.Errorf("%s: got %v guests that start, need confirmation and have no memory, want %v", selector, got, want)
		}
	}
	survey, err := planner.DrillAll(s, ft.LevelHost, options)
	if err != nil {
		t.Fatal(err)
	}
	b := slices.IndexFunc(survey.Drills, func(d planner.DrillResult) bool { return slices.Equal(d.Hosts, []ft.HostID{"b"}) })
	if got := survey.Drills[b].Outage; got.StartAgain != 1 || got.NoMemory != 0 {
		t.Errorf("in a drill of all hosts, b has the outage %+v, want its guest to start", got)
	}
}

func TestAGuestStartsWhereTheDrillFindsMemory(t *testing.T) {
	// Both guests have replicas on b and c, each of which has the memory for only one.
	s := guestsOnRacks(ft.ReserveOneFailure, []int64{7, 3, 3}, "abc", "abc")
	s.Pairs[0].Priority = 1
	status := fdmatrix.Status(s)
	for i := range status.Pairs {
		status.Pairs[i].Protection = &ft.PairProtection{State: ft.ProtectionProtected, Start: ft.StartOrder{Priority: s.Pairs[i].Priority}}
	}
	d, err := planner.Drill(s, []string{"host=a"}, planner.DrillOptions{Status: &status})
	if err != nil || len(d.Starts) != 2 || d.Starts[0].Host != "b" || d.Starts[1].Host != "c" {
		t.Errorf("got %+v, %v; want vm1 on b and vm2 on c", d.Starts, err)
	}
}
