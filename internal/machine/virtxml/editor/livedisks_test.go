package editor

import (
	"testing"

	"ftagent/internal/machine/virtxml/xmltest"
)

func TestWithLiveDisks(t *testing.T) {
	const (
		slot5      = "<address type='pci' bus='0x00' slot='0x05'/>"
		unit0      = "<address type='drive' controller='1' bus='0' target='0' unit='0'/>"
		vdb        = "<disk type='file' device='disk'><source file='/images/b.raw'/><target dev='vdb' bus='virtio'/>"
		sda        = "<disk type='file' device='disk'><source file='/images/c.raw'/><target dev='sda' bus='scsi'/>" + unit0 + "</disk>"
		controller = "<controller type='scsi' index='1' model='virtio-scsi'/>"
		drive      = "<disk type='file' device='cdrom'><target dev='sdb' bus='sata'/>" + unit0 + "</disk>"
		nic        = "<interface type='user'>" + slot5 + "</interface>"
	)
	for _, tt := range []struct{ name, persistent, live, want string }{
		{name: "the same disks"},
		{name: "a new disk", live: vdb + "<boot order='1'/><alias name='virtio-disk1'/>" + slot5 + "</disk>", want: vdb + slot5 + "</disk>"},
		{name: "its address is taken", persistent: nic, live: vdb + slot5 + "</disk>", want: nic + vdb + "</disk>"},
		{name: "a new controller", persistent: drive, live: controller + sda, want: drive + controller + sda},
		{name: "an existing controller", persistent: controller, live: controller + sda, want: controller + sda},
		{name: "a drive", live: drive},
	} {
		t.Run(tt.name, func(t *testing.T) {
			got, err := plainEditor.WithLiveDisks(xmltest.DefinitionWith("", tt.persistent), xmltest.DefinitionWith("", tt.live))
			if want := xmltest.DefinitionWith("", tt.want); err != nil || got != want {
				t.Errorf("got %s, %v\nwant %s", got, err, want)
			}
		})
	}
}
