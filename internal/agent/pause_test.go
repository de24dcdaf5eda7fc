package agent_test

import (
	"strings"
	"testing"
	"time"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
)

// A pause stops a running plan, even if the leader changes, and ends by itself.
func TestPauseOutlivesItsLeader(t *testing.T) {
	tier.Long(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		p := c.oneByOne()
		began := time.Now()
		is := c.twice("b", wire.Operation{Do: ledger.EntryPause, ForS: 300, Reason: "new switches"}, "paused by ann@host-b until ")
		if !strings.Contains(is.Note, "plan "+p.ID+" starts no more moves") {
			t.Errorf("note %q, want what becomes of the plan", is.Note)
		}
		if s := c.settled("b", 6); s.Controls == nil || s.Controls.Pause == nil || s.Controls.Pause.Reason != "new switches" || s.Controls.Pause.By != "ann@host-b" {
			t.Errorf("status shows %+v, want the pause with who and why", s.Controls)
		}
		old, now := c.handOver("b")
		t.Logf("%s led, %s leads", old.name, now.name)
		c.within(time.Minute, "the migrations that ran have ended", func() error { return c.openMoves("b", 0) })
		made := len(c.sim.Moves())
		if made == len(p.Moves) {
			t.Fatalf("the test's own plan: all %d moves were under way at once", made)
		}
		c.throughout(time.Minute, func() {
			rv, err := c.nodes["b"].client.Run(t.Context(), "current")
			if err != nil || len(c.sim.Moves()) != made || rv.Run.Outcome != ft.RunRunning || !strings.Contains(rv.Held, "new switches") {
				t.Errorf("in the pause: %d of %d moves, %v, held %q, %v; want %d, running, held", len(c.sim.Moves()), len(p.Moves), rv.Run.Outcome, rv.Held, err, made)
			}
		})
		other := swapPlan(c, "b")
		if other.ID != p.ID {
			wantFault(t, "apply while one runs", c.nodes["b"].client.Apply(t.Context(), other.ID, wire.ApplyRequest{}), ft.FaultRefused, "plan "+p.ID)
		}
		c.ended("b", 5*time.Minute)
		if took := time.Since(began); took < 5*time.Minute {
			t.Errorf("the plan ended after %v, in the pause", took)
		}
		c.once(p)
		if s := c.settled("b", 6); s.Controls != nil {
			t.Errorf("after its end the status still shows %+v", s.Controls.Pause)
		}
	})
}

// An operator who pauses for the work on a switch may not expect that lost guests then wait, too.
func TestAPauseTellsThatFailoversWait(t *testing.T) {
	for _, tt := range []struct{ mode, want string }{
		{"confirm", ""},
		{"auto", "automatic failover is paused, too: if a host is lost, use ftctl failover"},
	} {
		t.Run(tt.mode, func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				c.policy += "[failover]\nmode = \"" + tt.mode + "\"\n"
				c.up()
				if is := c.operate("b", wire.Operation{Do: ledger.EntryPause, Forever: true}); is.Note != tt.want {
					t.Errorf("note %q, want %q", is.Note, tt.want)
				}
			})
		})
	}
}

func TestEachConsequenceOfAPauseHasItsOwnLine(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.policy = "[policy.limits]\ncluster = 1\n[failover]\nmode = \"auto\"\n"
		c.up()
		p := c.begin("b")
		c.migrating()
		want := "plan " + p.ID + " starts no more moves during the pause; 1 running migration continues to completion\n" +
			"automatic failover is paused, too: if a host is lost, use ftctl failover"
		if is := c.operate("b", wire.Operation{Do: ledger.EntryPause, Forever: true}); is.Note != want {
			t.Errorf("note %q, want %q", is.Note, want)
		}
	})
}

// Anybody who wants to start something during a pause is told who has paused.
func TestPausedIsRefused(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		at := c.nodes["b"].client
		p := swapPlan(c, "b")
		c.twice("b", wire.Operation{Do: ledger.EntryPause, Forever: true, Reason: "audit"}, "paused by ann@host-b: audit")
		wantFault(t, "apply", at.Apply(t.Context(), p.ID, wire.ApplyRequest{}), ft.FaultRefused, "paused by ann@host-b: audit")
		if is := c.operate("b", wire.Operation{Do: ledger.EntryPause, ForS: 60}); !is.Changed || !strings.Contains(is.Text, "until") {
			t.Errorf("another pause: %+v, want it to replace the first", is)
		}
		c.twice("b", wire.Operation{Do: ledger.EntryResume}, "resumed")
		c.apply("b", p)
		c.ended("b", time.Minute)
		_, err := at.Operate(t.Context(), wire.Operation{Do: ledger.EntryPause, ForS: -1})
		wantFault(t, "a pause of less than nothing", err, ft.FaultInput, "want more than 0")
		_, err = at.Operate(t.Context(), wire.Operation{Do: ledger.EntryRun})
		wantFault(t, "no operation", err, ft.FaultInput, "want pause, resume")
	})
}
