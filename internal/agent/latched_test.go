package agent_test

import (
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// withLatched runs a mirrored guest on host-f, whose replica is on host-b, in mode auto. No host has a watchdog or a fence device.
func withLatched(t *testing.T, f func(t *testing.T, c *cluster)) {
	t.Helper()
	withWebAs(t, ft.MechanismMirror, "[failover]\nmode = \"auto\"\n", f)
}

// The guest serves elsewhere before membership has given its host up, and gets a new replica.
func TestFailoverWithoutFenceOrWatchdog(t *testing.T) {
	withLatched(t, func(t *testing.T, c *cluster) {
		c.kill(c.nodes["f"])
		c.nodes["f"].Crash()
		took := c.within(6*time.Second, "web serves on host-b", func() error { return c.serves("b") })
		t.Logf("web serves on host-b %v after the crash", took)
		c.again("a", "b")
	})
}

// The agent of a host is dead and its replication link is cut, so nothing is heard of its guest. Its kernel refuses connections.
func TestNoFailoverWhileTheKernelAnswers(t *testing.T) {
	withLatched(t, func(t *testing.T, c *cluster) {
		f := c.nodes["f"]
		c.kill(f)
		c.isolate(f, false)
		f.Unlink(true)
		time.Sleep(30 * time.Second)
		v, err := c.nodes["a"].client.StartFailover(t.Context(), wire.FailoverRequest{Pair: "web", Force: true})
		if err == nil || !strings.Contains(err.Error(), "the kernel of host-f still answers") {
			t.Errorf("got %+v, %v: want a refusal, even with --force", v, err)
		}
		if err := c.serves("f"); err != nil {
			t.Error(err)
		}
	})
}
