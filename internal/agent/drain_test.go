package agent_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// A cordon only keeps new guests away, and can be removed.
func TestCordon(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		c.twice("b", wire.Operation{Do: ledger.EntryCordon, Target: "host-c", Reason: "bad fan"}, "host-c is cordoned")
		if p := swapPlan(c, "b"); slices.ContainsFunc(p.Moves, func(m ft.Move) bool { return m.To == "host-c" }) {
			t.Errorf("a plan moves to the cordoned host: %v", p.Moves)
		}
		c.handOver("b")
		s := c.settled("b", 6)
		i := slices.IndexFunc(s.Hosts, func(h overview.HostStatus) bool { return h.Name == "host-c" })
		if !s.Hosts[i].Cordoned || s.Controls == nil || len(s.Controls.Cordons) != 1 || s.Controls.Cordons[0].Reason != "bad fan" {
			t.Errorf("under another leader: cordoned %v, switches %+v", s.Hosts[i].Cordoned, s.Controls)
		}
		c.twice("b", wire.Operation{Do: ledger.EntryUncordon, Target: "host-c"}, "no longer cordoned")
		if p := swapPlan(c, "b"); !slices.ContainsFunc(p.Moves, func(m ft.Move) bool { return m.To == "host-c" }) {
			t.Errorf("no plan moves to the host: %v", p.Moves)
		}
		_, err := c.nodes["b"].client.Operate(t.Context(), wire.Operation{Do: ledger.EntryCordon, Target: "host-x"})
		wantFault(t, "an unknown host", err, ft.FaultInput, `"host-x" is not a host`)
		_, err = c.nodes["b"].client.Operate(t.Context(), wire.Operation{Do: ledger.EntryCordon, Target: "rack=fd2"})
		wantFault(t, "a rack", err, ft.FaultInput, "cordon hosts one by one")
	})
}

// A drain sets a switch and starts a plan. Aborting it removes the switch and ends the plan.
func TestDrainAndAbort(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.policy = "[policy.limits]\ncluster = 1"
		c.up()
		c.guard()
		auto := ft.ApproachAuto
		p, err := c.nodes["b"].client.Propose(t.Context(), wire.PlanRequest{Approach: &auto, Drain: []string{"rack=fd3"}})
		if err != nil || len(p.Moves) < 2 || len(p.Staying) != 2 {
			t.Fatalf("plan %+v, %v", p, err)
		}
		c.twice("b", wire.Operation{Do: ledger.EntryDrain, Target: "rack=fd3", Reason: "ups"}, "rack=fd3 is draining")
		c.apply("b", p)
		c.migrating()
		if is := c.operate("b", wire.Operation{Do: ledger.EntryUndrain, Target: "host-e"}); is.Text != "host-e is still draining, as part of rack=fd3: ftctl drain --abort rack=fd3" {
			t.Errorf("one host of the drain: %+v", is)
		}
		is := c.twice("b", wire.Operation{Do: ledger.EntryUndrain, Target: "rack=fd3"}, "rack=fd3 is no longer draining")
		if !strings.Contains(is.Note, "plan "+p.ID+" is cancelled") {
			t.Errorf("note %q, want that the plan is cancelled", is.Note)
		}
		rv := c.ended("b", time.Minute)
		if rv.Run.Outcome != ft.RunCancelled || rv.Run.Cancel == nil || rv.Run.Cancel.Reason != "the drain of rack=fd3 is aborted" {
			t.Errorf("outcome %v, %+v; want cancelled, with the reason", rv.Run.Outcome, rv.Run.Cancel)
		}
		if s := c.settled("b", 6); s.Controls != nil || slices.ContainsFunc(s.Hosts, func(h overview.HostStatus) bool { return h.Draining }) {
			t.Errorf("after the abort: %+v", s.Controls)
		}
	})
}

// A drain that is not aborted moves all secondaries away.
func TestDrainEmptiesAHost(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		c.operate("b", wire.Operation{Do: ledger.EntryDrain, Target: "host-e"})
		auto := ft.ApproachAuto
		p, err := c.nodes["b"].client.Propose(t.Context(), wire.PlanRequest{Approach: &auto, Drain: []string{"host-e"}})
		if err != nil {
			t.Fatal(err)
		}
		c.apply("b", p)
		c.ended("b", 2*time.Minute)
		for _, pl := range c.settled("b", 6).Pairs {
			if pl.FirstSecondary().Host == "host-e" {
				t.Errorf("%s is still on host-e", pl.FirstSecondary().Domain)
			}
		}
	})
}

// When one of two drains is aborted, the leader finishes the other one, although both were one plan.
func TestTheOtherDrainGoesOn(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.policy = "[policy.limits]\ncluster = 1"
		c.up()
		c.guard()
		for _, h := range []string{"host-b", "host-e"} {
			c.operate("b", wire.Operation{Do: ledger.EntryDrain, Target: h})
		}
		p, err := c.nodes["b"].client.Propose(t.Context(), wire.PlanRequest{Drain: []string{"host-b", "host-e"}, DrainOnly: true})
		if err != nil {
			t.Fatal(err)
		}
		c.apply("b", p)
		c.migrating()
		if is := c.operate("b", wire.Operation{Do: ledger.EntryUndrain, Target: "host-a"}); is.Text != "host-a is not draining (nothing to do)" {
			t.Errorf("%+v", is)
		}
		is := c.operate("b", wire.Operation{Do: ledger.EntryUndrain, Target: "host-b"})
		if !strings.HasSuffix(is.Note, "\nthe other drains continue with a new plan") {
			t.Errorf("note %q", is.Note)
		}
		c.within(5*time.Minute, "host-e empty of secondaries", func() error {
			for _, p := range c.pairsAt("b") {
				if len(p.Secondaries) > 0 && p.FirstSecondary().Host == "host-e" {
					return errors.New(p.Name + " is there")
				}
			}
			return nil
		})
	})
}
