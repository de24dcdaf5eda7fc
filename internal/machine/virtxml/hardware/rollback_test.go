package hardware

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/machine/hostfs"
	"ftagent/internal/machine/virtxml/diskxml"
	"ftagent/internal/machine/virtxml/editor"
)

func q35Guest(osElements string, devices ...string) string {
	return `<domain type="kvm"><name>db</name><memory unit="KiB">1048576</memory><os><type arch="x86_64" machine="pc-q35-7.2">hvm</type>` + osElements +
		`</os><devices>` + strings.Join(devices, "") + `</devices></domain>`
}

func diskOn(bus, target, image, more string) string {
	return fmt.Sprintf(`<disk type="file" device="disk"><driver name="qemu" type="qcow2"/><source file="/images/%s"/><target dev="%s" bus="%s"/>%s</disk>`,
		image, target, bus, more)
}

func virtioDisk(target, image, more string) string { return diskOn("virtio", target, image, more) }

func inSlot(slot int) string {
	return fmt.Sprintf(`<address type="pci" domain="0x0000" bus="0x00" slot="0x%02x" function="0x0"/>`, slot)
}

// fakeImages has the backing files of each image that exists.
type fakeImages map[string][]string

func (f fakeImages) backing(image string) []string { return f[image] }

func (f fakeImages) exists(image string) bool {
	_, exists := f[image]
	return exists
}

func TestDisksAreMatchedByIdentity(t *testing.T) {
	const serial, wwn = "<serial>s</serial>", "<wwn>5000c500a1b2c3d4</wwn>"
	const backedByA = `<backingStore type="file"><format type="qcow2"/><source file="/images/a"/></backingStore>`
	a, x, y := virtioDisk("vda", "a", ""), virtioDisk("vda", "x", ""), virtioDisk("vdb", "y", "")
	onlyA, yOverA := fakeImages{"/images/a": nil}, fakeImages{"/images/a": nil, "/images/y": {"/images/between", "/images/a"}}
	same, renamed := map[string]string{"vda": "vda"}, map[string]string{"vda": "vdb"}
	for name, tt := range map[string]struct {
		point, own  string
		images      fakeImages
		withoutData []string
		want        map[string]string
		isReplaced  bool
	}{
		"WWN":                         {point: virtioDisk("vda", "a", wwn), own: x + virtioDisk("vdb", "y", wwn), want: renamed},
		"serial number":               {point: virtioDisk("vda", "a", serial), own: x + virtioDisk("vdb", "y", serial), images: onlyA, want: renamed},
		"image":                       {point: virtioDisk("vda", "a", serial), own: x + virtioDisk("vdb", "a", ""), want: renamed},
		"external snapshot":           {point: a, own: x + virtioDisk("vdb", "y", backedByA), want: renamed},
		"offline external snapshot":   {point: a, own: x + y, images: yOverA, want: renamed},
		"qcow2 header in a raw image": {point: a, own: strings.Replace(y, "qcow2", "raw", 1), images: yOverA},
		"committed overlay":           {point: a, own: x, images: fakeImages{"/images/a": {"/images/x"}}, want: same},
		"moved image":                 {point: a, own: x, want: same},
		"another serial number":       {point: virtioDisk("vda", "a", serial), own: x},
		"the old image still exists":  {point: a, own: x, images: onlyA, isReplaced: true},
		"clones of one template":      {point: a, own: x, images: fakeImages{"/images/a": {"/images/t"}, "/images/x": {"/images/t"}}, isReplaced: true},
		"copied disk in skip_disks":   {point: a, own: x, images: onlyA, withoutData: []string{"vda"}, want: same},
		"read-only disk":              {point: a, own: virtioDisk("vda", "x", "<readonly/>"), images: onlyA, want: same},
		"duplicate serial numbers": {
			point: virtioDisk("vda", "a", serial) + virtioDisk("vdb", "b", serial), own: virtioDisk("vda", "b", serial), want: map[string]string{"vdb": "vda"},
		},
		"names prove nothing after a renumbering": {point: a + y, own: x + virtioDisk("vdc", "y", ""), want: map[string]string{"vdb": "vdc"}},
	} {
		point, badPoint := readHardware(q35Guest("", tt.point))
		own, badOwn := readHardware(q35Guest("", tt.own))
		if err := cmp.Or(badPoint, badOwn); err != nil {
			t.Fatal(err)
		}
		m := comparison{storage: diskxml.Storage{PoolDirs: map[string]string{"default": "/images"}}, point: point, guest: own}
		m.matchDisks(Host{BackingFiles: tt.images.backing, MayExist: tt.images.exists}, tt.withoutData)
		if !maps.Equal(m.Disks, tt.want) || (len(m.Differences) > 0) != tt.isReplaced {
			t.Errorf("%s: got %v with the notes %q; want %v", name, m.Disks, m.Differences, tt.want)
		}
	}
}

var emptyElement = regexp.MustCompile(`(<\w+[^<>/]*(?:"[^"]*"[^<>/]*)*)></\w+>`)

// rollBackDefinition returns a definition after a rollback, on one line, and the differences that were listed.
func rollBackDefinition(t *testing.T, own, point string) (doc, differences string) {
	t.Helper()
	match, err := plainHost.Match(own, point, point, nil)
	if err != nil {
		t.Fatal(err)
	}
	rollback := ft.Rollback{HardwareMatch: match, Planned: own, Hardware: point, NewImages: q35Guest("")}
	doc, err = AfterRollback(poollessEditor, own, rollback)
	again, badAgain := AfterRollback(poollessEditor, doc, rollback)
	if err = cmp.Or(err, badAgain); err != nil || again != doc {
		t.Fatalf("%v; a repetition makes\n%s\nof\n%s", err, again, doc)
	}
	doc = regexp.MustCompile(`\n\s*`).ReplaceAllString(doc, "")
	return emptyElement.ReplaceAllString(doc, "$1/>"), strings.Join(match.Differences, "\n")
}

func TestARollbackRestoresTheHardwareThatDataDependOn(t *testing.T) {
	firmware := filepath.Join(t.TempDir(), "CODE.fd")
	if err := os.WriteFile(firmware, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	uefi := `<loader readonly="yes" type="pflash">` + firmware + `</loader>`
	const (
		firstUnit = `<address type="drive" controller="0" bus="0" target="0" unit="0"/>`
		cdrom     = `<disk type="file" device="cdrom"><target dev="sda" bus="sata"/>` + firstUnit + `</disk>`
		nic       = `<interface type="bridge"><mac address="52:54:00:00:00:01"/><source bridge="br0"/>%s</interface>`
	)
	root := virtioDisk("vda", "a", "")
	for name, tt := range map[string]struct{ point, own, has, lacks, listed string }{
		"BIOS": {
			point: q35Guest("", root), own: q35Guest(uefi+"<nvram>/vars</nvram>", root),
			has: "hvm</type></os>", lacks: "/vars", listed: "its firmware changes from UEFI back to BIOS",
		},
		"UEFI": {point: q35Guest(uefi, root), own: q35Guest("", root), has: uefi, listed: "its firmware changes from BIOS back to UEFI"},
		"bus, with a drive in the way": {
			point: q35Guest("", diskOn("sata", "sda", "a", firstUnit)),
			own:   q35Guest("", strings.Replace(virtioDisk("vda", "a", inSlot(4)), `type="qcow2"`, `type="qcow2" iothread="1"`, 1), cdrom),
			has:   `<target dev="sda" bus="sata"/>` + firstUnit + `</disk><disk type="file" device="cdrom"><target dev="sdb" bus="sata"/></disk>`,
			lacks: "iothread", listed: "the bus of its disk vda changes from virtio back to sata",
		},
		"SCSI controller": {
			point: q35Guest("", diskOn("scsi", "sda", "a", firstUnit), `<controller type="scsi" index="0" model="lsilogic"/>`),
			own:   q35Guest("", diskOn("scsi", "sda", "a", firstUnit), `<controller type="scsi" index="0" model="virtio-scsi"/>`),
			has:   `model="lsilogic"`, lacks: "virtio-scsi", listed: "from scsi (virtio-scsi) back to scsi (lsilogic)",
		},
		"serial number": {
			point: q35Guest("", virtioDisk("vda", "a", "<serial>old</serial>")), own: q35Guest("", root),
			has: "<serial>old</serial>", listed: "the serial number of its disk vda changes from none back to old",
		},
		"sector size": {
			point: q35Guest("", root), own: q35Guest("", virtioDisk("vda", "a", `<blockio logical_block_size="4096"/>`)),
			lacks: "blockio", listed: "from 4096/4096 bytes back to 512/512 bytes",
		},
		"order on the PCI bus": {
			point: q35Guest("", virtioDisk("vda", "a", inSlot(4))), own: q35Guest("", virtioDisk("vda", "a", inSlot(7))),
			has: inSlot(4), listed: "from PCI 00:07.0 back to PCI 00:04.0",
		},
		"a PCI slot that an interface has taken": {
			point: q35Guest("", virtioDisk("vda", "a", inSlot(4))), own: q35Guest("", virtioDisk("vda", "a", inSlot(7)), fmt.Sprintf(nic, inSlot(4))),
			has: inSlot(7), listed: "the address of its disk vda remains PCI 00:07.0",
		},
		"boot order": {
			point: q35Guest(`<boot dev="hd"/>`, root, fmt.Sprintf(nic, "")), own: q35Guest("", root, fmt.Sprintf(nic, `<boot order="1"/>`)),
			has: `<boot dev="hd"/>`, lacks: "order=", listed: "its boot order changes from 52:54:00:00:00:01 back to hd",
		},
		"boot order of the disks": {
			point: q35Guest("", virtioDisk("vda", "a", `<boot order="1"/>`)), own: q35Guest(`<boot dev="hd"/>`, root),
			has: `<boot order="1"/>`, lacks: "<boot dev", listed: "its boot order changes from hd back to vda",
		},
		"version of the TPM": {
			point: q35Guest("", `<tpm model="tpm-tis"><backend type="emulator" version="1.2"/></tpm>`),
			own:   q35Guest("", `<tpm model="tpm-crb"><backend type="emulator" version="2.0"/></tpm>`),
			has:   `version="1.2"`, lacks: "tpm-crb", listed: "its TPM changes from version 2.0 (tpm-crb) back to version 1.2 (tpm-tis)",
		},
		"memory is kept": {
			point: strings.Replace(q35Guest(""), "1048576", "524288", 1), own: q35Guest(""), has: "1048576", listed: "its memory remains 1 GiB; the restore point has 512 MiB",
		},
		"other devices are kept": {
			point: q35Guest("", root), own: q35Guest("", root, `<watchdog model="i6300esb"/>`), has: "<watchdog", listed: "(watchdog) differ from the restore point",
		},
	} {
		t.Run(name, func(t *testing.T) {
			doc, differences := rollBackDefinition(t, tt.own, tt.point)
			if !strings.Contains(doc, tt.has) || tt.lacks != "" && strings.Contains(doc, tt.lacks) {
				t.Errorf("want %q and no %q in\n%s", tt.has, tt.lacks, doc)
			}
			if !strings.Contains(differences, tt.listed) {
				t.Errorf("want %q among the differences:\n%s", tt.listed, differences)
			}
			if _, differences := rollBackDefinition(t, tt.own, tt.own); differences != "" {
				t.Errorf("a definition differs from itself:\n%s", differences)
			}
		})
	}
}

func TestARollbackRefusesAFirmwareThatTheHostCannotUse(t *testing.T) {
	point := q35Guest(`<loader type="pflash">/nonexistent/CODE.fd</loader>`)
	for remedy, hardware := range map[string]string{"--boot-files": q35Guest(""), "install that file": point} {
		if _, err := plainHost.Match(q35Guest(""), point, hardware, nil); err == nil || !strings.Contains(err.Error(), remedy) {
			t.Errorf("got %v, want a refusal with %q", err, remedy)
		}
	}
}

// The plan of version 0.6 has only the detached disks and the new images.
func TestARollbackThatAnOlderAgentHasPlanned(t *testing.T) {
	own := q35Guest(`<boot dev="hd"/>`, virtioDisk("vda", "a", ""), virtioDisk("vdb", "small", ""), virtioDisk("vdc", "added", ""))
	doc, err := AfterRollback(poollessEditor, own, ft.Rollback{Planned: own, Detached: []string{"vdc"}, NewImages: q35Guest("", virtioDisk("vdb", "new", ""))})
	images := regexp.MustCompile(`/images/\w+|<boot`).FindAllString(doc, -1)
	if got := strings.Join(images, " "); err != nil || got != "<boot /images/new /images/a" {
		t.Errorf("got %s, %v in\n%s", got, err, doc)
	}
}

// plainHost is a host without storage pools and with the files of the test's machine.
var plainHost = Host{
	BackingFiles: func(string) []string { return nil },
	MayExist:     func(image string) bool { return !hostfs.IsMissing(image) },
	IsGone:       hostfs.IsMissing,
}

// poollessEditor is the editor of plainHost.
var poollessEditor = editor.New(func() diskxml.Storage { return plainHost.Storage }, plainHost.IsGone)
