package agent_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/sim/qemusim"
)

// changesImagesOn writes to the images of web on a host, whether a process has them or not.
func (c *cluster) changesImagesOn(letter string) {
	c.webOn(letter, func(*qemusim.Domain) { c.nodes[letter].KVM().ChangeImages(uuidOf("web")) })
}

func lacksCopyOn(host ft.HostID) func(*overview.GuestStatus) bool {
	return func(g *overview.GuestStatus) bool { return g.Copies != nil && !slices.Contains(g.Copies, host) }
}

func TestOffFirmwareReachesTheReplica(t *testing.T) {
	withFileStats(t, "abcf", func(t *testing.T, c *cluster) {
		uuid, home := uuidOf("web"), c.nodes["f"].KVM()
		if err := c.nodes["f"].Stop(uuid, ft.StopShutOff); err != nil {
			t.Fatal(err)
		}
		c.webOn("f", func(d *qemusim.Domain) { d.Config.UEFI, d.Config.TPM = true, "2.0" }) // the TPM has never run
		c.awaitNextReports()
		c.onA(protectWeb, 0, "")
		elapse(15*time.Second, "the host's rounds note the firmware")

		var variables qemusim.Content
		c.webOn("f", func(d *qemusim.Domain) {
			c.nodes["b"].KVM().Fail["keep-tpm"] = errors.New("no room")
			home.ChangeVariables(uuid)
			variables, home.TPMs[uuid] = d.Variables(), "restored"
		})
		c.awaitLine(40*time.Second, "web", "says what its replica lacks", func(g *overview.GuestStatus) bool {
			return len(g.Copies) == 1 && strings.Contains(g.Reason, "UEFI variables, state of the TPM")
		})
		c.webOn("b", func(*qemusim.Domain) { delete(c.nodes["b"].KVM().Fail, "keep-tpm") })
		c.awaitLine(20*time.Second, "web", "has two copies", hasTwoCopies)
		c.webOn("b", func(d *qemusim.Domain) {
			if tpm := c.nodes["b"].KVM().KeptTPMs[uuid]; tpm != "restored" || d.Variables() != variables {
				t.Errorf("the replica has the TPM %q and the variables %v, want the restored one and %v", tpm, d.Variables(), variables)
			}
		})
	})
}

func TestOffReplicaWithoutAProcessIsWatched(t *testing.T) {
	for name, harm := range map[string]func(*cluster){
		"written": func(c *cluster) { c.changesImagesOn("b") },
		"deleted": func(c *cluster) {
			c.changesImagesOn("b")
			c.webOn("b", func(d *qemusim.Domain) { delete(c.nodes["b"].KVM().Images, d.Config.Disks[0].Image) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFileStats(t, "abcf", func(_ *testing.T, c *cluster) {
				c.stopsWithReplica()
				c.losePower("b")
				c.regainPower("b")
				elapse(40*time.Second, "the host's rounds note the replica's images")
				c.awaitLine(time.Second, "web", "has two copies", hasTwoCopies)
				harm(c)
				c.awaitLine(35*time.Second, "web", "does not count that replica", lacksCopyOn("host-b"))
				c.wantEqualCopies()
			})
		})
	}
}

func TestOffSwitchLeavesAReplicaWithAProcess(t *testing.T) {
	withFileStats(t, "abcf", func(t *testing.T, c *cluster) {
		c.stopsWithReplica()
		c.onA("switch web --yes", 0, "")
		elapse(10*time.Second, "the old host's rounds look at its new replica")
		c.webOn("f", func(d *qemusim.Domain) {
			if d.QEMU == nil {
				t.Error("nothing locks the images that the guest has left")
			}
		})
	})
}

func TestOffSetLosesOnlyTheReplicasThatDiffer(t *testing.T) {
	for changed, keepsOther := range map[string]bool{"b": true, "f": false} {
		t.Run(changed, func(t *testing.T) {
			withFileStats(t, "abcf", func(_ *testing.T, c *cluster) {
				c.hidesImages()
				c.stopsWithReplica()
				c.onA("protect web --replicas 2 --to host-c --yes", 0, "")
				elapse(10*time.Second, "the hosts' rounds note the images")
				c.changesImagesOn(changed)
				c.onA("switch web --to host-b --yes", exit.Failed, "differ from those on host-b")
				elapse(30*time.Second, "the leader has the time to replace too many replicas")
				c.awaitLine(time.Minute, "web", "has replaced just the replicas that differed", func(g *overview.GuestStatus) bool {
					has := func(generation int) bool {
						return slices.ContainsFunc(g.Replicas, func(r ft.ReplicaStatus) bool { return r.Generation == generation })
					}
					return len(g.Copies) == 3 && !has(1) && has(2) == keepsOther
				})
			})
		})
	}
}

func TestOffChangeWithoutATraceIsFound(t *testing.T) {
	tier.Long(t)
	withFileStats(t, "abf", func(_ *testing.T, c *cluster) {
		c.hidesImages()
		c.stopsWithReplica()
		c.writesOff()
		elapse(time.Hour, "the next comparison becomes due")
		c.wantEqualCopies()
	})
}

func TestASwitchoverRightAfterAChangeIsRefused(t *testing.T) {
	withFileStats(t, "abcf", func(_ *testing.T, c *cluster) {
		c.stopsWithReplica()
		c.writesOff()
		c.answers("switch web --yes", 1, "needs a new replica first")
		c.wantEqualCopies()
	})
}

func TestAGuestMovesOnceItsSavedMemoryIsRemoved(t *testing.T) {
	withFileStats(t, "abcf", func(t *testing.T, c *cluster) {
		c.onA(protectWeb, 0, "is protected")
		if err := c.nodes["f"].Stop(uuidOf("web"), ft.StopSaved); err != nil {
			t.Fatal(err)
		}
		elapse(20*time.Second, "the host's rounds note the saved memory")
		c.answers("switch web --yes", 5, "managedsave-remove")
		c.webOn("f", (*qemusim.Domain).RemoveSaved)
		elapse(20*time.Second, "the host's rounds note that the saved memory is gone")
		c.answers("switch web --yes", 0, "")
	})
}
