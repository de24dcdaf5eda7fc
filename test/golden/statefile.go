package golden

import (
	"bytes"
	"encoding/json"
	"testing"

	"ftagent/internal/base/statefile"
)

// StateFile checks that the state file with the given name in testdata/released can be loaded as a T, and that encoding it
// again gives the same bytes. The file must contain every key that its release wrote.
func StateFile[T any](t *testing.T, name string) {
	t.Helper()
	const released = statefile.Dir("testdata/released")
	want, err := released.Read(name)
	if err != nil {
		t.Fatal(err)
	}
	v, err := statefile.Load[T](released, name)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := json.Marshal(v); err != nil || !bytes.Equal(got, bytes.TrimSpace(want)) {
		t.Errorf("%s is written again as\n%s, %v; want\n%s", name, got, err, want)
	}
}
