package livemigrate

import (
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// rackByInitial puts each host into the rack that the first letter of its name gives.
type rackByInitial struct{}

func (rackByInitial) Member(h ft.HostID) (ft.Member, bool) {
	return ft.Member{Host: h, Labels: ft.Labels{Rack: string(h[:1])}}, true
}

func TestADestinationReservesForOneFailure(t *testing.T) {
	size := ft.Resources{CPU: 1, MemoryMiB: 1024}
	request := func(name string, from ft.HostID, first bool) wire.ReservationRequest {
		return wire.ReservationRequest{Source: from, Guest: ft.Guest{UUID: name, Name: name, Demand: size}, Order: ft.Order{
			ID: name, Move: ft.Move{Pair: name, To: "z1"}, Reserve: ft.ReservePolicy{Mode: ft.ReserveOneFailure, Separation: ft.LevelRack},
			Pair: ft.Pair{Name: name, Mechanism: ft.MechanismMirror, Primary: &ft.Instance{Host: from, UUID: name}, FirstCopy: first},
		}}
	}
	// The host runs 2 GiB of its 3.5 GiB, and has the replica of a guest in rack a.
	space := Space{Capacity: ft.Resources{CPU: 8, MemoryMiB: 3584}, Free: ft.Resources{CPU: 6, MemoryMiB: 512}, Directory: rackByInitial{}, Guests: []ft.Guest{
		{UUID: "own", Name: "own", State: ft.GuestRunning, Demand: ft.Resources{CPU: 1, MemoryMiB: 2048}},
		{UUID: "old", Name: "old", State: ft.GuestPaused, Demand: size, Pair: &ft.PairMetadata{
			Name: "old", Mechanism: ft.MechanismMirror, Role: ft.RoleSecondary, Replication: &ft.Replication{State: ft.ProtectionProtected, Peer: ft.Peer{Host: "a1"}},
		}},
	}}
	locked := request("locked", "d1", false)
	locked.Order.Pair.Resident = true
	locked.Guest.Demand.MemoryMiB = 2048
	eachReplica := request("each", "d1", false)
	eachReplica.Order.Reserve = ft.ReservePolicy{}
	var b Reservations
	for _, tt := range []struct {
		name    string
		request wire.ReservationRequest
		want    string
	}{
		{"the reserve for each replica", eachReplica, "memory 512 MiB short"},
		{"locked memory", locked, "memory 576 MiB short"},
		{"the rack of a replica that is here", request("one", "a2", true), "memory 512 MiB short"},
		{"another rack", request("two", "b1", true), ""},
		{"the same request again", request("two", "b1", true), ""},
		{"the rack of a reservation", request("three", "b2", true), "memory 576 MiB short"},
		{"the replacement of a lost replica", request("four", "b2", false), ""},
	} {
		err := b.Grant(time.Unix(0, 0), tt.request, space)
		if (err == nil) != (tt.want == "") || err != nil && !strings.HasSuffix(err.Error(), tt.want) {
			t.Errorf("%s: got %v, want %q", tt.name, err, tt.want)
		}
	}
}
