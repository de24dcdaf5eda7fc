package agent_test

import (
	"errors"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// copying begins a first copy of web to host-b that takes an hour.
func (c *cluster) copying() {
	c.t.Helper()
	c.sim.SlowCopies(time.Hour)
	c.expects(c.t.Context(), protectWeb+" --wait=false", 0, " is running; watch it")
	c.awaitCopy("web")
	c.sim.SlowCopies(0)
}

func (c *cluster) lacks(host, name string) error {
	if _, err := c.nodes[host].Guest(c.t.Context(), uuidOf(name)); !c.nodes[host].IsNoGuest(err) {
		return errors.New("it still has " + name)
	}
	return nil
}

func TestUnprotectWaitsForNoCopy(t *testing.T) {
	withOrdinary(t, func(t *testing.T, c *cluster) {
		c.expects(t.Context(), "protect shop --kind mirror --to host-a --yes", 0, "")
		c.copying()
		c.expects(t.Context(), "unprotect shop --yes", 0, "no longer protected")
		c.expects(t.Context(), "unprotect web --yes", 0, "no longer protected")
		if err := errors.Join(c.lacks("a", "shop"), c.lacks("b", "web")); err != nil {
			t.Error(err)
		}
		c.expects(t.Context(), protectWeb, 0, " is protected (")
	})
}

func TestAFailedUnprotectLeavesNothingBehind(t *testing.T) {
	withOrdinary(t, func(t *testing.T, c *cluster) {
		c.expects(t.Context(), protectWeb, 0, "")
		c.nodes["f"].StopRelay(true)
		if err := c.nodes["f"].client.UnsetPair(t.Context(), "web"); err == nil {
			t.Fatal("the pair was ended without the relay")
		}
		c.nodes["f"].StartRelay()
		c.expects(t.Context(), protectWeb, 0, "")
		c.nodes["b"].Kill(uuidOf("web"))
		c.awaitNextReports()
		c.webGetsProtected()
	})
}

func TestAPartialReplicaIsRemovedWhenItsHostIsBack(t *testing.T) {
	withOrdinary(t, func(t *testing.T, c *cluster) {
		c.copying()
		old := c.nodes["b"]
		c.kill(old)
		old.Crash()
		c.ended("f", 5*time.Minute)
		c.settled("f", 5)
		c.expects(t.Context(), "protect web --to host-c --yes", 0, "")
		c.isolate(old, false)
		c.run(old)
		c.within(time.Minute, "host-b is rid of it", func() error { return c.lacks("b", "web") })
		if err := c.protection("f", ft.ProtectionProtected); err != nil {
			t.Error(err)
		}
	})
}

func TestProtectSaysWhyAGuestIsDown(t *testing.T) {
	withOrdinary(t, func(t *testing.T, c *cluster) {
		c.failsAtFirst()
		c.nodes["f"].Kill(uuidOf("web"))
		elapse(time.Second, "the command comes between the crash and the restart")
		c.expects(t.Context(), protectWeb, 5, "web cannot get a replica now, because it is not known to be running; its QEMU crashed")
	})
}
