package agent_test

import (
	"regexp"
	"slices"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// Host-b has the replica of web, which runs on host-f. It loses all other hosts, and then its own power.
func TestAnAgentWithoutALeaderShowsTheLastKnownState(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
		b := c.nodes["b"]
		c.until(time.Minute, "host-b remembers that web is protected", func() bool {
			last, _ := b.client.LastStatus(t.Context())
			return slices.ContainsFunc(last.Guests, func(g wire.LastGuest) bool { return g.Protection == overview.ProtectionLevelProtected })
		})
		for _, n := range c.nodes {
			if n != b {
				c.cutPower(n)
			}
		}
		elapse(3*time.Minute, "the state grows old")
		want := regexp.MustCompile(`(?s)last state that host-b knows\. It is 3 min old.*cannot reach host-a.*\nweb +running +protected +host-f +probably down, because host-f does not answer\n`)
		if code, said := c.types("status"); code != int(exit.Unavailable) || !want.MatchString(said) {
			t.Errorf("ftctl status exits with %d, and prints:\n%s", code, said)
		}

		c.cutPower(b)
		c.bootAgain(b)
		if _, said := c.types("status web"); !regexp.MustCompile(`It is \d+ min old(?s:.*)\nweb +running`).MatchString(said) {
			t.Errorf("after a reboot, ftctl status prints:\n%s", said)
		}
	})
}
