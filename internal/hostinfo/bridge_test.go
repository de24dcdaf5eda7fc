package hostinfo

import (
	"testing"
	"testing/fstest"
)

func TestEndsAtHost(t *testing.T) {
	devices := map[string]map[string]string{
		"vnet0":  {"address": "fe:54:00:00:00:01", "flags": "0x1303", "tun_flags": "0x5002"},
		"vnet1":  {"address": "fa:54:00:00:00:01", "flags": "0x1303", "tun_flags": "0x5002"},
		"vpn0":   {"address": "6a:10:00:00:00:01", "flags": "0x1303", "tun_flags": "0x1002"},
		"eth0":   {"address": "fe:10:00:00:00:02", "flags": "0x1303"},
		"dummy0": {"address": "6a:10:00:00:00:03", "flags": "0x383"},
	}
	for _, tt := range []struct {
		name  string
		ports []string
		want  bool
	}{
		{name: "only guests", ports: []string{"vnet0", "vnet1"}, want: true},
		{name: "a dummy port", ports: []string{"vnet0", "dummy0"}, want: true},
		{name: "a port that has just gone", ports: []string{"vnet9"}, want: true},
		{name: "a network card", ports: []string{"vnet0", "eth0"}},
		{name: "a VPN", ports: []string{"vnet0", "vpn0"}},
		{name: "no Linux bridge"},
	} {
		root := fstest.MapFS{}
		for _, port := range tt.ports {
			root["sys/class/net/br0/brif/"+port] = &fstest.MapFile{}
			for attribute, value := range devices[port] {
				root["sys/class/net/"+port+"/"+attribute] = &fstest.MapFile{Data: []byte(value + "\n")}
			}
		}
		if got := EndsAtHost(root, "br0"); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}
