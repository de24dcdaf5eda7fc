package agent_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/sim/virtsim"
)

var errBroken = errors.New("operation failed: migration out job: unexpectedly failed")

// moveOf returns the plan's move of a guest.
func (c *cluster) moveOf(p ft.Plan, domain string) (ft.Move, int) {
	c.t.Helper()
	i := slices.IndexFunc(p.Moves, func(m ft.Move) bool { return m.Domain == domain })
	if i < 0 {
		c.t.Fatalf("the plan does not move %s: %v", domain, p.Moves)
	}
	return p.Moves[i], i
}

// phase waits until the source reports that its order for a move is in a phase.
func (c *cluster) phase(at string, m ft.Move, phase ft.OrderPhase) ft.OrderStatus {
	c.t.Helper()
	var st ft.OrderStatus
	c.within(30*time.Second, fmt.Sprintf("%v is %v", m, phase), func() error {
		rv, err := c.nodes[at].client.Run(c.t.Context(), "current")
		if err != nil {
			return err
		}
		for _, o := range rv.Orders {
			if o.ID == ft.OrderID(&rv.Run, m.ID, 1) && o.Phase == phase {
				st = o
				return nil
			}
		}
		return fmt.Errorf("orders %+v, moves %+v", rv.Orders, rv.Run.Moves)
	})
	return st
}

// The answer to a migration is lost. The result is unknown until the leader has looked where the guest runs (guarantee
// 6).
func TestLostAnswer(t *testing.T) {
	tests := []struct {
		name   string
		script virtsim.Script
		want   ft.MovePhase
		out    ft.RunOutcome
	}{
		{"it had succeeded", virtsim.Script{LoseAnswer: true}, ft.MoveDone, ft.RunDone},
		{"it had failed", virtsim.Script{LoseAnswer: true, Break: errBroken}, ft.MoveFailed, ft.RunPartly},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				c.up()
				c.guard()
				p := swapPlan(c, "f")
				m, i := c.moveOf(p, "vm-1s")
				c.machineOf(m.To).Next(tt.script)
				c.apply("f", p)
				rv := c.ended("f", time.Minute)
				if got := rv.Run.Moves[i]; rv.Run.Outcome != tt.out || got.Phase != tt.want || got.Phase == ft.MoveFailed && !strings.Contains(got.Detail, "unknown") {
					t.Errorf("%v; %v: %+v, want %v", rv.Run.Outcome, m, got, tt.want)
				}
				c.once(p)
			})
		})
	}
	t.Run("and the destination cannot be asked", func(t *testing.T) {
		inBubble(t, func(t *testing.T, c *cluster) {
			c.voters = "afe"
			c.up()
			c.guard()
			p := swapPlan(c, "f")
			if m, _ := c.moveOf(p, "vm-2s"); m.To != "host-e" {
				t.Fatalf("%v: the test wants it to go to host-e", m)
			}
			m, i := c.moveOf(p, "vm-1s") // to host-c, which does not vote
			c.machineOf(m.To).Next(virtsim.Script{LoseAnswer: true})
			c.apply("f", p)
			c.phase("f", m, ft.OrderMigrating)
			c.isolate(c.machineOf(m.To), true)
			c.phase("f", m, ft.OrderUnknown)
			elapse(20*time.Second, "host-c is dead to the others, and the leader still waits for it")
			rv, err := c.nodes["f"].client.Run(t.Context(), "current")
			if err != nil || rv.Run.Outcome != ft.RunRunning || rv.Run.Moves[i].Phase != ft.MoveIntent {
				t.Errorf("%v: %v, %v %+v, want an open intent: nobody knows yet where the guest is", m, err, rv.Run.Outcome, rv.Run.Moves[i])
			}
			// The guest has left its source: libvirt removes it there only when it runs on the other host.
			c.until(40*time.Second, "the move has ended", func() bool {
				now, err := c.nodes["f"].client.Run(t.Context(), "current")
				return err == nil && now.Run.Moves[i].Phase != ft.MoveIntent
			})
			rv, err = c.nodes["f"].client.Run(t.Context(), "current")
			if got := rv.Run.Moves[i]; err != nil || got.Phase != ft.MoveDone || !strings.Contains(got.Detail, "it has left host-b") {
				t.Errorf("%v: %+v, %v, want done, and why that is taken for sure", m, got, err)
			}
			c.isolate(c.machineOf(m.To), false)
			c.ended("f", time.Minute) // including what host-c itself had to send
			c.once(p)                 // the host that is back reports the same
		})
	})
}

// A guest runs on two hosts. Its pair is in conflict, because a person is told, nothing is destroyed automatically, and the run
// waits (guarantee 6).
func TestGuestOnTwoHosts(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		p := swapPlan(c, "f")
		m, i := c.moveOf(p, "vm-1s")
		c.machineOf(m.To).Next(virtsim.Script{KeepSource: true})
		c.apply("f", p)
		st := c.phase("f", m, ft.OrderUnknown)
		if !strings.Contains(st.Detail, "is running on both host-b and host-c") {
			t.Errorf("order %+v, want it to say where the guest runs", st)
		}
		frozen := func(s overview.Status) bool {
			return slices.ContainsFunc(s.Alarms, func(a ft.Alarm) bool { return a.Code == ft.AlarmSplitBrain && a.Pair == m.Pair }) &&
				slices.ContainsFunc(s.Pairs, func(l overview.PairStatus) bool { return l.Name == m.Pair && l.Status == ft.PairConflict })
		}
		c.settledWith("f", frozen)
		c.every(time.Second, 40*time.Second, func() {
			s, err := c.nodes["f"].client.Status(t.Context())
			if err != nil || !frozen(s) || s.Run.Outcome != ft.RunRunning {
				t.Fatalf("%v, alarms %+v, run %+v: want the pair frozen and the run waiting", err, s.Alarms, s.Run)
			}
		})
		if at := c.sim.Where(uuidOf(m.Domain)); len(at) != 2 {
			t.Errorf("%s is on %v: something was tidied up", m.Domain, at)
		}
		c.once(p)
		c.machineOf(m.From).Remove(uuidOf(m.Domain)) // a person has decided
		rv := c.ended("f", time.Minute)
		if got := rv.Run.Moves[i]; got.Phase != ft.MoveDone {
			t.Errorf("%v: %+v, want done", m, got)
		}
		c.once(p)
		c.settledWith("f", func(s overview.Status) bool { return len(s.Alarms) == 0 && s.Settled })
	})
}

// The source's agent is restarted during a migration. It finds the running migration, and does not start it twice
// (guarantee 8).
func TestSourceAgentRestarts(t *testing.T) {
	tests := []struct {
		name   string
		down   time.Duration
		stop   func(*cluster, *node)
		script virtsim.Script
		want   ft.MovePhase
	}{
		{"while it runs", 0, (*cluster).stop, virtsim.Script{}, ft.MoveDone},
		{"after it has ended", 20 * time.Second, (*cluster).stop, virtsim.Script{}, ft.MoveDone},
		{"killed", 0, (*cluster).kill, virtsim.Script{}, ft.MoveDone},
		{"killed, and it ends without success", 0, (*cluster).kill, virtsim.Script{Break: errBroken}, ft.MoveFailed},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				big := guest("vm-1", ft.RoleSecondary)
				big.Demand.MemoryMiB = 30 << 10 // takes 15 s
				c.nodes["b"].Start(big)
				c.up()
				c.guard()
				p := swapPlan(c, "f")
				m, i := c.moveOf(p, "vm-1s")
				c.machineOf(m.To).Next(tt.script)
				c.apply("f", p)
				c.phase("f", m, ft.OrderMigrating)
				n := c.machineOf(m.From)
				starts := n.Starts()
				tt.stop(c, n)
				elapse(tt.down, "the agent is down")
				c.isolate(n, false)
				c.run(n)
				rv := c.ended("f", time.Minute)
				if got := rv.Run.Moves[i]; got.Phase != tt.want || got.Phase == ft.MoveFailed && got.Code != ft.RefusedMigration {
					t.Errorf("%v: %+v, want %v", m, got, tt.want)
				}
				if starts != 1 || n.Starts() != 1 {
					t.Errorf("%s was told to start %d migrations, %d before the restart: want one", n.name, n.Starts(), starts)
				}
				c.once(p)
				c.settled("f", 6)
			})
		})
	}
}
