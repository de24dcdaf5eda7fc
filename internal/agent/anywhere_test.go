package agent_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
)

// webIsOn waits until web is protected on these hosts; an empty one stands for any.
func (c *cluster) webIsOn(guest, replica string) {
	c.t.Helper()
	c.within(2*time.Minute, "web is protected on host-"+guest, func() error {
		if err := c.protection(guest, ft.ProtectionProtected); err != nil {
			return err
		}
		p, err := c.pairStatus(guest)
		if at := c.sim.Serving(uuidOf("web")); err != nil || !slices.Equal(at, []ft.HostID{hostOf(guest)}) || replica != "" && p.FirstSecondary().Host != hostOf(replica) {
			return fmt.Errorf("it runs on %v, with the replica %+v: %w", at, p.FirstSecondary(), err)
		}
		return nil
	})
}

func TestAGuestMovesToAnyHost(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
		ctx := t.Context()
		c.expects(ctx, "switch web --to host-d --dry-run", 0, "copied to host-d, and its images on host-b are deleted")
		c.webIsOn("f", "b")
		c.expects(ctx, "switch web --to host-d --yes", 0, "web is running on host-d")
		c.webIsOn("d", "f")
		c.expects(ctx, "switch web --to host-c --yes", 0, "via host-f")
		c.webIsOn("c", "f")
		c.expects(ctx, "switch web --to rack=fd2", 0, "web runs on host-c already")

		c.nodes["a"].FailStarts(errors.New("out of luck"))
		c.expects(ctx, "switch web --to host-a --yes", 1, "out of luck")
		c.webIsOn("c", "f")

		c.sim.SlowCopies(20 * time.Second)
		interrupted, cancel := context.WithCancel(ctx)
		defer time.AfterFunc(5*time.Second, cancel).Stop()
		c.expects(interrupted, "switch web --to host-b --yes", 130, "ftctl switch web --to host-b continues from there")
		c.expects(ctx, "switch web --to host-b --yes -o json", 0, `"ways"`)
		c.webIsOn("b", "c")
	})
}

// web runs on host-f, has its replica on host-b, and is to move to host-d.
func TestAHostDiesWhileAGuestMoves(t *testing.T) {
	tier.Long(t)
	for _, tt := range []struct {
		dies, runsOn string
		code         int
	}{{"f", "b", 1}, {"b", "d", 0}, {"d", "f", 1}, {"c", "d", 0}} {
		t.Run(tt.dies, func(t *testing.T) {
			withWebAs(t, ft.MechanismMirror, "[failover]\nmode = 'auto'\n", func(t *testing.T, c *cluster) {
				c.expects(t.Context(), "leader transfer host-c", 0, "")
				c.settled("a", 6)
				c.sim.SlowCopies(20 * time.Second)
				defer time.AfterFunc(10*time.Second, func() { c.nodes[tt.dies].PowerOff(); c.kill(c.nodes[tt.dies]) }).Stop()
				c.expectsOf(t.Context(), c.nodes["a"].client, "switch web --to host-d --yes", tt.code, "")
				c.webIsOn(tt.runsOn, "")
			})
		})
	}
}

func TestAGuestIsStoppedAndStartedFromAnyHost(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "[failover]\nmode = 'confirm'\n", func(t *testing.T, c *cluster) {
		ctx := t.Context()
		c.expects(ctx, "switch web --yes", 0, "")
		c.webIsOn("b", "f")
		c.expects(ctx, "start web", 0, "web runs on host-b already")
		c.expects(ctx, "stop web --dry-run", 0, "web would be shut down on host-b")
		c.expects(ctx, "stop vm-1 --yes", 2, "not a mirrored guest")
		c.expects(ctx, "stop web --yes", 0, "web is off on host-b\n")
		if at := c.sim.Serving(uuidOf("web")); len(at) > 0 {
			t.Errorf("it runs on %v", at)
		}
		c.nodes["b"].FailStarts(errors.New("out of luck"))
		c.expects(ctx, "start web", 1, "out of luck")
		c.nodes["b"].FailStarts(nil)
		c.expects(ctx, "start web", 0, "web runs on host-b\n")
		c.webIsOn("b", "f")

		c.expects(ctx, "stop web --force --yes", 0, "web is off on host-b\n")
		c.nodes["b"].PowerOff()
		c.kill(c.nodes["b"])
		outlastPromoteAfter()
		c.expects(ctx, "start web --force --yes", 0, "only a failover can start it")
		c.webIsOn("f", "")
	})
}

func TestAStoppedGuestRaisesNoAlarm(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
		ctx := t.Context()
		c.expects(ctx, "rebalance --yes", 0, "")
		for _, stop := range []string{"stop web --yes", "stop web --force --yes"} {
			c.webIsOn("f", "")
			c.expects(ctx, stop, 0, "")
			c.every(8*time.Second, 32*time.Second, func() {
				c.expects(ctx, "check", 0, "1 protected guest off")
			})
			c.expects(ctx, "status --exit-code", 0, "")
			c.expects(ctx, "start web", 0, "")
		}
	})
}
