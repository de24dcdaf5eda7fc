package storage

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/machine/hostfs"
	. "ftagent/internal/machine/virt/virttest"

	"github.com/digitalocean/go-libvirt"
)

// libvirt before 10.2 makes version 2 unless it is told otherwise.
func TestANewImageIsQcow2Version3(t *testing.T) {
	const procCreateVolume = 93
	for format, want := range map[string]bool{"qcow2": true, "raw": false} {
		synctest.Test(t, func(t *testing.T) {
			d, request := WithImagePool(), ""
			d.Set(procCreateVolume, func(args []byte) Reply { request = string(args); return SomeVolume() })
			err := start(t, d).CreateImage(t.Context(), "/images/web", format, 1<<20)
			if synctest.Wait(); err != nil || strings.Contains(request, "<compat>1.1</compat>") != want {
				t.Errorf("%s: %v, want <compat>1.1</compat>: %v, in %q", format, err, want, request)
			}
		})
	}
}

func TestAnEncryptedImageIsCreatedAgainAfterAFailedTiming(t *testing.T) {
	const procCreateVolume, procSecretByUUID = 93, 141
	synctest.Test(t, func(t *testing.T) {
		d, attempts := WithImagePool(), 0
		d.Set(procSecretByUUID, func(uuid []byte) Reply { return Reply{Payload: Str(U32(slices.Clone(uuid), 0), "")} })
		d.Set(procCreateVolume, func([]byte) Reply {
			if attempts++; attempts < 3 {
				return Reply{Code: uint32(libvirt.ErrInternalError), Message: "qemu-img: /images/web: Unable to get accurate CPU usage"}
			}
			return SomeVolume()
		})
		err := start(t, d).CreateEncryptedImage(t.Context(), ft.DiskSpec{Image: "/images/web", Format: "qcow2", Secret: UUIDN(9)}, 1<<20)
		if synctest.Wait(); err != nil || attempts != 3 {
			t.Errorf("got %v after %d attempts, want success after 3", err, attempts)
		}
	})
}

// libvirt refreshes no pool while another replica's image is created in it, or while an owner clones a volume.
func TestImagesInABusyPool(t *testing.T) {
	const procRefreshPool, procVolumeByName = 83, 95
	there, missing := filepath.Join(t.TempDir(), "web"), "/no/such/images/web"
	if err := os.WriteFile(there, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		image         string
		listed, known bool
	}{
		{image: there, listed: true, known: true},
		{image: there},
		{image: missing, known: true},
		{image: missing, listed: true},
		{image: "/dev/vg/web", listed: true, known: true},
		{image: "/dev/vg/web"},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := WithImagePool()
			d.Set(procRefreshPool, func([]byte) Reply {
				return Reply{Code: uint32(libvirt.ErrInternalError), Message: "pool 'images' has asynchronous jobs running."}
			})
			d.Set(procVolumeByName, func([]byte) Reply {
				if tt.listed {
					return SomeVolume()
				}
				return Reply{Code: uint32(libvirt.ErrNoStorageVol), Message: "no such volume"}
			})
			if has, err := start(t, d).HasImage(t.Context(), tt.image); (err == nil) != tt.known || has != (tt.known && tt.listed) {
				t.Errorf("%+v: got %v, %v", tt, has, err)
			}
		})
	}
}

// libvirt refuses to delete a volume while it opens a download of it, or while an owner clones it.
func TestDeletingAnImageThatIsInUse(t *testing.T) {
	const procDeleteVolume, procVolumeByName = 94, 95
	for _, tt := range []struct {
		refusals int
		deleted  bool
	}{{refusals: 3, deleted: true}, {refusals: 1000}} {
		synctest.Test(t, func(t *testing.T) {
			d, attempts := WithImagePool(), 0
			d.Set(procVolumeByName, func([]byte) Reply { return SomeVolume() })
			d.Set(procDeleteVolume, func([]byte) Reply {
				if attempts++; attempts <= tt.refusals {
					return Reply{Code: uint32(libvirt.ErrOperationInvalid), Message: "volume 'web' is still in use."}
				}
				return Reply{}
			})
			err := start(t, d).DeleteImage(t.Context(), "/images/web")
			synctest.Wait()
			if (err == nil) != tt.deleted || err != nil && !strings.Contains(err.Error(), "still in use") {
				t.Errorf("%+v: got %v after %d attempts", tt, err, attempts)
			}
		})
	}
}

// Nothing is created or deleted below the paths that hosts share, whoever asks.
func TestImagesOnSharedStorageAreKept(t *testing.T) {
	dir := t.TempDir()
	c := New(Options{Files: hostfs.New("", time.Minute), SharedPaths: []string{dir}})
	image := filepath.Join(dir, "web.qcow2")
	if err := os.WriteFile(image, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := c.DeleteImage(t.Context(), image); err != nil {
		t.Error(err)
	}
	if err := c.CreateImage(t.Context(), image+"2", "qcow2", 1<<20); err == nil || !strings.Contains(err.Error(), "is on shared storage") {
		t.Errorf("create: %v, want it refused", err)
	}
	one, err := c.Identity(t.Context(), image)
	if err != nil || !strings.HasPrefix(one, "inode ") {
		t.Errorf("identity %q, %v", one, err)
	}
	if _, err := c.Identity(t.Context(), image+"2"); err == nil {
		t.Error("a missing file has an identity")
	}
}
