package metadata_test

import (
	"strings"
	"testing"

	"ftagent/internal/machine/virtxml/metadata"
	"ftagent/internal/machine/virtxml/xmltest"

	"github.com/google/go-cmp/cmp"
)

func TestGroupMark(t *testing.T) {
	text := xmltest.GroupInMetadata(t, xmltest.GroupMark)
	got, err := metadata.ParseGroup(text)
	if diff := cmp.Diff(xmltest.GroupMark, got); diff != "" || err != nil {
		t.Errorf("%v, -want +got:\n%s", err, diff)
	}
	for _, tt := range []struct{ name, text, want string }{
		{"none", "<x:note xmlns:x='urn:x'/>", ""},
		{"of a newer version", strings.Replace(text, " keep=", " colour='red' keep=", 1), ""},
		{"no number", strings.Replace(text, `keep="2"`, `keep="two"`, 1), "metadata: group: "},
		{"keeps all", strings.Replace(text, `keep="2"`, `keep="3"`, 1), "keep 3 of 3"},
		{"no name", strings.Replace(text, `name="db"`, `name=""`, 1), "metadata: group: "},
		{"separated as the policy says", strings.Replace(text, ` separate-by="rack power"`, "", 1), ""},
		{"two levels", strings.Replace(text, "rack power", "rack pod", 1), "one level contains the other"},
		{"a member twice", strings.Replace(text, "u2", "u1", 1), "twice"},
	} {
		_, err := metadata.ParseGroup(tt.text)
		if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got %v, want %q", tt.name, err, tt.want)
		}
	}
}

// Agents that do not know groups ignore the mark. They would take everything in the namespace of pairs for a pair.
func TestAGroupIsNoMalformedPair(t *testing.T) {
	pair := "<ft:pair xmlns:ft='" + metadata.PairNamespace + "' name='p' role='primary' mechanism='replicated'/>"
	m, err := metadata.ParsePair(xmltest.GroupInMetadata(t, xmltest.GroupMark) + pair)
	if err != nil || m.Metadata == nil || m.Newer.String() != "" {
		t.Errorf("got %+v, %v", m, err)
	}
}
