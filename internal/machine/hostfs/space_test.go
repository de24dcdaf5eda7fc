package hostfs

import (
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"ftagent/internal/machine/virtxml/diskxml"
)

func TestFileSystem(t *testing.T) {
	id := func(typ int64, a, b int32) string {
		return fileSystemID(syscall.Statfs_t{Type: typ, Fsid: syscall.Fsid{X__val: [2]int32{a, b}}})
	}
	const ext4 = 0xEF53
	if id(btrfsMagic, 5, 256) != id(btrfsMagic, 5, 257) {
		t.Error("two subvolumes of one btrfs count as two file systems")
	}
	if id(ext4, 5, 256) == id(ext4, 5, 257) || id(ext4, -1, 0) == id(ext4, 0, -1) {
		t.Error("two file systems count as one")
	}
	if got := id(ext4, 0, 0); got != "" {
		t.Errorf("no id: got %q", got)
	}
}

// If a path is configured as shared, but libvirt knows that its file system is local, the disk must be copied.
func TestSharedDiskOnLocalFileSystem(t *testing.T) {
	c := New("", time.Second)
	for d, want := range map[diskxml.Writable]bool{
		{Path: filepath.Join(t.TempDir(), "a.img")}: true, {Path: "/dev/vg0/a"}: false, {Path: "/no/such/directory/a"}: false,
		{Path: "/proc/a"}: false, {Pool: "nfs"}: false, {Path: t.TempDir(), Network: true}: false,
	} {
		if got := c.OnLocalFS(t.Context(), d); got != want {
			t.Errorf("%+v: %v, want %v", d, got, want)
		}
	}
}
