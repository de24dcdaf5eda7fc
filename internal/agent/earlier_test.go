package agent_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// loseReplicaOfWeb outdates the replica of web, whose host has this much space for undo files.
func (c *cluster) loseReplicaOfWeb(replica *node, scratchBytes uint64) {
	c.t.Helper()
	letLeaderLook()
	c.sim.SlowCopies(40 * time.Second)
	replica.SetScratchSpace(scratchBytes)
	replica.Kill(uuidOf("web"))
}

// awaitResyncOfWeb returns when a resync has begun to overwrite the old replica of web on a host.
func (c *cluster) awaitResyncOfWeb(replica *node) {
	c.t.Helper()
	c.catch(3*time.Minute, 10*time.Millisecond, "a resync overwrites the replica", func() bool { return replica.IsMixed(uuidOf("web")) })
}

func TestTheLastResortSurvivesResyncs(t *testing.T) {
	for name, meanwhile := range map[string]func(*cluster){
		"the first resync": func(*cluster) {},
		"the replica's agent restarts": func(c *cluster) {
			c.restartAgent(c.nodes["b"])
		},
		"a second resync": func(c *cluster) {
			guest, replica := c.nodes["f"], c.nodes["b"]
			guest.Kill(uuidOf("web"))
			c.until(time.Minute, "web is started again", func() bool {
				c.types("start web")
				return len(c.sim.Serving(uuidOf("web"))) == 1
			})
			c.catch(3*time.Minute, 10*time.Millisecond, "the resync is undone", func() bool { return !replica.IsMixed(uuidOf("web")) })
			c.awaitResyncOfWeb(replica)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withWebOn(t, "abcf", "[failover]\nmode = \"confirm\"\n", func(t *testing.T, c *cluster) {
				replica := c.nodes["b"]
				c.loseReplicaOfWeb(replica, 1<<40)
				c.awaitResyncOfWeb(replica)
				meanwhile(c)
				c.kill(c.nodes["f"])
				c.nodes["f"].Crash()
				if !replica.IsMixed(uuidOf("web")) {
					t.Fatal("the resync has ended too early")
				}
				c.within(3*time.Minute, "the status names the last resort", func() error {
					if _, said := c.types("status web"); !strings.Contains(said, "ftctl failover web --outdated") {
						return fmt.Errorf("it says %s", said)
					}
					_, err := c.nodes["a"].client.StartFailover(t.Context(), wire.FailoverRequest{Pair: "web", Outdated: true, Force: true})
					return err
				})
				c.until(time.Minute, "web serves on host-b", func() bool { return len(c.sim.Serving(uuidOf("web"))) == 1 })
				if replica.IsMixed(uuidOf("web")) {
					t.Error("web runs from a mixture")
				}
			})
		})
	}
}

func TestWithoutSpaceForTheEarlierStateAnotherHostIsPreferred(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
		replica := c.nodes["b"]
		c.loseReplicaOfWeb(replica, 0)
		c.catch(3*time.Minute, 10*time.Millisecond, "another host has the replica", func() bool {
			if replica.IsMixed(uuidOf("web")) {
				t.Fatal("the last complete copy is overwritten")
			}
			g, err := c.nodes["f"].Guest(t.Context(), uuidOf("web"))
			return err == nil && g.Pair.State() == ft.Protected && g.Pair.Replication.Peer.Host != "host-b"
		})
	})
}

func TestWithoutSpaceOrAnotherHostTheResyncContinuesAndTheStatusSaysSo(t *testing.T) {
	withTwoHosts(t, "", func(_ *testing.T, c twoHosts) {
		c.nodes["b"].client = c.nodes["a"].client // ftctl connects through host-b, which this cluster does not have.
		c.loseReplicaOfWeb(c.nodes["c"], 0)
		c.catch(3*time.Minute, 100*time.Millisecond, "the status reports the lack of space", func() bool {
			_, said := c.types("status web")
			return strings.Contains(strings.Join(strings.Fields(said), " "), "its earlier state on host-c is not kept, because there is not enough space")
		})
		c.within(5*time.Minute, "web is protected", func() error { return c.protection("a", ft.ProtectionProtected) })
	})
}
