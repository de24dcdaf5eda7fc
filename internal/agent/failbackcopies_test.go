package agent_test

import (
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/sim/qemusim"
)

// wantSnapshotsOnF fails unless host-f has a definition of web with these snapshots.
func (c *cluster) wantSnapshotsOnF(want ...string) {
	c.t.Helper()
	guest, err := c.nodes["f"].Guest(c.t.Context(), uuidOf("web"))
	if got := guest.LibvirtSnapshots; err != nil || got == nil || !slices.Equal(got.Snapshots.Names, want) {
		c.t.Errorf("got %+v, %v; want the snapshots %q", got, err, want)
	}
}

func TestOnlyANamedFailbackMayUpdateACopyWithSnapshots(t *testing.T) {
	withWebOn(t, "abcf", keepAMinute, func(_ *testing.T, c *cluster) {
		c.leavesCleanCopyOnF()
		c.onWeb("f", func(d *qemusim.Domain) { d.Snapshots = []string{"late"} })
		c.awaitSaid(time.Minute, "discard --all --dry-run", `it has snapshots that the guest does not have ("late")`)
		c.onA("failback --all --yes", exit.Refused, "only ftctl failback web overwrites")
		c.wantOutput("failback web --dry-run", 0, `unless its old copy on host-f can be resynced, its images on host-f are kept, because they have its snapshots ("late")`)
		c.onA("failback web --yes", 0, "the failback overwrites the old copy of web on host-f")
		c.wantSnapshotsOnF("late")
	})
}

// qemu-img snapshot creates snapshots that libvirt does not list.
func TestACopyWithSnapshotsOnlyInItsImageIsKept(t *testing.T) {
	withWebOn(t, "abcf", keepAMinute+"keep_stale = \"1m\"\n", func(t *testing.T, c *cluster) {
		c.onWeb("f", func(d *qemusim.Domain) {
			c.nodes["f"].KVM().Internal = map[string][]string{d.Config.Disks[0].Image: {"old"}}
		})
		c.losePower("f")
		c.within(time.Minute, "web is failed over", func() error { return c.serves("b") })
		c.within(time.Minute, "web is protected", func() error { return c.protection("a", ft.ProtectionProtected) })
		c.nodes["f"].files["etc/libvirt/hooks/qemu.d/50-ftagent"] = &fstest.MapFile{Mode: 0o755}
		c.regainPower("f")
		const reason = "it has snapshots that the guest does not have (see qemu-img snapshot -l"
		c.awaitSaid(time.Minute, "discard --all --dry-run", reason)
		elapse(3*time.Minute, "protect.keep_stale passes")
		c.onA("discard --all --yes", 0, reason)
		c.onA("failback --all --yes", exit.Refused, "only ftctl failback web overwrites")
		said := c.onA("discard web host-f --yes", 0, "the images that have snapshots are not deleted")
		if want := "was deleted, except for the image /images/web.qcow2, which stays on host-f"; !strings.Contains(said, want) {
			t.Errorf("got %q, want %q", said, want)
		}
	})
}

func TestAReplicaGetsOtherImagesBesideExternalSnapshots(t *testing.T) {
	withWebOn(t, "abcf", keepAMinute, func(_ *testing.T, c *cluster) {
		c.leavesCleanCopyOnF()
		c.onWeb("f", func(d *qemusim.Domain) { d.Snapshots, d.Config.Chain = []string{"e1"}, true })
		c.awaitSaid(time.Minute, "discard --all --dry-run", `"e1"`)
		c.settled("a", 4)
		const renamed = "/images/web-uuid-web.qcow2"
		c.wantOutput("protect web --to host-f --move --dry-run", 0, "vda on host-f would be "+renamed)
		c.onA("failback web --yes", 0, "web is back on host-f")
		c.wantImageOn("f", renamed)
		c.wantListedAsUnused("f", staleImage)
	})
}

func TestAGuestReturnsAutomaticallyAsSoonAsItIsResumed(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
		c.sim.World().Lock()
		c.sim.World().ReportsStops = true
		c.sim.World().Unlock()
		c.onA("protect web --prefer host-b --yes", 0, "")
		if err := c.nodes["f"].Suspend(uuidOf("web")); err != nil {
			t.Fatal(err)
		}
		c.awaitSaid(time.Minute, "failback --all --dry-run", "it is paused, and must be resumed first")
		c.onA("config set auto.failback 1s --yes", 0, "")
		c.awaitSaid(time.Minute, "status web", "it is paused, and must be resumed first")
		if err := c.nodes["f"].Resume(uuidOf("web")); err != nil {
			t.Fatal(err)
		}
		c.within(30*time.Second, "web is back on host-b", func() error { return c.serves("b") })
	})
}

func TestAdviceAboutAllowedHosts(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
		c.sim.World().Lock()
		c.sim.World().ReportsStops = true
		c.sim.World().Unlock()
		c.onA("protect web --allowed-hosts host-b,host-f --replicas 2 --dry-run", exit.Failed, "web is allowed on only 2 hosts, so it cannot have 2 replicas")
		c.onA("protect web --prefer host-c --yes", 0, "")
		c.onA("protect web --allowed-hosts host-b,host-d --yes", 0, "")
		c.onA("status web", 0, "run ftctl protect web --prefer ''")
		c.onA("failback web --yes", exit.Refused, "run ftctl protect web --prefer ''")
		if err := c.nodes["f"].Suspend(uuidOf("web")); err != nil {
			t.Fatal(err)
		}
		c.awaitSaid(time.Minute, "status web", "web is paused")
		c.onA("rebalance --dry-run", 0, "it is paused, so it stays on host-f")
		if _, out, errs := c.typesTo(t.Context(), c.nodes["a"].client, "rebalance --yes"); strings.Contains(out+errs, "web moves from") {
			t.Error("ftctl rebalance has announced the switchover of a paused guest")
		}
	})
}
