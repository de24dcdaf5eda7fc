package agent_test

import (
	"errors"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/sim/qemusim"
)

// contentOfWeb returns the content of web's images on a host.
func (c *cluster) contentOfWeb(letter string) (content qemusim.Content) {
	c.webOn(letter, func(d *qemusim.Domain) { content = d.Content() })
	return content
}

// repairsWithoutAgent changes the images of web on host-f, whose agent is not running, and then starts that agent.
func (c *cluster) repairsWithoutAgent() (repaired qemusim.Content) {
	c.nodes["f"].PowerOn()
	elapse(2*time.Second, "the repair begins")
	c.writesOff()
	repaired = c.contentOfWeb("f")
	c.isolate(c.nodes["f"], false)
	c.run(c.nodes["f"])
	return repaired
}

func TestARepairThatNoAgentHasSeenOutdatesTheReplica(t *testing.T) {
	for name, stop := range map[string]func(*cluster){
		"after a crash": func(c *cluster) { c.nodes["f"].Kill(uuidOf("web")) },
		"after a shutdown": func(c *cluster) {
			if err := c.nodes["f"].Stop(uuidOf("web"), ft.StopShutOff); err != nil {
				c.t.Fatal(err)
			}
		},
		"after a power failure": func(c *cluster) { c.nodes["f"].PowerOff() },
	} {
		t.Run(name, func(t *testing.T) {
			withFileStats(t, "abcf", func(_ *testing.T, c *cluster) {
				c.onA(protectWeb, 0, "is protected")
				c.onA("pause --yes", 0, "")
				generation := c.replicasOfWeb("f")[0]
				c.kill(c.nodes["f"])
				stop(c)
				c.repairsWithoutAgent()
				c.until(20*time.Second, "the replica is outdated", func() bool { return c.record("web").Outdated(generation) })
			})
		})
	}
}

func TestARepairThatNoAgentHasSeenSurvivesAFailover(t *testing.T) {
	withFileStats(t, "abcf", func(t *testing.T, c *cluster) {
		c.onA(protectWeb, 0, "is protected")
		c.losePower("f")
		c.within(time.Minute, "web serves on host-b", func() error { return c.serves("b") })
		repaired := c.repairsWithoutAgent()
		c.until(time.Minute, "the old copy is listed as unique", func() bool {
			s, err := c.nodes["a"].client.Status(t.Context())
			return err == nil && len(s.StaleCopies) == 1 && s.StaleCopies[0].Unique && !s.StaleCopies[0].Safe
		})
		c.onA("status", 0, "have changes that the guest is missing")
		c.webIsWhole()
		if c.contentOfWeb("f") != repaired {
			t.Error("the repair was overwritten")
		}
		c.keepsUntilDiscarded("f", ft.StaleGuest)
	})
}

// A host whose start has failed may withdraw from the failover, so the guest must not have written there.
func TestAFailoverThatAStartedHookFailsHasNotRunTheGuest(t *testing.T) {
	withFileStats(t, "abcf", func(t *testing.T, c *cluster) {
		c.onA(protectWeb, 0, "is protected")
		target := c.nodes["b"].KVM()
		c.webOn("b", func(*qemusim.Domain) { target.Fail["started-hook"] = errors.New("hook script execution failed") })
		c.losePower("f")
		before := c.contentOfWeb("b")
		elapse(20*time.Second, "host-b tries to start web")
		if c.serves("b") == nil || c.contentOfWeb("b") != before {
			t.Fatal("web has run on host-b")
		}
		c.webOn("b", func(*qemusim.Domain) { delete(target.Fail, "started-hook") })
		c.within(time.Minute, "web serves on host-b", func() error { return c.serves("b") })
	})
}
