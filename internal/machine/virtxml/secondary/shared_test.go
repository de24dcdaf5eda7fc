package secondary

import (
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/machine/virtxml/diskxml"
	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/metadata"
	"ftagent/internal/machine/virtxml/xmltest"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"libvirt.org/go/libvirtxml"
)

// Disks on shared storage are not copied, and the process that waits on the other host does not open them. The mark
// remembers them: what is configured later does not matter to the pair.
func TestDisksOnSharedStorage(t *testing.T) {
	doc := xmltest.GuestWith(t, nil, xmltest.LocalDisk+xmltest.CephDisk+xmltest.NFSDisk+xmltest.Volume)
	g, err := readOn(doc, xmltest.SomeStorage)
	if err != nil {
		t.Fatal(err)
	}
	wantDisks := []ft.DiskSpec{
		{Target: "vda", Device: "virtio-disk0", Image: "/var/lib/libvirt/images/web.qcow2", Format: "qcow2"},
		{Target: "vdd", Device: "virtio-disk3", Image: "/dev/vg0/web-data", Format: "raw"},
	}
	if diff := cmp.Diff(g.Guest().Disks, wantDisks); diff != "" {
		t.Errorf("copied (-got +want):\n%s", diff)
	}
	if diff := cmp.Diff(g.Guest().Shared, []ft.SharedDisk{{Target: "vdb"}, {Target: "vdc", Path: "/srv/nfs/web.qcow2"}}); diff != "" {
		t.Errorf("shared (-got +want):\n%s", diff)
	}
	if no := g.Guest().NoLockStep; !strings.Contains(no, "its disk vdb is on shared storage; its disk vdc") {
		t.Errorf("in lock-step: %q, want it refused", no)
	}
	m := g.ReplicationMetadata()
	m.Generation, m.State = 1, ft.ProtectionProtected
	meta := ft.PairMetadata{Name: "web", Role: ft.RoleSecondary, Mechanism: ft.MechanismMirror, Replication: &m}
	doc, err = g.Secondary(meta, &wire.OriginalDomain{Definition: doc}, "br-colo", "10.0.0.2", xmltest.Ports)
	if err != nil {
		t.Fatal(err)
	}
	var d libvirtxml.Domain
	if err := d.Unmarshal(doc); err != nil || len(d.Devices.Disks) != 2 {
		t.Errorf("%v, the secondary has %+v: want two disks", err, d.Devices.Disks)
	}
	for _, doc := range []string{doc, xmltest.GuestWith(t, &meta, xmltest.LocalDisk+xmltest.CephDisk+xmltest.NFSDisk+xmltest.Volume)} {
		g, err := readOn(doc, diskxml.Storage{PoolDirs: xmltest.SomeStorage.PoolDirs})
		if err != nil {
			t.Fatal(err)
		}
		if now := g.ReplicationMetadata(); now.Copied() != 2 || !cmp.Equal(now.Shared, []string{"vdb", "vdc"}) || !cmp.Equal(g.Guest().Disks, wantDisks, cmpopts.IgnoreFields(ft.DiskSpec{}, "Discard", "ErrorPolicy")) {
			t.Errorf("with its mark: %+v, %+v: want the same disks shared", now, g.Guest().Disks)
		}
	}
}

// The digest of the sources on shared storage changes when libvirt puts a disk elsewhere, and with nothing else. It is the
// same for a guest that runs and for the definition from which its secondary is made, and is kept in the mark.
func TestSourcesOnSharedStorage(t *testing.T) {
	m := ft.Replication{Generation: 1, State: ft.ProtectionProtected, Shared: []string{"vdb", "vdc", "vdd"}, Sources: "17ab"}
	meta := ft.PairMetadata{Name: "web", Role: ft.RolePrimary, Mechanism: ft.MechanismMirror, Replication: &m}
	sources := func(disks string) string {
		t.Helper()
		doc := xmltest.GuestWith(t, &meta, disks)
		d, err := domainxml.Summarize(doc)
		if err != nil {
			t.Fatal(err)
		}
		g, err := read(doc)
		if err != nil {
			t.Fatal(err)
		}
		if got := g.ReplicationMetadata().Sources; got != d.SourcesDigest || got == "" || d.Pair.Metadata.Replication.Sources != "17ab" {
			t.Errorf("running %q, for a secondary %q, in the mark %q: want the same twice, and 17ab", d.SourcesDigest, got, d.Pair.Metadata.Replication.Sources)
		}
		return d.SourcesDigest
	}
	all := xmltest.LocalDisk + xmltest.CephDisk + xmltest.NFSDisk + xmltest.Volume
	before := sources(all)
	for name, tt := range map[string]struct {
		old, now string
		same     bool
	}{
		"what libvirt adds at the start": {"<source file='/srv/nfs/web.qcow2'/>", "<source file='/srv/nfs/web.qcow2' index='3'/><backingStore/>", true},
		"a port that was left out":       {" port='6789'", "", true},
		"a snapshot of a copied disk":    {"images/web.qcow2", "images/web.qcow2.night", true},
		"a snapshot":                     {"/srv/nfs/web.qcow2", "/srv/nfs/web.qcow2.night", false},
		"a blockcopy to another cluster": {"ceph-1", "ceph-2", false},
		"a blockcopy to another image":   {"vms/web", "vms/web2", false},
		"a blockcopy to another volume":  {"web-data", "web-data2", false},
		"a disk that was detached":       {xmltest.CephDisk, "", false},
	} {
		changed := strings.Replace(all, tt.old, tt.now, 1)
		if changed == all {
			t.Fatalf("%s: nothing has changed", name)
		}
		if now := sources(changed); (now == before) != tt.same {
			t.Errorf("%s: %s, then %s; want the same: %v", name, before, now, tt.same)
		}
	}
}

// A guest may have no other disks. Its secondary then has none at all.
func TestAllDisksOnSharedStorage(t *testing.T) {
	g, err := read(xmltest.GuestWith(t, nil, xmltest.CephDisk))
	if err != nil {
		t.Fatal(err)
	}
	m := g.ReplicationMetadata()
	m.State = ft.ProtectionSeeding
	doc, err := g.Secondary(ft.PairMetadata{Name: "web", Role: ft.RoleSecondary, Mechanism: ft.MechanismMirror, Replication: &m}, nil, "br-colo", "10.0.0.2", xmltest.Ports)
	if err != nil {
		t.Fatal(err)
	}
	if g, err = read(doc); err != nil || g.ReplicationMetadata().Copied() != 0 || strings.Contains(doc, "rbd") {
		t.Errorf("%v, %+v: want a secondary without disks", err, g)
	}
}

// A disk is never taken for shared by mistake: it would not be copied.
func TestDisksThatOneHostHas(t *testing.T) {
	for name, disk := range map[string]string{
		"a local server": strings.Replace(xmltest.CephDisk, "ceph-1", "localhost", 1),
		"loopback":       strings.Replace(xmltest.CephDisk, "ceph-1", "127.0.0.2", 1),
		"a socket":       strings.Replace(xmltest.CephDisk, "name='ceph-1' port='6789'", "transport='unix' socket='/run/x'", 1),
		"qcow2 on LVM":   strings.Replace(xmltest.Volume, "'raw'", "'qcow2'", 1),
	} {
		if _, err := readOn(xmltest.GuestWith(t, nil, disk), xmltest.SomeStorage); err == nil || !strings.Contains(err.Error(), "its disk vd") {
			t.Errorf("%s: %v, want it refused with the disk's name", name, err)
		}
	}
}

// What cannot be protected is refused with the device's name, before anything is touched.
func TestRefusedByName(t *testing.T) {
	scsi := strings.NewReplacer("bus='virtio'/>", "bus='scsi'/><address type='drive' controller='1' bus='0' target='0' unit='0'/>").Replace(xmltest.LocalDisk)
	for name, tt := range map[string]struct{ devices, want string }{
		"the disk's controller has several I/O threads": {scsi + `<controller type='scsi' index='1' model='virtio-scsi'><driver><iothreads><iothread id='1'/></iothreads></driver></controller>`, "its disk vda is on a SCSI controller with several I/O threads"},
		"the TPM of its host":                           {xmltest.LocalDisk + `<tpm model='tpm-tis'><backend type='passthrough'><device path='/dev/tpm0'/></backend></tpm>`, "its TPM is not emulated"},
		"an encrypted TPM":                              {xmltest.LocalDisk + `<tpm model='tpm-crb'><backend type='emulator' version='2.0'><encryption secret='6dd3e4a5-1d76-44ce-961f-f119f5aad935'/></backend></tpm>`, "encrypted with a secret"},
		"a TPM somewhere":                               {xmltest.LocalDisk + `<tpm model='tpm-crb'><backend type='emulator' version='2.0'><source type='dir' path='/srv/tpm'/></backend></tpm>`, "not in libvirt's own directory"},
	} {
		if _, err := read(xmltest.GuestWith(t, nil, tt.devices)); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: %v, want %q", name, err, tt.want)
		}
	}
	def, err := read(xmltest.GuestWith(t, nil, scsi+`<controller type='scsi' index='1' model='virtio-scsi'><driver iothread='1'/></controller>`))
	if err != nil || !strings.Contains(def.Guest().NoLockStep, "disk vda has an I/O thread") {
		t.Fatalf("one I/O thread: %v, want it refused for COLO only", err)
	}
	chip, err := read(xmltest.GuestWith(t, nil, xmltest.LocalDisk+`<tpm model='tpm-crb'><backend type='emulator' version='2.0'/></tpm>`))
	if err != nil || chip.ReplicationMetadata().TPM != "2.0" || !strings.Contains(chip.Guest().NoLockStep, "it has a TPM") {
		t.Fatalf("a TPM: %v, want it refused for COLO only", err)
	}
	for range 2 { // the replica's process exports the disk, and cannot do so from an I/O thread
		waits, err := def.Secondary(ft.PairMetadata{Name: "web", Role: ft.RoleSecondary, Mechanism: ft.MechanismMirror, Replication: &ft.Replication{Generation: 1}}, nil, "br", "10.0.0.2", xmltest.Ports)
		if err != nil || strings.Contains(waits, "iothread=") {
			t.Errorf("%v: %s", err, waits)
		}
		if c := def.domain.Devices.Controllers[0]; c.Driver.IOThread != 1 {
			t.Errorf("the guest itself has lost its I/O thread: %+v", c.Driver)
		}
	}
}

// The disks of a guest that is protected again are looked at again: its new mark has a generation, and names none of them.
func TestSharedDisksOfAGuestThatIsProtectedAgain(t *testing.T) {
	meta := ft.PairMetadata{Name: "web", Role: ft.RolePrimary, Mechanism: ft.MechanismMirror, Replication: &ft.Replication{Generation: 3, State: ft.ProtectionUnprotected}}
	g, err := readOn(xmltest.GuestWith(t, &meta, xmltest.LocalDisk+xmltest.CephDisk), xmltest.SomeStorage)
	if err != nil {
		t.Fatal(err)
	}
	if is := g.Guest(); len(is.Disks) != 1 || len(is.Shared) != 1 {
		t.Errorf("%+v: want the disk on the network shared", is)
	}
}

func TestATPMOnSharedStorageIsRefused(t *testing.T) {
	doc := xmltest.GuestWith(t, nil, xmltest.LocalDisk+`<tpm model='tpm-crb'><backend type='emulator' version='2.0'/></tpm>`)
	if _, err := readOn(doc, diskxml.Storage{SharedPaths: []string{domainxml.TPMStateDir}}); err == nil || !strings.Contains(err.Error(), "TPM is on shared storage") {
		t.Errorf("%v: want it refused", err)
	}
}

// A clone of a mirrored guest has the metadata of the original. If it counted as the same primary, its agent would ask to
// serve in the name of the pair, and the original would lose its replica.
func TestACloneIsInNoPair(t *testing.T) {
	const original, clone = "11111111-2222-3333-4444-555555555555", "99999999-2222-3333-4444-555555555555"
	for _, tt := range []struct {
		mechanism  ft.Mechanism
		uuid       string
		paired, of bool
	}{
		{ft.MechanismMirror, original, true, true},
		{ft.MechanismMirror, clone, false, true},
		{ft.MechanismCOLO, original, true, false}, // as agents of the released version write it
	} {
		p := ft.PairMetadata{Name: "web", Role: ft.RolePrimary, Mechanism: tt.mechanism, Replication: &ft.Replication{Generation: 1, State: ft.ProtectionProtected, Disk: "d", DiskOrder: []string{"vda"}}}
		element, err := metadata.FormatPairOf(original, p, metadata.Newer{})
		if err != nil || strings.Contains(element, original) != tt.of {
			t.Fatalf("%s, %v: want the guest's uuid in it: %t", element, err, tt.of)
		}
		elements := strings.Replace(element, "<pair ", `<pair xmlns="`+metadata.PairNamespace+`" `, 1)
		doc := "<domain><name>web</name><uuid>" + tt.uuid + "</uuid><metadata>" + elements + "</metadata></domain>"
		d, err := domainxml.Summarize(doc)
		if err != nil || d.PairErr != nil || (d.Pair.Metadata != nil) != tt.paired || d.Pair.Newer.String() != "" {
			t.Errorf("%v with %s: %+v, %v, %v; want it in the pair: %t", tt.mechanism, tt.uuid, d.Pair, err, d.PairErr, tt.paired)
		}
		if m := recordedReplication(tt.uuid, &libvirtxml.DomainMetadata{XML: elements}); (m != nil) != tt.paired {
			t.Errorf("%v with %s: its earlier disks are %+v", tt.mechanism, tt.uuid, m)
		}
	}
}
