package agent_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/monitor/summary"
)

// awaitLine waits until the line of a guest in the status has some property.
func (c *cluster) awaitLine(limit time.Duration, name, what string, holds func(*overview.GuestStatus) bool) {
	c.t.Helper()
	c.within(limit, name+" "+what, func() error {
		s, err := c.nodes["a"].client.Status(c.t.Context())
		found := summary.Find(&s, name)
		if len(found) != 1 {
			return errors.Join(err, fmt.Errorf("%d guests have the name", len(found)))
		}
		if !holds(found[0]) {
			elapse(time.Second, "a status is costly")
			return fmt.Errorf("it is %+v", *found[0])
		}
		return nil
	})
}

func lineIsProtected(g *overview.GuestStatus) bool {
	return summary.DisplayStateOf(g) == summary.Protected && !summary.Short(g)
}

func lineIsRefused(g *overview.GuestStatus) bool { return summary.StageOf(g) == ft.RuleRefused }

// failImages makes some hosts fail to create the image of web.
func (c *cluster) failImages(letters string, err error) {
	for _, letter := range letters {
		c.nodes[string(letter)].FailImage(c.nodes["f"].Disks(uuidOf("web"))[0].Image, err)
	}
}

func TestARuleProtectsItsGuests(t *testing.T) {
	withOrdinary(t, func(t *testing.T, c *cluster) {
		c.awaitLedgerVersion("ace", ft.LedgerNewest)
		c.onA("rule set w* --dry-run", 0, "TO PROTECT 1")
		c.onA("rule list", 0, "no rules")
		c.onA("rule set w[ --yes", exit.Usage, "malformed")
		c.onA("rule remove w*", exit.Usage, "no rule has the pattern")

		c.onA("pause", 0, "")
		c.onA("rule set --all --delay 10s --yes", 0, "TO PROTECT 2")
		c.onA("rule set w* --replicas 2 --priority 7 --delay 10s --yes", 0, "the rule w* is set")
		elapse(25*time.Second, "the delay of the rules runs out")
		c.onA("rule list", 0, "will protect it later (paused")
		c.onA("unprotect shop --yes", 0, "is now exempt")
		c.onA("resume", 0, "")
		c.awaitLine(time.Minute, "web", "has two replicas", func(g *overview.GuestStatus) bool { return lineIsProtected(g) && g.Wanted == 2 })
		c.onA("status web", 0, "priority 7")
		c.onA("status", 0, "has exempted shop")

		c.onA("rule remove w*", 0, "stay protected")
		c.onA("rule remove --all", 0, "stay protected")
		elapse(11*time.Second, "the delay of the rules runs out")
		c.onA("status web", 0, "is protected")
		c.onA("status shop", 0, "without protection")
		c.onA("events", 0, "the rule w* protects web")
		c.onA("audit", 0, "change the rules")
	})
}

func TestAGuestThatARuleCannotProtectIsAWarning(t *testing.T) {
	withOrdinary(t, func(t *testing.T, c *cluster) {
		c.awaitLedgerVersion("ace", ft.LedgerNewest)
		for _, letter := range "abcd" {
			c.onA("cordon host-"+string(letter), 0, "")
		}
		c.onA("rule set web --delay 10s --yes", 0, "CANNOT BE 1")
		c.awaitLine(30*time.Second, "web", "has no place", lineIsRefused)
		c.onA("check", 1, "1 guest that a rule cannot protect")

		c.failImages("b", errors.New("read-only file system"))
		c.onA("uncordon host-b", 0, "")
		c.awaitLine(90*time.Second, "web", "is tried", summary.FirstCopy)
		c.onA("check", 1, "1 guest not protected")
		c.awaitLine(time.Minute, "web", "is given up", lineIsRefused)
		c.onA("check", 1, "read-only file system")
		c.within(10*time.Second, "web is an ordinary guest again", func() error { return c.webIsOrdinaryOn("f") })
	})
}
