package editor

import (
	"strings"
	"testing"
	"testing/fstest"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virtxml/diskxml"
	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/secondary"
	"ftagent/internal/machine/virtxml/xmltest"

	"libvirt.org/go/libvirtxml"
)

// newerGuest has elements and attributes of a libvirt that libvirtxml does not know.
var newerGuest = strings.Replace(xmltest.DefinitionWith("<varstore path='/vars/web.json'/>", `
	<disk type='file' device='disk'><driver name='qemu' type='raw' future='a&amp;b'/><source file='/images/data'/><target dev='vdb' bus='virtio'/></disk>
	<interface type='bridge'><mac address='52:54:00:00:00:01'/><source bridge='br0'/><model type='virtio'/><future mode='x'><inner/></future></interface>
	<gadget model='new'/><n:thing/>`), "<domain ", "<domain xmlns:n='urn:new' ", 1)

func TestWhatLibvirtxmlDoesNotKnowIsKept(t *testing.T) {
	meta := ft.PairMetadata{Name: "web", Role: ft.RoleSecondary, Mechanism: ft.MechanismMirror, Replication: &ft.Replication{Generation: 1}}
	for name, change := range map[string]func() (string, error){
		"the replica": func() (string, error) {
			def, err := secondary.Read(newerGuest, diskxml.Storage{}, fstest.MapFS{})
			if err != nil {
				return "", err
			}
			return def.Secondary(meta, nil, "iso", "10.0.0.1", xmltest.Ports)
		},
		"disks in other places": func() (string, error) {
			return plainEditor.WithImagesOf(newerGuest, strings.Replace(newerGuest, "/images/data", "/other/data", 1))
		},
		"without vhost": func() (string, error) { return plainEditor.SetVhost(newerGuest, false) },
	} {
		got, err := change()
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		for _, want := range []string{"<varstore path='/vars/web.json'/></os>", `future="a&amp;b"`, "<future mode='x'><inner/></future></interface>", "<gadget model='new'/>", "<n:thing/>", `xmlns:n="urn:new"`} {
			if strings.Count(got, want) != 1 {
				t.Errorf("%s: want %s once in\n%s", name, want, got)
			}
		}
	}
}

func TestWhatIsNotKnownOfOneDeviceIsKept(t *testing.T) {
	devices, err := ChangedInterfaces(newerGuest, strings.Replace(newerGuest, "br0", "br1", 1))
	if err != nil || len(devices) != 1 || !strings.Contains(devices[0], "<future mode='x'>") {
		t.Errorf("an interface that is connected elsewhere: %q, %v", devices, err)
	}
	def, err := secondary.Read(newerGuest, diskxml.Storage{OnCluster: func(file string) bool { return file == "/images/data" }}, fstest.MapFS{})
	if err != nil {
		t.Fatal(err)
	}
	disks, err := def.DisksToAttach()
	if err != nil {
		t.Fatal(err)
	}
	if got, err := secondary.WithDisks(xmltest.DefinitionWith("", ""), disks); err != nil || strings.Count(got, `future="a&amp;b"`) != 1 {
		t.Errorf("a disk on shared storage: %v\n%s", err, got)
	}
}

// What is not known stays with its device, and goes with it.
func TestWhatIsNotKnownStaysWithItsDevice(t *testing.T) {
	for gone, want := range []int{1, 0} {
		var d libvirtxml.Domain
		if err := d.Unmarshal(newerGuest); err != nil {
			t.Fatal(err)
		}
		d.Devices.Disks = []libvirtxml.DomainDisk{d.Devices.Disks[1-gone]}
		got, err := domainxml.Marshal(&d, newerGuest)
		if err != nil || strings.Count(got, "future=") != want || strings.Count(got, "<disk ") != 1 {
			t.Errorf("without disk %d: %v\n%s", gone, err, got)
		}
	}
}
