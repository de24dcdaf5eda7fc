package agent_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// Both hosts of a move are cut off during the move. The plan stays open, and every later one is refused, until an
// operator forgets both hosts. Then they come back, and every guest is where it was.
func TestForgetHosts(t *testing.T) {
	tier.Long(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		c.voters = "afe"
		c.up()
		c.guard()
		p := swapPlan(c, "f")
		m, i := c.moveOf(p, "vm-1s") // host-b -> host-c
		forget := func(h ft.HostID) error {
			_, err := c.nodes["f"].client.Operate(t.Context(), wire.Operation{Do: ledger.EntryForgetHost, Target: string(h), Reason: "burnt"})
			return err
		}
		wantFault(t, "forget a host that is alive", forget(m.From), ft.FaultRefused, "host-b is alive: only a host that is dead can be forgotten")
		wantFault(t, "forget what is none", forget("host-x"), ft.FaultInput, `"host-x" is not a host`)
		c.apply("f", p)
		c.phase("f", m, ft.OrderMigrating)
		c.isolate(c.machineOf(m.From), true)
		c.isolate(c.machineOf(m.To), true)
		for _, h := range []ft.HostID{m.From, m.To} {
			c.settledWith("f", func(s overview.Status) bool { return stateIn(s, h) == ft.StateDead })
		}
		wantFault(t, "forget a host at once", forget(m.From), ft.FaultRefused, "may have responded")
		c.throughout(10*time.Minute, func() {
			rv, err := c.nodes["f"].client.Run(t.Context(), "current")
			if err != nil || rv.Run.Outcome != ft.RunRunning || rv.Run.Moves[i].Phase != ft.MoveIntent {
				t.Fatalf("%v: %v %+v, want the move open", err, rv.Run.Outcome, rv.Run.Moves[i])
			}
		})
		c.settledWith("f", func(s overview.Status) bool {
			return slices.ContainsFunc(s.Alarms, func(a ft.Alarm) bool {
				return a.Code == ft.AlarmStuck && a.Pair == m.Pair && strings.Contains(a.Text, "ftctl forget HOST")
			})
		})
		is := c.twice("f", wire.Operation{Do: ledger.EntryForgetHost, Target: string(m.From), Reason: "burnt"}, "host-b is forgotten")
		if want := fmt.Sprintf("move %d, %v, is still waiting for host-c: run ftctl forget host-c if that host is also permanently lost\n", m.ID, m); !strings.HasPrefix(is.Note, want) {
			t.Errorf("note %q, want %q", is.Note, want)
		}
		elapse(time.Minute, "the move waits for its other host")
		c.twice("f", wire.Operation{Do: ledger.EntryForgetHost, Target: string(m.To)}, "host-c is forgotten")
		rv := c.ended("f", time.Minute)
		if got := rv.Run.Moves[i]; got.Phase != ft.MoveFailed || got.Code != "host-forgotten" {
			t.Errorf("%v: %+v, want given up", m, got)
		}
		s := c.settledWith("f", func(s overview.Status) bool { return s.Settled && len(s.Hosts) == 4 })
		if s.Controls == nil || len(s.Controls.Forgotten) != 2 || s.Controls.Forgotten[0].Reason != "burnt" {
			t.Errorf("controls %+v, want both hosts, with who and why", s.Controls)
		}
		c.isolate(c.machineOf(m.From), false)
		c.isolate(c.machineOf(m.To), false)
		c.settledWith("f", func(s overview.Status) bool {
			return s.Settled && len(s.Hosts) == 6 && s.Controls == nil && len(s.Alarms) == 0 && s.Summary.Pairs == 6 && s.Summary.Unknown+s.Summary.Unprotected == 0
		})
		c.once(p)
	})
}

func stateIn(s overview.Status, h ft.HostID) ft.HostState {
	for _, k := range s.Hosts {
		if k.Name == h {
			return k.State
		}
	}
	return ft.StateAlive
}
