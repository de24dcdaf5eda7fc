package mirror_test

import (
	"testing"
	"testing/synctest"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/sim/protecttest"
	"ftagent/internal/sim/qemusim"
)

var volumeGroup = ft.ImagePool{Name: "vg0", Dir: "/dev/vg0", Kind: ft.PoolOfVolumes}

// The replica of an LVM volume is a volume on a host that has the volume group, and a file on any other. Wherever the
// guest runs, its definition names the disk that this host has.
func TestReplicasOfVolumes(t *testing.T) {
	const volume, file = "/dev/vg0/web", "/images/vg0-web.img"
	for name, tt := range map[string]struct {
		lvm  bool
		want string
	}{"a volume": {true, volume}, "a file": {false, file}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := qemusim.Ordinary(protecttest.GuestUUID, "web", 1, 1)
				d.Disks[0].Image, d.Disks[0].Format = volume, "raw"
				w := protecttest.NewWorld(t, d)
				p, x := w.Hosts["p"], w.Hosts["x"]
				p.Pools = append(p.Pools, volumeGroup)
				if tt.lvm {
					x.Pools = p.Pools
				}
				if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
					t.Fatal(err)
				}
				wantMirror(t, w, "x", 1, "protected")
				disk := func(h *protecttest.Host, want string) {
					t.Helper()
					if got := h.Dom().Config.Disks[0].Image; got != want || !h.Images[want] {
						t.Errorf("on %s its disk is %s, of %v; want %s", h.Name, got, h.Images, want)
					}
				}
				disk(x, tt.want)
				r := wire.SecondaryRef{Term: 3, Pair: "web", UUID: protecttest.GuestUUID, Generation: 1, To: "x"}
				if err := w.Engine(t, "p").Switch(t.Context(), protecttest.Lease(), r); err != nil {
					t.Fatal(err)
				}
				disk(x, tt.want)
				disk(p, volume)
				r.To = "p"
				if err := w.Engine(t, "x").Switch(t.Context(), protecttest.Lease(), r); err != nil {
					t.Fatal(err)
				}
				disk(x, tt.want)
				disk(p, volume)
				p.End(protecttest.GuestUUID)
				r.By = "lead"
				if err := x.Secondaries.Promote(t.Context(), r, protecttest.Lease()); err != nil {
					t.Fatal(err)
				}
				if disk(x, tt.want); x.QEMU().Run != "running" {
					t.Errorf("it is %s", x.QEMU().Run)
				}
			})
		})
	}
}

func TestReplicaOfAThinVolumeIsThin(t *testing.T) {
	const volume = "/dev/vg0/web"
	for _, tt := range []struct{ thin, pool bool }{{true, true}, {true, false}, {false, true}} {
		synctest.Test(t, func(t *testing.T) {
			d := qemusim.Ordinary(protecttest.GuestUUID, "web", 1, 1)
			d.Disks[0].Image, d.Disks[0].Format = volume, "raw"
			w := protecttest.NewWorld(t, d)
			p, x := w.Hosts["p"], w.Hosts["x"]
			p.Pools = append(p.Pools, volumeGroup)
			x.Pools = p.Pools
			p.Thin = map[string]bool{volume: tt.thin}
			if tt.pool {
				x.Thin = map[string]bool{}
			}
			if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
				t.Fatal(err)
			}
			if wantMirror(t, w, "x", 1, "protected"); x.Thin[volume] != (tt.thin && tt.pool) {
				t.Errorf("%+v: its replica is thin: %v", tt, x.Thin[volume])
			}
		})
	}
}
