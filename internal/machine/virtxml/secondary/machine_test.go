package secondary

import (
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/metadata"
	"ftagent/internal/machine/virtxml/xmltest"
)

// Whatever a migration must find on both sides changes the digest of a running guest, and nothing else does.
func TestMachine(t *testing.T) {
	doc := testdata(t, "running.xml")
	was := readSpec(t, doc).Machine()
	for name, tt := range map[string]struct {
		old, with string
		changes   bool
	}{
		"another disk":   {"</devices>", "<disk type='file' device='disk'><driver name='qemu' type='raw'/><source file='/var/lib/libvirt/images/new.img'/><target dev='vdb' bus='virtio'/><address type='pci' domain='0x0000' bus='0x09' slot='0x00' function='0x0'/></disk></devices>", true},
		"another device": {"</devices>", "<input type='tablet' bus='usb'><address type='usb' bus='0' port='4'/></input></devices>", true},
		"more memory":    {"<memory unit='KiB'>", "<memory unit='KiB'>1", true},
		"a snapshot":     {"/var/lib/libvirt/images/web.qcow2", "/var/lib/libvirt/images/web.night", false},
		"the balloon":    {"<currentMemory unit='KiB'>", "<currentMemory unit='KiB'>1", false},
	} {
		if !strings.Contains(doc, tt.old) {
			t.Fatalf("%s: the document has no %s", name, tt.old)
		}
		if is := readSpec(t, strings.Replace(doc, tt.old, tt.with, 1)).Machine(); (is != was) != tt.changes {
			t.Errorf("%s: %s, was %s: want it changed: %v", name, is, was, tt.changes)
		}
	}
}

// A disk that was attached later comes last, wherever libvirt has it: the others keep their quorums.
func TestOrderOfDisks(t *testing.T) {
	meta := xmltest.Mark
	m := *xmltest.Mark.Replication
	meta.Mechanism, m.Disk, m.DiskOrder, m.Machine = ft.MechanismMirror, firstQuorum, []string{"sdb", "vda"}, "0123"
	meta.Replication = &m
	element, err := metadata.FormatPair(meta, metadata.Newer{})
	if err != nil {
		t.Fatal(err)
	}
	doc := strings.Replace(testdata(t, "running.xml"), "<metadata>", "<metadata>"+strings.Replace(element, "<pair ", `<pair xmlns="`+metadata.PairNamespace+`" `, 1), 1)
	disks := readSpec(t, doc).Guest().Disks
	if len(disks) != 2 || disks[0].Target != "sdb" || disks[1].Target != "vda" {
		t.Errorf("%+v: want sdb, then vda", disks)
	}
	d, err := domainxml.Summarize(doc)
	if err != nil || d.Pair.Metadata.Replication.Machine != "0123" {
		t.Errorf("%+v, %v", d.Pair.Metadata, err)
	}
}
