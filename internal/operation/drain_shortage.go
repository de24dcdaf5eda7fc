package operation

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reserve"
	"ftagent/internal/planner"
)

// With ft.ReserveOneFailure, emptying a host uses up the reserve of the others. That does not stop a drain or a maintenance, but
// the operator is told beforehand which guests it degrades. This file makes that forecast.

// Shortage is the forecast for the time during which some hosts are drained.
type Shortage struct {
	Hosts []ft.HostID
	// Degraded names the guests that keep a replica, but could not start from it after another failure. Those with the lowest
	// priority come first.
	Degraded []string
	Stuck    []string // Stuck names the guests that no other host has the memory to run.
}

// ForecastShortages simulates draining each batch of hosts in turn, and returns the batches that cause a shortage. moveGuests is
// false if only the replicas leave the hosts. Between the batches, it balances the load as a maintenance does. The result is
// empty with ft.ReserveEachReplica, which moves a replica only to a host that can reserve for it.
func ForecastShortages(s ft.Snapshot, batches [][]ft.HostID, moveGuests bool) (all []Shortage, err error) {
	if s.Policy.Reserve == ft.ReserveEachReplica {
		return nil, nil
	}
	for i, batch := range batches {
		if i > 0 {
			balance, err := planner.Plan(s, planner.Options{Even: planner.DefaultEven})
			if err != nil {
				return nil, err
			}
			s = planner.Apply(s, balance)
		}
		shortage := Shortage{Hosts: batch}
		if moveGuests {
			model := simulateSwitchovers(s, batch, nil)
			s, shortage.Stuck = model.snapshot, model.stuck
		}
		plan, err := planDrain(s, batch)
		if err != nil {
			return nil, err
		}
		s = planner.Apply(s, plan)
		shortage.Degraded = degradedWithout(s, batch)
		if len(shortage.Degraded)+len(shortage.Stuck) > 0 {
			all = append(all, shortage)
		}
	}
	return all, nil
}

// degradedWithout returns the names of the guests that have replicas outside of the given hosts, none of which could start.
func degradedWithout(s ft.Snapshot, hosts []ft.HostID) (names []string) {
	shortReplicas := map[string]int{}
	for _, shortage := range reserve.Of(s).Shortages() {
		if !slices.Contains(hosts, shortage.Host) {
			shortReplicas[shortage.Pair]++
		}
	}
	var degraded []*ft.Pair
	for i := range s.Pairs {
		p := &s.Pairs[i]
		elsewhere := p.SecondariesNotOn(hosts...)
		if len(elsewhere) > 0 && shortReplicas[p.Name] == len(elsewhere) {
			degraded = append(degraded, p)
		}
	}
	slices.SortFunc(degraded, func(a, b *ft.Pair) int { return reserve.StartOrder(b, a) })
	for _, p := range degraded {
		names = append(names, p.Called())
	}
	return names
}

// MarkDegraded sets Degraded in the exposures of the guests that the shortages name.
func MarkDegraded(exposures []Exposure, shortages []Shortage) {
	degraded := map[string]bool{}
	for _, s := range shortages {
		for _, name := range s.Degraded {
			degraded[name] = true
		}
	}
	for i := range exposures {
		exposures[i].Degraded = degraded[exposures[i].Guest]
	}
}

// WithSetsPinned returns the snapshot as a maintenance sees it, which leaves the replicas of a guest that has several in place.
func WithSetsPinned(s ft.Snapshot) ft.Snapshot {
	s.Pairs = slices.Clone(s.Pairs)
	for i := range s.Pairs {
		s.Pairs[i].Pinned = s.Pairs[i].Pinned || s.Pairs[i].Replicas > 1
	}
	return s
}
