package agent_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/sim/virtsim"
)

// The patent's first example, requested from an agent that does not lead.
//
//test:goroutines
func TestSixAgentsRebalance(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		s := c.up()
		if s.Leader == nil || s.Term == 0 || len(s.Alarms) != 0 || s.Summary != (ft.Compliance{Pairs: 6, Compliant: 3, NonCompliant: 3}) {
			t.Errorf("status: leader %v, term %d, alarms %+v, %+v", s.Leader, s.Term, s.Alarms, s.Summary)
		}
		for letter, n := range c.nodes {
			if v, err := n.client.Version(t.Context()); err != nil || v.Leadership != (ft.Leadership{Leader: *s.Leader, Term: s.Term}) {
				t.Errorf("%s follows %+v, %v, want %s", letter, v.Leadership, err, *s.Leader)
			}
		}
		c.guard()
		p := c.begin("b")
		var last wire.RunView
		n := 0
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		for rv, err := range c.nodes["b"].client.Follow(ctx, p.ID) {
			if err != nil {
				t.Fatalf("follow: %v", err)
			}
			last, n = rv, n+1
		}
		if last.Run.Outcome != ft.RunDone || n < 5 {
			t.Errorf("followed %d views; the last: %v %+v", n, last.Run.Outcome, last.Run.Moves)
		}
		want := []string{"vm-1s host-b -> host-c", "vm-2s host-d -> host-e", "vm-5s host-c -> host-b", "vm-6s host-e -> host-d"}
		got := c.sim.Moves()
		slices.Sort(got)
		if diff := cmp.Diff(got, want); diff != "" {
			t.Errorf("moves (-got +want):\n%s", diff)
		}
		c.once(p)
		s = c.settled("b", 6)
		if s.Summary != (ft.Compliance{Pairs: 6, Compliant: 6}) || s.Run == nil || s.Run.Outcome != ft.RunDone || s.Run.Done != 4 {
			t.Errorf("status afterwards: %+v, run %+v", s.Summary, s.Run)
		}
		if p := swapPlan(c, "b"); len(p.Moves) != 0 {
			t.Errorf("the plan on its own result has moves: %v", p.Moves)
		}
	})
}

// A destination refuses a move. The move has failed, with the reason, the moves that wait for it are skipped, and the
// rest is done.
func TestDestinationRefuses(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		c.guard()
		// host-c has capacity for only one secondary, so vm-1s waits until vm-5s has left.
		c.nodes["c"].Start(ft.Guest{UUID: uuidOf("other"), Name: "other", Demand: ft.Resources{MemoryMiB: 66 << 10}})
		c.settledWith("b", func(s overview.Status) bool {
			return slices.ContainsFunc(s.Hosts, func(h overview.HostStatus) bool { return h.Name == "host-c" && h.Free.MemoryMiB == 2<<10 })
		})
		p := swapPlan(c, "b")
		m, _ := c.moveOf(p, "vm-5s")
		dependants := map[int]bool{}
		for _, o := range p.Moves {
			dependants[o.ID] = slices.Contains(o.After, m.ID)
		}
		if first, _ := c.moveOf(p, "vm-1s"); !dependants[first.ID] {
			t.Fatalf("the test's own plan: vm-1s does not wait for vm-5s: %+v", p.Moves)
		}
		c.machineOf(m.To).Next(virtsim.Script{Refuse: errors.New("internal error: guest CPU doesn't match specification")})
		c.apply("b", p)
		rv := c.ended("b", time.Minute)
		if rv.Run.Outcome != ft.RunPartly {
			t.Errorf("outcome %v, want %v", rv.Run.Outcome, ft.RunPartly)
		}
		for i, r := range rv.Run.Moves {
			switch o := p.Moves[i]; {
			case dependants[o.ID]:
				if r.Phase != ft.MoveSkipped || r.Code != "after" {
					t.Errorf("%v waits for the refused one: %+v, want skipped", o, r)
				}
			case o.To == m.To:
				if r.Phase != ft.MoveFailed || r.Code != ft.RefusedMigration || !strings.Contains(r.Detail, "guest CPU doesn't match") {
					t.Errorf("%v: %+v, want failed with libvirt's reason", o, r)
				}
			case r.Phase != ft.MoveDone:
				t.Errorf("%v: %+v, want done", o, r)
			}
		}
		c.once(p)
		if at := c.sim.Where(uuidOf(m.Domain)); !slices.Equal(at, []ft.HostID{m.From}) {
			t.Errorf("%s is on %v, want %s still", m.Domain, at, m.From)
		}
		for _, pl := range c.settled("b", 6).Pairs {
			if pl.Status != ft.PairCompliant && pl.Status != ft.PairNonCompliant {
				t.Errorf("%s is %v: %s", pl.Name, pl.Status, pl.Reason)
			}
		}
	})
}

func TestApplyIsRefused(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		at := c.nodes["b"].client
		wantFault(t, "apply an unknown plan", at.Apply(t.Context(), "p-nobody", wire.ApplyRequest{By: "test"}), ft.FaultInput, `no plan "p-nobody"`)
		_, err := at.Run(t.Context(), "current")
		wantFault(t, "run before any", err, ft.FaultInput, "no plan has been applied")

		stale := swapPlan(c, "b")
		m := stale.Moves[0]
		c.carry(m.Domain, m.From, m.To)
		c.settledWith("b", func(s overview.Status) bool { return s.Summary.Compliant == 4 })
		wantFault(t, "apply a stale plan", at.Apply(t.Context(), stale.ID, wire.ApplyRequest{By: "test"}), ft.FaultRefused,
			m.Domain+" is on "+string(m.To)+", not on "+string(m.From)+" as planned")
		c.carry(m.Domain, m.To, m.From)
		c.settledWith("b", func(s overview.Status) bool { return s.Summary.Compliant == 3 })

		p := c.begin("b")
		wantFault(t, "apply again", at.Apply(t.Context(), p.ID, wire.ApplyRequest{By: "test"}), ft.FaultRefused, "already running")
		c.ended("b", time.Minute)
		if got := len(c.sim.Moves()); got != len(p.Moves) {
			t.Errorf("%d moves were made, want %d: %v", got, len(p.Moves), c.sim.Moves())
		}
	})
}
