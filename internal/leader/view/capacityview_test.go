package view

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reserve"
)

func TestTheMemoryOfAnOldProcessIsNoShortage(t *testing.T) {
	replica := ft.Guest{
		Name: "a", State: ft.GuestPaused, Demand: ft.Resources{CPU: 1, MemoryMiB: 1024}, KeptMiB: 1024 - reserve.OverheadMiB,
		Pair: &ft.PairMetadata{Name: "a", Role: ft.RoleSecondary, Mechanism: ft.MechanismMirror},
	}
	v := ft.View{
		Hosts:    []ft.HostView{{Host: "host-b", Guests: []ft.Guest{replica}}},
		Snapshot: ft.Snapshot{Hosts: []ft.Host{{Name: "host-b", Capacity: ft.Resources{MemoryMiB: 4096}}}},
	}
	Inputs{}.recordUse(&v, map[ft.HostID]Received{"host-b": {Report: ft.Report{SpareMiB: new(int64(3072))}}})
	if got := v.Snapshot.Hosts[0].Used.MemoryMiB; got != reserve.OverheadMiB {
		t.Errorf("got %d MiB used, want only the overhead of a waiting replica", got)
	}
}
