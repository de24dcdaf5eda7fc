package agent_test

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
)

func TestADetachedDiskIsClosedDuringAResync(t *testing.T) {
	for name, flags := range map[string]string{"a move": " --move", "a first copy": ""} {
		t.Run(name, func(t *testing.T) {
			withWebOn(t, "abcf", autoFailover, func(_ *testing.T, c *cluster) {
				home := c.nodes["f"]
				c.attachAndCopy(ft.DiskSpec{Target: "vdb", Device: "virtio-disk1", Image: "/images/data.raw", Format: "raw"})
				c.sim.SlowCopies(25 * time.Second)
				if flags == "" {
					c.onA("unprotect web --yes", 0, "")
				}
				var command sync.WaitGroup
				defer command.Wait()
				command.Go(func() { c.onA("protect web --to host-c --yes"+flags, 0, "") })
				c.awaitLine(time.Minute, "web", "is being copied", func(g *overview.GuestStatus) bool { return g.Sync != nil })
				elapse(3*time.Second, "the disk is detached in the middle of the copy")
				home.Detach(uuidOf("web"), "vdb")
				c.within(6*time.Second, "the image is closed", func() error {
					if nodes := home.BlockNodes(uuidOf("web")); slices.Contains(nodes, "foot-vdb") {
						return fmt.Errorf("QEMU has %v", nodes)
					}
					return nil
				})
				c.awaitLine(time.Minute, "web", "has its new replica", func(g *overview.GuestStatus) bool { return lineIsProtected(g) && g.Replica == "host-c" })
			})
		})
	}
}

func TestADetachedDiskIsClosedWithoutAReplica(t *testing.T) {
	withRequired(t, func(t *testing.T, c *cluster) {
		home := c.nodes["f"]
		c.attachAndCopy(ft.DiskSpec{Target: "vdb", Device: "virtio-disk1", Image: "/images/data.raw", Format: "raw"})
		for _, other := range []string{"a", "c", "d"} { // a replica that is lost so soon would move there
			c.onA("cordon host-"+other, 0, "")
		}
		c.losePower("b")
		c.awaitLine(time.Minute, "web", "has lost its replica", func(g *overview.GuestStatus) bool { return g.Replica == "" })
		home.Detach(uuidOf("web"), "vdb")
		home.RaiseEvent(uuidOf("web"))
		c.within(3*time.Second, "the image is closed", func() error {
			if nodes := home.BlockNodes(uuidOf("web")); slices.Contains(nodes, "foot-vdb") {
				return fmt.Errorf("QEMU has %v", nodes)
			}
			return nil
		})
		c.regainPower("b")
		c.awaitLine(time.Minute, "web", "is protected again", lineIsProtected)
		c.losesItsHost()
		c.wantStartedWithOneDisk()
	})
}

func TestAHostThatCannotMakeImagesIsTriedOnce(t *testing.T) {
	withOrdinary(t, func(t *testing.T, c *cluster) {
		c.failImages("b", errors.New("no space left on device"))
		began := time.Now()
		c.onA(protectWeb, exit.Failed, "no space left")
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("the host was given up after %v", took)
		}
	})
}

func TestStoppedGuestsAreNamedAndCounted(t *testing.T) {
	withOrdinary(t, func(t *testing.T, c *cluster) {
		c.onA(protectWeb, 0, "is protected")
		c.onA("autostart web on", 0, "")
		c.onA("stop web --yes", 0, "")
		c.awaitLine(10*time.Second, "web", "has two copies", func(g *overview.GuestStatus) bool { return len(g.Copies) == 2 })
		c.onA("status web", 0, "web is off\n")
		c.onA("maintain host-f --each true --restart-guests --dry-run", 0, "because autostart is on: web")
		for _, letter := range "acd" {
			c.onA("cordon host-"+string(letter), 0, "")
		}
		c.onA("ok-to-stop host-b", exit.Failed, "1 replica of a stopped guest stays (web)") // the primaries of other pairs run there
		c.onA("drain host-b --yes", exit.Failed, "1 replica of a stopped guest stays (web)")

		c.losePower("b")
		c.awaitLine(time.Minute, "web", "has one copy", func(g *overview.GuestStatus) bool { return len(g.Copies) == 1 && g.Replica == "" })
		c.onA("status", 0, "WARNING  web is missing a copy")
		c.onA("drill host=host-f", 0, "DATA IS LOST")
	})
}
