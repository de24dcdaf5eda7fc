package protect

import (
	"testing"
	"testing/synctest"

	"ftagent/internal/sim/qemusim"
	"ftagent/internal/wire"
)

// The copy of an LVM volume is a volume on a host that has the volume group, and a file on any other. Wherever the
// guest runs, its definition names the disk that this host has.
func TestCopiesOfVolumes(t *testing.T) {
	const volume, file = "/dev/vg0/web", "/images/vg0-web"
	for name, tt := range map[string]struct {
		lvm  bool
		want string
	}{"a volume": {true, volume}, "a file": {false, file}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := qemusim.Ordinary(guestUUID, "web", 1, 1)
				d.Disks[0].Image = volume
				w := newWorld(t, d)
				p, x := w.hosts["p"], w.hosts["x"]
				p.LVM, x.LVM = true, tt.lvm
				if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
					t.Fatal(err)
				}
				w.wantMirror(t, "x", 1, "protected")
				disk := func(h *host, want string) {
					t.Helper()
					if got := h.dom().Config.Disks[0].Image; got != want || !h.Images[want] {
						t.Errorf("on %s its disk is %s, of %v; want %s", h.Name, got, h.Images, want)
					}
				}
				disk(x, tt.want)
				r := wire.SecondaryRef{Term: 3, Pair: "web", UUID: guestUUID, Generation: 1, To: "x"}
				if err := w.engine(t, "p").Switch(t.Context(), r); err != nil {
					t.Fatal(err)
				}
				disk(x, tt.want)
				disk(p, volume)
				r.To = "p"
				if err := w.engine(t, "x").Switch(t.Context(), r); err != nil {
					t.Fatal(err)
				}
				disk(x, tt.want)
				disk(p, volume)
				p.End(guestUUID)
				r.By = "lead"
				if err := x.halves.Promote(t.Context(), r); err != nil {
					t.Fatal(err)
				}
				if disk(x, tt.want); x.qemu().Run != "running" {
					t.Errorf("it is %s", x.qemu().Run)
				}
			})
		})
	}
}
