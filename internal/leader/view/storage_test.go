package view

import (
	"testing"

	"ftagent/internal/ft"
)

func TestCountImages(t *testing.T) {
	for _, tt := range []struct {
		name        string
		state       ft.GuestState
		secondaries []ft.Instance
		want        int64
	}{
		{"in sync", ft.GuestPaused, []ft.Instance{{}}, 100},
		{"being copied", ft.GuestIncoming, []ft.Instance{{}}, 60},
		{"old images", ft.GuestShutOff, nil, 120},
	} {
		meta := &ft.PairMetadata{Mechanism: ft.MechanismMirror, Role: ft.RoleSecondary}
		v := ft.View{Hosts: []ft.HostView{{Guests: []ft.Guest{{UUID: "u", State: tt.state, Pair: meta, Demand: ft.Resources{DiskGiB: 20}}}}}}
		v.Snapshot.Hosts = []ft.Host{{Capacity: ft.Resources{DiskGiB: 500}, Free: ft.Resources{DiskGiB: 100}}}
		v.Snapshot.Pairs = []ft.Pair{{Mechanism: ft.MechanismMirror, Primary: &ft.Instance{UUID: "u"}, Secondaries: tt.secondaries, Demand: ft.Resources{DiskGiB: 60}}}
		if countImages(&v); v.Snapshot.Hosts[0].Free.DiskGiB != tt.want {
			t.Errorf("%s: %d GiB free, want %d", tt.name, v.Snapshot.Hosts[0].Free.DiskGiB, tt.want)
		}
	}
}
