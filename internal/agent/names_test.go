package agent_test

import (
	"bytes"
	"errors"
	"slices"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/gossip"
)

// The second host with a name exits by itself, and says which host has the name.
func TestTwoHostsWithOneName(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.voters = "a" // the newcomer contacts it first: a host that does not meet the other one cannot notice
		c.up()
		g := c.machine("g", 6)
		g.name = "host-b"
		c.run(g)
		select {
		case err := <-g.end:
			g.end = nil
			if !errors.Is(err, gossip.ErrNameTaken) {
				t.Errorf("run: %v, want %v", err, gossip.ErrNameTaken)
			}
		case <-time.After(20 * time.Second): // fake time
			t.Error("the second host-b runs on")
		}
		c.settledWith("a", func(s overview.Status) bool {
			return slices.ContainsFunc(s.Alarms, func(a ft.Alarm) bool { return a.Code == ft.AlarmSameName && a.Host == "host-b" })
		})
		if s := c.settled("a", 6); s.Summary.Pairs != 6 {
			t.Errorf("pairs: %+v, want them untouched", s.Summary)
		}
	})
}

// A host that lost power comes back immediately at another address, while the others still think that it is alive at
// the old one.
func TestHostBackAtAnotherAddress(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.voters = "a"
		c.up()
		g := c.machine("g", 6)
		g.name = "host-b"
		c.isolate(c.nodes["b"], true)
		c.run(g)
		c.settledWith("a", func(s overview.Status) bool {
			return slices.ContainsFunc(s.Hosts, func(h overview.HostStatus) bool {
				return h.Name == "host-b" && h.State == ft.StateAlive && h.FaultDomain == "fd4"
			})
		})
	})
}

func TestWrongGossipKey(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.nodes["f"].key = bytes.Repeat([]byte("x"), 32)
		c.start(everyone)
		c.settled("b", 5)
		c.throughout(20*time.Second, func() {
			if s := c.settled("b", 5); len(s.Hosts) != 5 {
				t.Errorf("hosts %+v, want host-f never to be one", s.Hosts)
			}
		})
		_, err := c.nodes["f"].client.Status(t.Context())
		wantFault(t, "status at host-f", err, ft.FaultUnavailable, "no leader is known")
	})
}
