package agent_test

import (
	"slices"
	"testing"
	"testing/fstest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
)

const keepStaleTwoMinutes = "[failover]\nmode = 'auto'\n[protect]\nkeep_stale = '2m'\nrebuild_after = '1h'\n"

// leavesCleanCopyOnF fails web over to host-b, and returns when the status lists the copy on host-f as safe to delete.
func (c *cluster) leavesCleanCopyOnF() {
	c.t.Helper()
	c.losePower("f")
	c.within(time.Minute, "web is failed over", func() error { return c.serves("b") })
	c.within(time.Minute, "web is protected", func() error { return c.protection("a", ft.ProtectionProtected) })
	c.nodes["f"].files["etc/libvirt/hooks/qemu.d/50-ftagent"] = &fstest.MapFile{Mode: 0o755} // only a host with the hook can confirm a clean failover
	c.regainPower("f")
	c.awaitSaid(time.Minute, "status", "its failover was clean")
}

func TestDiscardAllDeletesASafeCopy(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, keepAMinute, func(t *testing.T, c *cluster) {
		c.leavesCleanCopyOnF()
		c.onA("discard --all nowhere", exit.Usage, "there is no host")
		c.onA("discard --all host-b --yes", 0, "there are no stale copies on host-b")
		c.onA("discard --all --dry-run", 0, "would delete the old guest web on host-f")
		c.onA("discard --all", exit.Usage, "nothing was changed")
		c.onA("discard --all host-f --yes", 0, "deleted the old guest web on host-f")
		if err := c.lacks("f", "web"); err != nil {
			t.Error(err)
		}
		c.onA("status web --exit-code", 0, "")
	})
}

func TestASafeCopyExpires(t *testing.T) {
	withWebOn(t, "abcf", keepStaleTwoMinutes, func(t *testing.T, c *cluster) {
		c.leavesCleanCopyOnF()
		c.throughout(20*time.Second, func() { c.onA("status", 0, "not before") })
		c.within(2*time.Minute, "host-f has no copy", func() error { return c.lacks("f", "web") })
		c.onA("status web --exit-code", 0, "")
	})
}

// An upgrade may turn protect.keep_stale on, and must not delete at once what was kept until then.
func TestAStaleCopyIsKeptForTheWholeTimeAfterAnUpgrade(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "[protect]\nkeep_stale = '0s'\n", func(t *testing.T, c *cluster) {
		c.leavesCleanCopyOnF()
		elapse(2*time.Minute, "the copy becomes older than the next version keeps it")
		c.policy = oneTry + keepStaleTwoMinutes
		for _, letter := range []string{"a", "c", "e"} {
			c.nodes[letter].version = "next"
			c.restartAgent(c.nodes[letter])
			c.settled(letter, 6)
		}
		elapse(45*time.Second, "the new leader could delete the copy")
		c.onA("status", 0, "not before")
		c.within(3*time.Minute, "host-f has no copy", func() error { return c.lacks("f", "web") })
	})
}

func TestASafeCopyDoesNotExpireWhileItsGuestIsDegraded(t *testing.T) {
	withWebOn(t, "abcf", keepStaleTwoMinutes, func(t *testing.T, c *cluster) {
		c.leavesCleanCopyOnF()
		s, err := c.nodes["a"].client.Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		web := s.Pairs[slices.IndexFunc(s.Pairs, func(p overview.PairStatus) bool { return p.Name == "web" })]
		replica := string(web.FirstSecondary().Host)
		letter := replica[len(replica)-1:]
		c.losePower(letter)
		elapse(3*time.Minute, "protect.keep_stale runs out")
		c.onA("status -o wide", 0, "its failover was clean")
		c.regainPower(letter)
		c.within(3*time.Minute, "host-f has no copy", func() error { return c.lacks("f", "web") })
	})
}
