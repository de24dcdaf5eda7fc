package overview

import (
	"testing"

	"ftagent/internal/ft"
)

func TestWhetherAnAddressFollowsItsGuest(t *testing.T) {
	up := ft.AddressHook{Host: "host-a", Action: ft.AddressUp}
	with := func(hook ft.AddressHook) GuestStatus {
		hook.Host = "host-b"
		return GuestStatus{Replica: "host-b", AddressHooks: []ft.AddressHook{up, hook}}
	}
	tests := []struct {
		name      string
		guest     GuestStatus
		want      string
		unchecked bool
	}{
		{name: "a shared bridge", guest: GuestStatus{Replica: "host-b"}},
		{name: "NAT", guest: GuestStatus{LocalNetworks: []string{"the network default"}}, want: "the network default ends at the host, so clients will lose the guest when it moves"},
		{name: "no clients", guest: GuestStatus{NoClients: true, Replica: "host-b", AddressHooks: []ft.AddressHook{up}}},
		{name: "a good hook", guest: with(ft.AddressHook{Action: ft.AddressCheck})},
		{name: "no call yet", guest: with(ft.AddressHook{}), unchecked: true},
		{name: "only down", guest: with(ft.AddressHook{Action: ft.AddressDown}), unchecked: true},
		{name: "a slow check", guest: with(ft.AddressHook{Action: ft.AddressCheck, Running: ft.AddressCheck}), unchecked: true},
		{name: "a failed check", guest: with(ft.AddressHook{Action: ft.AddressCheck, Error: "hangs"}), want: "its address hook fails on host-b, where check hangs", unchecked: true},
		{name: "no replica there", guest: GuestStatus{Replica: "host-c", AddressHooks: []ft.AddressHook{up}}, unchecked: true},
		{
			name:  "no hook beside the second replica",
			guest: GuestStatus{Replica: "host-c", Replicas: []ft.ReplicaStatus{{Host: "host-c"}, {Host: "host-b"}}, AddressHooks: []ft.AddressHook{up}},
			want:  "its address hook is missing on host-b", unchecked: true,
		},
	}
	for _, test := range tests {
		address := test.guest.Address()
		if got, unchecked := address.WhyItStaysBehind("host-b"), address.IsUnchecked("host-b"); got != test.want || unchecked != test.unchecked {
			t.Errorf("%s: got %q and unchecked=%v, want %q and %v", test.name, got, unchecked, test.want, test.unchecked)
		}
	}
}
