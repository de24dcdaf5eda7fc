package agent_test

import (
	"encoding/json"
	"fmt"
	"sync"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
)

// webIsOrdinaryOn checks that one host has web, without metadata, and that nothing else is left of its protection.
func (c *cluster) webIsOrdinaryOn(home string) error {
	for letter, n := range c.nodes {
		g, err := n.Guest(c.t.Context(), uuidOf("web"))
		if (err == nil) != (letter == home) || g.Pair != nil {
			return fmt.Errorf("host-%s has %+v: %w", letter, g.Pair, err)
		}
	}
	s, err := c.nodes["a"].client.Status(c.t.Context())
	if err == nil && (s.PairsByName()["web"] != nil || len(s.StaleCopies) > 0) {
		return fmt.Errorf("the status has %+v and %+v", s.PairsByName()["web"], s.StaleCopies)
	}
	return err
}

// onA runs ftctl on host-a, which these tests never lose.
func (c *cluster) onA(command string, code int, says string) string {
	c.t.Helper()
	return c.expectsOf(c.t.Context(), c.nodes["a"].client, command, code, says)
}

// regainPower undoes losePower.
func (c *cluster) regainPower(letter string) {
	n := c.nodes[letter]
	n.bootID = fmt.Sprint("boot-", n.epoch)
	n.PowerOn()
	c.isolate(n, false)
	c.run(n)
}

func TestUnprotectInEveryState(t *testing.T) {
	const runs = "web is no longer protected; it keeps running"
	tests := []struct {
		name   string
		before func(*cluster)
		says   string
	}{
		{"off", func(c *cluster) {
			c.onA("stop web --yes", 0, "")
			c.onA("resize web vda +1GiB --yes", exit.Refused, "")
			c.onA("unprotect web", exit.Usage, "") // Nobody has confirmed it.
		}, "web is no longer protected; it stays off"},
		{"saved", func(c *cluster) { c.nodes["f"].Stop(uuidOf("web"), ft.StopSaved) }, "it stays off"},
		{"paused", func(c *cluster) { c.nodes["f"].Suspend(uuidOf("web")) }, "it stays paused"},
		{"during a pause", func(c *cluster) { c.onA("pause", 0, "") }, runs},
		{"during a backup", func(c *cluster) { c.onA("suspend-mirror web --begin --yes", 0, "") }, runs},
		{"during a resync", func(c *cluster) {
			c.sim.SlowCopies(time.Hour)
			c.onA("protect web --replicas 2 --to host-d --yes --wait=false", 0, "")
		}, runs},
		{"during a plan", func(c *cluster) {
			c.sim.SlowCopies(time.Hour)
			go c.types("protect web --to host-d --move --yes")
		}, runs},
		{"while its relay restarts", func(c *cluster) {
			time.AfterFunc(2900*time.Millisecond, func() { c.nodes["f"].StopRelay(true) })
			time.AfterFunc(20*time.Second, c.nodes["f"].StartRelay)
		}, "web is no longer protected"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			withUnprotectedWebOn(t, "abdf", "", func(t *testing.T, c *cluster) {
				world := c.sim.World()
				world.Lock()
				world.ReportsStops = true
				world.Unlock()
				c.onA(protectWeb, 0, "")
				tt.before(c)
				elapse(3*time.Second, "the command comes at this moment of the state")
				served := len(c.sim.Serving(uuidOf("web")))
				c.onA("unprotect web --yes", 0, tt.says)
				c.every(20*time.Second, 40*time.Second, func() { // at once, and for good
					if err := c.webIsOrdinaryOn("f"); err != nil {
						t.Fatal(err)
					}
				})
				if at := c.sim.Serving(uuidOf("web")); len(at) != served {
					t.Errorf("it serves on %v, and has served on %d hosts before", at, served)
				}
				c.ended("a", time.Minute)
			})
		})
	}
}

func TestUnprotectTwiceAtOnce(t *testing.T) {
	withOrdinary(t, func(t *testing.T, c *cluster) {
		c.copying()
		var both sync.WaitGroup
		for range 2 {
			both.Go(func() { c.onA("unprotect web --yes", 0, "it keeps running") })
		}
		both.Wait()
		if err := c.webIsOrdinaryOn("f"); err != nil {
			t.Error(err)
		}
	})
}

// The replica may be the last copy until the guest's host is back. The guest then starts with its host, as an ordinary one would.
func TestUnprotectWhileTheHostOfTheGuestIsOff(t *testing.T) {
	for _, kind := range []ft.Mechanism{ft.MechanismMirror, ft.MechanismCOLO} {
		t.Run(kind.String(), func(t *testing.T) {
			withWebAs(t, kind, "[failover]\nmode = 'confirm'\n", func(t *testing.T, c *cluster) {
				c.onA("autostart web on", 0, "")
				c.losePower("f")
				outlastPromoteAfter()
				c.onA("unprotect web --yes", 0, "host-f is not responding, so the guest's replicas are kept")
				c.throughout(30*time.Second, func() {
					c.keepsReplica(true)
				})
				advice := map[ft.Mechanism]string{ft.MechanismMirror: "To recover the guest", ft.MechanismCOLO: "ftctl discard web host-b"}
				c.onA("status", 0, advice[kind])
				c.regainPower("f")
				c.within(time.Minute, "web is ordinary", func() error { return c.webIsOrdinaryOn("f") })
				c.within(time.Minute, "web runs", func() error { return c.serves("f") })
			})
		})
	}
}

// The guest was paused because its lease expired, and only the lease enforcer resumes it.
func TestUnprotectWhileTheHostOfTheGuestIsCutOff(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "[failover]\nmode = 'confirm'\n", func(t *testing.T, c *cluster) {
		home := c.nodes["f"]
		c.isolate(home, true)
		home.Unlink(true)
		c.onA("unprotect web --yes", 0, "host-f is not responding")
		elapse(20*time.Second, "the cut lasts")
		c.isolate(home, false)
		home.Unlink(false)
		c.within(2*time.Minute, "web is ordinary", func() error { return c.webIsOrdinaryOn("f") })
		if err := c.serves("f"); err != nil {
			t.Error(err)
		}
	})
}

func TestUnprotectWhileTheHostOfAReplicaIsOff(t *testing.T) {
	withOrdinary(t, func(t *testing.T, c *cluster) {
		c.onA(protectWeb, 0, "")
		c.losePower("b")
		c.onA("unprotect web --yes", 0, "it keeps running")
		elapse(20*time.Second, "the host is off")
		c.regainPower("b")
		c.within(time.Minute, "web is ordinary", func() error { return c.webIsOrdinaryOn("f") })
	})
}

func TestUnprotectSaysThatAHostHasNotFinished(t *testing.T) {
	withOrdinary(t, func(t *testing.T, c *cluster) {
		c.onA(protectWeb, 0, "")
		c.nodes["f"].StopRelay(true)
		c.onA("unprotect web --yes", exit.Failed, "but host-f has not yet converted it")
		c.nodes["f"].StartRelay()
		c.within(time.Minute, "web is ordinary", func() error { return c.webIsOrdinaryOn("f") })
	})
}

// The dry run prints a plan, and the real one prints its run.
func TestUnprotectPrintsAPlanAndARun(t *testing.T) {
	withOrdinary(t, func(t *testing.T, c *cluster) {
		c.onA(protectWeb, 0, "")
		var plan ft.Plan
		json.Unmarshal([]byte(c.onA("unprotect web --dry-run -o json", 0, `"kind": "unprotect"`)), &plan)
		c.onA("plan show "+plan.ID, 0, "")
		var is wire.RunView
		json.Unmarshal([]byte(c.onA("unprotect web --yes -o json", 0, `"unprotected": "web"`)), &is)
		if is.Run.Outcome != ft.RunDone || len(is.Run.Moves) != 1 || is.Orders == nil {
			t.Errorf("got %+v, want a run with one move that is done", is)
		}
	})
}
