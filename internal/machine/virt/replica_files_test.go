package virt

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/digitalocean/go-libvirt"
	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// withImagePool returns a daemon that has a guest, and a storage pool for every directory.
func withImagePool() *fakeDaemon {
	const procCapabilities, procRefreshPool, procPoolByPath = 7, 83, 391
	d := migrating(nil)
	d.set(procCapabilities, func([]byte) reply { return reply{payload: str(nil, "<capabilities/>")} })
	d.set(procPoolByPath, func([]byte) reply { return reply{payload: append(str(nil, "images"), make([]byte, 16)...)} })
	d.set(procRefreshPool, func([]byte) reply { return reply{} })
	return d
}

// someVolume is the answer to a call that returns a volume of that pool.
func someVolume() reply { return reply{payload: str(str(str(nil, "images"), "web"), "key")} }

// Without this flag libvirt kills QEMU after 10 s, although it may not have written everything to its images.
func TestQuitIsGraceful(t *testing.T) {
	const procDestroy = 234
	synctest.Test(t, func(t *testing.T) {
		d := migrating(nil)
		var flags libvirt.DomainDestroyFlagsValues
		d.set(procDestroy, func(args []byte) reply {
			flags = libvirt.DomainDestroyFlagsValues(binary.BigEndian.Uint32(args[len(args)-4:]))
			return reply{}
		})
		err := start(t, d).Quit(t.Context(), uuidN(1))
		if synctest.Wait(); err != nil || flags != libvirt.DomainDestroyGraceful {
			t.Errorf("%v, flags %d: want VIR_DOMAIN_DESTROY_GRACEFUL", err, flags)
		}
	})
}

// libvirt before 10.2 makes version 2 unless it is told otherwise.
func TestANewImageIsQcow2Version3(t *testing.T) {
	const procCreateVolume = 93
	for format, want := range map[string]bool{"qcow2": true, "raw": false} {
		synctest.Test(t, func(t *testing.T) {
			d, request := withImagePool(), ""
			d.set(procCreateVolume, func(args []byte) reply { request = string(args); return someVolume() })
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
		d, attempts := withImagePool(), 0
		d.set(procSecretByUUID, func(uuid []byte) reply { return reply{payload: str(u32(slices.Clone(uuid), 0), "")} })
		d.set(procCreateVolume, func([]byte) reply {
			if attempts++; attempts < 3 {
				return reply{code: uint32(libvirt.ErrInternalError), message: "qemu-img: /images/web: Unable to get accurate CPU usage"}
			}
			return someVolume()
		})
		err := start(t, d).CreateEncryptedImage(t.Context(), ft.DiskSpec{Image: "/images/web", Format: "qcow2", Secret: uuidN(9)}, 1<<20)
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
			d := withImagePool()
			d.set(procRefreshPool, func([]byte) reply {
				return reply{code: uint32(libvirt.ErrInternalError), message: "pool 'images' has asynchronous jobs running."}
			})
			d.set(procVolumeByName, func([]byte) reply {
				if tt.listed {
					return someVolume()
				}
				return reply{code: uint32(libvirt.ErrNoStorageVol), message: "no such volume"}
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
			d, attempts := withImagePool(), 0
			d.set(procVolumeByName, func([]byte) reply { return someVolume() })
			d.set(procDeleteVolume, func([]byte) reply {
				if attempts++; attempts <= tt.refusals {
					return reply{code: uint32(libvirt.ErrOperationInvalid), message: "volume 'web' is still in use."}
				}
				return reply{}
			})
			err := start(t, d).DeleteImage(t.Context(), "/images/web")
			synctest.Wait()
			if (err == nil) != tt.deleted || err != nil && !strings.Contains(err.Error(), "still in use") {
				t.Errorf("%+v: got %v after %d attempts", tt, err, attempts)
			}
		})
	}
}

func TestTheImageOfAGuestWithSnapshotsIsSpared(t *testing.T) {
	const procVolumeByName, procSnapshotXML, procListSnapshots = 95, 186, 274
	for count, list := range [][]byte{nil, dom(str(nil, "old"), "g", 1, 7)} {
		synctest.Test(t, func(t *testing.T) {
			d := withImagePool()
			d.set(procVolumeByName, func([]byte) reply { return someVolume() })
			d.set(procListSnapshots, func([]byte) reply {
				return reply{payload: u32(append(u32(nil, uint32(count)), list...), uint32(count))}
			})
			d.set(procSnapshotXML, func([]byte) reply { return reply{payload: str(nil, "<domainsnapshot/>")} })
			if spared, err := start(t, d).MustKeepImage(t.Context(), uuidN(1), "/dev/vg/web", "raw"); err != nil || spared != (count > 0) {
				t.Errorf("with %d snapshots: spared %v, %v", count, spared, err)
			}
		})
	}
}

func TestAReplicaGetsUEFIVariablesOfItsOwn(t *testing.T) {
	dir := t.TempDir()
	existing := filepath.Join(dir, "web.fd")
	free := filepath.Join(dir, "free.fd")
	if err := os.WriteFile(existing, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	const standard = nvramDir + "web_VARS.fd"
	for _, tt := range []struct{ name, file, ofOtherGuest, want string }{
		{"the path is free", free, existing, free},
		{"the file may be the guest's own, on shared storage", existing, free, existing + ".ftagent-h2"},
		{"another replica has the host-specific name", existing, existing + ".ftagent-h2", existing + ".ftagent-h2.ftagent-h2"},
		{"the directory is missing", "/nonexistent/vars.fd.ftagent-h1", free, standard},
		{"a guest that has never started names the file", free, free, standard},
		{"two guests were renamed from one name", nvramDir + "new_VARS.fd", nvramDir + "new_VARS.fd", standard},
		{"another guest had this guest's name", standard, standard, standard + ".ftagent-h2"},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := hosting()
			d.set(procGetXML, func(args []byte) reply {
				other := strings.Replace(small("other", args[len(args)-9]), "<devices>", "<os><nvram>"+tt.ofOtherGuest+"</nvram></os><devices>", 1)
				return reply{payload: str(nil, other)}
			})
			const procRefreshPool, procPoolByPath, procVolumeByName = 83, 391, 95 // needed where libvirt's directory is not accessible
			d.set(procPoolByPath, func([]byte) reply { return reply{payload: append(str(nil, "nvram"), make([]byte, 16)...)} })
			d.set(procRefreshPool, func([]byte) reply { return reply{} })
			d.set(procVolumeByName, func([]byte) reply { return reply{code: uint32(libvirt.ErrNoStorageVol), message: "no such volume"} })
			doc, err := start(t, d).PlaceNVRAM(t.Context(), definitionWith("<nvram>"+tt.file+"</nvram>", ""), "h2")
			if err != nil || !strings.Contains(doc, "<nvram>"+tt.want+"</nvram>") {
				t.Errorf("%s: %v, want the variables in %s:\n%s", tt.name, err, tt.want, doc)
			}
		})
	}
}

func TestATPMOnSharedStorageIsNotOverwritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, newFake()) // it refuses every call for a file
		c.mu.Lock()
		c.pools.paths = []string{tpmStateDir}
		c.mu.Unlock()
		if err := c.KeepTPM(t.Context(), uuidN(1), "2.0", []byte("state")); err != nil {
			t.Errorf("it tried to write the running guest's state: %v", err)
		}
	})
}

// A switchover moves the guest into the replica's process, so that has the guest's media. They are not mirrored.
func TestAReplicaHasTheGuestsMedia(t *testing.T) {
	const media = `<disk type='file' device='cdrom'><source file='/images/tools.iso'/><target dev='hdc' bus='ide'/><readonly/></disk>
		<disk type='file' device='disk'><driver name='qemu' type='raw'/><source file='/images/seed.img'/><target dev='vdb' bus='virtio'/><readonly/></disk>`
	g, err := ReadSpec(guestWith(t, nil, localDisk+media))
	if err != nil {
		t.Fatal(err)
	}
	if disks := g.Guest().Disks; len(disks) != 1 {
		t.Errorf("mirrored: %+v, want only vda", disks)
	}
	doc, err := g.Secondary(*replicaMark(), &wire.OriginalDomain{}, "br-colo", "10.0.0.2", ft.Ports{Migrate: 1, Mirror: 2, Compare: 3, NBD: 4})
	if err != nil {
		t.Fatal(err)
	}
	got, err := new(Client).Media(doc)
	want := []ft.Medium{{Target: "hdc", Path: "/images/tools.iso", Drive: true}, {Target: "vdb", Path: "/images/seed.img"}}
	if diff := cmp.Diff(got, want); err != nil || diff != "" {
		t.Errorf("%v, media (-got +want):\n%s", err, diff)
	}
}

// The agent checks the link of these.
func TestAReplicaNamesItsUplinks(t *testing.T) {
	c, err := New(Options{})
	if err != nil {
		t.Fatal(err)
	}
	d, err := parseDomain(guestWith(t, replicaMark(), localDisk+`<interface type='direct'><source dev='eth1' mode='bridge'/></interface>`))
	if err != nil {
		t.Fatal(err)
	}
	if got, want := c.guest(t.Context(), listedDomain{}, &cachedGuest{dom: d}).Uplinks, []string{"eth1", "br0"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
