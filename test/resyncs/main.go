// Command resyncs prints how long a cluster of large guests takes to be protected again, in virtual time. The leader's view, its
// decisions, the planner and the ledger are the product's. The hosts are a model, which docs/benchmarks.md describes.
// With arguments, it simulates only the events that have these words.
package main

import (
	"fmt"
	"os"
	"strings"
	"time"
)

// The cluster. Sizes are in bytes, and rates in bytes per second.
const (
	hostCount     = 10
	guestsPerHost = 50
	guestBytes    = 1e12
	diskRate      = 200e6 // what a host's disks can spare, for reads and writes together
	linkRate      = 1250e6
	writeRate     = 250e3    // at which a guest changes blocks that it had not changed before
	recentBytes   = 64 << 20 // the recent writes that a replica has recorded when it takes over
	shutdownTime  = 20 * time.Second
	rebootTime    = 5 * time.Minute
)

// An event happens to a cluster, after some preparation that is not measured.
type event struct {
	name       string
	before, do func(*cluster)
}

var events = []event{
	{name: "a host's replication network is cut for 5 s", do: cut},
	{name: "a host's agent and relay are restarted, one host each minute", do: upgrade},
	{name: "a host reboots, after its guests were switched away", do: func(c *cluster) { reboot(c, c.hosts[1]) }},
	{name: "all hosts reboot like that, one after the other", do: func(c *cluster) {
		for _, h := range c.hosts {
			reboot(c, h)
		}
	}},
	{name: "a host crashes, and reboots", do: func(c *cluster) { die(c); c.pass(rebootTime); c.boot(c.hosts[1]) }},
	{name: "a host dies", do: die},
	{name: "the same, with the restarts an hour later", do: func(c *cluster) { dieEarlier(c); upgrade(c) }},
	{name: "the cut, an hour after another host has died", before: dieEarlier, do: cut},
}

func die(c *cluster) { c.powerOff(c.hosts[1]) }

func dieEarlier(c *cluster) { die(c); c.pass(time.Hour) }

func cut(c *cluster) {
	h := c.hosts[2]
	h.cut = c.now
	c.pass(5 * time.Second)
	h.cut = time.Time{}
}

func upgrade(c *cluster) {
	for _, h := range c.hosts {
		if !h.off {
			h.silent = c.now
			c.pass(5 * time.Second)
			h.silent = time.Time{}
			c.pass(55 * time.Second)
		}
	}
}

func reboot(c *cluster, h *host) {
	var left []*guest
	for _, g := range c.guests {
		if g.home == h {
			c.switchOver(g)
			left = append(left, g)
		}
	}
	c.pass(shutdownTime)
	c.powerOff(h)
	c.pass(rebootTime)
	c.boot(h)
	c.awaitProtection()
	for _, g := range left {
		c.switchOver(g)
	}
}

// result counts only the guests that were protected when the event began.
type result struct {
	guests              int           // that were unprotected at some time
	caughtUp, protected time.Duration // from the event's beginning
	read, sent          float64
}

func measure(e event, hosts, guestsEach int) (result, error) {
	c := newCluster(hosts, guestsEach)
	if c.pass(time.Minute); e.before != nil {
		e.before(c)
	}
	for _, g := range c.guests {
		g.counts = g.state == protected
	}
	c.began = c.now
	e.do(c)
	c.awaitProtection()
	return c.result, c.err
}

func main() {
	fmt.Println("| Event | Guests affected | All replicas have each write after | All are protected after | Read | Sent |\n| --- | --- | --- | --- | --- | --- |")
	for _, e := range events {
		if !strings.Contains(e.name, strings.Join(os.Args[1:], " ")) {
			continue
		}
		r, err := measure(e, hostCount, guestsPerHost)
		if err != nil {
			fmt.Fprintf(os.Stderr, "resyncs: %s: %v\n", e.name, err)
			os.Exit(1)
		}
		fmt.Printf("| %s | %d | %s | %s | %s | %s |\n", e.name, r.guests, span(r.caughtUp), span(r.protected), amount(r.read), amount(r.sent))
	}
}

func span(d time.Duration) string {
	switch {
	case d >= 2*time.Hour:
		return fmt.Sprintf("%.0f h", d.Hours())
	case d >= 2*time.Minute:
		return fmt.Sprintf("%.1f min", d.Minutes())
	}
	return fmt.Sprintf("%.0f s", d.Seconds())
}

func amount(bytes float64) string {
	if bytes >= 1e12 {
		return fmt.Sprintf("%.0f TB", bytes/1e12)
	}
	return fmt.Sprintf("%.1f GB", bytes/1e9)
}
