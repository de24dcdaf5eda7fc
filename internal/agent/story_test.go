package agent_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// settled waits until the agent of a machine returns a status in which all hosts were heard and this many are alive.
func (c *cluster) settled(at string, alive int) overview.Status {
	c.t.Helper()
	var s overview.Status
	c.within(30*time.Second, "a settled view at "+at, func() (err error) {
		if s, err = c.nodes[at].client.Status(c.t.Context()); err != nil {
			return err
		}
		n := 0
		for _, h := range s.Hosts {
			if h.State == ft.StateAlive {
				n++
			}
		}
		if !s.Settled || n != alive {
			return fmt.Errorf("settled %v %q, %d of %d hosts alive", s.Settled, s.Unsettled, n, len(s.Hosts))
		}
		return nil
	})
	return s
}

// up starts all six agents and waits until each has heard of the others, and the leader from all of them.
func (c *cluster) up() overview.Status {
	c.t.Helper()
	c.start(everyone)
	c.within(30*time.Second, "each host knows the others", func() error {
		if n := strings.Count(c.log.String(), `"message":"host is alive"`); n < len(everyone)*(len(everyone)-1) {
			return fmt.Errorf("%d times a host has heard of another", n)
		}
		return nil
	})
	return c.settled("b", 6)
}

// leader returns the machine that leads, according to the agent on another one.
func (c *cluster) leader(at string) *node {
	c.t.Helper()
	s, err := c.nodes[at].client.Status(c.t.Context())
	if err != nil || s.Leader == nil {
		c.t.Fatalf("leader: %v, %v", s.Leader, err)
	}
	return c.machineOf(*s.Leader)
}

// other returns a machine that is none of these.
func (c *cluster) other(not ...*node) *node {
	for _, letter := range strings.Split(everyone, "") {
		if n := c.nodes[letter]; !slices.Contains(not, n) {
			return n
		}
	}
	panic("no machine is left")
}

func swapPlan(c *cluster, at string) ft.Plan {
	c.t.Helper()
	approach := ft.ApproachSwap
	p, err := c.nodes[at].client.Propose(c.t.Context(), wire.PlanRequest{Approach: &approach})
	if err != nil {
		c.t.Fatalf("propose: %v", err)
	}
	return p
}

// begin proposes and applies the four moves of Fig. 3.
func (c *cluster) begin(at string) ft.Plan {
	c.t.Helper()
	p := swapPlan(c, at)
	c.apply(at, p)
	return p
}

func (c *cluster) apply(at string, p ft.Plan) {
	c.t.Helper()
	if err := c.nodes[at].client.Apply(c.t.Context(), p.ID, wire.ApplyRequest{By: "test"}); err != nil {
		c.t.Fatalf("apply: %v", err)
	}
}

func (c *cluster) machineOf(h ft.HostID) *node {
	return c.nodes[strings.TrimPrefix(string(h), "host-")]
}

// carry moves a guest by hand, as an operator with virsh does.
func (c *cluster) carry(domain string, from, to ft.HostID) {
	c.t.Helper()
	g, err := c.machineOf(from).Guest(c.t.Context(), uuidOf(domain))
	if err != nil {
		c.t.Fatal(err)
	}
	c.machineOf(from).Remove(g.UUID)
	c.machineOf(to).Start(g)
}

// settledWith waits until ok accepts the status on a machine.
func (c *cluster) settledWith(at string, ok func(overview.Status) bool) overview.Status {
	c.t.Helper()
	var s overview.Status
	c.within(30*time.Second, "a certain status at "+at, func() (err error) {
		if s, err = c.nodes[at].client.Status(c.t.Context()); err == nil && !ok(s) {
			err = fmt.Errorf("%+v %+v, settled %v %s, run %+v", s.Summary, s.Alarms, s.Settled, s.Unsettled, s.Run)
		}
		return err
	})
	return s
}

// ended waits for the end of the run.
func (c *cluster) ended(at string, limit time.Duration) wire.RunView {
	c.t.Helper()
	var rv wire.RunView
	c.within(limit, "the end of the run", func() (err error) {
		if rv, err = c.nodes[at].client.Run(c.t.Context(), "current"); err != nil {
			return err
		}
		if rv.Run.Outcome == ft.RunRunning {
			return fmt.Errorf("running: %+v %+v held %q", rv.Run.Moves, rv.Orders, rv.Held)
		}
		return nil
	})
	return rv
}

// guard checks continuously, until it is told to end or the test ends, that each guest is active on exactly one host.
func (c *cluster) guard() (end func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(50 * time.Millisecond)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
			for p := range placement {
				for _, role := range "ps" {
					name := fmt.Sprintf("vm-%d%c", p+1, role)
					if at := c.sim.Where(uuidOf(name)); len(at) != 1 {
						c.t.Errorf("%s is active on %v", name, at)
						return
					}
				}
			}
		}
	}()
	end = func() { cancel(); <-done }
	c.t.Cleanup(end)
	return end
}

// once checks that no guest was migrated twice, and that no source was told to
// start more than its moves.
func (c *cluster) once(p ft.Plan) {
	c.t.Helper()
	want := map[ft.HostID]int{}
	planned := map[string]bool{}
	for _, m := range p.Moves {
		want[m.From]++
		planned[m.String()] = true
	}
	for _, n := range c.nodes {
		if n.Starts() > want[n.name] {
			c.t.Errorf("%s was told to start %d migrations, want at most %d", n.name, n.Starts(), want[n.name])
		}
	}
	seen := map[string]bool{}
	for _, m := range c.sim.Moves() {
		if !planned[m] || seen[m] {
			c.t.Errorf("moved: %s, which is not planned or was made already; moves %v", m, c.sim.Moves())
		}
		seen[m] = true
	}
}

func wantFault(t *testing.T, what string, err error, code ft.FaultCode, text string) {
	t.Helper()
	var f *ft.Fault
	if !errors.As(err, &f) || f.Code != code || !strings.Contains(f.Text, text) {
		t.Errorf("%s: %v, want a fault %v with %q", what, err, code, text)
	}
}
