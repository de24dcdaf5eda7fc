package allowedhosts

import (
	"strings"
	"testing"

	"ftagent/internal/ft"
)

func TestWantedHosts(t *testing.T) {
	inRack := func(name ft.HostID, rack string) ft.Host { return ft.Host{Name: name, Labels: ft.Labels{Rack: rack}} }
	s := ft.Snapshot{Hosts: []ft.Host{inRack("a", "1"), inRack("b", "1"), inRack("c", "2"), {Name: "w", Witness: true}}, Policy: ft.Policy{Separation: ft.LevelRack}}
	current := ft.GuestHosts{Allowed: ft.AllowedHosts{"a", "gone"}, Preferred: "gone"}
	allowed := func(selectors ...string) *ft.AllowedHosts { return new(ft.AllowedHosts(selectors)) }
	tests := []struct {
		name string
		spec ft.HostsSpec
		want string
	}{
		{name: "a repetition after a host has left", spec: ft.HostsSpec{Allowed: allowed("gone", "a"), Preferred: new(ft.HostID("gone"))}, want: "a,gone prefers gone"},
		{name: "a duplicate", spec: ft.HostsSpec{Allowed: allowed("c", "b", "c")}, want: "b,c prefers gone"},
		{name: "both are cleared", spec: ft.HostsSpec{Allowed: allowed(), Preferred: new(ft.HostID(""))}, want: " prefers b"},
		{name: "a misspelt host", spec: ft.HostsSpec{Allowed: allowed("a", "b", "cc")}, want: `"cc" matches no host`},
		{name: "a witness", spec: ft.HostsSpec{Allowed: allowed("a", "w")}, want: `"w" matches no host`},
		{name: "one host", spec: ft.HostsSpec{Allowed: allowed("a")}, want: "fewer than two hosts"},
		{name: "one rack", spec: ft.HostsSpec{Allowed: allowed("rack=1")}, want: "leave no place for a replica"},
		{name: "a preferred host outside", spec: ft.HostsSpec{Preferred: new(ft.HostID("c"))}, want: "c is not among the allowed hosts"},
		{name: "inherited values", spec: ft.GuestHosts{Allowed: *allowed("x"), Preferred: "y"}.Inherited(), want: "x prefers y"},
		{name: "a malformed inherited value", spec: ft.GuestHosts{Allowed: *allowed("x y")}.Inherited(), want: "neither the name of a host"},
	}
	for _, test := range tests {
		hosts, err := WantedHosts(&s, current, "b", test.spec)
		got := hosts.Allowed.String() + " prefers " + string(hosts.Preferred)
		matches := got == test.want
		if err != nil {
			got = err.Error()
			matches = strings.Contains(got, test.want)
		}
		if !matches {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
}
