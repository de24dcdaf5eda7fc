package editor

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virtxml/xmltest"

	"github.com/google/go-cmp/cmp"
)

func TestWithoutDisks(t *testing.T) {
	const more = `<disk type='file' device='disk'><source file='/images/x4.raw'/><target dev='vdx' bus='virtio'/></disk>
<disk type='network' device='disk'><source protocol='rbd' name='vms/data'/><target dev='vdy' bus='virtio'/></disk>
<disk type='file' device='cdrom'><source file='/images/seed.iso'/><target dev='hdc' bus='ide'/><readonly/></disk>`
	c := plainEditor
	doc, gone, err := c.WithoutDisks(xmltest.GuestWith(t, nil, xmltest.LocalDisk+more), []string{"vdx", "vdy"})
	if diff := cmp.Diff(gone, []ft.DiskSpec{{Target: "vdx", Image: "/images/x4.raw"}}); err != nil || diff != "" {
		t.Errorf("%v, gone (-got +want):\n%s", err, diff)
	}
	if left, err := c.Disks(doc); err != nil || len(left) != 2 || left[0].Target != "vda" || left[1].Target != "vdy" {
		t.Errorf("%v, %+v: want vda, and vdy on shared storage", err, left)
	}
}
