package agent_test

import (
	"testing"
	"time"

	"ftagent/internal/ft/exit"
)

// A new agent needs a moment to find the leader and to ask QEMU. After a kill, the status calls the guest protected all that time.
func TestVerifyWaitsForAnAgentThatRestarts(t *testing.T) {
	withRequired(t, func(t *testing.T, c *cluster) {
		home, other := c.nodes["f"], c.nodes["d"].client
		for _, end := range []func(*node){c.stop, c.kill} {
			for _, delay := range []time.Duration{0, 500 * time.Millisecond} {
				end(home)
				c.isolate(home, false)
				c.run(home)
				elapse(delay, "the command comes at this moment of the agent's start")
				c.expectsOf(t.Context(), other, "verify web", 0, "web: equal")
			}
		}
		c.stop(home)
		c.expectsOf(t.Context(), other, "verify web", exit.Refused, "was stopped")
	})
}
