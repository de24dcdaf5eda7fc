package secondary

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/machine/virtxml/diskxml"
	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/xmltest"

	"github.com/google/go-cmp/cmp"
	"libvirt.org/go/libvirtxml"
)

func testdata(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func readSpec(t *testing.T, doc string) *Definition {
	t.Helper()
	g, err := read(doc)
	if err != nil {
		t.Fatal(err)
	}
	return g
}

func arguments(t *testing.T, doc string) []string {
	t.Helper()
	var d libvirtxml.Domain
	if err := d.Unmarshal(doc); err != nil {
		t.Fatal(err)
	}
	var out []string
	for _, a := range d.QEMUCommandline.Args {
		out = append(out, a.Value)
	}
	return out
}

var operatorsArguments = []string{"-global", "isa-debugcon.iobase=0x402"}

func TestCOLOReadsARunningGuest(t *testing.T) {
	g := readSpec(t, testdata(t, "running.xml"))
	want := ft.GuestSpec{
		UUID: "0cc175b9-c0f1-46a8-81c3-99e269772662", Name: "web",
		Disks: []ft.DiskSpec{
			{Target: "vda", Device: "virtio-disk0", Image: "/var/lib/libvirt/images/web.qcow2", Format: "qcow2", Discard: true},
			{Target: "sdb", Device: "scsi0-0-0-1", Image: "/dev/vg/web-data", Format: "raw"},
		},
		NICs:       []ft.NICSpec{{NetDev: "hostnet0", Virtio: true}, {NetDev: "hostnet1"}},
		NoLockStep: "its disk sdb is a block device, and the secondary needs files next to its image",
	}
	if diff := cmp.Diff(g.Guest(), want); diff != "" {
		t.Errorf("read (-got +want):\n%s", diff)
	}
	if m := g.ReplicationMetadata(); m.Disks != 2 || m.NICs != 2 || m.Bridge != "br0" {
		t.Errorf("mark %+v: want two disks and two interfaces, the first on br0", m)
	}
}

// The secondary has the guest's own definition, except that its network is elsewhere and its QEMU waits.
func TestSecondaryIsTheGuestsOwn(t *testing.T) {
	g := readSpec(t, testdata(t, "running.xml"))
	meta := xmltest.Mark
	meta.Role = ft.RoleSecondary
	original := wire.OriginalDomain{Definition: testdata(t, "ordinary.xml"), Autostart: true}
	doc, err := g.Secondary(meta, &original, "br-colo", "10.0.0.2", xmltest.Ports)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(arguments(t, doc), append(slices.Clone(operatorsArguments), "-incoming", "defer")); diff != "" {
		t.Errorf("arguments (-got +want):\n%s", diff)
	}
	var d libvirtxml.Domain
	if err := d.Unmarshal(doc); err != nil {
		t.Fatal(err)
	}
	disk, cd, nic := d.Devices.Disks[0], d.Devices.Disks[2], d.Devices.Interfaces
	if disk.Serial != "WEB-1" || disk.IOTune.TotalIopsSec != 500 || disk.Boot.Order != 2 || disk.Address.PCI == nil || disk.BackingStore != nil ||
		disk.BlockIO == nil || disk.BlockIO.LogicalBlockSize != 4096 || disk.BlockIO.PhysicalBlockSize != 4096 {
		t.Errorf("disk %+v: want its serial, limits, block sizes, boot order and address, and no backing file", disk)
	}
	if cd.Device != "cdrom" || strings.Contains(doc, "debian-12.iso") {
		t.Errorf("drive %+v: want it without its medium", cd)
	}
	for _, x := range nic {
		if x.Source.Bridge == nil || x.Source.Bridge.Bridge != "br-colo" || x.Target != nil {
			t.Errorf("interface %+v: want it on br-colo", x)
		}
	}
	if nic[0].Driver == nil || nic[0].Driver.Name != "qemu" || nic[1].Driver != nil {
		t.Errorf("drivers %+v and %+v: want no vhost for virtio", nic[0].Driver, nic[1].Driver)
	}
	if p, err := domainxml.Summarize(doc); err != nil || p.PairErr != nil {
		t.Errorf("read as a guest: %v, %v", err, p.PairErr)
	} else if diff := cmp.Diff(p.Pair.Metadata, &meta); diff != "" {
		t.Errorf("mark (-got +want):\n%s", diff)
	}
	if got, err := readSpec(t, doc).OriginalDefinition(xmltest.Mark); err != nil || got != original {
		t.Errorf("promoted, it becomes %+v, %v: want what the user had defined", got, err)
	}
}

// Pairs of the released version have their disk in QEMU's arguments until they end.
func TestPairsOfTheFirstVersion(t *testing.T) {
	first := testdata(t, "colo-first-primary.xml")
	g := readSpec(t, first)
	want := ft.GuestSpec{
		UUID: "0cc175b9-c0f1-46a8-81c3-99e269772662", Name: "web",
		Disks: []ft.DiskSpec{{Device: "vd0", Image: "/var/lib/libvirt/images/web.qcow2", Format: "qcow2"}},
		NICs:  []ft.NICSpec{{NetDev: "hostnet0", Virtio: true, InQEMU: true}},
	}
	if diff := cmp.Diff(g.Guest(), want); diff != "" || !g.InArguments() {
		t.Errorf("read (-got +want), in arguments: %v:\n%s", g.InArguments(), diff)
	}
	meta := xmltest.Mark
	m := *meta.Replication
	m.Bridge, m.NetDev, m.Disk, m.Local = "br0", "hostnet0", "colo-disk0", "parent0"
	meta.Role, meta.Replication = ft.RoleSecondary, &m
	doc, err := g.Secondary(meta, nil, "br-colo", "10.0.0.2", xmltest.Ports)
	if err != nil {
		t.Fatal(err)
	}
	released := testdata(t, "colo-first-secondary.xml")
	if diff := cmp.Diff(arguments(t, doc), arguments(t, released)); diff != "" {
		t.Errorf("a secondary's arguments (-got +want):\n%s", diff)
	}
	// A promoted secondary is defined as a primary from its own definition.
	meta.Role = ft.RolePrimary
	original, err := readSpec(t, released).OriginalDefinition(meta)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(arguments(t, original.Definition), arguments(t, first)); diff != "" {
		t.Errorf("arguments of the promoted one (-got +want):\n%s", diff)
	}
}

// When such a pair ends, libvirt knows the guest's disk from its next start on.
func TestOrdinaryGuestOfTheFirstVersion(t *testing.T) {
	doc, err := readSpec(t, testdata(t, "colo-first-primary.xml")).WithOrdinaryDisk()
	if err != nil {
		t.Fatal(err)
	}
	g := readSpec(t, doc)
	want := ft.GuestSpec{
		UUID: "0cc175b9-c0f1-46a8-81c3-99e269772662", Name: "web",
		Disks: []ft.DiskSpec{{Target: "vda", Image: "/var/lib/libvirt/images/web.qcow2", Format: "qcow2"}},
		NICs:  []ft.NICSpec{{NetDev: "hostnet0", Virtio: true}},
	}
	if diff := cmp.Diff(g.Guest(), want); diff != "" || g.InArguments() || strings.Contains(doc, "-blockdev") {
		t.Errorf("in arguments: %v (-got +want):\n%s\n%s", g.InArguments(), diff, doc)
	}
}

func TestSecondaryArgumentsEscapeCommas(t *testing.T) {
	g := readSpec(t, strings.ReplaceAll(testdata(t, "colo-first-primary.xml"), "/var/lib/libvirt/images/", "/srv/a,b/"))
	all := strings.Join(g.secondaryArgs("10.0.0.2", xmltest.Ports), " ")
	if !strings.Contains(all, "file.file.filename=/srv/a,,b/web.qcow2.active,") {
		t.Errorf("arguments %s: want the comma of a path twice", all)
	}
}

func TestNoCOLOForAGuest(t *testing.T) {
	disk := `<disk type='file' device='disk'><driver name='qemu' type='qcow2'/><source file='/i/a.qcow2'/><target dev='vda' bus='virtio'/></disk>`
	nic := `<interface type='bridge'><source bridge='br0'/><model type='virtio'/></interface>`
	tests := []struct{ name, devices, want string }{
		{"no disk", nic, "no disk"},
		{"a volume", `<disk type='volume' device='disk'><source pool='p' volume='v'/><target dev='vda' bus='virtio'/></disk>` + nic, "disk vda is neither a file nor a block device"},
		{"usb", strings.Replace(disk, "virtio", "usb", 1) + nic, "bus usb"},
		{"vmdk", strings.Replace(disk, `type='qcow2'`, `type='vmdk'`, 1) + nic, "vmdk"},
		{"shared", strings.Replace(disk, "</disk>", "<shareable/></disk>", 1) + nic, "shared"},
		{"no network", disk, "no network interface"},
		{"no bridge", disk + `<interface type='user'/>`, "neither on a bridge nor on a libvirt network"},
		{"queues", disk + strings.Replace(nic, "</interface>", "<driver queues='4'/></interface>", 1), "several queues"},
		{"an I/O thread", strings.Replace(disk, "name='qemu'", "name='qemu' iothread='1'", 1) + nic, "I/O thread"},
		{"a host device", disk + nic + `<hostdev mode='subsystem' type='usb'><source><vendor id='0x1'/><product id='0x1'/></source></hostdev>`, "host devices (usb 1:1)"},
		{"a PCI device", disk + nic + `<hostdev mode='subsystem' type='pci'><source><address domain='0x0000' bus='0x0a' slot='0x10' function='0x1'/></source></hostdev>`, "host devices (pci 0000:0a:10.1)"},
		{
			"two others", disk + nic + `<hostdev mode='subsystem' type='usb'><source><address bus='1' device='4'/></source></hostdev>` +
				`<hostdev mode='subsystem' type='mdev' model='vfio-pci'><source><address uuid='c2177883-f1bb-47f0-914d-32a22e3a8804'/></source></hostdev>`,
			"host devices (usb bus 1 device 4, mediated device c2177883-f1bb-47f0-914d-32a22e3a8804)",
		},
		{"a SCSI device", disk + nic + `<hostdev mode='subsystem' type='scsi'><source><adapter name='scsi_host2'/><address bus='0' target='3' unit='1'/></source></hostdev>`, "host devices (scsi_host2 0:3:1)"},
		{"shared memory", disk + nic + `<shmem name='ring'/>`, "shared memory (ring)"},
		{"a memory module", disk + nic + `<memory model='dimm'><target><size unit='MiB'>512</size><node>0</node></target><alias name='dimm0'/></memory>`, "memory modules (dimm dimm0)"},
		{"a redirected device", disk + nic + `<redirdev bus='usb' type='spicevmc'><alias name='redir0'/></redirdev>`, "redirected devices (usb redir0)"},
		{"encrypted", strings.Replace(disk, "<source file='/i/a.qcow2'/>",
			`<source file='/i/a.qcow2'><encryption format='luks'><secret type='passphrase' uuid='00000000-0000-4000-8000-000000000009'/></encryption></source>`, 1) + nic, "disk vda is encrypted"},
		{"a TPM", disk + nic + `<tpm model='tpm-crb'><backend type='emulator' version='2.0'/></tpm>`, "TPM"},
		{"everything", `<filesystem type='mount'><source dir='/a'/><target dir='b'/></filesystem>`, "shared file systems (b)"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			doc := "<domain type='kvm'><name>vm</name><uuid>0cc175b9-c0f1-46a8-81c3-99e269772662</uuid><devices>" + tt.devices + "</devices></domain>"
			def, err := read(doc)
			if err == nil && def.Guest().NoLockStep != "" {
				err = errors.New(def.Guest().NoLockStep)
			}
			if err == nil || !strings.Contains(err.Error(), tt.want) || strings.Contains(err.Error(), "\n") {
				t.Errorf("error %v: want one line with %q", err, tt.want)
			}
		})
	}
}

func TestSecondaryNeedsAnAddressAndPorts(t *testing.T) {
	g := readSpec(t, testdata(t, "ordinary.xml"))
	twice := xmltest.Ports
	twice.NBD = twice.Mirror
	for _, bad := range []struct {
		bridge, address string
		ports           ft.Ports
	}{{"br-colo", "host-b", xmltest.Ports}, {"br-colo", "10.0.0.2,id=x", xmltest.Ports}, {"br-colo", "10.0.0.2", twice}, {"", "10.0.0.2", xmltest.Ports}} {
		if _, err := g.Secondary(xmltest.Mark, nil, bad.bridge, bad.address, bad.ports); err == nil {
			t.Errorf("%+v: want an error", bad)
		}
	}
}

// The replica of a disk frees what is written with zeros, unless the guest's user has said that it must not. The primary
// stays as it is.
func TestACopyTakesNoSpaceForZeros(t *testing.T) {
	for driver, want := range map[string]string{
		"<driver name='qemu' type='qcow2'/>":                  `discard="unmap"`,
		"<driver name='qemu' type='qcow2' discard='ignore'/>": `discard="ignore"`,
	} {
		g := readSpec(t, xmltest.GuestWith(t, nil, strings.Replace(xmltest.LocalDisk, "<driver name='qemu' type='qcow2'/>", driver, 1)))
		m := g.ReplicationMetadata()
		meta := ft.PairMetadata{Name: "web", Role: ft.RoleSecondary, Mechanism: ft.MechanismMirror, Replication: &m}
		doc, err := g.Secondary(meta, nil, "br-colo", "10.0.0.2", xmltest.Ports)
		if err != nil || !strings.Contains(doc, want) {
			t.Errorf("%s: %v, want %s:\n%s", driver, err, want, doc)
		}
		meta.Mechanism = ft.MechanismCOLO
		if doc, err = g.Secondary(meta, nil, "br-colo", "10.0.0.2", xmltest.Ports); err != nil || strings.Contains(doc, "unmap") {
			t.Errorf("%s: the secondary of a COLO pair: %v\n%s", driver, err, doc)
		}
	}
}

// readOn reads a definition on a host with this storage and without OVN.
func readOn(doc string, s diskxml.Storage) (*Definition, error) {
	return Read(doc, s, fstest.MapFS{})
}

// read reads a definition on a host without storage pools.
func read(doc string) (*Definition, error) { return readOn(doc, diskxml.Storage{}) }

func TestAReplicaSaysWhatItIs(t *testing.T) {
	g, err := read(xmltest.GuestWith(t, nil, xmltest.LocalDisk))
	if err != nil {
		t.Fatal(err)
	}
	meta := xmltest.ReplicaMark()
	doc, err := g.Secondary(*meta, &wire.OriginalDomain{}, "br-colo", "10.0.0.2", ft.Ports{Migrate: 1, Mirror: 2, Compare: 3, NBD: 4})
	if want := "<title>ftagent: replica of web, which runs on " + string(meta.Replication.Peer.Host); err != nil || !strings.Contains(doc, want) {
		t.Errorf("%v: want %s:\n%s", err, want, doc)
	}
}
