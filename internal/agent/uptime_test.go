package agent_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/incident"
	"ftagent/internal/ft/overview"
	"ftagent/internal/monitor/summary"
)

// withShopOnC runs f while host-c leads, and runs the unprotected guest shop.
func withShopOnC(t *testing.T, f func(t *testing.T, c *cluster)) {
	t.Helper()
	inBubble(t, func(t *testing.T, c *cluster) {
		c.nodes["c"].Install(ft.Guest{UUID: uuidOf("shop"), Name: "shop", Demand: ft.Resources{CPU: 1, MemoryMiB: 1024, DiskGiB: 1}})
		c.up()
		c.leads("c")
		elapse(10*time.Second, "the leader records the guests")
		f(t, c)
	})
}

// awaitIncident waits until the event log has exactly one incident, and ok accepts it.
func (c *cluster) awaitIncident(ok func(incident.Incident) bool) (found incident.Incident) {
	c.t.Helper()
	c.within(time.Minute, "the incident is recorded", func() error {
		all := incident.Of(c.eventsWhere(func(ft.Event) bool { return true }))
		if len(all) != 1 || !ok(all[0]) {
			return fmt.Errorf("got the incidents %+v", all)
		}
		found = all[0]
		return nil
	})
	return found
}

func TestANewLeaderKnowsTheGuestsOfADeadHost(t *testing.T) {
	withShopOnC(t, func(t *testing.T, c *cluster) {
		before := c.settled("a", 6).GuestCount.Guests
		c.losePower("c")
		s := c.settledWith("a", func(s overview.Status) bool {
			return slices.ContainsFunc(s.Guests, func(g overview.GuestStatus) bool {
				return g.Name == "shop" && g.State == overview.ServiceDown && g.Cause == "host-c"
			})
		})
		if incomplete := summary.Incomplete(s.GuestCount); s.GuestCount.Guests != before || len(s.Guests) != before || strings.Contains(incomplete, "cannot name") {
			t.Errorf("got %d guests and %+v (%s), want %d", len(s.Guests), s.GuestCount, incomplete, before)
		}
		// host-c also has the primary of vm-3, and the secondary of vm-5.
		want := []string{"shop", "vm-3", "vm-5"}
		c.awaitIncident(func(in incident.Incident) bool { return slices.Equal(in.Timeline[0].Guests, want) })
		var named []string
		for _, part := range summary.Incidents(new(c.settled("a", 5)))[0].Parts {
			named = append(named, summary.Names(part.Guests)...)
		}
		if slices.Sort(named); !slices.Equal(named, want) {
			t.Errorf("the status's incident names %v, want %v", named, want)
		}
	})
}

func TestAnOutageWithoutALeaderIsRecordedAfterwards(t *testing.T) {
	withShopOnC(t, func(t *testing.T, c *cluster) {
		lost := time.Now()
		c.losePower("c")
		c.losePower("e")
		elapse(40*time.Second, "two of three voters are off")
		c.regainPower("c")
		c.regainPower("e")
		c.settled("a", 6)
		in := c.awaitIncident(func(in incident.Incident) bool { return len(in.Hosts) == 2 && len(in.Offline) == 0 })
		if early := lost.Sub(in.Began); !in.Bounded || early < 0 || early > 22*time.Second {
			t.Errorf("the incident began %v before the loss, bounded: %v", early, in.Bounded)
		}
		if !slices.Contains(in.Timeline[0].Guests, "shop") {
			t.Errorf("got %+v, want shop among the guests", in.Timeline[0])
		}
		history, err := c.nodes["a"].client.History(t.Context())
		onLostHost, _ := history.Record.Of("vm-3")
		elsewhere, _ := history.Record.Of("vm-2")
		if err != nil || onLostHost.DownS+onLostHost.UnknownS < 40 {
			t.Errorf("got %+v (%v), want 40 s that do not count as available", onLostHost, err)
		}
		if elsewhere.DownS != 0 || elsewhere.UnknownS < 40 {
			t.Errorf("got %+v, want 40 s unknown", elsewhere)
		}
	})
}

// An upgrade restarts each agent, including the leader's. Only an agent that stays away is an incident.
func TestARestartOfAnAgentIsNoIncident(t *testing.T) {
	withShopOnC(t, func(t *testing.T, c *cluster) {
		for _, letter := range []string{"f", "c"} {
			c.stop(c.nodes[letter])
			elapse(3*time.Second, "the agent restarts")
			c.start(letter)
			c.settled("a", 6)
		}
		elapse(20*time.Second, "the new leader confirms the record")
		report, err := c.nodes["a"].client.GetReport(t.Context(), published.ReportRequest{})
		if total := report.Total; err != nil || total.UnknownS+total.DownS != 0 {
			t.Errorf("got %+v, want all guests available throughout: %v", total, err)
		}
		c.stop(c.nodes["d"])
		c.awaitIncident(func(in incident.Incident) bool { return slices.Equal(in.Hosts, hosts("d")) })
	})
}

// The leader's last confirmation is much older than the loss of the third host.
func TestAHostDatesItsLossWhileThereIsNoLeader(t *testing.T) {
	withShopOnC(t, func(t *testing.T, c *cluster) {
		c.stop(c.nodes["a"])
		c.stop(c.nodes["e"])
		elapse(2*time.Minute, "there is no leader")
		lost := time.Now()
		c.losePower("c")
		elapse(10*time.Second, "host-c is off")
		c.regainPower("c")
		c.start("ae")
		c.settled("a", 6)
		c.within(time.Minute, "the loss of host-c is recorded", func() error {
			losses := c.eventsWhere(func(e ft.Event) bool { return e.Host == "host-c" && e.Presence == ft.PresenceLost })
			if len(losses) != 1 || lost.Sub(losses[0].Since).Abs() > 12*time.Second {
				return fmt.Errorf("got %+v, want one at %v", losses, lost)
			}
			return nil
		})
	})
}
