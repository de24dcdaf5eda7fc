package gossip_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/gossip"
	"ftagent/internal/sim/memnet"
)

// All hosts know a new leader at once, even if gossip is busy because all have just joined, and packets are lost.
func TestNewLeaderIsAnnounced(t *testing.T) {
	for _, drop := range []float64{0, 0.2} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t)
			var all []*node
			for i := range 60 {
				all = append(all, c.start(i, func(o *gossip.Options) { o.Host = ft.HostID(fmt.Sprintf("host-%04d", i)) }))
			}
			c.within(10*time.Second, "the first sees all", func() bool { return everyone(all[:1], len(all), ft.StateAlive) })
			c.net.SetAll(memnet.Link{Delay: time.Millisecond, Drop: drop})
			want := ft.Leadership{Leader: all[0].host, Term: 2}
			all[0].SetLeadership(want)
			took := c.within(time.Minute, "all know the leader", func() bool {
				for _, n := range all {
					if n.Leadership() != want {
						return false
					}
				}
				return true
			})
			t.Logf("%.0f %% of the packets are lost: %v", 100*drop, took)
			if limit := 1500 * time.Millisecond; took > limit || drop == 0 && took > 100*time.Millisecond {
				t.Errorf("with %.0f %% of the packets lost, all know the leader after %v", 100*drop, took)
			}
		})
	}
}

// Something changes on every host at the same moment, and all know it at once.
func TestChangesAreAnnounced(t *testing.T) {
	tier.Check(t)
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		var all []*node
		for i := range 60 {
			all = append(all, c.start(i, func(o *gossip.Options) { o.Host = ft.HostID(fmt.Sprintf("host-%04d", i)) }))
		}
		publish := func(seq uint64) {
			for _, n := range all {
				if err := n.Publish(availability(n.host, 1, seq)); err != nil {
					t.Fatal(err)
				}
			}
		}
		publish(1)
		c.within(time.Minute, "all know each other", func() bool { return heard(all, 1) })
		time.Sleep(2 * time.Minute) // hosts that have just started leave this to gossip
		publish(2)
		if took := c.within(time.Minute, "all know the change", func() bool { return heard(all, 2) }); took > 100*time.Millisecond {
			t.Errorf("all know what the others have free after %v", took)
		}
	})
}
