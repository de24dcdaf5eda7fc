package editor

import (
	"strings"
	"testing"
	"testing/fstest"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/machine/virtxml/diskxml"
	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/secondary"
	"ftagent/internal/machine/virtxml/xmltest"

	"github.com/google/go-cmp/cmp"
)

func TestADefinitionDescribesTheReplica(t *testing.T) {
	const chain = `<backingStore type='file'><format type='qcow2'/><source file='/images/base.qcow2'/></backingStore></disk>`
	with := strings.NewReplacer
	seed := func(file string) string {
		return `<disk type='file' device='cdrom'><source file='` + file + `'/><target dev='hdc' bus='ide'/><readonly/></disk>`
	}
	tests := []struct{ name, guest, replica, want, not string }{
		{"a chain below the same path", with("</disk>", chain).Replace(xmltest.LocalDisk), xmltest.LocalDisk, "web.qcow2", "base.qcow2"},
		{"an overlay", with("web.qcow2", "web.night", "</disk>", chain).Replace(xmltest.LocalDisk), xmltest.LocalDisk, "web.qcow2", "night"},
		{"another format at the same path", xmltest.LocalDisk, with("'qcow2'", "'raw'").Replace(xmltest.LocalDisk), `type="raw"`, `type="qcow2"`},
		{"a shared disk that the guest has left", with("</disk>", chain).Replace(xmltest.NFSDisk), with("/srv/nfs/web.qcow2", "/ftagent-left-vdc").Replace(xmltest.NFSDisk), "base.qcow2", "left"},
		{"a seed under another name", seed("/srv/seed.iso"), seed("/images/ftagent-0123456789ab-seed.iso"), "0123456789ab", "/srv/"},
		{"another medium until the next start", seed("/srv/seed.iso"), seed("/srv/tools.iso"), "seed.iso", "tools.iso"},
	}
	c := plainEditor
	for _, test := range tests {
		doc, err := c.WithImagesOf(xmltest.GuestWith(t, nil, test.guest), xmltest.GuestWith(t, xmltest.ReplicaMark(), test.replica))
		if err != nil || !strings.Contains(doc, test.want) || strings.Contains(doc, test.not) {
			t.Errorf("%s: %v: want %s and not %s:\n%s", test.name, err, test.want, test.not, doc)
		}
	}
	primary, local := xmltest.ReplicaMark(), with("/srv/nfs/web.qcow2", "/images/local.qcow2").Replace(xmltest.NFSDisk)
	primary.Role = ft.RolePrimary
	if doc, err := c.WithImagesOf(xmltest.GuestWith(t, nil, local), xmltest.GuestWith(t, primary, xmltest.NFSDisk)); err != nil || !strings.Contains(doc, "/srv/nfs/web.qcow2") {
		t.Errorf("%v: want the shared disk that the guest runs with, not a local file:\n%s", err, doc)
	}
	uefi := func(file string) string {
		return strings.Replace(xmltest.GuestWith(t, nil, xmltest.LocalDisk), "<devices>", "<os><nvram>"+file+"</nvram></os><devices>", 1)
	}
	if doc, err := c.WithImagesOf(uefi("/nvram/web.fd"), uefi("/nvram/web.fd.ftagent-x")); err != nil || !strings.Contains(doc, "web.fd.ftagent-x<") {
		t.Errorf("%v: want the replica's variables:\n%s", err, doc)
	}
}

func TestWithPair(t *testing.T) {
	doc, err := plainEditor.WithPair(xmltest.GuestWith(t, nil, xmltest.LocalDisk), *xmltest.ReplicaMark())
	if is, _ := domainxml.Summarize(doc); err != nil || is.Pair.Metadata == nil {
		t.Errorf("%v, want metadata:\n%s", err, doc)
	}
	if same, err := plainEditor.WithPair(doc, xmltest.Mark); err != nil || same != doc {
		t.Errorf("%v, want it unchanged:\n%s", err, same)
	}
}

func TestMetadataAsStored(t *testing.T) {
	m := ft.PairSettings{Mechanism: ft.MechanismMirror}.Primary("web", 0)
	m.Replication.ReplicaRequired = true // which belongs to a generation
	if got := plainEditor.AsStored(m); got.Name != "web" || got.Replication.ReplicaRequired {
		t.Errorf("got %+v with %+v", got, got.Replication)
	}
}

// A switchover moves the guest into the replica's process, so that has the guest's media. They are not mirrored.
func TestAReplicaHasTheGuestsMedia(t *testing.T) {
	const media = `<disk type='file' device='cdrom'><source file='/images/tools.iso'/><target dev='hdc' bus='ide'/><readonly/></disk>
		<disk type='file' device='disk'><driver name='qemu' type='raw'/><source file='/images/seed.img'/><target dev='vdb' bus='virtio'/><readonly/></disk>`
	g, err := secondary.Read(xmltest.GuestWith(t, nil, xmltest.LocalDisk+media), diskxml.Storage{}, fstest.MapFS{})
	if err != nil {
		t.Fatal(err)
	}
	if disks := g.Guest().Disks; len(disks) != 1 {
		t.Errorf("mirrored: %+v, want only vda", disks)
	}
	doc, err := g.Secondary(*xmltest.ReplicaMark(), &wire.OriginalDomain{}, "br-colo", "10.0.0.2", ft.Ports{Migrate: 1, Mirror: 2, Compare: 3, NBD: 4})
	if err != nil {
		t.Fatal(err)
	}
	got, err := plainEditor.Media(doc)
	want := []ft.Medium{{Target: "hdc", Path: "/images/tools.iso", Drive: true}, {Target: "vdb", Path: "/images/seed.img"}}
	if diff := cmp.Diff(got, want); err != nil || diff != "" {
		t.Errorf("%v, media (-got +want):\n%s", err, diff)
	}
}
