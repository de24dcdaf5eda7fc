package agent_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

var (
	oldVolume = ft.DiskSpec{Target: "vdb", Device: "virtio-disk1", Image: "/images/old.qcow2", Format: "qcow2"}
	newVolume = ft.DiskSpec{Target: "vdb", Device: "virtio-disk1", Image: "/images/new.qcow2", Format: "qcow2"}
)

// attachAndCopy gives web a second disk, and waits until its replica has that.
func (c *cluster) attachAndCopy(k ft.DiskSpec) {
	c.t.Helper()
	c.nodes["f"].Attach(uuidOf("web"), k)
	c.within(time.Second, "web is not called protected", c.notProtected)
	c.within(2*time.Minute, "web is protected", func() error { return c.protection("a", ft.ProtectionProtected) })
}

func (c *cluster) notProtected() error {
	if p, err := c.pairStatus("a"); err != nil || p.Protection.State == ft.ProtectionProtected {
		return fmt.Errorf("%+v, %w", p.Protection, err)
	}
	return nil
}

// losesItsHost cuts the power of web's host.
func (c *cluster) losesItsHost() {
	c.kill(c.nodes["f"])
	c.nodes["f"].Crash()
}

func (c *cluster) wantStartedWithOneDisk() {
	c.t.Helper()
	c.within(time.Minute, "web serves on host-b", func() error { return c.serves("b") })
	if disks := c.nodes["b"].Disks(uuidOf("web")); len(disks) != 1 {
		c.t.Errorf("it has %+v, want only its first disk", disks)
	}
}

// No event wakes the update of the replica in these hosts, so only the leader knows of the change.
func TestNoFailoverStartsADetachedVolume(t *testing.T) {
	withRequired(t, func(t *testing.T, c *cluster) {
		c.attachAndCopy(oldVolume)
		c.nodes["f"].Detach(uuidOf("web"), "vdb")
		elapse(time.Second, "the host is lost a second after the change")
		c.losesItsHost()
		c.wantStartedWithOneDisk()
	})
}

func TestAFailoverRightAfterASwap(t *testing.T) {
	withRequired(t, func(t *testing.T, c *cluster) {
		c.attachAndCopy(oldVolume)
		c.nodes["f"].Detach(uuidOf("web"), "vdb")
		c.nodes["f"].Attach(uuidOf("web"), newVolume)
		c.nodes["f"].CountWrite(uuidOf("web"))
		elapse(time.Second, "the status may lag by a second")
		if err := c.notProtected(); err != nil {
			t.Errorf("a second after the swap: %v", err)
		}
		c.losesItsHost()
		outlastPromoteAfter()
		_, err := c.nodes["a"].client.StartFailover(t.Context(), wire.FailoverRequest{Pair: "web"})
		wantFault(t, "without --force", err, ft.FaultRefused, "is missing the new disk vdb")
		if _, err := c.nodes["a"].client.StartFailover(t.Context(), wire.FailoverRequest{Pair: "web", Force: true}); err != nil {
			t.Fatal(err)
		}
		c.wantStartedWithOneDisk()
	})
}

func TestAGuestIsProtectedAgainAfterASwap(t *testing.T) {
	for _, target := range []string{"vdb", "vdc"} {
		t.Run(target, func(t *testing.T) {
			withWebOn(t, "abf", autoFailover, func(t *testing.T, c *cluster) {
				c.attachAndCopy(oldVolume)
				was := c.websGeneration()
				c.nodes["f"].Detach(uuidOf("web"), "vdb")
				k := newVolume
				k.Target = target
				if c.attachAndCopy(k); c.websGeneration() != was {
					t.Error("its first disk has lost its replica")
				}
				c.losesItsHost()
				c.within(10*time.Second, "web serves on host-b", func() error { return c.serves("b") })
				if disks := c.nodes["b"].Disks(uuidOf("web")); len(disks) != 2 || !strings.Contains(disks[1].Image, "new") {
					t.Errorf("it has %+v, want the new volume", disks)
				}
			})
		})
	}
}

// libvirt forgets such a disk with the process, so only the metadata of the old copy show that the image belongs to it.
func TestTheOldImageOfALiveOnlyDiskDoesNotBlockAReplica(t *testing.T) {
	withWebOn(t, "abcf", autoFailover, func(t *testing.T, c *cluster) {
		disk := oldVolume
		disk.Image = c.nodes["f"].KVM().GuestDir() + "/web-vdb.qcow2"
		c.nodes["f"].AttachLive(uuidOf("web"), disk)
		c.within(time.Second, "web is not called protected", c.notProtected)
		c.webIsOn("f", "b")
		c.freezeWeb()
		c.within(pastHang, "web serves on host-b", func() error { return c.serves("b") })
		c.webIsOn("b", "")
		c.onA("failback web --yes", 0, "")
		c.webIsOn("f", "")
		for _, k := range c.nodes["f"].Disks(uuidOf("web"))[1:2] {
			if k.Image != disk.Image {
				t.Errorf("vdb is %s, want %s", k.Image, disk.Image)
			}
		}
	})
}
