package agent_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/sim/qemusim"
)

// keepsUntilDiscarded checks that the only stale copy stays on a host until it is discarded by name.
func (c *cluster) keepsUntilDiscarded(letter string, kind ft.StaleCopyKind) {
	c.t.Helper()
	var staleCopy overview.StaleCopy
	c.within(time.Minute, "the status names the leftover", func() error {
		s, err := c.nodes["a"].client.Status(c.t.Context())
		if err != nil || len(s.StaleCopies) != 1 {
			return fmt.Errorf("%+v, %w", s.StaleCopies, err)
		}
		staleCopy = s.StaleCopies[0]
		return nil
	})
	if staleCopy.Host != c.nodes[letter].name || staleCopy.Kind != kind || !staleCopy.Kept {
		c.t.Errorf("got %+v, want a %s that is kept on host-%s", staleCopy, kind, letter)
	}
	command := strings.TrimPrefix(staleCopy.Help.Line, "ftctl ")
	c.onA(command+" --dry-run", 0, "this would delete")
	c.onA(command, exit.Usage, "nothing was changed")
	c.throughout(30*time.Second, func() {
		c.onA("status", 0, cmp.Or(staleCopy.Recover.Line, staleCopy.Help.Line))
	})
	c.onA(command+" --yes", 0, "was deleted")
	if err := c.lacks(letter, "web"); err != nil {
		c.t.Error(err)
	}
	c.onA(command+" --yes", exit.Usage, "has no stale copy")
}

func TestAReplacedReplicaGoesByItself(t *testing.T) {
	withOrdinary(t, func(t *testing.T, c *cluster) {
		c.onA(protectWeb, 0, "")
		c.onA("discard web host-b --yes", exit.Usage, "has no stale copy")
		c.losePower("b")
		c.awaitLostReplica("b")
		c.onA("protect web --to host-d --yes", 0, "")
		c.onA("pause", 0, "")
		c.regainPower("b")
		c.awaitSaid(30*time.Second, "status", "the old replica of web on host-b")
		c.throughout(30*time.Second, func() {
			c.onA("status", 0, "the old replica of web on host-b")
		})
		rescue := qemusim.Ordinary(uuidOf("rescue"), "rescue", 1, 1)
		if err := c.nodes["b"].Create(rescue); err != nil {
			t.Fatal(err)
		}
		c.nodes["b"].Attach(rescue.UUID, ft.DiskSpec{Target: "vdb", Image: "/images/web.qcow2", Format: "qcow2"})
		c.onA("discard web host-b --yes", exit.Refused, "guest rescue on host-b uses")
		c.nodes["b"].Remove(rescue.UUID)
		c.onA("resume", 0, "")
		c.within(time.Minute, "host-b is rid of it", func() error { return c.lacks("b", "web") })
		c.onA("status web --exit-code", 0, "")
	})
}

// A disk that was added only to the old copy's definition is never deleted, and nothing announces that before the removal.
func TestDiscardNamesTheImagesThatStay(t *testing.T) {
	const image = "/images/extra.raw"
	for command, want := range map[string]string{
		"discard web host-f --yes":         "was deleted, except for the image " + image + ", which stays on host-f",
		"discard --all --yes":              "except for the image " + image + ", which stays on host-f",
		"discard web host-f --yes -o json": `"kept_images"`,
	} {
		t.Run(command, func(t *testing.T) {
			withWebOn(t, "abcf", keepAMinute, func(_ *testing.T, c *cluster) {
				c.leavesCleanCopyOnF()
				c.onWeb("f", func(d *qemusim.Domain) {
					c.nodes["f"].KVM().Images[image] = true
					d.Config.Disks = append(slices.Clone(d.Config.Disks), ft.DiskSpec{Target: "vdx", Image: image, Format: "raw"})
				})
				c.onA(command, 0, want)
			})
		})
	}
}

func TestAFormerPrimaryIsKept(t *testing.T) {
	for name, then := range map[string]func(*cluster){
		"protected":   func(*cluster) {},
		"unprotected": func(c *cluster) { c.onA("unprotect web --yes", 0, "") },
		"deleted": func(c *cluster) {
			c.nodes["b"].Delete(uuidOf("web"))
			elapse(70*time.Second, "protect.keep_deleted runs out")
		},
	} {
		t.Run(name, func(t *testing.T) {
			withWebOn(t, "abcf", keepAMinute, func(t *testing.T, c *cluster) {
				c.losePower("f")
				c.within(time.Minute, "web is failed over", func() error { return c.serves("b") })
				c.within(3*time.Minute, "web is protected", func() error { return c.protection("a", ft.ProtectionProtected) })
				then(c)
				c.regainPower("f")
				c.keepsUntilDiscarded("f", ft.StaleGuest)
			})
		})
	}
}

// The replica on host-d is newer than the outdated one from which the guest goes on. A later switchover does not make that forgotten.
func TestAReplicaThatWasPassedOverIsKept(t *testing.T) {
	withWebOn(t, "abcdf", "[failover]\nmode = 'confirm'\n[protect]\nkeep_stale = '1m'\n", func(t *testing.T, c *cluster) {
		c.losePower("b")
		c.awaitLostReplica("b")
		c.onA("protect web --to host-d --yes", 0, "")
		c.losePower("f")
		c.losePower("d")
		outlastPromoteAfter()
		c.regainPower("b")
		outlastPromoteAfter()
		c.onA("failover web --outdated --force --yes", 0, "")
		c.onA("protect web --yes", 0, "")
		c.onA("switch web --yes", 0, "")
		c.regainPower("d")
		c.awaitSaid(time.Minute, "discard --all --yes", "KEPT     the old replica of web on host-d")
		elapse(time.Minute, "protect.keep_stale runs out")
		c.keepsUntilDiscarded("d", ft.StaleReplica)
	})
}
