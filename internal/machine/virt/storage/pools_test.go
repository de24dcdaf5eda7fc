package storage

import (
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	. "ftagent/internal/machine/virt/virttest"
	"ftagent/internal/machine/virtxml/diskxml"

	"github.com/digitalocean/go-libvirt"
	"github.com/google/go-cmp/cmp"
)

// Pools on the same file system have the same id, and the figures of the file system instead of those of libvirt's last
// refresh.
func TestPoolsNameTheirFileSystem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dirs := map[string]string{"default": t.TempDir(), "iso": t.TempDir(), "gone": "/no/such/directory"}
		pool := func(b []byte, name string) []byte { return append(Str(b, name), make([]byte, 16)...) }
		nameOf := func(args []byte) string { return string(args[4 : 4+binary.BigEndian.Uint32(args)]) }
		d := NewFake()
		d.Set(ProcListPools, func([]byte) Reply {
			return Reply{Payload: U32(pool(pool(pool(U32(nil, 3), "default"), "iso"), "gone"), 3)}
		})
		d.Set(ProcPoolInfo, func([]byte) Reply { return Reply{Payload: U64(U64(U64(U32(nil, 2), 7<<30), 4<<30), 3<<30)} })
		d.Set(ProcPoolXML, func(args []byte) Reply {
			return Reply{Payload: Str(nil, "<pool type='dir'><target><path>"+dirs[nameOf(args)]+"</path></target></pool>")}
		})
		got, err := start(t, d).ReadPools(t.Context())
		if err != nil || len(got) != 3 {
			t.Fatalf("got %+v, %v", got, err)
		}
		def, gone, iso := got[0], got[1], got[2]
		if def.FileSystem == "" || def.FileSystem != iso.FileSystem || def.CapacityGiB == 7 {
			t.Errorf("got %+v and %+v, want the figures of one file system", def, iso)
		}
		if gone.FileSystem != "" || gone.CapacityGiB != 7 || gone.FreeGiB != 3 {
			t.Errorf("got %+v, want libvirt's figures", gone)
		}
	})
}

func TestPoolsOnNetworkFileSystemsAreShared(t *testing.T) {
	dir := t.TempDir()
	gluster := filepath.Join(dir, "gluster")
	link := filepath.Join(dir, "link")
	merged := filepath.Join(dir, "merged")
	table := filepath.Join(dir, "mounts")
	mounts := "/dev/vda / ext4 rw 0 0\nfiler:/vms " + gluster + " fuse.glusterfs rw 0 0\na:b " + merged + " fuse.mergerfs rw 0 0\n"
	err := errors.Join(os.Mkdir(gluster, 0o700), os.Mkdir(merged, 0o700), os.Symlink(gluster, link), os.WriteFile(table, []byte(mounts), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		d := Hosting()
		d.Set(ProcListPools, func([]byte) Reply { return Reply{Code: 1, Message: "no storage daemon"} }) // The known pools stay.
		c := start(t, d)
		c.files.MountTable = table
		c.mu.Lock()
		c.pools = diskxml.Storage{PoolDirs: map[string]string{}, ImagePools: []ft.ImagePool{{Dir: gluster}, {Dir: link}, {Dir: merged}}}
		c.mu.Unlock()
		got, err := c.ImagePools(t.Context())
		want := []ft.ImagePool{{Dir: gluster, Shared: true}, {Dir: link, Shared: true}, {Dir: merged}}
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Errorf("%v (-want +got):\n%s", err, diff)
		}
	})
}

func TestStorageIsReachedAfterARestartOfItsDaemon(t *testing.T) {
	for name, use := range map[string]func(*testing.T, *Store){
		"the list of pools": func(t *testing.T, c *Store) {
			if pools, err := c.ReadPools(t.Context()); pools == nil || err != nil {
				t.Errorf("the pools are unknown: %v", err)
			}
		},
		"a change in a pool": func(t *testing.T, c *Store) {
			changes := 0
			err := c.inPool(t.Context(), "/images/web", "change", func(driver.Link, libvirt.StoragePool) error {
				changes++
				return libvirt.Error{Code: uint32(libvirt.ErrSystemError), Message: "no space left"}
			})
			if changes != 1 || !daemon.IsCode(err, libvirt.ErrSystemError) {
				t.Errorf("got %d attempts and %v, want one attempt and its error", changes, err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := NewFake()
				d.Set(ProcListPools, func([]byte) Reply { return Reply{Payload: U32(U32(nil, 0), 0)} })
				d.Set(ProcPoolByPath, func([]byte) Reply { return Reply{Payload: append(Str(nil, "default"), make([]byte, 16)...)} })
				d.Set(ProcRefreshPool, func([]byte) Reply { return Reply{} })
				c := start(t, d)
				const idleConnections = 4 // as many as the daemon keeps
				useStorageOnEachIdleConnection(t, c, idleConnections)
				d.Mu.Lock()
				d.StorageRestarts++
				d.Mu.Unlock()
				use(t, c)
			})
		})
	}
}

func useStorageOnEachIdleConnection(t *testing.T, c *Store, n int) {
	t.Helper()
	err := c.daemon.WithTaskConn(t.Context(), func(k *daemon.Conn) error {
		if n > 1 {
			useStorageOnEachIdleConnection(t, c, n-1)
		}
		_, err := daemon.Call(t.Context(), k, "pool", func(lv driver.Link) (libvirt.StoragePool, error) { return lv.StoragePoolLookupByTargetPath("/images") })
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
