package editor

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/secondary"
	"ftagent/internal/machine/virtxml/xmltest"
)

// When a guest is defined on the other host, its disks are where that host has them. The rest stays as its user wrote
// it.
func TestDisksAsIn(t *testing.T) {
	c := editorOn(xmltest.SomeStorage)
	meta, m := xmltest.Mark, *xmltest.Mark.Replication
	m.Shared, meta.Replication = []string{"vdb"}, &m
	home := xmltest.GuestWith(t, &meta, xmltest.LocalDisk+xmltest.Volume+xmltest.CephDisk)
	same, err := c.WithImagesOf(home, xmltest.GuestWith(t, nil, xmltest.Volume+xmltest.LocalDisk))
	if err != nil || same != home {
		t.Errorf("%v: the same disks, and another definition:\n%s", err, same)
	}
	file := strings.NewReplacer("type='volume'", "type='file'", "pool='lvm' volume='web-data'", "file='/images/vg0-web-data.img'").Replace(xmltest.Volume)
	doc, err := c.WithImagesOf(home, xmltest.GuestWith(t, nil, xmltest.LocalDisk+file))
	if err != nil {
		t.Fatal(err)
	}
	g, err := secondary.Read(doc, xmltest.SomeStorage, fstest.MapFS{})
	if err != nil {
		t.Fatal(err)
	}
	if got := g.Guest().Disks; len(got) != 2 || got[0].Image != "/var/lib/libvirt/images/web.qcow2" || got[1].Image != "/images/vg0-web-data.img" || len(g.Guest().Shared) != 1 {
		t.Errorf("%+v: want the second disk in the file", g.Guest())
	}
	night := strings.NewReplacer("'raw'", "'qcow2'", "vms/web", "vms/web-night").Replace(xmltest.CephDisk)
	if doc, err := c.WithImagesOf(home, xmltest.GuestWith(t, nil, night)); err != nil || !strings.Contains(doc, `name="vms/web-night"`) || strings.Count(doc, `type="qcow2"`) != 2 {
		t.Errorf("%v: want the disk on the network where the running guest has it, in its format:\n%s", err, doc)
	}
	if is, err := domainxml.Summarize(doc); err != nil || is.Pair.Metadata == nil || is.Pair.Metadata.Name != xmltest.Mark.Name {
		t.Errorf("%v, %+v: want its metadata", err, is.Pair)
	}
}

// That a disk has failed is true of the images that a guest leaves, and not of its replica's.
func TestADefinitionLeavesItsFailedDiskBehind(t *testing.T) {
	failed := xmltest.ReplicaMark()
	failed.Role, failed.Replication.LocalDiskFailure = ft.RolePrimary, "vda: Input/output error"
	home := xmltest.GuestWith(t, failed, xmltest.LocalDisk)
	for here, want := range map[string]string{xmltest.GuestWith(t, xmltest.ReplicaMark(), xmltest.LocalDisk): "", home: failed.Replication.LocalDiskFailure} {
		doc, err := plainEditor.WithImagesOf(home, here)
		if err != nil {
			t.Fatal(err)
		}
		is, err := domainxml.Summarize(doc)
		if err != nil || is.Pair.Metadata == nil {
			t.Fatalf("%v: want its metadata:\n%s", err, doc)
		}
		if m := is.Pair.Metadata; m.Role != ft.RolePrimary || m.Replication.Generation != failed.Replication.Generation || m.Replication.LocalDiskFailure != want {
			t.Errorf("got %+v, %+v, want the primary with the failed disk %q", m, m.Replication, want)
		}
	}
}

// A guest that is started on a host without the medium of its drive gets an empty drive. Its definition still names the
// medium.
func TestWithoutMedia(t *testing.T) {
	c := plainEditor
	there := filepath.Join(t.TempDir(), "there.iso")
	if err := os.WriteFile(there, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	drive := func(target, file string) string {
		return "<disk type='file' device='cdrom'><source file='" + file + "'/><target dev='" + target + "' bus='sata'/><readonly/></disk>"
	}
	whole := xmltest.GuestWith(t, nil, xmltest.LocalDisk+drive("sda", there))
	if doc, empty, err := c.WithoutMedia(whole); err != nil || len(empty) > 0 || doc != whole {
		t.Errorf("%v, %v: want nothing changed:\n%s", empty, err, doc)
	}
	doc, empty, err := c.WithoutMedia(xmltest.GuestWith(t, nil, xmltest.LocalDisk+drive("sda", there)+drive("sdb", there+".gone")))
	if err != nil || len(empty) != 1 || empty[0] != "sdb" || strings.Count(doc, `startupPolicy="optional"`) != 1 || !strings.Contains(doc, there+".gone") {
		t.Errorf("%v, %v: want the second medium optional, and still named:\n%s", empty, err, doc)
	}
}
