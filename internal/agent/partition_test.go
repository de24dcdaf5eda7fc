package agent_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/sim/memnet"
)

// five are the machines of the partitions; all of them vote. Without host-f, vm-1 and vm-5 remain of Fig. 3's
// violations: host-b and host-c are sources, host-a and host-d have the primaries.
const five = "abcde"

// splits returns all ways to divide five hosts into two sides, named by the smaller side: each single host, and each
// two.
func splits() []string {
	var out []string
	for i := range five {
		out = append(out, five[i:i+1])
		for j := i + 1; j < len(five); j++ {
			out = append(out, five[i:i+1]+five[j:j+1])
		}
	}
	return out
}

// Every partition of five hosts happens during a plan, and is then healed. The run ends, each guest is on exactly one
// host at every moment, and no move is made twice.
func TestPartitions(t *testing.T) {
	tier.Long(t)
	all := splits()
	if len(all) != 15 {
		t.Fatalf("%d splits, want 15", len(all))
	}
	for part := range 3 { // the partitions are divided among as many clusters at the same time
		t.Run(fmt.Sprint(part+1), func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				c.voters, c.policy = five, "[policy]\nreplan = 2\n"
				c.start(five)
				c.settled("b", 5)
				for i, few := range all {
					if i%3 != part {
						continue
					}
					// The partition begins while the migrations run, or before their orders are sent.
					c.disturbed(few, time.Duration(i%2)*time.Second, func() { c.split(few) })
				}
			})
		})
	}
}

// A host is partly cut off: it hears others but is not heard, or the other way round, or it cannot reach one of the
// other hosts.
func TestHalfDetachedHosts(t *testing.T) {
	tier.Long(t)
	one := func(from, to string) func(*cluster) {
		return func(c *cluster) { c.oneWay(from, to, true) }
	}
	shapes := []struct {
		name string
		cut  func(*cluster)
	}{
		{"the source is not heard", one("b", "acde")},
		{"the source hears nobody", one("acde", "b")},
		{"source and destination cannot meet", func(c *cluster) { c.oneWay("b", "c", true); c.oneWay("c", "b", true) }},
		{"the leader is not heard", func(c *cluster) {
			l := c.leader("b").letter
			c.oneWay(l, strings.ReplaceAll(five, l, ""), true)
		}},
		{"the leader hears nobody", func(c *cluster) {
			l := c.leader("b").letter
			c.oneWay(strings.ReplaceAll(five, l, ""), l, true)
		}},
		{"the leader cannot meet the source", func(c *cluster) {
			l := c.leader("b").letter
			if l != "b" {
				c.oneWay(l, "b", true)
				c.oneWay("b", l, true)
			}
		}},
	}
	for part := range 2 {
		t.Run(fmt.Sprint(part+1), func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				c.voters, c.policy = five, "[policy]\nreplan = 2\n"
				c.start(five)
				c.settled("b", 5)
				for i, s := range shapes {
					if i%2 == part {
						c.disturbed(s.name, time.Second, func() { s.cut(c) })
					}
				}
			})
		})
	}
}

func (c *cluster) split(few string) {
	var a, b []string
	for _, letter := range strings.Split(five, "") {
		if ip := c.nodes[letter].ip; strings.Contains(few, letter) {
			a = append(a, ip)
		} else {
			b = append(b, ip)
		}
	}
	c.net.Partition(a, b)
}

// oneWay cuts the traffic from some hosts to others, or restores it.
func (c *cluster) oneWay(from, to string, cut bool) {
	for _, f := range from {
		for _, t := range to {
			c.net.SetLink(c.nodes[string(f)].ip, c.nodes[string(t)].ip, memnet.Link{Delay: time.Millisecond, Cut: cut})
		}
	}
}

// disturbed applies the plan, cuts after a while, heals after twenty seconds and checks the result. Then it puts the
// guests back for the next time.
func (c *cluster) disturbed(what string, after time.Duration, cut func()) {
	c.t.Helper()
	before, begun := len(c.sim.Moves()), map[string]int{}
	for letter, n := range c.nodes {
		begun[letter] = n.Starts()
	}
	unguard := c.guard()
	p, err := c.nodes["b"].client.Propose(c.t.Context(), wire.PlanRequest{})
	if err != nil {
		c.t.Fatalf("%s: propose: %v", what, err)
	}
	c.apply("b", p)
	if len(p.Moves) != 2 {
		c.t.Fatalf("%s: the test wants two moves: %v", what, p.Moves)
	}
	elapse(after, "the cut comes at this moment of the run")
	cut()
	elapse(20*time.Second, "the cut lasts")
	c.net.Heal()
	c.oneWay(five, five, false)
	c.settled("b", 5)
	rv := c.first(p)

	made := c.sim.Moves()[before:]
	for i, r := range rv.Run.Moves {
		m := rv.Run.Plan.Moves[i]
		at, n := c.sim.Where(uuidOf(m.Domain)), count(made, m.String())
		if n > 1 {
			c.t.Errorf("%s: %v was made %d times", what, m, n)
		}
		if rv.Run.Outcome == ft.RunRunning {
			continue // a follow-up came before we saw the end
		}
		if r.Phase == ft.MoveDone && (n != 1 || !slices.Equal(at, []ft.HostID{m.To})) ||
			r.Phase != ft.MoveDone && (n != 0 || !slices.Equal(at, []ft.HostID{m.From}) || r.Detail == "") {
			c.t.Errorf("%s: %v: %+v, made %d times, the guest is on %v", what, m, r, n, at)
		}
	}
	for letter, n := range c.nodes {
		if got := n.Starts() - begun[letter]; got > 1 {
			c.t.Errorf("%s: %s started %d migrations, want one at most", what, n.name, got)
		}
	}
	c.within(5*time.Minute, what+": what was left over is made good", func() error {
		s, err := c.nodes["b"].client.Status(c.t.Context())
		if err == nil && (s.Summary.Compliant != 4 || s.Run.Outcome == ft.RunRunning) { // vm-4 and vm-6 are unknown without host-f
			err = fmt.Errorf("%+v, run %+v, held %+v", s.Summary, s.Run, s.Auto)
		}
		return err
	})
	unguard()
	for i, home := range map[int]string{1: "b", 5: "c"} {
		name := fmt.Sprintf("vm-%ds", i)
		if at := c.sim.Where(uuidOf(name)); len(at) == 1 && at[0] != hostOf(home) {
			c.carry(name, at[0], hostOf(home))
		}
	}
	c.settledWith("b", func(s overview.Status) bool { return s.Settled && s.Summary.NonCompliant == 2 })
}

// first returns the end of the run of a plan, not that of one that follows it.
func (c *cluster) first(p ft.Plan) wire.RunView {
	c.t.Helper()
	var rv wire.RunView
	c.within(3*time.Minute, "the end of the run", func() (err error) {
		now, err := c.nodes["b"].client.Run(c.t.Context(), "current")
		if err == nil && now.Run.Plan.ID == p.ID {
			rv = now
		}
		if err == nil && now.Run.Plan.ID == p.ID && rv.Run.Outcome == ft.RunRunning {
			err = fmt.Errorf("running: %+v %+v held %q", rv.Run.Moves, rv.Orders, rv.Held)
		}
		return err
	})
	return rv
}

func count(all []string, one string) int {
	n := 0
	for _, s := range all {
		if s == one {
			n++
		}
	}
	return n
}
