package webui

import (
	"context"
	"testing"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/monitor/summary"
)

// crowded is a cluster of mirrored guests with 32 GiB each, whose status includes the reserve.
type crowded struct{ made }

func newCrowded() crowded {
	m := guests(6, 3, 12)
	m.s.Policy.Reserve = ft.ReserveOneFailure
	for i := range m.s.Pairs {
		m.s.Pairs[i].Demand = ft.Resources{CPU: 2, MemoryMiB: 32 << 10}
	}
	for i := range m.s.Hosts {
		m.s.Hosts[i].Used = ft.Compute{CPU: 8, MemoryMiB: 96 << 10}
	}
	m.s.Hosts[3].Used.MemoryMiB = 208 << 10
	return crowded{m}
}

func (m crowded) Status(context.Context) (overview.Status, error) {
	s := fdmatrix.Status(m.s)
	s.Leader = &m.s.Hosts[0].Name
	summary.AddCapacity(&s, m.s)
	m.fill(&s)
	return s, nil
}

func TestTheMemoryOfEachHostIsShown(t *testing.T) {
	_, _, page := get(t, Options{Source: newCrowded()}, "/", "")
	wantAll(t, page,
		"Memory: 96 GiB used, 64 GiB reserved, 96 GiB free", "Memory: 208 GiB used, 64 GiB reserved, <b>16 GiB short</b>",
		"Capacity: nothing left for new guests", "host-4 would be 16 GiB of memory short to start it after the loss of rack r1")
}
