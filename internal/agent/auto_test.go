package agent_test

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

const automatic = `
[policy]
mode = "auto"
[auto]
after = "1m"
`

// The automatic mode repairs only what has been wrong for a while.
func TestAutomaticMode(t *testing.T) {
	tier.Long(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		c.policy = automatic
		s := c.up()
		c.guard()
		if s.Auto == nil || s.Auto.Mode != "auto" {
			t.Errorf("auto %+v", s.Auto)
		}
		c.throughout(45*time.Second, func() {
			if s := c.settled("b", 6); s.Run != nil {
				t.Errorf("a run before a violation has lasted: %+v", s.Run)
			}
		})
		c.settledWith("b", func(s overview.Status) bool { return s.Run != nil })
		rv := c.ended("b", time.Minute)
		if rv.Run.By != "auto" || rv.Run.Outcome != ft.RunDone {
			t.Errorf("the run by %q: %v %+v", rv.Run.By, rv.Run.Outcome, rv.Run.Moves)
		}
		c.once(rv.Run.Plan)
		c.settledWith("b", func(s overview.Status) bool { return s.Summary.Compliant == 6 })
		c.throughout(10*time.Minute, func() {
			if s := c.settled("b", 6); s.Summary.Compliant != 6 || s.Run.Plan != rv.Run.Plan.ID {
				t.Errorf("afterwards %+v, run %+v", s.Summary, s.Run)
			}
		})
	})
}

// A whole rack is lost: the automatic mode stops, says so, and continues when an operator confirms the loss (guarantee
// 7).
func TestAutomaticModeHolds(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.policy = automatic
		c.voters = "abc"
		c.up()
		c.isolate(c.nodes["e"], true)
		c.isolate(c.nodes["f"], true)
		text := regexp.MustCompile(`^2 of 6 hosts lost in \d+s \(rack fd3\)$`) // the two losses are detected separately
		held := func(s overview.Status) bool { return text.MatchString(s.Auto.Held) }
		c.settledWith("b", held)
		c.throughout(5*time.Minute, func() {
			if s := c.settled("b", 4); !held(s) || s.Run != nil {
				t.Errorf("while the brake holds: auto %+v, run %+v", s.Auto, s.Run)
			}
		})
		is, err := c.nodes["b"].client.Operate(t.Context(), wire.Operation{Do: ledger.EntryResume, By: "ann"})
		if err != nil || !is.Changed || !text.MatchString(strings.TrimPrefix(is.Text, "resumed, though ")) {
			t.Errorf("resume: %+v, %v", is, err)
		}
		s := c.settledWith("b", func(s overview.Status) bool { return s.Run != nil })
		if s.Auto.Held != "" || s.Run.By != "auto" {
			t.Errorf("resumed: auto %+v, run %+v", s.Auto, s.Run)
		}
	})
}
