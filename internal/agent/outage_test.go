package agent_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// watchStatus has check look at web in each status of host-a, until it finds a fault or stop is called.
func (c *cluster) watchStatus(check func(*overview.Status, *overview.GuestStatus) error) (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for clock.Sleep(ctx, 40*time.Millisecond) == nil {
			s, _ := c.nodes["a"].client.Status(ctx) // an election is no verdict
			for _, g := range s.Guests {
				if g.Name != "web" {
					continue
				}
				if err := check(&s, &g); err != nil {
					c.t.Errorf("%s: %v; web is %+v", time.Now().Format(time.StampMilli), err, g)
					return
				}
			}
		}
	})
	return func() { cancel(); watcher.Wait() }
}

func TestTheGuestOfASilentHostIsNotSaidToLackItsReplica(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "[failover]\nmode = 'auto'\n", func(t *testing.T, c *cluster) {
		defer c.watchStatus(func(s *overview.Status, _ *overview.GuestStatus) error {
			if o := s.OutageOf([]ft.HostID{"host-f"}); o.Down > 0 {
				return fmt.Errorf("the loss of host-f would do %+v", o)
			}
			return nil
		})()
		c.stop(c.nodes["f"])
		c.settledWith("a", func(s overview.Status) bool { return s.OutageOf([]ft.HostID{"host-f"}).Unconfirmed == 1 })
		c.start("f")
		c.settled("a", 6)
		c.webIsWhole()
		c.losePower("f")
		c.within(time.Minute, "web is failed over", func() error { return c.serves("b") })
	})
}
