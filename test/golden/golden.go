// Package golden is a test helper that checks that the current code reads and writes a format in the same way as the released
// versions.
//
// Each package pins its formats in testdata/pinned.txt, with one line per format: a name, a tab, and the text. The lines
// contain no Go names, so types and fields may be renamed. With the flag -pin, tests add the lines that are missing. They never
// change an existing line.
package golden

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft/snapshot"
)

var pin = flag.Bool("pin", false, "add the missing lines to "+pinnedFile)

const pinnedFile = "testdata/pinned.txt"

// File holds the pinned formats of the package under test.
type File struct {
	t     *testing.T
	lines map[string]string // by name
	used  map[string]bool
}

// Open reads testdata/pinned.txt. The test fails unless it uses every line, so that no format is dropped unnoticed.
func Open(t *testing.T) *File {
	t.Helper()
	f := &File{t: t, lines: map[string]string{}, used: map[string]bool{}}
	b, err := os.ReadFile(pinnedFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(b)) {
		name, text, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "\t")
		f.lines[name] = text
	}
	t.Cleanup(f.close)
	return f
}

func (f *File) close() {
	var all bytes.Buffer
	for _, name := range slices.Sorted(maps.Keys(f.lines)) {
		if !f.used[name] && !f.t.Failed() {
			f.t.Errorf("%s: it is in %s, but today's code does not have it", name, pinnedFile)
		}
		fmt.Fprintf(&all, "%s\t%s\n", name, f.lines[name])
	}
	if *pin {
		if err := errors.Join(os.MkdirAll("testdata", 0o755), os.WriteFile(pinnedFile, all.Bytes(), 0o644)); err != nil {
			f.t.Error(err)
		}
	}
}

// Line returns the text that is pinned under a name. If there is none, the test fails, unless -pin is set, which adds the
// current text as a new line.
func (f *File) Line(name, current string) string {
	f.t.Helper()
	if _, ok := f.lines[name]; !ok {
		if !*pin {
			f.t.Errorf("%s: it is not in %s: add it with go test -run %s -pin", name, pinnedFile, f.t.Name())
		}
		f.lines[name] = current
	}
	f.used[name] = true
	return f.lines[name]
}

// Text checks that the text that the current code produces equals the text pinned under the name.
func (f *File) Text(name, current string) {
	f.t.Helper()
	if want := f.Line(name, current); current != want {
		f.t.Errorf("%s:\n got %s\nwant %s", name, current, want)
	}
}

// JSON checks the JSON format of the type that v points to. It decodes the pinned text into v, and returns that text. Decoding
// must find no unknown key or enumeration value, and encoding v again must give the same JSON. A second pinned line has the
// same value with empty fields, which shows the keys that are omitted. If v is zero, -pin pins a value with every field set.
func (f *File) JSON(name string, v any) string {
	f.t.Helper()
	return f.check(name, v, false)
}

// Answer is like JSON, but allows the current code to write additional keys, because clients ignore unknown keys in a response.
func (f *File) Answer(name string, v any) string {
	f.t.Helper()
	return f.check(name, v, true)
}

// check implements JSON and Answer. mayGrow allows keys that the pinned text does not have.
func (f *File) check(name string, v any, mayGrow bool) string {
	f.t.Helper()
	value := reflect.ValueOf(v).Elem()
	for _, field := range untaggedFields(value.Type(), map[reflect.Type]bool{}) {
		f.t.Errorf("%s: %s has no JSON name, so renaming it would change the format", name, field)
	}
	if value.IsZero() {
		Fill(v)
	}
	text := f.Line(name, f.marshal(v))
	emptied := reflect.New(value.Type())
	value.SetZero()
	if err := errors.Join(snapshot.UnmarshalStrict([]byte(text), v), json.Unmarshal([]byte(text), emptied.Interface())); err != nil {
		f.t.Errorf("%s: %v", name, err)
		return text
	}
	f.compare(name, f.marshal(v), text, mayGrow)
	zeroLeaves(emptied.Elem())
	got := f.marshal(emptied.Interface())
	f.compare(name+", empty", got, f.Line(name+", empty", got), mayGrow)
	return text
}

func (f *File) marshal(v any) string {
	f.t.Helper()
	b, err := json.Marshal(v)
	if err != nil {
		f.t.Fatal(err)
	}
	return string(b)
}

// Same checks that two JSON texts are equal except for white space and the order of keys.
func (f *File) Same(name, got, want string) {
	f.t.Helper()
	f.compare(name, got, want, false)
}

func (f *File) compare(name, got, want string, mayGrow bool) {
	f.t.Helper()
	var g, w any
	if err := errors.Join(json.Unmarshal([]byte(got), &g), json.Unmarshal([]byte(want), &w)); err != nil {
		f.t.Errorf("%s: %v", name, err)
		return
	}
	if mayGrow {
		dropNewKeys(g, w)
	}
	if diff := cmp.Diff(g, w); diff != "" {
		f.t.Errorf("%s is not written as it is pinned; a new key needs omitempty or omitzero (-got +want):\n%s", name, diff)
	}
}

// dropNewKeys removes from the decoded JSON value got all object keys that want does not have.
func dropNewKeys(got, want any) {
	switch got := got.(type) {
	case map[string]any:
		want, _ := want.(map[string]any)
		for key := range got {
			if old, ok := want[key]; ok {
				dropNewKeys(got[key], old)
			} else {
				delete(got, key)
			}
		}
	case []any:
		want, _ := want.([]any)
		for i := range min(len(got), len(want)) {
			dropNewKeys(got[i], want[i])
		}
	}
}
