package agent_test

import (
	"slices"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// A pair with an instance on a lost host is not shown as protected. Its line says which instance is affected, and its history
// says unknown until the host is online again. A pair whose hosts are alive is not affected.
func TestInstanceOnALostHost(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		line := func(s overview.Status, pair string) overview.PairStatus {
			return s.Pairs[slices.IndexFunc(s.Pairs, func(p overview.PairStatus) bool { return p.Name == pair })]
		}
		awaitRecorded := func(pair string, want ft.PairCompliance) {
			t.Helper()
			c.until(10*time.Second, pair+" is recorded as "+want.String(), func() bool {
				h, err := c.nodes["b"].client.History(t.Context())
				return err == nil && slices.ContainsFunc(h.Record.Pairs, func(p ft.PairExposure) bool { return p.Pair == pair && p.Status == want })
			})
		}
		awaitRecorded("vm-4", ft.PairCompliant)
		c.isolate(c.nodes["f"], true) // it has the primaries of vm-4 and vm-6
		s := c.settledWith("b", func(s overview.Status) bool { return s.Settled && stateIn(s, "host-f") == ft.StateDead })
		for pair, want := range map[string]string{
			"vm-4": "host-f, which hosts its primary, is dead", "vm-6": "both instances in rack fd3; host-f, which hosts its primary, is dead", "vm-2": "",
		} {
			if got := line(s, pair).Reason; got != want {
				t.Errorf("%s: %v, %q; want it to say %q", pair, line(s, pair).Status, got, want)
			}
		}
		awaitRecorded("vm-4", ft.PairUnknown)
		awaitRecorded("vm-6", ft.PairUnknown)
		awaitRecorded("vm-2", ft.PairCompliant)
		awaitRecorded("vm-1", ft.PairNonCompliant)
		c.isolate(c.nodes["f"], false)
		s = c.settled("b", 6)
		if got := line(s, "vm-4").Reason; got != "" {
			t.Errorf("vm-4, with its host back: %q", got)
		}
		awaitRecorded("vm-4", ft.PairCompliant)
	})
}
