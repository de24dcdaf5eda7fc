package atomicfile

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"ftagent/internal/base/diskspace"
)

func TestAFullDiskIsWrittenFromTheReserve(t *testing.T) {
	const files = 3
	dir := t.TempDir()
	if err := errors.Join(Reserve(dir, files), os.Mkdir(filepath.Join(dir, "orders"), 0o700)); err != nil {
		t.Fatal(err)
	}
	write := func(name, content string) error {
		t.Helper()
		path := filepath.Join(dir, name)
		if err := Write(path, []byte(content), 0o640); err != nil {
			return err
		}
		info, _ := os.Stat(path)
		if got, err := os.ReadFile(path); err != nil || string(got) != content || info.Mode() != 0o640 {
			t.Fatalf("%s has %d bytes and the mode %v, want %d bytes: %v", name, len(got), info.Mode(), len(content), err)
		}
		return nil
	}
	// fill fills the disk, and returns how many new files it then accepts.
	fill := func(prefix string) (n int) {
		diskspace.SimulateFull(dir, true)
		for ; n < 100; n++ {
			if err := write(fmt.Sprint(prefix, n), "new"); errors.Is(err, syscall.ENOSPC) {
				break
			} else if err != nil {
				t.Fatal(err)
			}
		}
		return n
	}
	defer diskspace.SimulateFull(dir, false)

	if err := write("list", strings.Repeat("x", 20<<10)); err != nil {
		t.Fatal(err)
	}
	if err := write("term", "0"); err != nil {
		t.Fatal(err)
	}
	diskspace.SimulateFull(dir, true)
	for n := range 3 * (files + largeSpares) {
		if err := errors.Join(write("term", fmt.Sprint(n)), write("list", strings.Repeat("y", 20<<10-n))); err != nil {
			t.Fatalf("replacing files has used up the reserve: %v", err)
		}
	}
	if err := write("term", strings.Repeat("z", 4*largeSpareBytes)); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("a file that is larger than any spare file: %v", err)
	}
	if got := fill("orders/"); got != files+largeSpares {
		t.Errorf("%d new files, want %d", got, files+largeSpares)
	}

	diskspace.SimulateFull(dir, false)
	if err := Reserve(dir, files); err != nil {
		t.Fatal(err)
	}
	if got := fill("later-"); got != files+largeSpares {
		t.Errorf("%d new files after the refill, want %d", got, files+largeSpares)
	}
}
