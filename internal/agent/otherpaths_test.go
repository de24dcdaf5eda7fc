package agent_test

import (
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/sim/qemusim"
)

// wantOutput runs ftctl, and checks its exit code and that its output contains the phrases.
func (c *cluster) wantOutput(line string, wantCode int, phrases ...string) {
	c.t.Helper()
	code, output := c.types(line)
	for _, phrase := range phrases {
		if code != wantCode || !strings.Contains(strings.Join(strings.Fields(output), " "), phrase) {
			c.t.Fatalf("ftctl %s: exit %d, want %d and %q:\n%s", line, code, wantCode, phrase, output)
		}
	}
}

// The guest has an LVM volume. The replica on host-c is a volume in another group, and that on host-e is a file in the pool that
// the setting names. host-d has the guest's pool on shared storage, and no other.
func TestFtctlShowsThePathsOfReplicas(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.policy += "[protect]\nkind = \"mirror\"\n[libvirt]\nreplica_pool = \"tank\"\n"
		for _, n := range c.nodes {
			n.KVM().Pools = []ft.ImagePool{{Name: "tank", Dir: "/tank", Kind: ft.PoolOfFiles}}
		}
		c.nodes["a"].KVM().Pools = []ft.ImagePool{{Name: "lvm", Dir: "/dev/vg0", Kind: ft.PoolOfVolumes}}
		c.nodes["c"].KVM().Pools = []ft.ImagePool{{Name: "lvm", Dir: "/dev/vg1", Kind: ft.PoolOfVolumes}}
		c.nodes["d"].KVM().Pools = []ft.ImagePool{{Name: "lvm", Dir: "/mnt/nfs", Kind: ft.PoolOfFiles, Shared: true}}
		shop := qemusim.Ordinary(uuidOf("shop"), "shop", 1, 1)
		shop.Disks[0].Image, shop.Disks[0].Format = "/dev/vg0/shop", "raw"
		shop.Demand = guest("shop", ft.RolePrimary).Demand
		if err := c.nodes["a"].Create(shop); err != nil {
			t.Fatal(err)
		}
		c.start(everyone)
		c.settled("a", 6)

		const asFile = "/tank/vg0-shop.img (the volume becomes a file there)"
		c.wantOutput("protect shop --to host-d --dry-run", 5, "the storage pool lvm, which is shared")
		c.wantOutput("protect shop --to host-c --replicas 2 --dry-run", 0, "vda on host-c would be /dev/vg1/shop", asFile)
		c.wantOutput("protect shop --to host-c --yes", 0, "shop is protected")
		c.wantOutput("protect shop --to host-e --move --dry-run", 0, "vda on host-e would be "+asFile)
		c.wantOutput("protect shop --to host-e --replicas 2 --dry-run", 0, "vda on host-e would be "+asFile)
		c.wantOutput("protect shop --to host-e --replicas 2 --yes", 0, "shop is protected")
		elapse(2*time.Second, "the status may lag by a second")
		c.wantOutput("status shop", 0, "vda on host-c is /dev/vg1/shop", "vda on host-e is /tank/vg0-shop.img (the volume is a file there)")
	})
}
