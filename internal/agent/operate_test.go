package agent_test

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// operate sends an operator's request to a machine's agent.
func (c *cluster) operate(at string, o wire.Operation) wire.OperationResponse {
	c.t.Helper()
	o.By = "ann@host-b"
	is, err := c.nodes[at].client.Operate(c.t.Context(), o)
	if err != nil {
		c.t.Fatalf("%v %s: %v", o.Do, o.Target, err)
	}
	return is
}

// nothingLeft matches the responses to a request that has nothing left to change.
var nothingLeft = regexp.MustCompile(`already|\(nothing to do\)|no plan is running`)

// twice sends the request two times. The second time nothing is left to change.
func (c *cluster) twice(at string, o wire.Operation, text string) wire.OperationResponse {
	c.t.Helper()
	is := c.operate(at, o)
	if !is.Changed || !strings.Contains(is.Text, text) {
		c.t.Errorf("%v %s: changed %v, %q; want a change, %q", o.Do, o.Target, is.Changed, is.Text, text)
	}
	o.Reason, o.ForS = "", 0
	if again := c.operate(at, o); again.Changed || !nothingLeft.MatchString(again.Text) {
		c.t.Errorf("%v %s again: changed %v, %q; want that it is so already", o.Do, o.Target, again.Changed, again.Text)
	}
	return is
}

// oneByOne starts the moves of Fig. 3, one after the other, and waits until the first is under way.
func (c *cluster) oneByOne() ft.Plan {
	c.t.Helper()
	c.policy = "[policy.limits]\ncluster = 1"
	c.up()
	c.guard()
	p := c.begin("b")
	c.migrating()
	return p
}

// migrating waits until a move is under way.
func (c *cluster) migrating() {
	c.t.Helper()
	c.within(10*time.Second, "a migration", func() error {
		if c.openMoves("b", 0) == nil {
			return errors.New("none yet")
		}
		return nil
	})
}

// openMoves returns nil if this many intents are open.
func (c *cluster) openMoves(at string, want int) error {
	rv, err := c.nodes[at].client.Run(c.t.Context(), "current")
	if err != nil {
		return err
	}
	if n := rv.Run.Summary().Running; n != want {
		return fmt.Errorf("%d moves are under way", n)
	}
	return nil
}

// Operators' requests are carried out while no plan can be made, but not without a majority.
func TestOperatorsAreHeardUnsettled(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		lead := c.leader("b")
		silent := c.other(lead, c.nodes["a"], c.nodes["c"], c.nodes["e"], c.nodes["b"])
		c.kill(silent)
		c.settledWith("b", func(s overview.Status) bool { return !s.Settled })
		c.twice("b", wire.Operation{Do: ledger.EntryPause}, "paused by ann@host-b")
		c.twice("b", wire.Operation{Do: ledger.EntryCordon, Target: "host-c"}, "host-c is cordoned")
		c.twice("b", wire.Operation{Do: ledger.EntryResume}, "resumed")

		before := time.Now()
		c.isolate(lead, true)
		at := lead.client
		c.within(10*time.Second, "the leader alone knows that it is", func() error {
			_, err := at.Operate(t.Context(), wire.Operation{Do: ledger.EntryPause, Reason: "alone"})
			var f *ft.Fault
			if !errors.As(err, &f) || f.Code != ft.FaultUnavailable {
				return fmt.Errorf("pause at a leader without a majority: %w", err)
			}
			if !strings.Contains(f.Text, "nothing was changed") && !strings.Contains(f.Text, "is not known") && !strings.Contains(f.Text, "no leader is known") {
				t.Errorf("%q says neither that nothing was changed nor that it is unknown", f.Text)
			}
			return nil
		})
		t.Logf("refused after %v", time.Since(before))
	})
}
