package decide

import (
	"testing"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/leader"
)

// Every active guest is either in the line of a pair or counted on its host, so that a host on which something runs is
// never called empty.
func TestNoGuestIsOverlooked(t *testing.T) {
	is := func(role ft.Role, how ft.Mechanism) *ft.PairMetadata {
		return &ft.PairMetadata{Name: "vm-1", Role: role, Mechanism: how}
	}
	for _, tt := range []struct {
		name string
		mark *ft.PairMetadata
		does ft.GuestState
		want int
	}{
		{"a guest in no pair", nil, ft.GuestRunning, 1},
		{"another primary of a pair", is(ft.RolePrimary, ft.MechanismReplicated), ft.GuestRunning, 1},
		{"another secondary", is(ft.RoleSecondary, ft.MechanismReplicated), ft.GuestPaused, 1},
		{"a role that a newer version knows", is(ft.RoleUnset, ft.MechanismReplicated), ft.GuestRunning, 1},
		{"a mechanism that a newer version knows", is(ft.RoleSecondary, ft.MechanismUnknown), ft.GuestRunning, 1},
		{"it is shut off", is(ft.RolePrimary, ft.MechanismReplicated), ft.GuestShutOff, 0},
		{"it is being migrated to the host", is(ft.RoleSecondary, ft.MechanismReplicated), ft.GuestIncoming, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := newWorld(t)
			h := w.hosts["host-f"] // on which the primaries of vm-4 and vm-6 run
			h.guests = append(h.guests, ft.Guest{UUID: "uuid-x", Name: "x", State: tt.does, Pair: tt.mark})
			v := w.view()
			s := fdmatrix.Status(v.Snapshot)
			s.CountInstances()
			s.CountOthers(&v)
			for _, h := range s.Hosts {
				if h.Others == nil {
					t.Fatalf("%s: not known", h.Name)
				}
				shown, want := h.Primaries+h.Secondaries, len(w.hosts[h.Name].guests)
				if h.Name == "host-f" {
					want += tt.want - 1
				}
				if shown+*h.Others != want {
					t.Errorf("%s: %d guests in pairs and %d others, want %d together", h.Name, shown, *h.Others, want)
				}
			}
		})
	}
}

// A left-over replica is no guest: nothing stays down if its host is lost, unless somebody has started it.
func TestALeftOverReplicaIsNoOtherGuest(t *testing.T) {
	for runs, want := range map[bool]int{false: 0, true: 1} {
		w := mirrorWorld(t, leader.FailoverAuto)
		w.primary(runsStandalone)
		w.replica(outdatedInstance, func(g *ft.Guest) { g.Health.Runs = runs })
		v := w.view()
		s := fdmatrix.Status(v.Snapshot)
		s.CountOthers(&v)
		if n := s.OutageOf([]ft.HostID{"host-b"}).Unpaired; n == nil || *n != want {
			t.Errorf("it runs: %v; want %d guests in no pair: %+v", runs, want, s.Hosts)
		}
	}
}
