package domainxml

import "testing"

func TestTheNVRAMFileThatLibvirtChooses(t *testing.T) {
	const loader = `<loader readonly="yes" type="pflash">/code</loader>`
	for _, tt := range []struct{ name, os, want, wantFormat string }{
		{name: "BIOS", os: `<os/>`},
		{name: "automatic firmware", os: `<os firmware="efi"/>`, want: NVRAMDir + "web_VARS.fd"},
		{name: "a named firmware", os: `<os>` + loader + `</os>`, want: NVRAMDir + "web_VARS.fd"},
		{name: "only a template", os: `<os>` + loader + `<nvram template="/vars"/></os>`, want: NVRAMDir + "web_VARS.fd"},
		{name: "qcow2", os: `<os><loader readonly="yes" type="pflash" format="qcow2">/code</loader></os>`, want: NVRAMDir + "web_VARS.qcow2", wantFormat: "qcow2"},
		{name: "a named file", os: `<os>` + loader + `<nvram>/own</nvram></os>`, want: "/own"},
		{name: "a writable firmware", os: `<os><loader readonly="no" type="pflash">/code</loader></os>`},
		{name: "a stateless firmware", os: `<os><loader readonly="yes" type="pflash" stateless="yes">/code</loader></os>`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			doc := `<domain type="kvm"><name>web</name>` + tt.os + `</domain>`
			d, err := Read(doc)
			if err != nil {
				t.Fatal(err)
			}
			if got := NVRAMOf(d); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
			placed, err := WithNVRAM(doc, "/other")
			if err != nil {
				t.Fatal(err)
			}
			if tt.want == "" {
				if placed != doc {
					t.Errorf("a guest without variables has got a file:\n%s", placed)
				}
				return
			}
			if d, err = Read(placed); err != nil || NVRAMOf(d) != "/other" || d.OS.NVRam.Format != tt.wantFormat {
				t.Errorf("got %v, want the file /other with the format %q:\n%s", err, tt.wantFormat, placed)
			}
		})
	}
}
