package overview

import (
	"slices"

	"ftagent/internal/ft"
)

// GuestStart is the position of one guest among the guests that start together.
type GuestStart struct {
	Pair string    `json:"pair"` // the pair's name
	Host ft.HostID `json:"host"` // the host on which the guest starts
	// The round in which the guest starts, from 1. A guest in a later round waits until the guests that it depends on are up.
	Round int           `json:"round"`
	Order ft.StartOrder `json:"order,omitzero"` // the start order that an operator has set, if any
}

// StartsAfterLossOf returns the order in which the mirrored guests on the given hosts would start elsewhere if those hosts were
// lost. It returns nil if none of these guests has a start order.
func (s *Status) StartsAfterLossOf(hosts []ft.HostID) (starts []GuestStart) {
	orders := ft.StartOrders{}
	targetOf := map[string]ft.HostID{}
	anyHasOrder := false
	for i := range s.Pairs {
		p := &s.Pairs[i]
		if p.Primary == nil || p.Protection == nil {
			continue
		}
		if !p.dependsOnReplica() || p.Stopped.Rests() {
			continue
		}
		survivors := slices.DeleteFunc(p.SecondaryHosts(), func(h ft.HostID) bool { return slices.Contains(hosts, h) || p.Lags(h) })
		if slices.Contains(hosts, p.Primary.Host) && len(survivors) > 0 {
			orders[p.Name] = p.Protection.Start
			targetOf[p.Name] = survivors[0]
			if !p.Protection.Start.IsZero() {
				anyHasOrder = true
			}
		}
	}
	if !anyHasOrder {
		return nil
	}
	for i, round := range orders.Rounds() {
		for _, pair := range round {
			starts = append(starts, GuestStart{Pair: pair, Host: targetOf[pair], Round: i + 1, Order: orders[pair]})
		}
	}
	return starts
}
