package agent_test

import (
	"errors"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/sim/qemusim"
)

func TestAGuestKeepsRunningWhenHostsRebootInTurn(t *testing.T) {
	for _, leader := range []string{"a", "c"} {
		t.Run("led by "+leader, func(t *testing.T) {
			withRequired(t, func(t *testing.T, c *cluster) {
				c.types("leader transfer host-" + leader)
				c.shutDown("f")
				elapse(20*time.Second, "host-f reboots")
				c.sim.SlowCopies(2 * time.Minute)
				c.regainPower("f")
				c.within(time.Minute, "host-f has reported", func() error { return c.wantShuttingDown("f", false) })
				if c.protection("a", ft.ProtectionProtected) == nil {
					t.Fatal("the resync is over before the second shutdown")
				}
				c.shutDown("b")
				if err := c.serves("f"); err != nil {
					t.Fatal(err)
				}
			})
		})
	}
}

// resyncWeb gives web a replica on host-b whose copy takes the given time.
func (c *cluster) resyncWeb(takes time.Duration) {
	c.sim.SlowCopies(takes)
	c.answers("unprotect web --yes", 0, "")
	c.answers("protect web --kind mirror --to host-b --yes --wait=false", 0, "")
	c.within(time.Minute, "the copy has begun", func() error {
		if c.statusOfWeb().Sync == nil {
			return errors.New("the status shows no progress")
		}
		return nil
	})
}

func TestAShutdownWaitsOnlyForAStateThatWillPass(t *testing.T) {
	backup := func(c *cluster, job string) { c.webOn("f", func(d *qemusim.Domain) { d.Job = job }) }
	for _, tt := range []struct {
		name              string
		before, meanwhile func(*cluster) // meanwhile runs a minute after the shutdown began
		wantOn            string
		atMost            time.Duration
	}{
		{name: "a backup ends", before: func(c *cluster) { backup(c, "a backup") }, meanwhile: func(c *cluster) { backup(c, "") }, wantOn: "b", atMost: 2 * time.Minute},
		{name: "the leader changes", before: func(c *cluster) { c.resyncWeb(3 * time.Minute) }, meanwhile: func(c *cluster) {
			c.types("leader transfer host-c")
			c.types("leader transfer host-e")
		}, wantOn: "b", atMost: 5 * time.Minute},
		{name: "another host shuts down, as on a UPS", before: func(c *cluster) { c.resyncWeb(5 * time.Minute) },
			meanwhile: func(c *cluster) { c.shutDown("d") }, wantOn: "f", atMost: 70 * time.Second},
		{name: "the host of the replica is dead", before: func(c *cluster) {
			c.losePower("b")
			c.awaitSaid(time.Minute, "status web", "will start protecting it again at")
		}, wantOn: "f", atMost: 15 * time.Second},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withRequired(t, func(t *testing.T, c *cluster) {
				tt.before(c)
				prepared := make(chan time.Duration, 1)
				go func() { prepared <- c.beginShutdown("f") }()
				if tt.meanwhile != nil {
					elapse(time.Minute, "the shutdown waits")
					tt.meanwhile(c)
				}
				if took := <-prepared; took > tt.atMost {
					t.Errorf("the shutdown waited for %v of simulated time, want at most %v", took, tt.atMost)
				}
				if err := c.serves(tt.wantOn); err != nil {
					t.Error(err)
				}
			})
		})
	}
}
