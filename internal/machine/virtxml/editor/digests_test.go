package editor

import (
	"slices"
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/machine/diskimage"
	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/metadata"
)

const selectsFirmware = `<domain type='kvm'><name>web</name><memory>1024</memory><os firmware='efi'><type>hvm</type></os><devices></devices></domain>`

// An older libvirt names the file of the UEFI variables only while the guest runs.
func TestVariablesThatADefinitionDoesNotName(t *testing.T) {
	const usual = "/var/lib/libvirt/qemu/nvram/web_VARS.fd"
	for _, file := range []string{usual, usual + ".ftagent-h2"} {
		doc, err := domainxml.WithNVRAM(selectsFirmware, file)
		if err != nil || (doc == selectsFirmware) != (file == usual) {
			t.Fatalf("%v: with %s it is %s", err, file, doc)
		}
		if d, err := domainxml.Read(doc); err != nil || domainxml.NVRAMOf(d) != file {
			t.Errorf("%v: want the variables in %s: %s", err, file, doc)
		}
	}
}

func TestAnOutlineNamesWhatHasChanged(t *testing.T) {
	c := plainEditor
	before, _ := c.DefinitionDigests(selectsFirmware)
	for _, tt := range []struct {
		old, now string
		want     []string
	}{
		{"1024", "2048", []string{ft.PartMemory}},
		{"<devices>", "<devices><tpm/><watchdog/>", []string{ft.PartTPM, ft.PartOther}},
		{" firmware='efi'", "", []string{ft.PartFirmware}},
		{"'kvm'", "'qemu'", []string{ft.PartOther}},
		{"</name>", "</name><metadata><pair xmlns='" + metadata.PairNamespace + "'/></metadata>", nil},
	} {
		after, err := c.DefinitionDigests(strings.Replace(selectsFirmware, tt.old, tt.now, 1))
		if got := after.Changes(before); err != nil || !slices.Equal(got, tt.want) {
			t.Errorf("%q for %q: %q, %v; want %q", tt.now, tt.old, got, err, tt.want)
		}
	}
}

func TestAnOutlineShowsAnotherChain(t *testing.T) {
	digests := func(settings string) ft.DefinitionDigests {
		o, err := plainEditor.DefinitionDigests("<domain><devices><disk>" + settings + "<target dev='vda'/></disk></devices></domain>")
		if err != nil {
			t.Fatal(err)
		}
		return o
	}
	for settings, want := range map[string]bool{
		"<driver type='qcow2' cache='none'/>":   false,
		"<driver type='raw'/>":                  true,
		"<driver type='qcow2'/><backingStore/>": true,
	} {
		if got := digests(settings).Changes(digests("<driver type='qcow2'/>")); slices.Contains(got, diskimage.ChainPart+"vda") != want {
			t.Errorf("%s changes %q", settings, got)
		}
	}
}
