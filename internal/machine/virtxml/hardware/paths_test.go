package hardware

import (
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virtxml/diskxml"
	"ftagent/internal/machine/virtxml/xmltest"

	"github.com/google/go-cmp/cmp"
)

// moved returns a definition whose disks have moved to other paths. Each triple is a target, a path and its origin.
func moved(t *testing.T, doc string, triples ...[3]string) string {
	t.Helper()
	var locations []ft.DiskLocation
	for _, disk := range triples {
		locations = append(locations, ft.DiskLocation{Target: disk[0], Path: disk[1], Origin: ft.DiskOrigin{Path: disk[2]}})
	}
	doc, err := poollessEditor.WithLocations(doc, locations)
	if err != nil {
		t.Fatal(err)
	}
	return doc
}

// A restore point has the paths of the replica from which it was read.
func TestARollbackMatchesDisksAcrossHosts(t *testing.T) {
	first := xmltest.GuestWith(t, nil, xmltest.FileDisk("vda", "/srv/a.raw")+xmltest.FileDisk("vdb", "/srv/b.raw")+xmltest.FileDisk("vdc", "/srv/c.raw"))
	point := moved(t, first, [3]string{"vda", "/tank/a.raw", "/srv/a.raw"}, [3]string{"vdb", "/tank/b-1.raw", "/srv/b.raw"}, [3]string{"vdc", "/tank/c.raw", "/srv/c.raw"})
	renumbered := xmltest.GuestWith(t, nil, xmltest.FileDisk("vda", "/srv/a.raw")+xmltest.FileDisk("vdc", "/srv/b.raw"))
	for name, tt := range map[string]struct{ guest, want string }{
		"on the first host": {renumbered, "/srv/a.raw /srv/b.raw /srv/c.raw"},
		"on a third host": {
			moved(t, renumbered, [3]string{"vda", "/big/a.raw", "/srv/a.raw"}, [3]string{"vdc", "/big/b-2.raw", "/srv/b.raw"}),
			"/big/a.raw /big/b-2.raw /big/c.raw",
		},
	} {
		old, _ := readHardware(point)
		guest, _ := readHardware(tt.guest)
		useLocalPaths(plainHost.Storage, old, guest)
		var paths []string
		for _, disk := range diskxml.HardDisks(old) {
			paths = append(paths, plainHost.Storage.File(disk))
		}
		if got := strings.Join(paths, " "); got != tt.want {
			t.Errorf("%s: got %s, want %s", name, got, tt.want)
		}
		match, err := plainHost.Match(tt.guest, point, point, nil)
		if diff := cmp.Diff(map[string]string{"vda": "vda", "vdb": "vdc"}, match.Disks); err != nil || diff != "" || len(match.OtherImages) > 0 {
			t.Errorf("%s: %v, other images %v (-want +got):\n%s", name, err, match.OtherImages, diff)
		}
	}
}

// The restore point names the disk by its pool, which the guest's present host does not have.
func TestARollbackMatchesAVolumeOfAnUnknownPool(t *testing.T) {
	point := xmltest.GuestWith(t, nil, xmltest.Volume)
	guest, err := poollessEditor.WithLocations(point, []ft.DiskLocation{{Target: "vdd", Path: "/big/vg0-web-data.img", Origin: ft.DiskOrigin{Path: "/dev/vg0/web-data", Pool: "lvm"}}})
	if err != nil {
		t.Fatal(err)
	}
	if match, err := plainHost.Match(guest, point, point, nil); err != nil || match.Disks["vdd"] != "vdd" || len(match.OtherImages) > 0 {
		t.Errorf("got %+v, %v, want the same image", match, err)
	}
}

// A disk that was removed since the restore point must not be mistaken for another disk that has its file name on this host.
func TestARollbackDoesNotMatchADiskByAGuessedPath(t *testing.T) {
	point := xmltest.GuestWith(t, nil, xmltest.FileDisk("vda", "/srv/a.raw")+xmltest.FileDisk("vdb", "/srv/data.raw"))
	later := xmltest.GuestWith(t, nil, xmltest.FileDisk("vda", "/srv/a.raw")+xmltest.FileDisk("vdc", "/slow/data.raw"))
	for _, dir := range []string{"/big", "/srv"} {
		guest := moved(t, later, [3]string{"vda", dir + "/a-1.raw", "/srv/a.raw"}, [3]string{"vdc", dir + "/data.raw", "/slow/data.raw"})
		match, err := plainHost.Match(guest, point, point, nil)
		if diff := cmp.Diff(map[string]string{"vda": "vda"}, match.Disks); err != nil || diff != "" {
			t.Errorf("in %s: %v (-want +got):\n%s", dir, err, diff)
		}
	}
}
