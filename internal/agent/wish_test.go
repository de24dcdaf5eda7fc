package agent_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// Failovers are off, and nobody types anything. A guest whose replica's host is lost says until when it waits for that host, and has
// its replica there again as soon as it is back. When it stays away, the guest gets one on another host.
func TestProtectionIsKeptInEveryMode(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "[failover]\nmode = \"off\"\n[protect]\nrebuild_after = \"1m\"\n", func(t *testing.T, c *cluster) {
		old := c.nodes["b"]
		lose := func() {
			c.kill(old)
			old.Unlink(true)
			c.within(30*time.Second, "web waits for host-b", func() error {
				p, err := c.pairLine("a")
				if err == nil && (!strings.Contains(p.Protection.Reason, "it waits for host-b until") || p.Protection.NextAttempt.IsZero()) {
					err = fmt.Errorf("%+v", p.Protection)
				}
				return err
			})
		}
		protected := func(there bool) func() error {
			return func() error {
				p, err := c.pairLine("a")
				if err == nil && (p.Secondary == nil || (p.Secondary.Host == old.name) != there) {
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

		time.Sleep(15 * time.Second)
		lose()
		c.within(90*time.Second, "web has a replica elsewhere", protected(false))
	})
}
