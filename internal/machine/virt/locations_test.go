package virt

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
)

func fileDisk(target, file string) string {
	return "<disk type='file' device='disk'><driver name='qemu' type='raw'/><source file='" + file + "'/><target dev='" + target + "' bus='virtio'/></disk>"
}

// moved returns a definition whose disks have moved to other paths. Each triple is a target, a path and its origin.
func moved(t *testing.T, c *Client, doc string, triples ...[3]string) string {
	t.Helper()
	var locations []ft.DiskLocation
	for _, disk := range triples {
		locations = append(locations, ft.DiskLocation{Target: disk[0], Path: disk[1], Origin: ft.DiskOrigin{Path: disk[2]}})
	}
	doc, err := c.WithLocations(doc, locations)
	if err != nil {
		t.Fatal(err)
	}
	return doc
}

func wantLocations(t *testing.T, c *Client, doc string, want ...ft.DiskLocation) {
	t.Helper()
	got, err := c.Locations(doc)
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("%v (-want +got):\n%s\n%s", err, diff, doc)
	}
}

func TestAnOriginStaysWithItsImage(t *testing.T) {
	c := new(Client)
	c.pools.imagePools = []ft.ImagePool{{Name: "vms", Dir: "/srv/vms"}}
	home := guestWith(t, &testMark, fileDisk("vda", "/srv/vms/web/a&amp;b.raw"))
	original := ft.DiskLocation{Target: "vda", Path: "/srv/vms/web/a&b.raw", Pool: "vms", Format: "raw"}
	wantLocations(t, c, home, original)
	if same, err := c.WithLocations(home, []ft.DiskLocation{original}); err != nil || same != home {
		t.Errorf("%v: the same paths give another definition:\n%s", err, same)
	}

	away := ft.DiskLocation{Target: "vda", Path: "/dev/vg1/web", Format: "raw", Origin: ft.DiskOrigin{Path: original.Path, Pool: "vms", Thin: true}}
	replica, err := c.WithLocations(home, []ft.DiskLocation{away})
	if err != nil || !strings.Contains(replica, `type="block"`) {
		t.Fatalf("%v: want a block device:\n%s", err, replica)
	}
	promoted, err := c.WithImagesOf(home, replica)
	if err != nil {
		t.Fatal(err)
	}
	wantLocations(t, c, promoted, away)
	if parsed, err := parseDomain(promoted); err != nil || parsed.pairXML.pair == nil {
		t.Errorf("%v: the pair metadata are lost:\n%s", err, promoted)
	}
	swapped := strings.Replace(promoted, `dev="/dev/vg1/web"`, `dev="/dev/vg1/new"`, 1)
	wantLocations(t, c, swapped, ft.DiskLocation{Target: "vda", Path: "/dev/vg1/new", Format: "raw"})

	back, err := c.WithImagesOf(promoted, home)
	if wantLocations(t, c, back, original); err != nil || strings.Contains(back, originsNamespace) {
		t.Errorf("%v: the guest is back, and still records an origin:\n%s", err, back)
	}
}

// A replica's host may have a guest's pool in another directory, and then the disk stays a volume of that pool.
func TestAVolumeOfAPoolStaysOne(t *testing.T) {
	c := new(Client)
	c.pools.poolDirs = map[string]string{"lvm": "/dev/vg1"}
	doc := moved(t, c, guestWith(t, nil, volume), [3]string{"vdd", "/dev/vg1/web-data", "/dev/vg0/web-data"})
	if !strings.Contains(doc, "volume=") {
		t.Errorf("want a volume:\n%s", doc)
	}
}

// A restore point has the paths of the replica from which it was read.
func TestARollbackMatchesDisksAcrossHosts(t *testing.T) {
	c := new(Client)
	first := guestWith(t, nil, fileDisk("vda", "/srv/a.raw")+fileDisk("vdb", "/srv/b.raw")+fileDisk("vdc", "/srv/c.raw"))
	point := moved(t, c, first, [3]string{"vda", "/tank/a.raw", "/srv/a.raw"}, [3]string{"vdb", "/tank/b-1.raw", "/srv/b.raw"}, [3]string{"vdc", "/tank/c.raw", "/srv/c.raw"})
	renumbered := guestWith(t, nil, fileDisk("vda", "/srv/a.raw")+fileDisk("vdc", "/srv/b.raw"))
	for name, tt := range map[string]struct{ guest, want string }{
		"on the first host": {renumbered, "/srv/a.raw /srv/b.raw /srv/c.raw"},
		"on a third host": {
			moved(t, c, renumbered, [3]string{"vda", "/big/a.raw", "/srv/a.raw"}, [3]string{"vdc", "/big/b-2.raw", "/srv/b.raw"}),
			"/big/a.raw /big/b-2.raw /big/c.raw",
		},
	} {
		old, _ := readHardware(point)
		guest, _ := readHardware(tt.guest)
		c.pools.useLocalPaths(old, guest)
		var paths []string
		for _, disk := range hardDisks(old) {
			paths = append(paths, c.pools.file(disk))
		}
		if got := strings.Join(paths, " "); got != tt.want {
			t.Errorf("%s: got %s, want %s", name, got, tt.want)
		}
		match, err := c.MatchHardware(t.Context(), tt.guest, point, point, nil)
		if diff := cmp.Diff(map[string]string{"vda": "vda", "vdb": "vdc"}, match.Disks); err != nil || diff != "" || len(match.OtherImages) > 0 {
			t.Errorf("%s: %v, other images %v (-want +got):\n%s", name, err, match.OtherImages, diff)
		}
	}
}

// The restore point names the disk by its pool, which the guest's present host does not have.
func TestARollbackMatchesAVolumeOfAnUnknownPool(t *testing.T) {
	c := new(Client)
	point := guestWith(t, nil, volume)
	guest, err := c.WithLocations(point, []ft.DiskLocation{{Target: "vdd", Path: "/big/vg0-web-data.img", Origin: ft.DiskOrigin{Path: "/dev/vg0/web-data", Pool: "lvm"}}})
	if err != nil {
		t.Fatal(err)
	}
	if match, err := c.MatchHardware(t.Context(), guest, point, point, nil); err != nil || match.Disks["vdd"] != "vdd" || len(match.OtherImages) > 0 {
		t.Errorf("got %+v, %v, want the same image", match, err)
	}
}

// A disk that was removed since the restore point must not be mistaken for another disk that has its file name on this host.
func TestARollbackDoesNotMatchADiskByAGuessedPath(t *testing.T) {
	c := new(Client)
	point := guestWith(t, nil, fileDisk("vda", "/srv/a.raw")+fileDisk("vdb", "/srv/data.raw"))
	later := guestWith(t, nil, fileDisk("vda", "/srv/a.raw")+fileDisk("vdc", "/slow/data.raw"))
	for _, dir := range []string{"/big", "/srv"} {
		guest := moved(t, c, later, [3]string{"vda", dir + "/a-1.raw", "/srv/a.raw"}, [3]string{"vdc", dir + "/data.raw", "/slow/data.raw"})
		match, err := c.MatchHardware(t.Context(), guest, point, point, nil)
		if diff := cmp.Diff(map[string]string{"vda": "vda"}, match.Disks); err != nil || diff != "" {
			t.Errorf("in %s: %v (-want +got):\n%s", dir, err, diff)
		}
	}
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
		d := hosting()
		d.set(procListPools, func([]byte) reply { return reply{code: 1, message: "no storage daemon"} }) // The known pools stay.
		c := start(t, d)
		c.mountTable = table
		c.mu.Lock()
		c.pools = storageInfo{poolDirs: map[string]string{}, imagePools: []ft.ImagePool{{Dir: gluster}, {Dir: link}, {Dir: merged}}}
		c.mu.Unlock()
		got, err := c.ImagePools(t.Context())
		want := []ft.ImagePool{{Dir: gluster, Shared: true}, {Dir: link, Shared: true}, {Dir: merged}}
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Errorf("%v (-want +got):\n%s", err, diff)
		}
	})
}
