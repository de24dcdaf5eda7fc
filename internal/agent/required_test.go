package agent_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
)

// withRequired runs a mirrored guest on host-f, whose replica is on host-b, in mode auto. No host has a watchdog or a fence device.
func withRequired(t *testing.T, f func(t *testing.T, c *cluster)) {
	t.Helper()
	withWebAs(t, ft.MechanismMirror, "[failover]\nmode = \"auto\"\n", f)
}

// The guest serves elsewhere before membership has given its host up, and gets a new replica.
//
//test:goroutines
func TestFailoverWithoutFenceOrWatchdog(t *testing.T) {
	tier.Quick(t)
	withRequired(t, func(t *testing.T, c *cluster) {
		c.kill(c.nodes["f"])
		c.nodes["f"].Crash()
		took := c.within(7*time.Second, "web serves on host-b", func() error { return c.serves("b") })
		t.Logf("web serves on host-b %v after the crash", took)
		c.again("a", "b")
	})
}

// The agent of a host is dead and its replication link is cut, so nothing is heard of its guest. Its kernel refuses connections.
func TestNoFailoverWhileTheKernelAnswers(t *testing.T) {
	withRequired(t, func(t *testing.T, c *cluster) {
		f := c.nodes["f"]
		c.kill(f)
		c.isolate(f, false)
		f.Unlink(true)
		outlastPromoteAfter()
		v, err := c.nodes["a"].client.StartFailover(t.Context(), wire.FailoverRequest{Pair: "web", Force: true})
		if err == nil || !strings.Contains(err.Error(), "the kernel of host-f still responds") {
			t.Errorf("got %+v, %v: want a refusal, even with --force", v, err)
		}
		if err := c.serves("f"); err != nil {
			t.Error(err)
		}
	})
}

// The requirement is the guest's own, so it travels with its replica. Its host has no watchdog.
func TestAGuestThatRequiresAWatchdogWaitsForAnOperator(t *testing.T) {
	withRequired(t, func(t *testing.T, c *cluster) {
		db, ask := guest("db", ft.RolePrimary), c.nodes["a"].client
		db.Name, db.UUID, db.Pair = "db", uuidOf("db"), nil
		c.nodes["f"].Start(db)
		c.within(time.Minute, "db is a primary", func() error {
			_, err := ask.Protect(t.Context(), wire.ProtectRequest{Guest: "db", Kind: ft.MechanismMirror, OptionsChange: ft.OptionsChange{SettingsSpec: ft.SettingsSpec{RequireWatchdog: true}}})
			return err
		})
		c.awaitNextReports()
		c.protect("db", ft.MechanismMirror, "host-c")
		c.kill(c.nodes["f"])
		c.nodes["f"].Crash()
		outlastPromoteAfter()
		if at := c.sim.Serving(db.UUID); len(at) > 0 || c.serves("b") != nil {
			t.Errorf("db serves on %v, and web: %v: want only web to be failed over", at, c.serves("b"))
		}
		if _, err := ask.StartFailover(t.Context(), wire.FailoverRequest{Pair: "db"}); err != nil {
			t.Fatal(err)
		}
		c.within(10*time.Second, "db serves, and keeps the requirement", func() error {
			v, err := ask.FailoverStatus(t.Context(), "db")
			if err == nil && (len(c.sim.Serving(db.UUID)) != 1 || v.Record.Host != "host-c" || !v.Protection.RequireWatchdog) {
				err = fmt.Errorf("%+v", v.Protection)
			}
			return err
		})
	})
}

// The leader does not hear the host, but its guest still writes to its replica.
func TestAHostThatSendsHeartbeatsIsNotForgotten(t *testing.T) {
	withWebOn(t, "abf", autoFailover, func(t *testing.T, c *cluster) {
		c.kill(c.nodes["f"])
		c.keepsServing(70*time.Second, "without its agent")
		_, err := c.nodes["a"].client.Operate(t.Context(), wire.Operation{Do: ledger.EntryForgetHost, Target: "host-f"})
		if err == nil || !strings.Contains(err.Error(), "web is still running there") || c.serves("f") != nil {
			t.Errorf("got %v, and %v: want a refusal, and web to go on", err, c.serves("f"))
		}
	})
}

// The guest's host is lost with two of three voters, which may have outdated the replica without the third.
func TestARecoveredLedgerStartsNoGuestByItself(t *testing.T) {
	withRequired(t, func(t *testing.T, c *cluster) {
		ask := c.nodes["a"].client
		for _, l := range "cef" {
			c.kill(c.nodes[string(l)])
		}
		c.nodes["f"].Crash()
		elapse(20*time.Second, "gossip gives the hosts up")
		if err := ask.Recover(t.Context()); err != nil {
			t.Fatal(err)
		}
		elapse(15*time.Second, "an automatic failover would have begun")
		if v, err := ask.FailoverStatus(t.Context(), "web"); err != nil || v.Record.Failover != nil || !strings.Contains(v.ForceReason, "the cluster state was recovered") {
			t.Fatalf("got %+v, %v: want it to need --force", v, err)
		}
		if _, err := ask.StartFailover(t.Context(), wire.FailoverRequest{Pair: "web", Force: true}); err != nil {
			t.Fatal(err)
		}
		c.within(10*time.Second, "web serves on host-b", func() error { return c.serves("b") })
	})
}
