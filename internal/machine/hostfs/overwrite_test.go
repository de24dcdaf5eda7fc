package hostfs

import (
	"syscall"
	"testing"
)

func TestOnlySomeFileSystemsOverwriteInPlace(t *testing.T) {
	const ext4Magic = 0xEF53
	for magic, want := range map[int64]bool{ext4Magic: true, btrfsMagic: false, zfsMagic: false, xfsMagic: false} {
		c := &Files{statLocal: make(chan struct{}, 1), Statfs: func(_ string, s *syscall.Statfs_t) error { s.Type = magic; return nil }}
		if got, err := c.OverwritesInPlace(t.Context(), "/images/db.qcow2"); err != nil || got != want {
			t.Errorf("file system %#x: got %t, %v", magic, got, err)
		}
	}
}
