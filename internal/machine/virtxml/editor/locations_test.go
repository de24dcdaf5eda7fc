package editor

import (
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virtxml/diskxml"
	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/xmltest"

	"github.com/google/go-cmp/cmp"
)

func wantLocations(t *testing.T, c Editor, doc string, want ...ft.DiskLocation) {
	t.Helper()
	got, err := c.Locations(doc)
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("%v (-want +got):\n%s\n%s", err, diff, doc)
	}
}

func TestAnOriginStaysWithItsImage(t *testing.T) {
	c := editorOn(diskxml.Storage{ImagePools: []ft.ImagePool{{Name: "vms", Dir: "/srv/vms"}}})
	home := xmltest.GuestWith(t, &xmltest.Mark, xmltest.FileDisk("vda", "/srv/vms/web/a&amp;b.raw"))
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
	if parsed, err := domainxml.Summarize(promoted); err != nil || parsed.Pair.Metadata == nil {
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
	c := editorOn(diskxml.Storage{PoolDirs: map[string]string{"lvm": "/dev/vg1"}})
	location := ft.DiskLocation{Target: "vdd", Path: "/dev/vg1/web-data", Origin: ft.DiskOrigin{Path: "/dev/vg0/web-data"}}
	doc, err := c.WithLocations(xmltest.GuestWith(t, nil, xmltest.Volume), []ft.DiskLocation{location})
	if err != nil || !strings.Contains(doc, "volume=") {
		t.Errorf("%v: want a volume:\n%s", err, doc)
	}
}
