package assess

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ownership"
)

// A primary is not started when its host boots if its guest is serving on another host, even if the
// ledger does not know about it.
func TestServedElsewhere(t *testing.T) {
	instance := ft.LeaseHolder{Pair: "web", UUID: "u-1", Host: "host-a", Generation: 1}
	role := func(r ft.Role) *ft.PairMetadata {
		return &ft.PairMetadata{Name: "web", Role: r, Mechanism: ft.MechanismCOLO}
	}
	for _, tt := range []struct {
		name  string
		guest ft.Guest
		want  ft.HostID
	}{
		{"promoted", ft.Guest{UUID: "u-1", State: ft.GuestRunning, Pair: role(ft.RolePrimary)}, "host-b"},
		{"an ordinary guest since", ft.Guest{UUID: "u-1", State: ft.GuestPaused}, "host-b"},
		{"its secondary", ft.Guest{UUID: "u-1", State: ft.GuestRunning, Pair: role(ft.RoleSecondary)}, ""},
		{"shut off", ft.Guest{UUID: "u-1", State: ft.GuestShutOff, Pair: role(ft.RolePrimary)}, ""},
		{"another guest", ft.Guest{UUID: "u-2", State: ft.GuestRunning}, ""},
	} {
		v := ft.View{Hosts: []ft.HostView{
			{Host: "host-a", Known: true, Guests: []ft.Guest{{UUID: "u-1", State: ft.GuestRunning}}},
			{Host: "host-b", Known: true, Guests: []ft.Guest{tt.guest}},
		}}
		if got := ServedElsewhere(&v, ownership.Guest{}, instance); got != tt.want {
			t.Errorf("%s: %q, want %q", tt.name, got, tt.want)
		}
	}
}
