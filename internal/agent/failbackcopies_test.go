package agent_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ctl/exit"
	"ftagent/internal/ft"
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
	withWebAs(t, ft.MechanismMirror, keepAMinute, func(_ *testing.T, c *cluster) {
		c.leavesCleanCopyOnF()
		c.onWeb("f", func(d *qemusim.Domain) { d.Snapshots = []string{"late"} })
		c.awaitSaid(time.Minute, "discard --all --dry-run", `it has snapshots that the guest does not have ("late")`)
		c.onA("failback --all --yes", exit.Refused, "only ftctl failback web overwrites")
		c.onA("failback web --dry-run", 0, `its snapshots on host-f ("late") stay`)
		// These agents have no certificate with which to compare images, so host-f can only refuse.
		c.onA("failback web --yes", exit.Failed, "the failback overwrites the old copy of web on host-f")
		c.wantSnapshotsOnF("late")
	})
}

func TestAnOldGuestWithAnExternalSnapshotIsLeftAlone(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, keepAMinute, func(_ *testing.T, c *cluster) {
		c.leavesCleanCopyOnF()
		c.onWeb("f", func(d *qemusim.Domain) { d.Snapshots, d.Config.Chain = []string{"e1"}, true })
		c.awaitSaid(time.Minute, "failback --all --dry-run", `has external snapshots ("e1")`)
		c.onA("failback web --yes", exit.Refused, "run ftctl discard web host-f")
		c.onA("switch web --to host-f --yes", exit.Failed, "has snapshots and cannot be updated")
		c.wantSnapshotsOnF("e1")
		c.onA("status web --exit-code", 0, "")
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
		c.onA("protect web --allowed-hosts host-b,host-f --replicas 2 --dry-run", 0, "web is allowed on only 2 hosts, so it cannot have 2 replicas")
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
