package secondary

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virtxml/xmltest"

	"libvirt.org/go/libvirtxml"
)

func TestGuestsThatGetNoNewPair(t *testing.T) {
	const mac = "<mac address='52:54:00:00:00:01'/>"
	ovs := func(bridge string) string {
		return "<interface type='bridge'>" + mac + "<source bridge='" + bridge + "'/><virtualport type='openvswitch'><parameters interfaceid='09b11c53-8b5c-4eeb-8f00-d84eaa0aaa4f'/></virtualport></interface>"
	}
	for _, tt := range []struct {
		name, os, device string
		file             string // on the host
		want             string // against mirroring
		colo             bool   // and against COLO, which has its own rules for interfaces
	}{
		{name: "a bridge", device: "<interface type='bridge'>" + mac + "<source bridge='br0'/></interface>", file: "run/ovn/ovn-controller.pid"},
		{name: "macvtap", device: "<interface type='direct'>" + mac + "<source dev='eth0' mode='bridge'/></interface>"},
		{name: "SR-IOV", device: "<interface type='hostdev' managed='yes'>" + mac + "<source><address type='pci' domain='0' bus='3' slot='16' function='1'/></source></interface>", want: "52:54:00:00:00:01 is a device of the host (SR-IOV)"},
		{name: "vDPA", device: "<interface type='vdpa'>" + mac + "<source dev='/dev/vhost-vdpa-0'/></interface>", want: "vDPA"},
		{name: "Open vSwitch", device: ovs("ovsbr0")},
		{name: "Open vSwitch with the name of OVN's bridge", device: ovs("br-int")},
		{name: "Open vSwitch with a tunnel of its own", device: ovs("ovsbr0"), file: "sys/class/net/genev_sys_6081"},
		{name: "OVN", device: ovs("br-guests"), file: "run/ovn/ovn-controller.pid", want: "OVN"},
		{name: "OVN in a container", device: ovs("br-int"), file: "sys/class/net/genev_sys_6081", want: "OVN"},
		{name: "VEPA", device: "<interface type='direct'>" + mac + "<source dev='eth0' mode='vepa'/><virtualport type='802.1Qbg'><parameters managerid='11'/></virtualport></interface>", want: "802.1Qbg"},
		{name: "varstore", os: "<varstore path='/var/lib/libvirt/qemu/varstore/web.json'/>", want: "<varstore>", colo: true},
		{name: "NVDIMM", device: "<memory model='nvdimm'><source><path>/var/lib/log</path></source><target><size>1024</size></target></memory>", want: "(nvdimm /var/lib/log) stores data", colo: true},
		{name: "a read-only NVDIMM", device: "<memory model='nvdimm'><source><path>/var/lib/log</path></source><target><size>1024</size><readonly/></target></memory>"},
		{name: "virtio-pmem", device: "<memory model='virtio-pmem'><source><path>/var/lib/log</path></source></memory>", want: "virtio-pmem", colo: true},
		{name: "memory of a later libvirt", device: "<memory model='flash'/>", want: "(flash) stores data", colo: true},
		{name: "a device of a later libvirt", device: "<tape file='/var/lib/tape'/>", want: "<tape>", colo: true},
		{name: "volatile memory", device: "<memory model='dimm'/><memory model='virtio-mem'/>"},
		{name: "the devices of virt-install", device: `<emulator>/usr/bin/kvm</emulator><controller type='usb'/><serial type='pty'/><console type='pty'/><channel type='unix'/>
			<input type='tablet'/><graphics type='vnc'/><sound model='ich9'/><audio id='1' type='none'/><video/><redirdev bus='usb' type='spicevmc'/>
			<watchdog model='itco'/><memballoon model='virtio'/><rng model='virtio'/><!-- a comment -->`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			doc, root := xmltest.DefinitionWith(tt.os, tt.device), fstest.MapFS{}
			if tt.file != "" {
				root[tt.file] = &fstest.MapFile{}
			}
			got := unfitReasons(doc, root)
			if why := got.Why(ft.MechanismMirror); !strings.Contains(why, tt.want) || (why == "") != (tt.want == "") {
				t.Errorf("mirrored: %q, want %q", why, tt.want)
			}
			if why := got.Why(ft.MechanismCOLO); (why != "") != tt.colo {
				t.Errorf("COLO: %q", why)
			}
			def, err := read(doc)
			if err != nil {
				t.Fatalf("a pair that it has already could not be failed over: %v", err)
			}
			if tt.file == "" && tt.want != "" && def.Guest().Unfit != got {
				t.Errorf("protect is told %+v, want %+v", def.Guest().Unfit, got)
			}
		})
	}
}

// A new version of libvirtxml brings the devices of a newer libvirt. Each must be examined before it is listed.
func TestEveryDeviceOfLibvirtIsKnown(t *testing.T) {
	for _, field := range reflect.VisibleFields(reflect.TypeFor[libvirtxml.DomainDeviceList]()) {
		if name, _, _ := strings.Cut(field.Tag.Get("xml"), ","); !slices.Contains(knownDevices, name) {
			t.Errorf("<%s> is not in knownDevices; add it if it stores no data of the guest", name)
		}
	}
}
