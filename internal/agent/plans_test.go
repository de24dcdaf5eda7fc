package agent_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/sim/virtsim"
)

// A plan is stored in the ledger, so another leader can carry it out.
func TestStoredPlanUnderAnotherLeader(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		c.guard()
		p := swapPlan(c, "b")
		swapPlan(c, "b") // the same plan is stored only once
		list, err := c.nodes["d"].client.Plans(t.Context())
		if err != nil || len(list.Stored) != 1 || list.Stored[0].Plan.ID != p.ID || list.Run != nil {
			t.Fatalf("plans %+v, %v; want the one", list, err)
		}
		c.handOver("b")
		if got, err := c.nodes["b"].client.Plan(t.Context(), p.ID); err != nil || got.ID != p.ID {
			t.Errorf("plan %s under the new leader: %v", p.ID, err)
		}
		c.apply("b", p)
		rv := c.ended("b", time.Minute)
		if rv.Run.Outcome != ft.RunDone {
			t.Errorf("outcome %v, want done", rv.Run.Outcome)
		}
		c.once(p)
	})
}

// A plan that does not fit any more lists everything that has changed.
func TestStalePlanNamesEveryChange(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		p := swapPlan(c, "b")
		one, two := p.Moves[0], p.Moves[2]
		c.carry(one.Domain, one.From, one.To)
		c.operate("b", wire.Operation{Do: ledger.EntryCordon, Target: string(two.To)})
		c.settledWith("b", func(s overview.Status) bool { return s.Summary.Compliant == 4 })
		err := c.nodes["b"].client.Apply(t.Context(), p.ID, wire.ApplyRequest{})
		wantFault(t, "apply", err, ft.FaultRefused, fmt.Sprintf("%s is on %s, not on %s as planned", one.Domain, one.To, one.From))
		wantFault(t, "apply", err, ft.FaultRefused, fmt.Sprintf("%s is cordoned", two.To))
		if n := len(c.sim.Moves()); n != 0 {
			t.Errorf("%d moves were made", n)
		}
	})
}

// A cancelled plan also ends under the next leader. Running moves continue, and waiting ones are skipped with the
// operator's reason.
func TestCancelUnderAnotherLeader(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		p := c.oneByOne()
		c.twice("b", wire.Operation{Do: ledger.EntryCancel, Reason: "wrong plan"}, "plan "+p.ID+" is cancelled")
		c.handOver("b")
		rv := c.ended("b", time.Minute)
		if rv.Run.Outcome != ft.RunCancelled {
			t.Errorf("outcome %v, want cancelled", rv.Run.Outcome)
		}
		done := 0
		for _, r := range rv.Run.Moves {
			switch {
			case r.Phase == ft.MoveDone:
				done++
			case !strings.Contains(r.Detail, "wrong plan") || !strings.Contains(r.Detail, "ann@host-b"):
				t.Errorf("move %d: %v %q, want who has cancelled and why", r.Move, r.Phase, r.Detail)
			}
		}
		if done == 0 || done == len(p.Moves) || done != len(c.sim.Moves()) {
			t.Errorf("%d of %d moves done, %d made: want those that ran", done, len(p.Moves), len(c.sim.Moves()))
		}
		if is := c.operate("b", wire.Operation{Do: ledger.EntryCancel, Target: p.ID}); is.Changed || !strings.Contains(is.Text, "has already ended: cancelled") {
			t.Errorf("cancel of what has ended: %+v", is)
		}
		_, err := c.nodes["b"].client.Operate(t.Context(), wire.Operation{Do: ledger.EntryCancel, Target: "p-nobody"})
		wantFault(t, "cancel what nobody knows", err, ft.FaultInput, `no plan "p-nobody" is stored`)
	})
}

// A plan that ends incomplete is followed by another one, unless an operator forbids it.
func TestCancelHasNothingFollow(t *testing.T) {
	tier.Long(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		c.policy = "[policy]\nattempts = 1\nreplan = 2\n[policy.limits]\ncluster = 1"
		c.up()
		p := swapPlan(c, "b")
		m, _ := c.moveOf(p, "vm-1s")
		c.machineOf(m.To).Next(virtsim.Script{Break: errBroken})
		c.apply("b", p)
		c.settledWith("b", func(s overview.Status) bool { return s.Run.Outcome == ft.RunPartly })
		c.twice("b", wire.Operation{Do: ledger.EntryCancel, Reason: "not today"}, "no follow-up plan will be created")
		c.throughout(2*time.Minute, func() {
			if s := c.settled("b", 6); s.Run.Plan != p.ID || s.Run.Outcome != ft.RunPartly {
				t.Errorf("run %+v, want the cancelled one to be the last", s.Run)
			}
		})
	})
}

// With --abort-running, the guests that were being migrated stay where they are.
func TestCancelAbortsMigrations(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		p := c.oneByOne()
		is := c.operate("b", wire.Operation{Do: ledger.EntryCancel, Abort: true})
		if !is.Changed || !strings.Contains(is.Note, "aborted") {
			t.Errorf("%+v, want that migrations are aborted", is)
		}
		rv := c.ended("b", time.Minute)
		if rv.Run.Outcome != ft.RunCancelled || len(c.sim.Moves()) != 0 {
			t.Errorf("outcome %v, moves %v; want cancelled and none of %d", rv.Run.Outcome, c.sim.Moves(), len(p.Moves))
		}
	})
}
