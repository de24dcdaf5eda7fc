package livemigrate

import (
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

func TestSpaceForThinReplicas(t *testing.T) {
	request := func(name string, kind ft.Mechanism) wire.ReservationRequest {
		return wire.ReservationRequest{
			Order: ft.Order{ID: name, Move: ft.Move{Pair: name}, Pair: ft.Pair{Mechanism: kind, Primary: &ft.Instance{UUID: name}}},
			Guest: ft.Guest{UUID: name, Name: name, Demand: ft.Resources{DiskGiB: 60}, CopyGiB: 50, SizeGiB: 500},
		}
	}
	replica := func(name string, state ft.GuestState, gib int64) []ft.Guest {
		meta := &ft.PairMetadata{Name: name, Role: ft.RoleSecondary, Replication: &ft.Replication{}}
		return []ft.Guest{{UUID: name, Name: name, State: state, Demand: ft.Resources{DiskGiB: gib}, Pair: meta}}
	}
	for _, tt := range []struct {
		name   string
		kind   ft.Mechanism
		free   int64
		guests []ft.Guest
		want   bool
	}{
		{"its data fit", ft.MechanismMirror, 60, nil, true},
		{"a migration may fill the holes", ft.MechanismReplicated, 499, nil, false},
		{"another copy has just begun", ft.MechanismMirror, 114, replica("web", ft.GuestIncoming, 5), false},
		{"both fit", ft.MechanismMirror, 115, replica("web", ft.GuestIncoming, 5), true},
		{"its old images are here", ft.MechanismMirror, 2, replica("db", ft.GuestShutOff, 58), true},
		{"those of another guest", ft.MechanismMirror, 2, replica("web", ft.GuestShutOff, 58), false},
	} {
		var b Reservations
		now := time.Unix(0, 0)
		b.Grant(now, request("web", ft.MechanismMirror), Space{Free: ft.Resources{DiskGiB: 60}})
		if err := b.Grant(now.Add(time.Hour), request("db", tt.kind), Space{Free: ft.Resources{DiskGiB: tt.free}, Guests: tt.guests}); (err == nil) != tt.want {
			t.Errorf("%s: got %v, want it granted: %v", tt.name, err, tt.want)
		}
	}
}

func TestAnOutdatedReplicaLeavesItsMemoryToTheNext(t *testing.T) {
	g := ft.Guest{UUID: "db", Name: "db", State: ft.GuestPaused, Demand: ft.Resources{MemoryMiB: 4096}}
	r := wire.ReservationRequest{Guest: g, Order: ft.Order{Move: ft.Move{Pair: "db"}, Pair: ft.Pair{Mechanism: ft.MechanismMirror, Primary: &ft.Instance{UUID: "db"}}}}
	g.Pair = &ft.PairMetadata{Name: "db", Mechanism: ft.MechanismMirror, Role: ft.RoleSecondary, Replication: &ft.Replication{}}
	if err := new(Reservations).Grant(time.Unix(0, 0), r, Space{Guests: []ft.Guest{g}}); err != nil {
		t.Error(err)
	}
}
