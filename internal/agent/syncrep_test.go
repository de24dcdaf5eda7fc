package agent_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// powerOff makes machines lose their power.
func (c *cluster) powerOff(letters string) {
	for _, letter := range letters {
		n := c.nodes[string(letter)]
		n.Unlink(true)
		c.kill(n)
		n.Crash()
	}
}

// keepsServing checks all the time that web serves on host-f.
func (c *cluster) keepsServing(d time.Duration, while string) {
	c.t.Helper()
	c.every(100*time.Millisecond, d, func() {
		c.t.Helper()
		if err := c.serves("f"); err != nil {
			c.t.Fatalf("%s: %v", while, err)
		}
	})
}

// writes returns nil if web serves on host-f, and none of its writes waits.
func (c *cluster) writes() error {
	if c.nodes["f"].Holds(uuidOf("web")) {
		return errors.New("a write is held")
	}
	return c.serves("f")
}

// restartAgent replaces the agent of a machine, as an upgrade does.
func (c *cluster) restartAgent(n *node) {
	c.stop(n)
	c.run(n)
}

// outdatedInLedger waits until the ledger has outdated web's first replica.
func (c *cluster) outdatedInLedger() {
	c.t.Helper()
	c.within(time.Minute, "the ledger has outdated the replica", func() error {
		v, err := c.nodes["f"].client.FailoverStatus(c.t.Context(), "web")
		if err == nil && v.Record.OutdatedUpTo < 1 {
			err = fmt.Errorf("record %+v", v.Record)
		}
		return err
	})
}

const withWatchdog = "[failover]\nmode = \"auto\"\nwatchdog = \"/dev/watchdog0\"\n"

// Two of three voters die. The guest and its secondary are on other hosts, and nothing happens to them, also under a new agent.
func TestNoPauseWithoutALeader(t *testing.T) {
	tier.Long(t)
	for _, kind := range []ft.Mechanism{ft.MechanismMirror, ft.MechanismCOLO} {
		t.Run(kind.String(), func(t *testing.T) {
			withWebAs(t, kind, withWatchdog, func(t *testing.T, c *cluster) {
				if kind.Has(ft.LockStep) {
					c.bound()
				}
				c.powerOff("ce")
				c.keepsServing(30*time.Second, "without a leader")
				c.restartAgent(c.nodes["f"])
				c.keepsServing(30*time.Second, "under a new agent")
				g, err := c.nodes["f"].client.Guest(t.Context(), uuidOf("web"))
				if err != nil || g.Health == nil || g.Health.Protection != ft.ProtectionProtected || c.writes() != nil {
					t.Errorf("%v, %+v, %v: want a protected guest that writes", err, g.Health, c.writes())
				}
				if resets, armed := c.nodes["f"].device.is(); resets > 0 || !armed {
					t.Errorf("its host was reset %d times; the watchdog is armed: %v", resets, armed)
				}
			})
		})
	}
}

// With a longer tolerance a cut of some seconds costs nothing, and a failover waits as long as the status has said.
func TestASilenceIsTolerated(t *testing.T) {
	tier.Long(t)
	const tolerance = ft.Tolerance(10 * time.Second)
	withWebAs(t, ft.MechanismMirror, "[failover]\nmode = \"auto\"\ntolerate_silence = \"10s\"\n", func(t *testing.T, c *cluster) {
		c.keepsServing(10*time.Second, "at rest")
		if got := c.ftctl(c.nodes["a"], "status", "web"); !strings.Contains(got, "after about 13s") {
			t.Errorf("the status does not announce 13s:\n%s", got)
		}
		f := c.nodes["f"]
		f.Unlink(true)
		c.keepsServing(tolerance.HeartbeatTimeout()-2*time.Second, "its replica is silent")
		f.Unlink(false)
		c.keepsServing(30*time.Second, "after that")
		if v, err := f.client.FailoverStatus(t.Context(), "web"); err != nil || v.Record.OutdatedUpTo > 0 {
			t.Fatalf("%v, %+v: want its first replica kept", err, v.Record)
		}
		c.powerOff("f")
		began := time.Now()
		c.within(time.Minute, "web serves on host-b", func() error { return c.serves("b") })
		if took := time.Since(began); took < tolerance.Lease() || took > tolerance.StartDelay()+2*time.Second {
			t.Errorf("it was started after %v, want %v", took, tolerance.StartDelay())
		}
	})
}

// The replica's host dies. Then the guest needs no lease, under any agent.
func TestAGuestLeavesADeadReplica(t *testing.T) {
	tier.Long(t)
	withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
		c.powerOff("b")
		c.keepsServing(ft.DefaultTolerance.HeartbeatTimeout()+time.Second, "its replica's host is dead")
		if err := c.writes(); err != nil {
			t.Fatal(err)
		}
		c.outdatedInLedger()
		c.powerOff("ce")
		c.restartAgent(c.nodes["f"])
		c.keepsServing(20*time.Second, "standalone, without a leader")
	})
}

// The replica's host dies with the majority. The guest is paused, and the host is not reset. The next agent knows whose pause that is.
func TestAGuestWaitsForADeadReplicaWithoutALeader(t *testing.T) {
	tier.Long(t)
	withWebAs(t, ft.MechanismMirror, withWatchdog, func(t *testing.T, c *cluster) {
		f := c.nodes["f"]
		c.powerOff("ceb")
		elapse(ft.DefaultTolerance.StartDelay(), "the lease runs out")
		if c.serves("f") == nil {
			t.Fatal("the guest serves when its replica may start")
		}
		c.restartAgent(f)
		c.throughout(30*time.Second, func() {
			if resets, _ := f.device.is(); resets > 0 || c.serves("f") == nil {
				t.Fatalf("its host was reset %d times; want a paused guest: %v", resets, c.serves("f"))
			}
		})
		_, err := f.client.Status(t.Context())
		if no := new(ft.Fault); !errors.As(err, &no) || !strings.Contains(no.Hint, "web; see ftctl standalone") {
			t.Errorf("the status: %#v, want a hint at the command", err)
		}
		if g, err := f.client.Guest(t.Context(), uuidOf("web")); err != nil || g.Stopped != ft.StopNone || !strings.Contains(g.Health.Reason, "ftctl standalone web") {
			t.Errorf("%v, stopped %q, %+v: want a guest that waits, and that its owner has not paused", err, g.Stopped, g.Health)
		}

		if v, err := f.client.Standalone(t.Context(), wire.StandaloneRequest{Guest: "web", Reason: "the rack is dark"}); err != nil || !v.Forced {
			t.Fatalf("%+v, %v", v, err)
		}
		c.within(5*time.Second, "web writes", c.writes)
		if got := c.ftctl(f, "audit", "--here"); !strings.Contains(got, "standalone web") || !strings.Contains(got, "the rack is dark") {
			t.Errorf("the audit lacks the command:\n%s", got)
		}
		c.isolate(c.nodes["c"], false)
		c.run(c.nodes["c"])
		c.outdatedInLedger()
		c.keepsServing(5*time.Second, "with a leader again")
	})
}

// Without a leader, the replica declares itself outdated. It does so both when it fails and when the guest was restarted
// without it.
func TestAReplicaOutdatesItself(t *testing.T) {
	tier.Long(t)
	for name, lose := range map[string]func(c *cluster) error{
		"its disk is full": func(c *cluster) error {
			c.nodes["b"].BreakDisks(uuidOf("web"), "No space left on device", false)
			return nil
		},
		"the guest is restarted": func(c *cluster) error {
			ctx, hv := c.t.Context(), c.nodes["f"].Libvirt()
			err := errors.Join(hv.Destroy(ctx, uuidOf("web")), hv.Start(ctx, uuidOf("web")))
			synctest.Wait()
			c.within(5*time.Second, "the pause of the new process has ended", func() error { return c.serves("f") })
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
				c.powerOff("ce")
				c.awaitNoLeader("a")
				if err := lose(c); err != nil {
					t.Fatal(err)
				}
				c.keepsServing(15*time.Second, "without a leader")
				if g, err := c.nodes["b"].client.Guest(t.Context(), uuidOf("web")); err != nil || !g.Pair.State().Outdated() || c.writes() != nil {
					t.Fatalf("%v, %+v, %v: want an outdated replica, and a guest that writes", err, g.Pair, c.writes())
				}
				c.isolate(c.nodes["c"], false)
				c.run(c.nodes["c"])
				c.outdatedInLedger()
			})
		})
	}
}

// The relay crashes, and stays down for longer than a lease lasts. The guest is not paused, and keeps its replica.
func TestACrashOfTheRelayOnlyDelaysWrites(t *testing.T) {
	tier.Long(t)
	withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
		c.nodes["f"].StopRelay(false)
		c.keepsServing(15*time.Second, "without a relay")
		c.nodes["f"].StartRelay()
		c.within(5*time.Second, "web writes", c.writes)
		c.within(10*time.Second, "web is protected", func() error { return c.protection("a", ft.ProtectionProtected) })
		if v, err := c.nodes["a"].client.FailoverStatus(t.Context(), "web"); err != nil || v.Record.OutdatedUpTo != 0 {
			t.Errorf("%v, %+v: want the first replica", err, v.Record)
		}
	})
}
