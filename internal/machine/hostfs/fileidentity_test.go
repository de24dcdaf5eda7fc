package hostfs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"
	"time"

	"ftagent/internal/ft"
)

func TestFileIdentity(t *testing.T) {
	c := New("", time.Second)
	file := filepath.Join(t.TempDir(), "web")
	write := func(name, content string) ft.FileIdentity {
		err := os.WriteFile(name, []byte(content), 0o600)
		identity, identityErr := c.FileIdentity(t.Context(), name)
		if err = errors.Join(err, identityErr); err != nil {
			t.Fatal(err)
		}
		return identity
	}
	first, written, other := write(file, "a"), write(file, "abc"), write(file+".new", "abc")
	if written.ID != first.ID || written.Bytes != 3 || other.ID == first.ID {
		t.Errorf("got %+v, then %+v after a write, and %+v for another file", first, written, other)
	}
	root := fstest.MapFS{"sys/class/block/dm-1/dm/name": {Data: []byte("vg-web\n")}, "sys/class/block/dm-1/dm/uuid": {Data: []byte("LVM-1\n")}}
	if volume, err := volumeIdentity(root, "vg/web"); err != nil || volume.ID != "LVM-1" {
		t.Errorf("got %+v, %v, want the volume's UUID", volume, err)
	}
	if _, err := volumeIdentity(root, "vg/inactive"); err == nil || errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v, want an inactive volume not to count as deleted", err)
	}
}
