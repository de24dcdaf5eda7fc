package mirror_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/sim/protecttest"
	"ftagent/internal/sim/qemusim"
)

// withOtherPaths returns a world in which x has the pool of p in another directory, and y has only a pool that its setting names.
func withOtherPaths(t *testing.T, d qemusim.Definition) (w *protecttest.World, p, x, y *protecttest.Host) {
	w = protecttest.NewWorld(t, d)
	p, x, y = w.Hosts["p"], w.Hosts["x"], w.Hosts["y"]
	x.Pools = []ft.ImagePool{{Name: ft.DefaultPool, Dir: "/tank", Kind: ft.PoolOfFiles}}
	y.Pools = []ft.ImagePool{{Name: "big", Dir: "/big", Kind: ft.PoolOfFiles}}
	y.Secondaries.ReplicaPool = "big"
	return w, p, x, y
}

func replicate(t *testing.T, w *protecttest.World, primary, from, to ft.HostID) {
	t.Helper()
	order := protecttest.MirrorOrder(from, to)
	order.Pair.Primary.Host = primary
	if _, err := w.Execute(t.Context(), t, order, false); err != nil {
		t.Fatal(err)
	}
}

// wantImages checks that both definitions of the guest on a host name these images, and that the images exist.
func wantImages(t *testing.T, h *protecttest.Host, want ...string) {
	t.Helper()
	for _, def := range []*qemusim.Definition{h.Dom().Config, h.Dom().Definition()} {
		var got []string
		for _, disk := range def.Disks {
			if h.Images[disk.Image] {
				got = append(got, disk.Image)
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("%s has the disks %v with the images %v, want %v", h.Name, def.Disks, h.Images, want)
		}
	}
}

func TestAGuestGetsItsOriginalPathBack(t *testing.T) {
	other := qemusim.Ordinary("other", "web", 1, 1)
	other.Name = "other"
	for name, tt := range map[string]struct {
		meanwhile func(p *protecttest.Host)
		want      string
	}{
		"the path is free":     {func(*protecttest.Host) {}, protecttest.WebImage},
		"another guest has it": {func(p *protecttest.Host) { p.Run(other) }, "/images/web-u-1.qcow2"},
		"it is another file":   {func(p *protecttest.Host) { p.Images[protecttest.WebImage] = true }, "/images/web-u-1.qcow2"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, p, x, y := withOtherPaths(t, qemusim.Ordinary(protecttest.GuestUUID, "web", 1, 1))
				replicate(t, w, "p", "", "y")
				wantImages(t, y, "/big/web.qcow2")
				ref := wire.SecondaryRef{Term: 3, Pair: "web", UUID: protecttest.GuestUUID, Generation: 1, To: "y"}
				if err := w.Engine(t, "p").Switch(t.Context(), protecttest.Lease(), ref); err != nil {
					t.Fatal(err)
				}
				wantImages(t, y, "/big/web.qcow2")
				wantImages(t, p, protecttest.WebImage)

				replicate(t, w, "y", "p", "x")
				wantImages(t, x, "/tank/web.qcow2")
				if p.Dom() != nil || len(p.Images) > 0 {
					t.Fatalf("p still has %v", p.Images)
				}
				failOver(t, w, y, x)
				wantImages(t, x, "/tank/web.qcow2")

				tt.meanwhile(p)
				p.Calls = nil
				replicate(t, w, "x", "", "p")
				wantImages(t, p, tt.want)
				if slices.ContainsFunc(p.Calls, func(call string) bool { return strings.HasPrefix(call, "delete ") }) {
					t.Errorf("an image was deleted: %v", p.Calls)
				}
			})
		})
	}
}

func TestTheFirstHostReusesItsImage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, p, _, y := withOtherPaths(t, qemusim.Ordinary(protecttest.GuestUUID, "web", 1, 1))
		p.Pools = append(p.Pools, y.Pools...) // The path that the guest has on y would be possible on p too.
		p.Secondaries.Agent = withCertificate(t, "p")
		replicate(t, w, "p", "", "y")
		failOver(t, w, p, y)
		p.Calls = nil
		replicate(t, w, "y", "", "p")
		wantImages(t, p, protecttest.WebImage)
		if slices.Contains(p.Calls, "create "+protecttest.WebImage) {
			t.Errorf("the image was created again: %v", p.Calls)
		}
	})
}

func TestANewDiskWithTheSameFileNameGetsItsOwnImage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, p, x, _ := withOtherPaths(t, qemusim.Ordinary(protecttest.GuestUUID, "web", 1, 1))
		replicate(t, w, "p", "", "x")
		keepConnected(t, w)
		p.Attach(protecttest.GuestUUID, ft.DiskSpec{Target: "vdb", Device: "virtio-disk1", Image: "/images/data/web.qcow2", Format: "qcow2"}, 1)
		if err := update(t.Context(), t, w, 3); err != nil {
			t.Fatal(err)
		}
		failOver(t, w, p, x)
		wantImages(t, x, "/tank/web.qcow2", "/tank/web-u-1.qcow2")
	})
}

func TestAThinVolumeIsThinAgainAfterItWasAFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const volume = "/dev/vg0/web"
		d := qemusim.Ordinary(protecttest.GuestUUID, "web", 1, 1)
		d.Disks[0].Image, d.Disks[0].Format = volume, "raw"
		w, p, x, _ := withOtherPaths(t, d)
		p.Pools = append(p.Pools, volumeGroup)
		p.Thin = map[string]bool{volume: true}
		p.Remove(protecttest.GuestUUID)
		p.Sizes[volume] = 4 << 20 // one extent of LVM
		p.Run(d)
		replicate(t, w, "p", "", "x")
		failOver(t, w, p, x)
		wantImages(t, x, "/tank/vg0-web.img")
		p.Remove(protecttest.GuestUUID)
		clear(p.Thin)
		replicate(t, w, "x", "", "p")
		if wantImages(t, p, volume); !p.Thin[volume] {
			t.Error("the volume is thick")
		}
	})
}

func TestACOLOSecondaryHasOtherPaths(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, p, x, _ := withOtherPaths(t, qemusim.Ordinary(protecttest.GuestUUID, "web", 1, 1))
		x.Images["/tank/web.qcow2.active"] = true // This is not the guest's overlay.
		if _, err := w.Execute(t.Context(), t, protecttest.COLOOrder("", "x"), false); err != nil {
			t.Fatal(err)
		}
		p.End(protecttest.GuestUUID)
		ref := wire.SecondaryRef{Term: 3, By: "lead", Pair: "web", UUID: protecttest.GuestUUID, Generation: 1}
		if err := x.Secondaries.Promote(t.Context(), ref, protecttest.Lease()); err != nil {
			t.Fatal(err)
		}
		wantImages(t, x, "/tank/web-u-1.qcow2")
	})
}
