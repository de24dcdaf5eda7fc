package definition

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"
)

const debianCapabilities = `<capabilities><host><cpu><arch>x86_64</arch></cpu></host><guest><arch name='x86_64'>
<machine maxCpus='255'>pc-i440fx-7.2</machine><machine canonical='pc-i440fx-7.2'>pc</machine>
<machine maxCpus='288'>pc-q35-7.2</machine><machine canonical='pc-q35-7.2'>q35</machine><domain type='qemu'/></arch></guest></capabilities>`

// debianFirmware has three builds of OVMF for q35, whose variables have 4 bytes.
func debianFirmware() fstest.MapFS {
	root := fstest.MapFS{}
	for name, features := range map[string]string{"40-enrolled": `"requires-smm","enrolled-keys"`, "50-secure": `"requires-smm"`, "60-plain": ""} {
		root["usr/share/OVMF/"+name+".code"] = &fstest.MapFile{}
		root["usr/share/OVMF/"+name+".vars"] = &fstest.MapFile{Data: []byte("vars")}
		root["usr/share/qemu/firmware/"+name+".json"] = &fstest.MapFile{Data: fmt.Appendf(nil, `{"interface-types":["uefi"],"mapping":{
			"executable":{"filename":"/usr/share/OVMF/%s.code","format":"raw"},"nvram-template":{"filename":"/usr/share/OVMF/%[1]s.vars","format":"raw"}},
			"targets":[{"architecture":"x86_64","machines":["pc-q35-*"]}],"features":[%s]}`, name, features)}
	}
	return root
}

func TestADefinitionIsAdaptedToItsPlatform(t *testing.T) {
	const rhel = `<loader type="pflash" secure="yes" format="qcow2">/usr/share/edk2/ovmf/CODE.qcow2</loader>`
	platform, err := ReadPlatform(debianCapabilities, debianFirmware())
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name, machine, loader string
		variables             uint64
		want                  []string // in the definition
		note, missing         string
	}{
		{name: "a type that it has", machine: "pc-q35-7.2", want: []string{`"pc-q35-7.2"`}},
		{name: "RHEL's q35", machine: "pc-q35-rhel9.6.0", want: []string{`machine="q35"`}, note: "pc-q35-rhel9.6.0"},
		{name: "Ubuntu's i440fx", machine: "pc-i440fx-noble", want: []string{`machine="pc"`}, note: "noble"},
		{name: "an unknown family", machine: "microvm", missing: "microvm"},
		{name: "firmware that it has", machine: "q35", loader: `<loader type="pflash">/usr/share/OVMF/50-secure.code</loader>`, variables: 4, want: []string{"50-secure.code"}},
		{
			name: "RHEL's firmware", machine: "pc-q35-rhel9.6.0", loader: rhel, variables: 4, note: "CODE.qcow2",
			want: []string{`secure="yes"`, "50-secure.code", `<smm state="on">`, "<nvram>/vars<"},
		},
		{
			name: "variables of another size", machine: "q35", loader: `<loader type="pflash">/usr/share/OVMF/OVMF_CODE.fd</loader>`, variables: 2, note: "reset",
			want: []string{"60-plain.code", `<nvram template="/usr/share/OVMF/60-plain.vars">/vars.new<`},
		},
		{name: "no firmware for its machine", machine: "pc", loader: rhel, variables: 4, missing: "CODE.qcow2"},
		{name: "the owner's firmware", machine: "q35", loader: `<loader type="pflash">/srv/CODE.fd</loader>`, variables: 4},
	} {
		t.Run(tt.name, func(t *testing.T) {
			original, err := Read(`<domain type="kvm"><os><type arch="x86_64" machine="` + tt.machine + `">hvm</type>` + tt.loader + `</os><devices/></domain>`)
			if err != nil {
				t.Fatal(err)
			}
			before, _ := original.root.format()
			adapted := original.AdaptTo(platform, tt.variables)
			doc, _, _ := adapted.Restored(Place{Variables: "/vars"})
			for _, want := range tt.want {
				if !strings.Contains(doc, want) {
					t.Errorf("no %s in:\n%s", want, doc)
				}
			}
			for _, said := range [][2]string{{strings.Join(adapted.Notes, "\n"), tt.note}, {adapted.Missing, tt.missing}} {
				if got, want := said[0], said[1]; (got == "") != (want == "") || !strings.Contains(got, want) {
					t.Errorf("it says %q, want %q", got, want)
				}
			}
			if after, _ := original.root.format(); after != before {
				t.Errorf("the original has changed:\n%s", after)
			}
		})
	}
}

func TestNewVariablesHaveTheFormatOfTheirTemplate(t *testing.T) {
	original, err := Read(`<domain type="kvm"><os><type arch="x86_64" machine="q35">hvm</type><loader type="pflash">/usr/share/OVMF/gone</loader></os><devices/></domain>`)
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct{ code, template, want string }{
		{"qcow2", "qcow2", `<nvram format="qcow2" template="/usr/share/OVMF/vars">`},
		{"raw", "qcow2", `<nvram format="qcow2" template="/usr/share/OVMF/vars">`},
		{"qcow2", "raw", `<nvram template="/usr/share/OVMF/vars">`},
	} {
		description := fmt.Appendf(nil, `{"interface-types":["uefi"],"targets":[{"architecture":"x86_64","machines":["pc-q35-*"]}],"mapping":{
			"executable":{"filename":"/usr/share/OVMF/code","format":%q},"nvram-template":{"filename":"/usr/share/OVMF/vars","format":%q}}}`, tt.code, tt.template)
		platform, err := ReadPlatform(debianCapabilities, fstest.MapFS{"usr/share/OVMF/code": {}, "etc/qemu/firmware/own.json": {Data: description}})
		if err != nil {
			t.Fatal(err)
		}
		doc, _, err := original.AdaptTo(platform, 4).Restored(Place{Variables: "/vars"})
		if err != nil || !strings.Contains(doc, tt.want) {
			t.Errorf("%s code with a %s template: %v; want %s in:\n%s", tt.code, tt.template, err, tt.want, doc)
		}
	}
}
