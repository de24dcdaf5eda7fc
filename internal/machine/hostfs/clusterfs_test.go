package hostfs

import (
	"context"
	"errors"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestMountType(t *testing.T) {
	const mounts = "/dev/vda / ext4 rw 0 0\nfiler:/vars /var/lib/libvirt/qemu/nvram nfs4 rw 0 0\ntmpfs /var/lib tmpfs rw 0 0\n"
	for dir, want := range map[string]string{"/var/lib/libvirt/qemu/nvram": "nfs4", "/var/lib/libvirt/qemu/nvram2": "tmpfs", "/srv": "ext4"} {
		if got := mountType(mounts, dir); got != want {
			t.Errorf("%s: %s, want %s", dir, got, want)
		}
	}
}

func TestLocalFilesDoNotWaitForAStalledFUSEMount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New("", time.Second)
		iso := filepath.Join(t.TempDir(), "debian.iso")
		local := filepath.Join(t.TempDir(), "image")
		ctx, resume := context.WithCancel(t.Context())
		defer resume()
		var isStalled atomic.Bool
		c.Statfs = func(dir string, s *syscall.Statfs_t) error {
			if dir == filepath.Dir(iso) {
				s.Type = fuseMagic
				if isStalled.Load() {
					<-ctx.Done()
				}
			}
			return nil
		}
		c.OnClusterFS(ctx, local)
		c.OnClusterFS(ctx, iso)
		isStalled.Store(true)
		c.OnClusterFS(ctx, iso)
		if _, err := c.Stat(ctx, local); errors.Is(err, ErrMountHangs) {
			t.Error(err)
		}
	})
}
