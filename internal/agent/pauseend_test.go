package agent_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
)

// A site is shut down as the manual says. When it is powered on days later, the guest's host is the last to boot.
func TestTheDefaultPauseOutlastsTheShutdownOfASite(t *testing.T) {
	tier.Check(t)
	withWebAs(t, ft.MechanismMirror, "[failover]\nmode = 'auto'\n", func(_ *testing.T, c *cluster) {
		c.onA("pause --dry-run", 0, "the pause ends after two hours")
		c.onA("pause", 0, "until at least ")
		pairs := map[*node][]ft.Guest{} // the guests of the replicated pairs
		for _, n := range c.nodes {
			guests, err := n.Guests(c.t.Context())
			if err != nil {
				c.t.Fatal(err)
			}
			pairs[n] = slices.DeleteFunc(guests, func(g ft.Guest) bool { return g.Pair == nil || g.Pair.Mechanism.IsMirroredOrCOLO() })
			c.losePower(n.letter)
		}
		elapse(ft.DefaultPause, "the site is off")
		for _, letter := range "abcde" {
			c.regainPower(string(letter))
		}
		c.awaitCriticalAlarm(2*time.Minute, ft.AlarmPause, "host-f")
		c.throughout(time.Minute, func() {
			if at := c.sim.Serving(uuidOf("web")); len(at) > 0 {
				c.t.Errorf("web was failed over to %v", at)
			}
		})
		c.regainPower("f")
		c.awaitCriticalAlarm(time.Minute, ft.AlarmPause, "the primary of the replicated pair vm-")
		for n, guests := range pairs {
			for _, g := range guests {
				n.Remove(g.UUID)
				n.Start(g)
			}
		}
		c.within(2*time.Minute, "the pause ends", func() error {
			s, err := c.nodes["a"].client.Status(c.t.Context())
			if err == nil && s.Paused() {
				return fmt.Errorf("the cluster is %v, with the alarms %+v", s.Controls.Pause, s.Alarms)
			}
			return err
		})
	})
}
