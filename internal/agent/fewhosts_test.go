package agent_test

import (
	"testing"
	"time"

	"ftagent/internal/ft"
)

// The cost of a test grows with its hosts and its virtual time. A test that waits for minutes, and is about neither voters nor
// the choice of a host, therefore names the hosts that it needs.

// upWith starts the agents of some hosts, and waits until the leader has heard all of them. Unless these are all hosts, host-a
// is the only voter, and there are no replicated pairs.
func (c *cluster) upWith(letters string) {
	c.t.Helper()
	if letters == everyone {
		c.up()
		return
	}
	c.voters, c.joins = "a", map[string]string{"a": ""}
	for _, letter := range without(letters, "a") {
		c.joins[string(letter)] = `"10.0.0.1:7946"`
	}
	c.removeExampleGuests(letters)
	c.start(letters)
	c.settled("a", len(letters))
}

// withUnprotectedWebOn runs f in a cluster of the given hosts, while web runs on host-f. It checks that web never serves twice.
func withUnprotectedWebOn(t *testing.T, letters, more string, f func(t *testing.T, c *cluster)) {
	t.Helper()
	inBubble(t, func(t *testing.T, c *cluster) {
		c.policy = oneTry + more
		web := guest("web", ft.RolePrimary)
		web.Name, web.UUID, web.Pair = "web", uuidOf("web"), nil
		c.nodes["f"].Start(web)
		stop := make(chan struct{})
		done := make(chan struct{})
		go func() {
			defer close(done)
			tick := time.NewTicker(20 * time.Millisecond)
			defer tick.Stop()
			for {
				select {
				case <-stop:
					return
				case <-tick.C:
					if at := c.sim.Serving(uuidOf("web")); len(at) > 1 {
						t.Errorf("web serves on %v", at)
						return
					}
				}
			}
		}()
		defer func() { close(stop); <-done }()
		c.upWith(letters)
		f(t, c)
	})
}

// withWebOn is withWebAs for a mirrored guest, in a cluster of the given hosts.
func withWebOn(t *testing.T, letters, more string, f func(t *testing.T, c *cluster)) {
	t.Helper()
	withUnprotectedWebOn(t, letters, more, func(t *testing.T, c *cluster) {
		c.protect("web", ft.MechanismMirror, "host-b")
		c.until(20*time.Second, "web could be failed over", func() bool {
			v, err := c.nodes["a"].client.FailoverStatus(t.Context(), "web")
			return err == nil && v.To != "" && c.protection("a", ft.ProtectionProtected) == nil
		})
		f(t, c)
	})
}
