package text

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"unicode/utf16"
)

// wide encodes a text as UTF-16.
func wide(order binary.AppendByteOrder, mark, text string) []byte {
	var out []byte
	for _, u := range utf16.Encode([]rune(mark + text)) {
		out = order.AppendUint16(out, u)
	}
	return out
}

func TestDecode(t *testing.T) {
	const text = "für\r\nb\n"
	for name, file := range map[string][]byte{
		"UTF-8":             []byte(text),
		"UTF-8 with a mark": []byte("\ufeff" + text),
		"concatenated":      []byte("\ufefffür\r\n\ufeffb\n"),
		"little endian":     wide(binary.LittleEndian, "\ufeff", text),
		"big endian":        wide(binary.BigEndian, "\ufeff", text),
	} {
		if got, err := Decode(file); err != nil || string(got) != text {
			t.Errorf("%s: %q, %v; want %q", name, got, err, text)
		}
	}
	for name, file := range map[string][]byte{
		"UTF-16 without a mark": wide(binary.LittleEndian, "", text),
		"UTF-16 after UTF-8":    append([]byte(text), wide(binary.LittleEndian, "\ufeff", text)...),
		"UTF-32":                []byte("\xff\xfe\x00\x00a\x00\x00\x00"),
	} {
		if _, err := Decode(file); !errors.Is(err, ErrNotText) {
			t.Errorf("%s: %v, want %v", name, err, ErrNotText)
		}
	}
	for _, file := range []string{"", "a", "p\xe4ssword", "a\ufeffb"} {
		if got, err := Decode([]byte(file)); err != nil || got == nil || string(got) != file {
			t.Errorf("%q: %q, %v; want it unchanged", file, got, err)
		}
	}
}

func TestOnlyTextFilesAreDecoded(t *testing.T) {
	content := wide(binary.LittleEndian, "\ufeff", "a")
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, content, 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := ReadFile(file); err != nil || string(got) != "a" {
		t.Errorf("ReadFile: %q, %v", got, err)
	}
	if got, err := ReadBinaryFile(file); err != nil || !bytes.Equal(got, content) {
		t.Errorf("ReadBinaryFile: %q, %v", got, err)
	}
}
