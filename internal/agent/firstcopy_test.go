package agent_test

import (
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/monitor/summary"
)

// conditionOf returns the status, and the condition that it has for a pair.
func (c *cluster) conditionOf(pair string) (overview.Status, ft.Condition) {
	c.t.Helper()
	s, err := c.nodes["a"].client.Status(c.t.Context())
	if err != nil {
		c.t.Fatal(err)
	}
	for _, condition := range summary.Conditions(&s, time.Now()) {
		if condition.Kind == ft.ConditionPair && condition.Pair == pair {
			return s, condition
		}
	}
	return s, ft.Condition{}
}

func TestOnlyALostReplicaIsAProblem(t *testing.T) {
	withOrdinary(t, func(t *testing.T, c *cluster) {
		c.awaitLedgerVersion("ace", ft.LedgerNewest)
		c.sim.SlowCopies(20 * time.Second)
		for _, protection := range []string{"first", "second"} {
			c.onA("protect web --kind mirror --to host-b --wait=false --yes", 0, "")
			sawCopy := false
			c.catch(2*time.Minute, 200*time.Millisecond, "web is protected", func() bool {
				s, condition := c.conditionOf("web")
				if condition.Key != "" {
					t.Fatalf("the %s protection is a problem: %s", protection, condition.Text)
				}
				if s.GuestCount.Syncing == 1 && !sawCopy {
					sawCopy = true
					c.onA("check --warning 9", 0, "1 guest not protected yet")
				}
				return lineIsProtected(summary.Find(&s, "web")[0])
			})
			if !sawCopy {
				t.Errorf("the %s protection had no copy", protection)
			}
			if protection == "first" {
				c.onA("unprotect web --yes", 0, "")
			}
		}
		c.powerOff("b")
		c.awaitLine(3*time.Minute, "web", "has lost its replica", func(g *overview.GuestStatus) bool { return g.Replica == "" && !summary.FirstCopy(g) })
		c.onA("check", 2, "1 guest without a replica")
	})
}

func TestTheStatusHasTheVersionsOfEachHost(t *testing.T) {
	withOrdinary(t, func(t *testing.T, c *cluster) {
		s, _ := c.conditionOf("")
		want, err := c.nodes["f"].client.Version(t.Context())
		got := s.HostsByName()["host-f"]
		if err != nil || want.Hypervisor == "" || got.HypervisorVersion != want.Hypervisor || got.AgentVersion != want.Version {
			t.Errorf("got %+v, want the versions of %+v (%v)", got.HostFacts, want, err)
		}
	})
}
