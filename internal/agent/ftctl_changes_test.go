package agent_test

import (
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
)

func TestFtctlGrowsADiskWithThreeReplicas(t *testing.T) {
	withRequired(t, func(t *testing.T, c *cluster) {
		ctx := t.Context()
		c.expects(ctx, "protect web --replicas 3 --yes", 0, "")
		was := c.websGeneration()
		c.expects(ctx, "resize web vda 2GiB --yes", 0, "with its replicas on")
		c.expects(ctx, "resize web vda 1GiB --yes", exit.Refused, "")
		c.expects(ctx, "resize web vda +2TiB --yes", exit.Refused, "")
		c.expects(ctx, "resize web vda +1GiB --yes", 0, "from 2 GiB to 3 GiB")
		elapse(15*time.Second, "a harm to the replica has the time to show")
		if c.websGeneration() != was {
			t.Error("it has lost a replica")
		}
		c.expects(ctx, "switch web --yes", 0, "")
		c.expects(ctx, "resize web vda +1GiB --yes", 0, "from 3 GiB to 4 GiB")
	})
}

func (c *cluster) websGeneration() int {
	c.t.Helper()
	p, err := c.pairStatus("a")
	if err != nil || p.Protection.State != ft.ProtectionProtected {
		c.t.Fatalf("%+v, %v: want web protected", p.Protection, err)
	}
	return p.Protection.Generation
}

//test:goroutines
func TestFtctlChangesAGuestThatStaysProtected(t *testing.T) {
	withRequired(t, func(t *testing.T, c *cluster) {
		ctx := t.Context()
		c.expects(ctx, "protect web --to host-d", 0, "--move")
		c.expects(ctx, "protect web --separate-by host --dry-run", 0, "would get these settings")
		c.expects(ctx, "protect web --to host-e --move --yes", exit.Usage, "") // its own rack
		was := c.websGeneration()
		c.expects(ctx, "protect web --separate-by host --require-watchdog --yes", 0, "has the new settings")
		c.expects(ctx, "protect web --separate-by host --require-watchdog", 0, "(already)")
		if c.websGeneration() != was {
			t.Error("it has lost its replica")
		}
		c.expects(ctx, "switch web --yes", 0, "")
		c.webIsWhole()
		c.expects(ctx, "protect web --separate-by host --require-watchdog", 0, "(already)")
		c.expects(ctx, "protect web --to host-a --move --yes", 0, "web has a replica on host-a")
		c.webUses("ab")
	})
}
