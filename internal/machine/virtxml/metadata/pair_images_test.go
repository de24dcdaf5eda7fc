package metadata

import (
	"slices"
	"strings"
	"testing"

	"ftagent/internal/ft"
)

func TestMarkKeepsTheCopiedImages(t *testing.T) {
	m := ft.Replication{Generation: 1, State: ft.ProtectionProtected, Images: []string{"17ab", "c0de"}, ImagesCreatedFor: 1}
	text, err := FormatPair(ft.PairMetadata{Name: "web", Role: ft.RolePrimary, Mechanism: ft.MechanismMirror, Replication: &m}, Newer{})
	if err != nil {
		t.Fatal(err)
	}
	got, err := ParsePair(strings.Replace(text, "<pair ", `<pair xmlns="`+PairNamespace+`" `, 1))
	if err != nil || got.Metadata == nil || !slices.Equal(got.Metadata.Replication.Images, m.Images) || got.Metadata.Replication.ImagesCreatedFor != 1 {
		t.Errorf("%s is read as %+v, %v", text, got.Metadata, err)
	}
	// A released agent changes the instance's metadata, and keeps the attribute that it does not know.
	for was, is := range map[string]string{`role="primary"`: `role="secondary"`, `generation="1"`: `generation="2"`} {
		changed := strings.NewReplacer("<pair ", `<pair xmlns="`+PairNamespace+`" `, was, is).Replace(text)
		if got, err := ParsePair(changed); err != nil || got.Metadata.Replication.Images != nil || got.Newer.String() != "" {
			t.Errorf("%s is read as %+v, %v: want no images", changed, got.Metadata, err)
		}
	}
}
