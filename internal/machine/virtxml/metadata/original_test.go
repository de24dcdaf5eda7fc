package metadata

import (
	"strings"
	"testing"

	"ftagent/internal/ft/wire"
	"ftagent/internal/machine/virtxml/credentials"
)

// Everybody who may look at guests can read what a secondary stores about its primary.
func TestTheOriginalDefinitionKeepsNoPassword(t *testing.T) {
	const (
		vnc   = `<graphics type='vnc' port='-1' autoport='yes' listen='127.0.0.1' passwd='a&apos;/b' passwdValidTo='2030-01-01T00:00:00'>`
		spice = `<graphics type='spice' autoport='yes'/>`
		end   = `<listen type='address' address='127.0.0.1'/></graphics>`
	)
	doc := "<domain><devices>" + vnc + end + spice + "</devices></domain>"
	text, err := FormatOriginal(wire.OriginalDomain{Definition: doc})
	if err != nil || strings.Contains(text, "/b") {
		t.Fatalf("kept in the metadata, %v: %s", err, text)
	}
	got := credentials.WithPasswords(credentials.WithoutPasswords(doc), doc)
	if !strings.Contains(got, `listen='127.0.0.1' passwdValidTo='2030-01-01T00:00:00' passwd='a&apos;/b'>`+end+spice) {
		t.Errorf("promoted, it has %s", got)
	}
	if plain := strings.Replace(doc, " passwd='a&apos;/b'", "", 1); credentials.WithPasswords(plain, plain) != plain {
		t.Errorf("without a password, a definition has changed: %s", credentials.WithPasswords(plain, plain))
	}
}
