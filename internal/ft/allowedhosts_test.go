package ft_test

import (
	"slices"
	"testing"

	"ftagent/internal/ft"
)

func TestWhichHostsASelectorAllows(t *testing.T) {
	hosts := []ft.Host{
		{Name: "a", Labels: ft.Labels{Datacenter: "dc1", Rack: "r1", More: "licence=oracle,windows"}},
		{Name: "b", Labels: ft.Labels{Datacenter: "dc2", Rack: "r1", More: "licence=oracle"}},
		{Name: "c", Labels: ft.Labels{Datacenter: "dc2", Rack: "xr1"}},
		{Name: "d", Labels: ft.Labels{Datacenter: "r1"}},
	}
	tests := []struct {
		allowed ft.AllowedHosts
		want    []ft.HostID
	}{
		{allowed: nil, want: []ft.HostID{"a", "b", "c", "d"}},
		{allowed: ft.AllowedHosts{"c"}, want: []ft.HostID{"c"}},
		{allowed: ft.AllowedHosts{"host=c"}, want: []ft.HostID{"c"}},
		{allowed: ft.AllowedHosts{"licence=windows", "d"}, want: []ft.HostID{"a", "d"}},
		{allowed: ft.AllowedHosts{"licence=oracle"}, want: []ft.HostID{"a", "b"}},
		{allowed: ft.AllowedHosts{"rack=r1"}, want: []ft.HostID{"a", "b"}},
		{allowed: ft.AllowedHosts{"rack=dc2/r1"}, want: []ft.HostID{"b"}},
		{allowed: ft.AllowedHosts{"datacenter=dc2"}, want: []ft.HostID{"b", "c"}},
		{allowed: ft.AllowedHosts{"licence=win", "r1"}, want: nil},
	}
	for _, test := range tests {
		var got []ft.HostID
		for i := range hosts {
			if test.allowed.Permits(&hosts[i]) {
				got = append(got, hosts[i].Name)
			}
		}
		if err := test.allowed.Check(); err != nil || !slices.Equal(got, test.want) {
			t.Errorf("%q: got %v, %v; want %v", test.allowed, got, err, test.want)
		}
	}
}

func TestMalformedSelectorsAreRefused(t *testing.T) {
	for _, selector := range []string{"", "=", "rack=", "=r1", "a b", "a,b", "rack=dc1//r1", "a=b=c", "a\n", `"`} {
		if err := (ft.AllowedHosts{selector}).Check(); err == nil {
			t.Errorf("%q: got no error, want one", selector)
		}
	}
}
