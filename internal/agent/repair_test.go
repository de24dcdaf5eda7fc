package agent_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// A guest loses its replica during the resync of another one, and does not wait for its end.
func TestAResyncHoldsUpNoOther(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
		big := guest("big", ft.RolePrimary)
		big.Name, big.UUID, big.Pair = "big", uuidOf("big"), nil
		c.nodes["e"].Start(big)
		c.settled("a", 6)
		c.awaitReported("big")
		c.protect("big", ft.MechanismMirror, "host-d")
		c.sim.SlowCopies(20 * time.Second) // otherwise big's resync may end before the leader hears of web
		c.nodes["d"].Kill(uuidOf("big"))
		c.within(time.Minute, "the leader resyncs big", func() error { return c.resyncs("big") })
		c.nodes["b"].Kill(uuidOf("web"))
		c.within(time.Minute, "web joins that plan", func() error { return c.resyncs("big", "web") })
		c.again("a", "f")
	})
}

// resyncs returns nil if the leader's plan is for these guests.
func (c *cluster) resyncs(want ...string) error {
	v, err := c.nodes["a"].client.Run(c.t.Context(), "current")
	var got []string
	for _, m := range v.Run.Plan.Moves {
		if m.Auto {
			got = append(got, m.Pair)
		}
	}
	if err == nil && !slices.Equal(got, want) {
		err = fmt.Errorf("%v, %+v", got, v.Run.Moves)
	}
	return err
}

// Failovers are off, and nobody types anything. A guest whose replica's host is lost says until when it waits for that host, and has
// its replica there again as soon as it is back. When it stays away, the guest gets one on another host.
func TestProtectionIsKeptInEveryMode(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "[failover]\nmode = \"off\"\n[protect]\nrebuild_after = \"1m\"\n", func(t *testing.T, c *cluster) {
		old := c.nodes["b"]
		lose := func() {
			c.kill(old)
			old.Unlink(true)
			c.within(30*time.Second, "web waits for host-b", func() error {
				p, err := c.pairStatus("a")
				if err == nil && (!strings.Contains(p.Protection.Reason, "it is waiting for host-b until") || p.Protection.NextAttempt.IsZero()) {
					err = fmt.Errorf("%+v", p.Protection)
				}
				return err
			})
		}
		protected := func(there bool) func() error {
			return func() error {
				p, err := c.pairStatus("a")
				if err == nil && (len(p.Secondaries) == 0 || (p.FirstSecondary().Host == old.name) != there) {
					err = fmt.Errorf("%+v", p)
				}
				return errors.Join(err, c.protection("a", ft.ProtectionProtected))
			}
		}
		lose()
		old.Unlink(false)
		c.isolate(old, false)
		c.run(old)
		c.within(20*time.Second, "web has its replica on host-b again", protected(true))

		elapse(15*time.Second, "the host stays for a while before it is lost again")
		lose()
		c.within(90*time.Second, "web has a replica elsewhere", protected(false))
	})
}
