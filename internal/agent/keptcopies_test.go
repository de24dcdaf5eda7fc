package agent_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/sim/qemusim"
)

func (c *cluster) imageOfWeb(letter string) (image string) {
	c.webOn(letter, func(d *qemusim.Domain) { image = d.Definition().Disks[0].Image })
	return image
}

func (c *cluster) hasImageOnF(image string) bool {
	has, err := c.nodes["f"].Libvirt().HasImage(c.t.Context(), image)
	return has && err == nil
}

// awaitUniqueCopyOnF waits until the status lists only the old guest on host-f, as a copy that may hold unique writes.
func (c *cluster) awaitUniqueCopyOnF() (old overview.StaleCopy) {
	c.t.Helper()
	c.within(time.Minute, "the copy on host-f is listed", func() error {
		s, err := c.nodes["a"].client.Status(c.t.Context())
		if err != nil || len(s.StaleCopies) != 1 {
			return fmt.Errorf("%+v, %w", s.StaleCopies, err)
		}
		if old = s.StaleCopies[0]; old.Host != "host-f" || !old.Unique || old.Safe {
			return fmt.Errorf("%+v", old)
		}
		return nil
	})
	return old
}

// The old guest on host-f has writes that the failover has given up.
func TestNoCommandOverwritesUniqueWrites(t *testing.T) {
	withWebOn(t, "abcf", "[failover]\nmode = 'confirm'\n", func(t *testing.T, c *cluster) {
		c.losePower("b")
		c.awaitLostReplica("b")
		c.losePower("f")
		c.regainPower("b")
		c.awaitDead("a", "f")
		outlastPromoteAfter()
		c.onA("failover web --outdated --force --yes", 0, "")
		c.onA("protect web --yes", 0, "")
		c.regainPower("f")
		c.awaitUniqueCopyOnF()
		c.settled("a", 4)
		c.onA("discard --all --yes", 0, "KEPT")
		oldImage := c.imageOfWeb("f")
		if said := c.exits(0, "protect web --to host-f --move --yes"); strings.Contains(said, "overwrites") {
			t.Errorf("a replica beside the old copy: %s", said)
		}
		name := c.awaitUniqueCopyOnF().Name
		c.onA("failback web --yes", 0, "")
		c.onA("discard --all --yes", 0, "KEPT")
		if newImage := c.imageOfWeb("f"); newImage == oldImage || !c.hasImageOnF(oldImage) {
			t.Fatalf("web runs from %s, and the old image %s must be another file that still exists", newImage, oldImage)
		}
		c.onA("discard web host-f --yes", exit.Usage, "has no stale copy")
		c.onA("discard "+name+" host-f --yes", 0, "was deleted")
		if c.hasImageOnF(oldImage) || !c.hasImageOnF(c.imageOfWeb("f")) {
			t.Error("the discard has not deleted exactly the old image")
		}
	})
}

// The leader does not know that the guest writes alone, so its failover needs no --force.
func TestTheCopyOfAStandaloneGuestIsKept(t *testing.T) {
	withWebOn(t, "abcf", "", func(t *testing.T, c *cluster) {
		f := c.nodes["f"]
		c.onA("pause", 0, "")
		c.isolate(f, true)
		f.Unlink(true)
		elapse(10*time.Second, "the lease runs out")
		if v, err := f.client.Standalone(t.Context(), wire.StandaloneRequest{Guest: "web"}); err != nil || !v.Forced {
			t.Fatalf("%+v, %v", v, err)
		}
		c.within(5*time.Second, "web writes alone", c.writes)
		c.losePower("f")
		c.onA("resume", 0, "")
		c.webIsOn("b", "")
		f.Unlink(false)
		c.isolate(f, false)
		c.regainPower("f")
		c.awaitUniqueCopyOnF()
		c.settled("a", 4)
		c.onA("failback web --yes", 0, "")
		if old := c.awaitUniqueCopyOnF(); !strings.HasPrefix(old.Name, "web-kept-") {
			t.Errorf("got %+v, want a copy that was set aside", old)
		}
	})
}

// Without libvirt's hook, host-f cannot confirm that the failover was clean.
func TestProtectWarnsBeforeItReusesAKeptCopy(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "", func(_ *testing.T, c *cluster) {
		c.losePower("f")
		c.webIsOn("b", "")
		c.regainPower("f")
		c.awaitSaid(time.Minute, "status", "a new replica may reuse it")
		c.settled("a", 6)
		c.onA("protect web --to host-f --move --yes", 0, "a replica on host-f overwrites the old copy of web there")
		c.webIsOn("b", "f")
	})
}

func TestTheLastCopyOfAnUnprotectedGuestCanBeFreed(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
		c.losePower("f")
		c.webIsOn("b", "")
		c.regainPower("f")
		c.awaitSaid(time.Minute, "status", "the old guest web on host-f")
		c.onA("unprotect web --yes", 0, "")
		c.nodes["b"].Remove(uuidOf("web"))
		c.awaitSaid(time.Minute, "discard --all --yes", "it is the guest's last copy")
		if said := c.onA("discard --all --yes", 0, "ftctl free web && virsh start web"); strings.Contains(said, "ftctl discard") {
			t.Errorf("the command that deletes the last copy is suggested: %s", said)
		}
		c.ftctl(c.nodes["f"], "free", "web", "--yes")
		if err := c.nodes["f"].Libvirt().Start(t.Context(), uuidOf("web")); err != nil {
			t.Error(err)
		}
	})
}
