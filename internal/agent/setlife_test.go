package agent_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/monitor/summary"
)

// withTwoReplicas has web on host-f, with replicas on host-b and host-d.
func withTwoReplicas(t *testing.T, f func(t *testing.T, c *cluster)) {
	t.Helper()
	withWebAs(t, ft.MechanismMirror, "[failover]\nmode = 'auto'\n"+impatient, func(t *testing.T, c *cluster) {
		c.expects(t.Context(), "protect web --replicas 2 --to host-d --yes", 0, "")
		f(t, c)
	})
}

func (c *cluster) losePower(letter string) {
	c.nodes[letter].PowerOff()
	c.kill(c.nodes[letter])
}

// webIsWhole waits until web serves, and has all of its replicas.
func (c *cluster) webIsWhole() {
	c.t.Helper()
	c.within(3*time.Minute, "web has all of its replicas", func() error {
		p, err := c.pairStatus("a")
		at := c.sim.Serving(uuidOf("web"))
		if err == nil && (!summary.SetOf(&p).Complete() || p.Protection.State != ft.ProtectionProtected || len(at) != 1 || p.Primary.Host != at[0]) {
			err = fmt.Errorf("it serves on %v with %+v", at, p.Protection)
		}
		return err
	})
}

// The host of the first replica accepts no guests.
func TestASetLeavesAHostThatShutsDown(t *testing.T) {
	withTwoReplicas(t, func(t *testing.T, c *cluster) {
		c.onA("cordon host-b", 0, "")
		c.shutDown("f")
		if err := c.serves("d"); err != nil {
			t.Fatal(err)
		}
		c.webIsWhole()
	})
}

func TestTheEndOfASetRemovesEveryReplica(t *testing.T) {
	for name, commands := range map[string][]string{
		"running":            {"unprotect web --yes"},
		"after a switchover": {"switch web --yes", "unprotect web --yes"},
	} {
		t.Run(name, func(t *testing.T) {
			withTwoReplicas(t, func(t *testing.T, c *cluster) {
				for _, command := range commands {
					c.expects(t.Context(), command, 0, "")
				}
				c.within(time.Minute, "only the guest is left", func() error {
					left := map[string]*ft.PairMetadata{}
					for letter, n := range c.nodes {
						if g, err := n.Guest(t.Context(), uuidOf("web")); err == nil {
							left[letter] = g.Pair
						}
					}
					if _, gone := c.pairStatus("a"); len(left) != 1 || gone == nil {
						return fmt.Errorf("it is on %v", left)
					}
					return nil
				})
			})
		})
	}
}

func TestUnsetOutdatesEveryReplica(t *testing.T) {
	withTwoReplicas(t, func(t *testing.T, c *cluster) {
		ctx, ask := t.Context(), c.nodes["a"].client
		c.expects(ctx, "stop web --yes", 0, "")
		c.kill(c.nodes["d"])
		c.awaitDead("a", "d")
		c.expectsOf(ctx, ask, "pair unset web --yes", 0, "no longer protected")
		c.losePower("f")
		c.isolate(c.nodes["d"], false)
		c.run(c.nodes["d"])
		outlastPromoteAfter()
		if code, _, _ := c.typesTo(ctx, ask, "failover web --force --yes"); code == 0 || len(c.sim.Serving(uuidOf("web"))) > 0 {
			t.Errorf("got exit code %d, and it serves on %v", code, c.sim.Serving(uuidOf("web")))
		}
	})
}

func TestAStoppedSetStartsWithoutSomeHosts(t *testing.T) {
	for lost, command := range map[string]string{"b": "start web", "f": "start web --force --yes", "fb": "start web --force --yes"} {
		t.Run(lost, func(t *testing.T) {
			withTwoReplicas(t, func(t *testing.T, c *cluster) {
				ask := c.nodes["a"].client
				c.expectsOf(t.Context(), ask, "stop web --yes", 0, "web is off on host-f")
				for _, letter := range lost {
					c.losePower(string(letter))
				}
				c.throughout(30*time.Second, func() {
					if at := c.sim.Serving(uuidOf("web")); len(at) > 0 {
						t.Errorf("it was started on %v", at)
					}
				})
				c.expectsOf(t.Context(), ask, command, 0, "")
				c.webIsWhole()
			})
		})
	}
}

func TestRebalanceSwitchesASetOver(t *testing.T) {
	withTwoReplicas(t, func(t *testing.T, c *cluster) {
		for _, name := range []string{"x", "y", "z"} {
			c.nodes["f"].Start(ft.Guest{Name: name, UUID: uuidOf(name), Demand: ft.Resources{CPU: 1, MemoryMiB: 8192}})
		}
		c.awaitReported("x", "y", "z")
		c.expects(t.Context(), "rebalance --switch --dry-run", 0, "web moves from host-f")
		if err := c.serves("f"); err != nil {
			t.Error(err)
		}
		c.expects(t.Context(), "rebalance --switch --yes", 0, "web is running on")
		c.webUses("bdf")
	})
}

func TestPreflightOfASet(t *testing.T) {
	withTwoReplicas(t, func(t *testing.T, c *cluster) {
		c.expects(t.Context(), "preflight web host-a", 0, "host-b -> host-a")
		c.expects(t.Context(), "preflight web host-c", 0, "host-d -> host-c")
		c.expects(t.Context(), "preflight web host-e", 0, "all checks passed")
		c.expects(t.Context(), "preflight web host-d", 5, "")
		c.expects(t.Context(), "cordon host-a", 0, "")
		c.expects(t.Context(), "drain host-b --dry-run --preflight", 0, "no objections")
	})
}

// web is to move to host-c, which takes the replica from host-d. host-e leads. The fault comes during the copy, or during the switchover.
func TestAFaultWhileASetMoves(t *testing.T) {
	tier.Long(t)
	for _, fault := range []string{"Ctrl-C", "f", "b", "d", "c", "e"} {
		for _, during := range []string{"copy", "switchover"} {
			t.Run(fault+" in the "+during, func(t *testing.T) {
				withTwoReplicas(t, func(t *testing.T, c *cluster) {
					ask := c.nodes["a"].client
					c.expects(t.Context(), "leader transfer host-e", 0, "")
					c.settled("a", 6)
					c.sim.SlowCopies(10 * time.Second)
					ctx, interrupt := context.WithCancel(t.Context())
					defer interrupt()
					ended := make(chan struct{})
					go func() {
						defer close(ended)
						c.typesTo(ctx, ask, "switch web --to host-c --yes") // how it ends depends on the moment
					}()
					elapse(5*time.Second, "half of the copy is done")
					if during == "switchover" {
						c.catch(time.Minute, 20*time.Millisecond, "the switchover begins", func() bool {
							v, _ := ask.FailoverStatus(ctx, "web")
							return v.Record.FailoverInProgress()
						})
					}
					if fault == "Ctrl-C" {
						interrupt()
					} else {
						c.losePower(fault)
					}
					<-ended
					elapse(20*time.Second, "the fault has the time to show")
					c.webIsWhole()
					if fault != "c" {
						c.expectsOf(t.Context(), ask, "switch web --to host-c --yes", 0, "on host-c")
						c.webIsWhole()
					}
				})
			})
		}
	}
}
