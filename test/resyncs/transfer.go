package main

import (
	"cmp"
	"math"
	"slices"
	"time"

	"ftagent/internal/host/budget"
)

// transfer lets all resyncs and comparisons go on for some time, or to the second in which the first one ends. It returns for how long.
func (c *cluster) transfer(d time.Duration) time.Duration {
	var active []*guest
	for _, g := range c.guests {
		connected := cmp.Or(g.home.cut, g.home.silent, g.replica.cut, g.replica.silent).IsZero()
		if connected && (g.state == uncompared || g.state == syncing && c.now.Sub(g.since) >= startTime) {
			active = append(active, g)
		}
	}
	rates := c.shares(active)
	for _, g := range active {
		d = min(d, time.Duration(math.Ceil(g.left/rates[g]))*time.Second)
	}
	for _, g := range active {
		bytes := min(g.left, rates[g]*d.Seconds())
		switch g.left -= bytes; {
		case !g.counts:
		case g.state == uncompared:
			c.read += 2 * bytes
		default:
			c.read, c.sent = c.read+bytes, c.sent+bytes
		}
	}
	return d
}

// shares divides each host's budget among its guests' transfers. What one cannot use, because of its other host, goes to the others.
func (c *cluster) shares(active []*guest) map[*guest]float64 {
	rates, used := map[*guest]float64{}, map[*host]float64{}
	for open := slices.Clone(active); len(open) > 0; {
		users := map[*host]float64{}
		for _, g := range open {
			users[g.home] += g.weight()
			users[g.replica] += g.weight()
		}
		var busiest *host
		share := math.Inf(1)
		for _, h := range c.hosts {
			if each := (min(diskRate, linkRate) - used[h]) / users[h]; users[h] > 0 && each < share {
				busiest, share = h, each
			}
		}
		for _, g := range open {
			if g.home == busiest || g.replica == busiest {
				rates[g] = share * g.weight()
				used[g.home] += rates[g]
				used[g.replica] += rates[g]
			}
		}
		open = slices.DeleteFunc(open, func(g *guest) bool { return g.home == busiest || g.replica == busiest })
	}
	return rates
}

func (g *guest) weight() float64 {
	return float64(budget.Work{Short: g.state == syncing && g.left < budget.ShortBytes}.Weight())
}
