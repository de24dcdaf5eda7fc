package archive

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestASavedPassphraseGivesTheSameBytes(t *testing.T) {
	for _, tt := range []struct{ name, saved, text string }{
		{"as generated", "AB2", "AB2"},
		{"from an editor", "AB2\n", "AB2"},
		{"from Notepad", "\ufeffAB2\r\n", "AB2"},
		{"from PowerShell", "\xff\xfeA\x00B\x002\x00\r\x00\n\x00", "AB2"},
		{"Latin-1", "p\xe4ss\n", "p\xe4ss"},
		{"binary", "\x81\x00\n", ""},
	} {
		want := [][]byte{[]byte(tt.text), []byte(tt.saved)}
		if tt.text == "" {
			want = want[1:]
		}
		got, err := passphrasesIn([]byte(tt.saved))
		if !cmp.Equal(got, want) || (err != nil) != (tt.text == "") {
			t.Errorf("%s: got %q, %v; want %q", tt.name, got, err, want)
		}
	}
}
