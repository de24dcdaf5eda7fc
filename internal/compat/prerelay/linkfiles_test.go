package prerelay

import (
	"testing"

	"ftagent/internal/base/statefile"
)

// What is stored counts until the next boot, because the kernel numbers connections anew.
func TestConnectionsAreRememberedUntilABoot(t *testing.T) {
	dir := statefile.Dir(t.TempDir())
	now, later := linkFiles{dir, "boot-1"}, linkFiles{dir, "boot-2"}
	keep := func(links string) {
		t.Helper()
		if err := now.Keep("u-1", links); err != nil {
			t.Fatal(err)
		}
	}
	keep("") // there is nothing to forget
	keep("generation 1\n7\n8")
	if a, b, c := now.Recall("u-1"), later.Recall("u-1"), now.Recall("u-2"); a != "generation 1\n7\n8" || b != "" || c != "" {
		t.Errorf("got %q, after a boot %q, of another guest %q", a, b, c)
	}
	keep("")
	if got := now.Recall("u-1"); got != "" {
		t.Errorf("forgotten, but still %q", got)
	}
}
