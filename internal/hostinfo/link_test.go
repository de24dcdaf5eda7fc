package hostinfo

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestHasLink(t *testing.T) {
	tests := []struct {
		name, files string // below /sys/class/net
		want        bool
	}{
		{"a bridge with an uplink", "br0/brif/eth1= eth1/carrier=1", true},
		{"only a guest keeps its carrier up", "br0/carrier=1 br0/brif/eth1= br0/brif/vnet0= eth1/carrier=0 vnet0/carrier=1 vnet0/tun_flags=0x1002", false},
		{"its uplink is down", "br0/brif/eth1= eth1/mtu=1500", false},
		{"one of two uplinks", "br0/brif/eth1= br0/brif/eth2= eth1/carrier=0 eth2/carrier=1", true},
		{"a routed bridge", "br0/brif/vnet0= vnet0/tun_flags=0x1002", true},
		{"a device for macvtap", "br0/carrier=1", true},
		{"one without a cable", "br0/carrier=0", false},
		{"none of that name", "lo/carrier=1", false},
		{"no sysfs", "", true},
	}
	for _, test := range tests {
		root := fstest.MapFS{}
		for file := range strings.FieldsSeq(test.files) {
			name, content, _ := strings.Cut(file, "=")
			root["sys/class/net/"+name] = &fstest.MapFile{Data: []byte(content + "\n")}
		}
		if got := new(Links).HasLink(root, "br0"); got != test.want {
			t.Errorf("%s: %v, want %v", test.name, got, test.want)
		}
	}
}

func TestABridgeThatLosesItsLastUplink(t *testing.T) {
	for file, isCard := range map[string]bool{"eth1/device": true, "eth1/iflink": false} {
		const port = "sys/class/net/br0/brif/eth1"
		root := fstest.MapFS{
			port: {}, "sys/class/net/" + file: {}, "sys/class/net/eth1/carrier": {Data: []byte("1\n")},
			"sys/class/net/br0/brif/vnet0": {}, "sys/class/net/vnet0/tun_flags": {},
		}
		var links Links
		links.HasLink(root, "br0")
		delete(root, port)
		if got := links.HasLink(root, "br0"); got == isCard || links.HasLostCard("br0") != isCard {
			t.Errorf("%s: HasLink is %v after the port has gone, want only the loss of a card to count", file, got)
		}
		root[port] = &fstest.MapFile{}
		if !links.HasLink(root, "br0") || links.HasLostCard("br0") {
			t.Errorf("%s: the link is still lost after the port has returned", file)
		}
	}
}
