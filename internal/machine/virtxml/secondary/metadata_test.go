package secondary

import (
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/xmltest"

	"github.com/google/go-cmp/cmp"
)

// inMetadata returns the guest of ordinary.xml with the test's own metadata element.
func inMetadata(t *testing.T, domain, metadata string) string {
	t.Helper()
	doc := testdata(t, "ordinary.xml")
	before, rest, _ := strings.Cut(doc, "<metadata>")
	_, after, ok := strings.Cut(rest, "</metadata>")
	if !ok {
		t.Fatal("ordinary.xml has no metadata")
	}
	return strings.Replace(before, "<domain ", "<domain "+domain+" ", 1) + metadata + after
}

// libvirt moves a namespace declaration from <domain> to <metadata>.
func TestMarkWhoseNamespaceIsDeclaredFurtherOut(t *testing.T) {
	const declared = `xmlns:ft="https://ftagent.org/xmlns/pair/1"`
	want := &ft.PairMetadata{Name: "vm-1", Role: ft.RoleSecondary}
	for _, tt := range []struct{ name, domain, metadata string }{
		{"by libvirt", "", `<metadata ` + declared + `><ft:pair name="vm-1" role="secondary"/></metadata>`},
		{"by a person", declared, `<metadata><ft:pair name="vm-1" role="secondary"/></metadata>`},
		{"as the default", "", `<metadata xmlns="https://ftagent.org/xmlns/pair/1"><pair name="vm-1" role="secondary"/></metadata>`},
		{"the nearest counts", `xmlns:ft="urn:a"`, `<metadata ` + declared + `><ft:pair name="vm-1" role="secondary"/></metadata>`},
		{"twice", declared, `<metadata ` + declared + `><ft:pair ` + declared + ` name="vm-1" role="secondary"/></metadata>`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			d, err := domainxml.Summarize(inMetadata(t, tt.domain, tt.metadata))
			if err != nil || d.PairErr != nil {
				t.Fatal(err, d.PairErr)
			}
			if diff := cmp.Diff(d.Pair.Metadata, want); diff != "" {
				t.Errorf("-got +want:\n%s", diff)
			}
		})
	}
}

// A definition that is rewritten keeps every tool's metadata, in its namespace.
func TestForeignMetadataIsKept(t *testing.T) {
	doc := inMetadata(t, `xmlns:far="urn:far"`, `<metadata xmlns:app="http://host-a/app?a=1&amp;b=2" xmlns:unused="urn:u">
		<app:info owner="a"/> <!-- a note --> <o:x xmlns:o="urn:o"><far:y/></o:x></metadata>`)
	written, err := readSpec(t, doc).Secondary(xmltest.Mark, nil, "br-colo", "10.0.0.2", xmltest.Ports)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`<app:info xmlns:app="http://host-a/app?a=1&amp;b=2" owner="a"/>`,
		`<o:x xmlns:far="urn:far" xmlns:o="urn:o"><far:y/></o:x>`,
	} {
		if !strings.Contains(written, want) {
			t.Errorf("%s is lost:\n%s", want, written[:strings.Index(written, "</metadata>")])
		}
	}
	d, err := domainxml.Summarize(written)
	if err != nil || d.PairErr != nil || d.Pair.Metadata == nil || d.Pair.Metadata.Name != xmltest.Mark.Name {
		t.Errorf("our own mark: %+v, %v, %v", d.Pair.Metadata, err, d.PairErr)
	}
}
