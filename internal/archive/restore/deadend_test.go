package restore

import (
	"net"
	"strings"
	"testing"
	"testing/fstest"
)

func TestWhichBridgesAreDeadEnds(t *testing.T) {
	for _, test := range []struct {
		name, file, address string
		want                bool
	}{
		{name: "a bridge with an earlier copy", file: "b/brif/vnet1/state", want: true},
		{name: "with a link-local address", file: "b/brif/vnet1/state", address: "fe80::1", want: true},
		{name: "with another guest", file: "b/brif/vnet2/state"},
		{name: "with an uplink", file: "b/brif/eth1/state"},
		{name: "with NAT", file: "b/brif/vnet1/state", address: "192.168.122.1"},
		{name: "with routed IPv6", file: "b/brif/vnet1/state", address: "2001:db8::1"},
		{name: "with a VLAN device", file: "b/brif/vnet1/state b/upper_b.10"},
		{name: "Open vSwitch", file: "b/address"},
	} {
		interfaces := fstest.MapFS{"vnet1/address": {Data: []byte("fe:54:00:00:00:01\n")}, "vnet2/address": {Data: []byte("fe:54:00:00:00:02\n")}}
		for file := range strings.FieldsSeq(test.file) {
			interfaces[file] = &fstest.MapFile{}
		}
		var addresses []net.Addr
		if test.address != "" {
			addresses = append(addresses, &net.IPNet{IP: net.ParseIP(test.address)})
		}
		if got := isDeadEnd(interfaces, "b", addresses, []string{"52:54:00:00:00:01"}); got != test.want {
			t.Errorf("%s: got %v, want %v", test.name, got, test.want)
		}
	}
}
