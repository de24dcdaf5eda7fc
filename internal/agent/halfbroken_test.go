package agent_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/sim/memnet"
)

// flaw sets the links of a machine to these others, in both directions.
func (c *cluster) flaw(letter, others string, l memnet.Link) {
	l.Delay = time.Millisecond
	for _, o := range strings.Split(strings.ReplaceAll(others, letter, ""), "") {
		c.net.SetLink(c.nodes[letter].ip, c.nodes[o].ip, l)
		c.net.SetLink(c.nodes[o].ip, c.nodes[letter].ip, l)
	}
}

// leads makes a voter lead.
func (c *cluster) leads(letter string) {
	c.t.Helper()
	if _, err := c.nodes["d"].client.Transfer(c.t.Context(), wire.TransferRequest{To: hostOf(letter)}); err != nil {
		c.t.Fatal(err)
	}
	c.settled("d", 6)
}

// web runs on host-f, and its replica on host-b is out of reach. Some request gets through, so it goes on without a reboot.
func TestAGuestGoesOnOverAHalfBrokenNetwork(t *testing.T) {
	tests := []struct {
		name       string
		at, others string
		link       memnet.Link
	}{
		{name: "half of the flows of its host are dead", at: "f", others: everyone, link: memnet.Link{DeadFlows: 0.5}},
		{name: "its host loses packets", at: "f", others: everyone, link: memnet.Link{Drop: 0.3}},
		{name: "its host reaches neither the leader nor the replica's", at: "f", others: "abc", link: memnet.Link{Cut: true}},
		{name: "half of the leader's flows are dead", at: "a", others: everyone, link: memnet.Link{DeadFlows: 0.5}},
		{name: "only heartbeats reach the leader", at: "a", others: everyone, link: memnet.Link{Largest: 300}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			withRequired(t, func(t *testing.T, c *cluster) {
				c.leads("a")
				c.flaw("f", "b", memnet.Link{Cut: true}) // so that the replica cannot declare itself outdated
				c.flaw(tt.at, tt.others, tt.link)
				c.nodes["b"].Unlink(true)
				elapse(time.Second, "a write is held by then")
				t.Logf("it writes after %v", time.Second+c.within(19*time.Second, "web writes on host-f", c.writes))
				c.keepsServing(15*time.Second, "afterwards")
			})
		})
	}
}

// No guest needs the leader, so it has nothing to commit.
func TestALeaderThatGetsNoReportsGivesWay(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.start(everyone)
		c.settled("a", 6)
		c.leads("a")
		elapse(10*time.Second, "the flaw meets a leader that is no longer new")
		c.flaw("a", everyone, memnet.Link{Largest: 600})
		c.within(20*time.Second, "another voter leads", func() error {
			v, err := c.nodes["d"].client.Version(t.Context())
			if err == nil && v.Leadership.Leader == "host-a" {
				err = errors.New("host-a does")
			}
			return err
		})
	})
}

// The leader takes db to be protected, and web goes on waiting. db must not start from a replica that lacks its writes.
func TestNoFailoverFromAHostOnWhichAnOperatorHasLetAGuestGoOn(t *testing.T) {
	withRequired(t, func(t *testing.T, c *cluster) {
		db, f := guest("db", ft.RolePrimary), c.nodes["f"]
		db.Name, db.UUID, db.Pair = "db", uuidOf("db"), nil
		f.Start(db)
		c.awaitReported("db")
		c.protect("db", ft.MechanismMirror, "host-c")
		c.awaitNextReports()
		c.flaw("f", everyone, memnet.Link{NoData: true})
		f.Unlink(true)
		elapse(2500*time.Millisecond, "the replica's silence is no longer tolerated")
		if _, err := f.client.Standalone(t.Context(), wire.StandaloneRequest{Guest: "db"}); err != nil {
			t.Fatal(err)
		}
		outlastPromoteAfter()
		if at := c.sim.Serving(db.UUID); len(at) != 1 || at[0] != "host-f" {
			t.Errorf("db serves on %v, want only on host-f", at)
		}
	})
}

// Gossip passes, and the kernel of host-f answers, but none of its connections carries anything.
func TestAGuestLeavesAHostThatGetsNoRequestThrough(t *testing.T) {
	withRequired(t, func(t *testing.T, c *cluster) {
		c.flaw("f", everyone, memnet.Link{NoData: true})
		c.nodes["f"].Unlink(true)
		elapse(6*time.Second, "the status may lag that long")
		if c.protection("a", ft.ProtectionProtected) == nil {
			t.Error("web is called protected")
		}
		c.within(14*time.Second, "web serves on host-b", func() error { return c.serves("b") })
		c.within(time.Minute, "web is protected again", func() error { return c.protection("a", ft.ProtectionProtected) })
	})
}

// startDB starts a second guest on host-f, and protects it with a replica on host-c.
func (c *cluster) startDB() {
	db := guest("db", ft.RolePrimary)
	db.Name, db.UUID, db.Pair = "db", uuidOf("db"), nil
	c.nodes["f"].Start(db)
	c.awaitReported("db")
	c.protect("db", ft.MechanismMirror, "host-c")
	c.awaitNextReports()
}

// silenceRequests lets only the gossip of host-f pass.
func (c *cluster) silenceRequests() {
	c.flaw("f", everyone, memnet.Link{NoData: true})
	c.nodes["f"].Unlink(true)
}

// Whatever else happens on a host that gets no request through, a guest whose writes are blocked there is failed over.
func TestAStrandedGuestIsFailedOver(t *testing.T) {
	tests := map[string]func(*cluster){
		"beside a protected guest": func(c *cluster) { c.startDB(); c.silenceRequests() },
		"beside a guest that is being started": func(c *cluster) {
			c.startDB()
			c.onA("stop db --yes", 0, "")
			c.silenceRequests()
			c.nodes["f"].KVM().Start(c.t.Context(), uuidOf("db"))
		},
		"beside a guest without a replica": func(c *cluster) {
			c.startDB()
			c.losePower("c")
			elapse(20*time.Second, "db drops its replica")
			c.silenceRequests()
		},
		"beside a guest whose replica has outdated itself": func(c *cluster) {
			c.startDB()
			c.flaw("f", "abde", memnet.Link{NoData: true})
			c.flaw("c", "abde", memnet.Link{NoData: true})
			c.nodes["f"].Unlink(true)
		},
		"its process crashes": func(c *cluster) {
			c.silenceRequests()
			c.nodes["f"].Stop(uuidOf("web"), ft.StopCrashed)
		},
		"its process crashes while it reaches its replica": func(c *cluster) {
			c.flaw("f", everyone, memnet.Link{NoData: true})
			elapse(30*time.Second, "web goes on")
			c.nodes["f"].Stop(uuidOf("web"), ft.StopCrashed)
		},
		"the leader changes": func(c *cluster) {
			c.leads("a")
			c.silenceRequests()
			c.onA("leader transfer host-c --yes", 0, "")
		},
		"its host leads": func(c *cluster) {
			c.onA("voters add host-f --yes", 0, "")
			c.leads("f")
			c.silenceRequests()
		},
	}
	for name, happens := range tests {
		t.Run(name, func(t *testing.T) {
			withRequired(t, func(_ *testing.T, c *cluster) {
				happens(c)
				c.within(time.Minute, "web serves on host-b", func() error { return c.serves("b") })
			})
		})
	}
}

// A new agent cannot join the gossip without a connection, so it announces nothing, and nothing shows what the guest has done.
func TestAStrandedGuestWhoseAgentRestartsIsCritical(t *testing.T) {
	withRequired(t, func(_ *testing.T, c *cluster) {
		c.silenceRequests()
		c.stop(c.nodes["f"])
		c.run(c.nodes["f"])
		c.awaitSaid(time.Minute, "status web", "ftctl fence host-f")
		c.onA("check", 2, "web")
	})
}
