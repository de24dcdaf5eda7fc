package agent_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// The guest runs on without its replica, and then its host dies.
func TestAnOutdatedReplicaStartsOnlyByRequest(t *testing.T) {
	withWebOn(t, "abf", "[failover]\nmode = \"confirm\"\n", func(t *testing.T, c *cluster) {
		ask, replica := c.nodes["a"].client, c.nodes["b"]
		letLeaderLook()
		replica.Unlink(true)
		c.within(5*time.Minute, "web goes on alone", func() error { return c.protection("a", ft.ProtectionUnprotected) })
		letLeaderLook()
		last := wire.FailoverRequest{Pair: "web", Outdated: true, Force: true}
		_, err := ask.StartFailover(t.Context(), last)
		wantFault(t, "while it runs", err, ft.FaultRefused, "the guest is running on host-f")

		c.kill(c.nodes["f"])
		c.nodes["f"].Crash()
		c.within(3*time.Minute, "the refusal names the last resort", func() error {
			_, err := ask.StartFailover(t.Context(), wire.FailoverRequest{Pair: "web", Force: true})
			if f := new(ft.Fault); !errors.As(err, &f) || !strings.Contains(f.Hint, "start it with ftctl failover web --outdated; the replica on host-b is outdated: it is missing at least all writes since") {
				return fmt.Errorf("no hint: %w", err)
			}
			return nil
		})
		_, err = ask.StartFailover(t.Context(), wire.FailoverRequest{Pair: "web", Outdated: true})
		wantFault(t, "without force", err, ft.FaultRefused, "nobody knows that host-f is off")
		if _, err := ask.StartFailover(t.Context(), last); err != nil {
			t.Fatal(err)
		}
		c.within(time.Minute, "web serves on host-b", func() error {
			v, err := ask.FailoverStatus(t.Context(), "web")
			if err == nil && (v.Record.Failover.Phase != ft.FailoverDone || v.Record.Host != "host-b") {
				err = fmt.Errorf("%+v", v.Record.Failover)
			}
			return err
		})
	})
}
