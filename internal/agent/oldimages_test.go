package agent_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/sim/qemusim"
)

const (
	fastImage    = "/fast/web.qcow2"
	hasSnapshots = `web is not moved, because its snapshots ("s1") would stay on host-f`
)

// wantImageOn checks the image of web's first disk on a host.
func (c *cluster) wantImageOn(letter, want string) {
	c.t.Helper()
	c.onWeb(letter, func(d *qemusim.Domain) {
		if got := d.Definition().Disks[0].Image; got != want {
			c.t.Errorf("web has the image %s on host-%s, want %s", got, letter, want)
		}
	})
}

// wantListedAsUnused checks that an image still exists on a host, and that the status lists it exactly once.
func (c *cluster) wantListedAsUnused(letter, image string) {
	c.t.Helper()
	elapse(15*time.Second, "the host checks its unused images")
	_, said := c.types("status")
	if said = strings.Join(strings.Fields(said), " "); !strings.Contains(said, "host-"+letter+" has unused images") || strings.Count(said, image) != 1 {
		c.t.Errorf("want %s listed once as unused: %s", image, said)
	}
	c.onWeb(letter, func(*qemusim.Domain) {
		if !c.nodes[letter].KVM().Images[image] {
			c.t.Errorf("%s was deleted", image)
		}
	})
}

// leavesF moves web to host-b, and its replica from host-f to host-d.
func (c *cluster) leavesF(flags string) {
	c.t.Helper()
	c.onA("switch web --yes"+flags, 0, "")
	c.onA("protect web --to host-d --move --yes", 0, "")
	c.webIsOn("b", "d")
	c.within(time.Minute, "host-f has no copy", func() error { return c.lacks("f", "web") })
}

func TestAFileInTheWayDoesNotBlockAReplica(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "", func(_ *testing.T, c *cluster) {
		const renamed = "/images/web-uuid-web.qcow2"
		c.onWeb("d", func(*qemusim.Domain) { c.nodes["d"].KVM().Images[staleImage] = true })
		c.wantOutput("protect web --to host-d --move --dry-run", 0, "vda on host-d would be "+renamed+" (the unused image "+staleImage+" stays)")
		for _, host := range []string{"d", "b", "d"} {
			c.onA("protect web --to host-"+host+" --move --yes", 0, "")
		}
		c.wantImageOn("d", renamed)
		c.wantListedAsUnused("d", staleImage)
	})
}

// Only host-f has the pool to which virsh blockcopy has moved the disk.
func TestAGuestReturnsToThePoolThatItLastHad(t *testing.T) {
	withWebOn(t, "abdf", "", func(_ *testing.T, c *cluster) {
		c.onWeb("f", func(d *qemusim.Domain) {
			kvm := c.nodes["f"].KVM()
			kvm.Pools = append(slices.Clone(kvm.Pools), ft.ImagePool{Name: "fast", Dir: "/fast", Kind: ft.PoolOfFiles})
			kvm.Images[fastImage], kvm.Sizes[fastImage] = true, kvm.Sizes[staleImage]
			*d.Config, *d.Live = d.Config.In("/fast"), d.Live.In("/fast")
		})
		elapse(time.Minute, "the hosts notice the new image")
		c.leavesF("")
		c.wantImageOn("b", staleImage)
		c.stop(c.nodes["f"])
		c.run(c.nodes["f"])
		c.settled("a", 4)
		c.wantOutput("protect web --to host-f --move --dry-run", 0, "vda on host-f would be "+fastImage)
		c.onA("switch web --to host-f --yes", 0, "")
		c.wantImageOn("f", fastImage)
		c.wantListedAsUnused("f", staleImage)
	})
}

func withSnapshot(t *testing.T, f func(*testing.T, *cluster)) {
	t.Helper()
	withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
		c.awaitLedgerVersion("ace", ft.LedgerNewest)
		c.onWeb("f", func(d *qemusim.Domain) { d.Snapshots = []string{"s1"} })
		f(t, c)
	})
}

func TestPlannedMovesOfAGuestWithSnapshotsAreRefused(t *testing.T) {
	withSnapshot(t, func(t *testing.T, c *cluster) {
		before := c.state()
		for _, command := range []string{"switch web", "switch web --to host-d", "drain host-f --primaries", "maintain host-c host-f --each true --restart-guests"} {
			c.wantOutput(command+" --dry-run", exit.Refused, hasSnapshots, "--leave-snapshots")
			c.wantOutput(command+" --yes", exit.Refused, hasSnapshots)
			c.onA(command+" --leave-snapshots --dry-run", 0, `"s1"`)
		}
		c.request("POST /guests/web/switchover", `{"to": "host-b"}`, http.StatusConflict, "leave_snapshots")
		c.request("POST /hosts/host-f/drain", `{"primaries": true}`, http.StatusConflict, "s1")
		c.request("POST /hosts/host-f/drain?dry_run=true", `{"primaries": true, "leave_snapshots": true}`, http.StatusOK, "s1")
		if after := c.state(); after != before {
			t.Errorf("a refused move has changed the cluster from\n%s\nto\n%s", before, after)
		}
		c.changes("POST /guests/web/switchover", `{"to": "host-b", "leave_snapshots": true}`)
		c.webIsOn("b", "f")
		// The guest regains its snapshots on host-f, and leaves them again.
		c.onA("maintain host-b host-f --each true --failback=false --yes", 0, "")
	})
}

func TestAFailbackLeavesSnapshotsOnlyOnRequest(t *testing.T) {
	withSnapshot(t, func(_ *testing.T, c *cluster) {
		const stay = `its snapshots ("s1") would stay on host-f`
		c.onA("protect web --prefer host-b --yes", 0, "")
		c.onA("config set auto.failback 1s --yes", 0, "")
		c.awaitSaid(time.Minute, "status web", `its snapshots ("s1")`)
		elapse(2*time.Minute, "an automatic failback would be due")
		c.wantOutput("failback web --dry-run", exit.Refused, stay)
		c.wantOutput("failback --all --yes", exit.Refused, stay)
		c.request("POST /guests/web/failback", "", http.StatusConflict, "s1")
		c.request("POST /guests/web/failback?dry_run=true", `{"leave_snapshots": true}`, http.StatusOK, "s1")
		c.webIsOn("f", "b")
		c.onA("failback web --leave-snapshots --yes", 0, "web is back on host-b")
	})
}

func TestSnapshotsThatWereLeftBehindBlockNothing(t *testing.T) {
	withSnapshot(t, func(_ *testing.T, c *cluster) {
		c.onA("maintain host-f --each true --leave-snapshots --yes", 0, "")
		c.webIsOn("f", "")
		c.wantImageOn("f", "/images/web-uuid-web.qcow2")
		c.wantListedAsUnused("f", staleImage)
	})
}

func TestAShutdownDoesNotMoveAGuestWithSnapshots(t *testing.T) {
	withSnapshot(t, func(t *testing.T, c *cluster) {
		c.shutDown("f")
		if at := c.sim.Serving(uuidOf("web")); len(at) > 0 {
			t.Fatalf("web serves on %v, want it to wait for its host", at)
		}
		c.regainPower("f")
		c.webIsOn("f", "")
	})
}

func TestSnapshotsDoNotKeepAGuestOnFailedHardware(t *testing.T) {
	for name, fail := range map[string]func(*cluster){
		"its host": func(c *cluster) { c.losePower("f") },
		"its disk": func(c *cluster) { c.onWeb("f", func(d *qemusim.Domain) { d.QEMU.FailDisks() }) },
		"its disk, during a pause": func(c *cluster) {
			c.onA("pause", 0, "")
			c.onWeb("f", func(d *qemusim.Domain) { d.QEMU.FailDisks() })
			c.awaitSaid(time.Minute, "status", "depends on its replica")
			c.onA("switch web --yes", 0, "")
		},
	} {
		t.Run(name, func(t *testing.T) {
			withSnapshot(t, func(_ *testing.T, c *cluster) {
				c.awaitNextReports()
				fail(c)
				c.within(time.Minute, "web leaves host-f", func() error { return c.serves("b") })
			})
		})
	}
}

// The new guest runs on host-f, and only host-b and host-d may have its replica. host-b keeps the replica of the deleted guest.
func TestTheReplicaOfADeletedGuestDoesNotBlockMaintenance(t *testing.T) {
	for name, snapshots := range map[string][]string{"it is renamed": nil, "libvirt may not rename it": {"s1"}} {
		t.Run(name, func(t *testing.T) {
			withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
				c.onWeb("b", func(d *qemusim.Domain) { d.Snapshots = snapshots })
				letLeaderLook()
				c.nodes["f"].Delete(uuidOf("web"))
				successor := guest("web", ft.RolePrimary)
				successor.Name, successor.UUID, successor.Pair = "web", "next-web", nil
				c.nodes["f"].Start(successor)
				elapse(10*time.Second, "the leader learns of the deletion")
				c.onA("protect web --kind mirror --to host-d --allowed-hosts host-b,host-d,host-f --yes", 0, "")
				const maintain = "maintain host-d --each true"
				if said := c.onA(maintain+" --dry-run", 0, ""); strings.Contains(said, "REPLICATED THROUGHOUT") != (snapshots == nil) {
					t.Fatalf("the forecast is wrong: %s", said)
				}
				if snapshots != nil {
					return
				}
				if said := c.onA(maintain+" --yes", 0, "host-d is empty"); strings.Contains(said, "run without") {
					t.Errorf("the guest was unprotected: %s", said)
				}
				c.onA("status", 0, "web-deleted-uuid-web")
				c.onA("failover web-deleted-uuid-web --force", 0, "")
				c.within(time.Minute, "the deleted guest is recovered", func() error { return c.serves("b") })
			})
		})
	}
}
