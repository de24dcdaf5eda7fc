package agent_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"ftagent/internal/base/tier"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// The leader dies at several moments of a run. Another one continues, and does nothing twice (guarantees 4, 5 and 8).
func TestLeaderDiesInMidRun(t *testing.T) {
	tier.Long(t)
	for _, ms := range []time.Duration{0, 1000, 2950, 3100} { // a migration takes 3 s
		after := ms * time.Millisecond
		t.Run(after.String(), func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				c.up()
				c.guard()
				p := c.begin("b")
				elapse(after, "the leader dies at this moment of the run")
				c.carriedOn(p, c.leader("b"))
			})
		})
	}
}

// The leader dies between two of its steps: after an intent was committed and before its order is sent, after the order
// arrived and before its answer, and after a result was committed. Each is tested for the first and the last move of
// the run.
func TestLeaderDiesBetweenSteps(t *testing.T) {
	for _, tt := range []struct {
		what string
		n    int
	}{
		{"move started", 1},
		{"move started", 4},
		{"order accepted", 1},
		{"order accepted", 4},
		{"move ended", 1},
		{"move ended", 4},
		{"plan ended", 1},
	} {
		t.Run(fmt.Sprintf("%s %d", tt.what, tt.n), func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				c.up()
				c.guard()
				old := c.leader("b")
				cut := make(chan struct{})
				c.log.at(tt.n, tt.what, func() {
					c.isolate(old, true)
					close(cut)
				})
				p := c.begin("b")
				select {
				case <-cut:
				case <-time.After(time.Minute):
					t.Fatalf("%q was not said %d times", tt.what, tt.n)
				}
				c.carriedOn(p, old)
			})
		})
	}
}

// carriedOn kills the leader, and checks that the next one completes its run.
func (c *cluster) carriedOn(p ft.Plan, old *node) {
	c.t.Helper()
	at := c.other(old)
	c.kill(old)
	c.settled(at.letter, 5)
	rv := c.ended(at.letter, 3*time.Minute)
	c.explained(rv, old)
	c.once(p)
	c.isolate(old, false)
	c.run(old) // with the data that it had on disk
	s := c.settled(old.letter, 6)
	if *s.Leader != *c.settled(at.letter, 6).Leader || s.Summary.Pairs != 6 || s.Run.Outcome != rv.Run.Outcome {
		c.t.Errorf("%s, restarted, says leader %s, %+v, run %+v", old.name, *s.Leader, s.Summary, s.Run)
	}
	c.once(p)
}

// explained checks the end of a run during which a host died: each move is done and its guest is there, or it says why
// not.
func (c *cluster) explained(rv wire.RunView, dead *node) {
	c.t.Helper()
	for i, r := range rv.Run.Moves {
		m := rv.Run.Plan.Moves[i]
		at := c.sim.Where(uuidOf(m.Domain))
		switch r.Phase {
		case ft.MoveDone:
			if !slices.Equal(at, []ft.HostID{m.To}) {
				c.t.Errorf("%v is done, but the guest is on %v", m, at)
			}
		case ft.MoveFailed, ft.MoveSkipped:
			if !slices.Equal(at, []ft.HostID{m.From}) || r.Code == "" || r.Detail == "" {
				c.t.Errorf("%v: %+v, and the guest is on %v: want it where it was, and a reason", m, r, at)
			}
			if !c.touches(rv, m, dead.name) {
				c.t.Errorf("%v has nothing to do with %s, yet %+v", m, dead.name, r)
			}
		case ft.MoveWaiting, ft.MoveIntent:
			c.t.Errorf("%v: %+v in a run that has ended", m, r)
		}
	}
}

// touches reports whether a move needs a host, itself or through a move that it waits for.
func (c *cluster) touches(rv wire.RunView, m ft.Move, h ft.HostID) bool {
	var primary ft.HostID
	for _, p := range rv.Run.Pairs {
		if p.Name == m.Pair {
			primary = p.Primary.Host
		}
	}
	if m.From == h || m.To == h || primary == h {
		return true
	}
	return slices.ContainsFunc(rv.Run.Plan.Moves, func(o ft.Move) bool { return slices.Contains(m.After, o.ID) && c.touches(rv, o, h) })
}

// A leader that is cut off while it has an open intent is replaced. What it sends under its old term is refused by all
// hosts that have seen the new term (guarantee 4). After the cut it follows.
func TestLeaderCutOff(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.voters = "afd"
		c.start("af") // one of them leads, and neither is the source of a move
		c.within(20*time.Second, "a leader", func() error { _, err := c.nodes["a"].client.Status(t.Context()); return err })
		c.start("bcde")
		c.settled("b", 6)
		c.within(20*time.Second, "host-d, which came later, has a vote", func() error {
			v, err := c.nodes["b"].client.Voters(t.Context())
			if err == nil && !v.Settled {
				err = errors.New(v.Doing)
			}
			return err
		})
		before := c.settled("b", 6)
		old := c.leader("b")
		c.guard()
		p := c.begin("b")
		var order ft.OrderStatus
		c.within(10*time.Second, "a migration", func() error {
			rv, err := c.nodes["b"].client.Run(t.Context(), "current")
			if err != nil {
				return err
			}
			for _, o := range rv.Orders {
				if o.Phase == ft.OrderMigrating {
					order = o
					return nil
				}
			}
			return errors.New("none yet")
		})
		c.isolate(old, true)
		after := c.settledWith("b", func(s overview.Status) bool { return s.Settled && s.Leader != nil && *s.Leader != old.name })
		if after.Term <= before.Term {
			t.Errorf("term %d after %d", after.Term, before.Term)
		}
		_, err := old.client.Status(t.Context())
		wantFault(t, "the old leader's status", err, ft.FaultUnavailable, "no leader is known")

		// The old leader sends orders over a connection that still works. The highest term is known everywhere, even on
		// a host to which the new leader has sent nothing.
		for _, m := range p.Moves {
			o := ft.Order{ID: p.ID + "/9.1", Term: before.Term, Leader: old.name, Move: m, Level: ft.LevelRack}
			for _, pair := range c.pairsAt("b") {
				if pair.Name == m.Pair {
					o.Pair = pair
				}
			}
			_, err := c.pretend(old, c.machineOf(m.From)).Order(t.Context(), o)
			var no *ft.Refusal
			if !errors.As(err, &no) || no.Code != ft.RefusedStaleTerm {
				t.Errorf("order of term %d at %s: %v, want a refusal %s", o.Term, m.From, err, ft.RefusedStaleTerm)
			}
			_, err = c.pretend(c.machineOf(m.From), c.machineOf(m.To)).Reserve(t.Context(), wire.ReservationRequest{Order: o, Source: m.From, Guest: guest(m.Pair, ft.RoleSecondary)})
			if !errors.As(err, &no) || no.Code != ft.RefusedStaleTerm {
				t.Errorf("reservation of term %d at %s: %v, want a refusal %s", o.Term, m.To, err, ft.RefusedStaleTerm)
			}
		}
		rv := c.ended("b", 2*time.Minute)
		c.explained(rv, old)
		c.once(p)
		if order.Term != before.Term {
			t.Errorf("the first order's term is %d, want %d", order.Term, before.Term)
		}

		c.isolate(old, false)
		healed := c.settled(old.letter, 6)
		now := c.settled("b", 6)
		if *healed.Leader != *now.Leader || healed.Term != now.Term || healed.Term < after.Term || *healed.Leader == old.name {
			t.Errorf("after the heal %s says %s, term %d; host-b %s, term %d; want the same, and not %s", old.name, *healed.Leader, healed.Term, *now.Leader, now.Term, old.name)
		}
		c.once(p)
	})
}

// pairsAt returns the pairs as the leader sees them, asked on a machine.
func (c *cluster) pairsAt(at string) []ft.Pair {
	c.t.Helper()
	s, err := c.nodes[at].client.Snapshot(c.t.Context())
	if err != nil {
		c.t.Fatal(err)
	}
	return s.Pairs
}

// pretend returns a client with the certificate of one host, connected to another over a link that no partition cuts.
func (c *cluster) pretend(as, to *node) *api.Client {
	c.t.Helper()
	cert, key := c.ca.Paths(string(as.name))
	_, config, err := api.LoadTLS(c.ca.File(), cert, key, as.name)
	if err != nil {
		c.t.Fatal(err)
	}
	ep := c.listen("10.0.0.99:0")
	client, err := api.NewClient(api.Options{
		Addr: to.ip + ":7947", Host: to.name, TLS: config, Self: as.name,
		Dial: func(ctx context.Context, _, addr string) (net.Conn, error) { return ep.Dial(ctx, addr) },
	})
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(client.Close)
	return client
}

// The side of a partition without a majority answers that it knows no leader, and makes no plans. The other side
// continues, and reports which hosts it has not heard.
func TestMinoritySide(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		old := c.leader("b")
		var few, many []string
		small, big := "", ""
		for _, letter := range everyone {
			n := c.nodes[string(letter)]
			// The leader is left with the one neighbour that does not vote.
			if n == old || n.rack == old.rack {
				few, small = append(few, n.ip), small+n.letter
			} else {
				many, big = append(many, n.ip), big+n.letter
			}
		}
		c.net.Partition(few, many)
		s := c.settledWith(big[:1], func(s overview.Status) bool { return s.Settled && *s.Leader != old.name })
		// This leader has never heard them, and must say so.
		for _, letter := range small {
			if !slices.ContainsFunc(s.Alarms, func(a ft.Alarm) bool { return a.Code == ft.AlarmSilent && a.Host == hostOf(string(letter)) }) {
				t.Errorf("no alarm about host-%c, whose guests this leader has never heard: %+v", letter, s.Alarms)
			}
		}
		for _, letter := range small {
			_, err := c.nodes[string(letter)].client.Status(t.Context())
			wantFault(t, "status at host-"+string(letter), err, ft.FaultUnavailable, "no leader is known")
			_, err = c.nodes[string(letter)].client.Propose(t.Context(), wire.PlanRequest{})
			wantFault(t, "plan at host-"+string(letter), err, ft.FaultUnavailable, "no leader is known")
		}
		c.net.Heal()
		c.settled(small[:1], 6)
		c.settled(small[1:], 6)
	})
}

// The guests of a lost host are still shown there as long as the same leader leads, but not as running.
func TestLostHostKeepsItsGuests(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		before := c.up()
		c.kill(c.nodes["d"]) // it does not vote
		s := c.settledWith("b", func(s overview.Status) bool { return s.Settled && stateIn(s, "host-d") == ft.StateDead })
		if want := (overview.Losses{DeadHosts: 1, OneInstance: 2}); s.Losses != want || s.Summary.Unknown != 2 || s.Summary.Pairs != before.Summary.Pairs {
			t.Errorf("lost %+v of %+v, want %+v", s.Losses, s.Summary, want)
		}
	})
}

// A plan is refused until the leader has heard every host (guarantee 7). A host that is heard but has no working
// hypervisor delays nobody: the other pairs are repaired, and no guest is moved to it.
func TestNoPlanWhileUnsettled(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		at := c.other(c.leader("b"), c.nodes["f"])
		p := swapPlan(c, at.letter)
		lead := c.leader("b")
		c.nodes["f"].cancel()
		<-c.nodes["f"].end
		c.nodes["f"].end = nil
		c.settledWith(at.letter, func(s overview.Status) bool { return stateIn(s, "host-f") != ft.StateAlive }) // a faster restart may go unnoticed
		c.nodes["f"].Freeze(true)
		c.run(c.nodes["f"]) // its guests are not known since it started
		c.settledWith(at.letter, func(s overview.Status) bool { return !s.Settled })
		_, err := at.client.Propose(t.Context(), wire.PlanRequest{})
		wantFault(t, "propose", err, ft.FaultRefused, "not settled")
		wantFault(t, "apply", at.client.Apply(t.Context(), p.ID, wire.ApplyRequest{By: "test"}), ft.FaultRefused, "not settled")

		c.settledWith(at.letter, func(s overview.Status) bool {
			return s.Settled && slices.ContainsFunc(s.Alarms, func(a ft.Alarm) bool { return a.Code == ft.AlarmHypervisor && a.Host == "host-f" })
		})
		plan, err := at.client.Propose(t.Context(), wire.PlanRequest{})
		if err != nil || len(plan.Moves) == 0 || slices.ContainsFunc(plan.Moves, func(m ft.Move) bool { return m.To == "host-f" }) {
			t.Fatalf("with a host without libvirt: %v, moves %v", err, plan.Moves)
		}
		if err := at.client.Apply(t.Context(), plan.ID, wire.ApplyRequest{By: "test"}); err != nil {
			t.Fatal(err)
		}
		c.settledWith(at.letter, func(s overview.Status) bool {
			return s.Run != nil && s.Run.Outcome == ft.RunDone && s.Summary.NonCompliant == 0
		})

		c.nodes["f"].Freeze(false)
		c.settledWith(at.letter, func(s overview.Status) bool { return s.Settled && len(s.Alarms) == 0 && s.Summary.Unknown == 0 })
		if now := c.leader(at.letter); now != lead {
			t.Errorf("%s leads now, not %s", now.name, lead.name)
		}
	})
}

// A host whose hypervisor does not answer raises an alarm, and its last known guests count: old data never means that
// there are none.
func TestFrozenHypervisorKeepsItsGuests(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		before := c.up()
		c.nodes["d"].Freeze(true)
		c.settledWith("b", func(s overview.Status) bool {
			return slices.ContainsFunc(s.Alarms, func(a ft.Alarm) bool { return a.Code == ft.AlarmHypervisor && a.Host == "host-d" })
		})
		elapse(20*time.Second, "no report may be that old")
		s := c.settledWith("b", func(overview.Status) bool { return true })
		if s.Summary != before.Summary {
			t.Errorf("%+v, want %+v as before", s.Summary, before.Summary)
		}
		if i := slices.IndexFunc(s.Hosts, func(h overview.HostStatus) bool { return h.Name == "host-d" }); i < 0 || s.Hosts[i].Detail == "" || s.Hosts[i].Driver != "sim" {
			t.Errorf("it is not said what is wrong with host-d, or which driver it has: %+v", s.Hosts)
		}
		c.nodes["d"].Freeze(false)
		c.settledWith("b", func(s overview.Status) bool { return len(s.Alarms) == 0 && s.Settled })
	})
}

// After a long time without questions, the first one is answered from a settled view: the leader knows since when its
// hosts are there, although nobody asked.
func TestFirstQuestionFindsASettledView(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.start(everyone)
		elapse(time.Minute, "nobody asks for a view")
		if _, err := c.nodes["b"].client.Propose(t.Context(), wire.PlanRequest{}); err != nil {
			t.Errorf("the first plan: %v", err)
		}
	})
}
