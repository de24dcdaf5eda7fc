//go:build lab

package lab

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// blow is a fault that begins at a given time and is repaired some time later.
type blow struct {
	at, lasts time.Duration
	kind      kind
	host      ft.HostID // empty: the leader at that time
}

func (b blow) String() string {
	host := string(b.host)
	if host == "" {
		host = "leader"
	}
	return fmt.Sprintf("%6.1fs  %-18s %s for %.1fs", b.at.Seconds(), b.kind.name, host, b.lasts.Seconds())
}

// kind is a kind of fault: one command of the lab causes it, another repairs it.
type kind struct {
	name         string
	weight       int
	hurt, repair [2]string // subject, action
	leader       bool      // hits the leader
	silent       bool      // the host's agent cannot be heard meanwhile
}

var kinds = []kind{
	{name: "agent killed", weight: 3, hurt: [2]string{"agent", "kill"}, repair: [2]string{"agent", "start"}, silent: true},
	{name: "agent frozen", weight: 2, hurt: [2]string{"agent", "stop-signal"}, repair: [2]string{"agent", "cont"}, silent: true},
	{name: "agent restarted", weight: 2, hurt: [2]string{"agent", "stop"}, repair: [2]string{"agent", "start"}, silent: true},
	{name: "leader killed", weight: 3, hurt: [2]string{"agent", "kill"}, repair: [2]string{"agent", "start"}, leader: true, silent: true},
	{name: "leader frozen", weight: 2, hurt: [2]string{"agent", "stop-signal"}, repair: [2]string{"agent", "cont"}, leader: true, silent: true},
	{name: "leader cut off", weight: 2, hurt: [2]string{"link", "down"}, repair: [2]string{"link", "up"}, leader: true, silent: true},
	{name: "libvirtd killed", weight: 3, hurt: [2]string{"daemon", "kill"}, repair: [2]string{"daemon", "start"}},
	{name: "libvirtd frozen", weight: 3, hurt: [2]string{"daemon", "stop"}, repair: [2]string{"daemon", "cont"}},
	{name: "libvirtd restarted", weight: 2, hurt: [2]string{"daemon", "term"}, repair: [2]string{"daemon", "start"}},
	{name: "host cut off", weight: 3, hurt: [2]string{"link", "down"}, repair: [2]string{"link", "up"}, silent: true},
	{name: "host crashed", weight: 2, hurt: [2]string{"crash", ""}, repair: [2]string{"hostup", ""}, silent: true},
}

const (
	blowsAtOnce = 2
	// bootTime is how long the guests of a crashed host need until they tick again.
	bootTime = 25 * time.Second
)

// schedule derives the faults from a seed: one every few seconds, at most two at the same time, on different hosts.
func schedule(rng *rand.Rand, span time.Duration) []blow {
	var blows []blow
	weights := 0
	for _, k := range kinds {
		weights += k.weight
	}
	for at := 3 * time.Second; at < span-5*time.Second; at += time.Duration(2000+rng.IntN(5000)) * time.Millisecond {
		var k kind
		for pick, i := rng.IntN(weights), 0; pick >= 0; i++ {
			k = kinds[i]
			pick -= k.weight
		}
		b := blow{at: at, lasts: time.Duration(1000+rng.IntN(11000)) * time.Millisecond, kind: k, host: hosts[rng.IntN(len(hosts))]}
		if k.leader {
			b.host = ""
		}
		now := slices.DeleteFunc(slices.Clone(blows), func(o blow) bool { return o.over() < at })
		if len(now) < blowsAtOnce && !slices.ContainsFunc(now, func(o blow) bool { return o.host == b.host }) {
			blows = append(blows, b)
		}
	}
	return blows
}

func (b blow) over() time.Duration {
	if b.kind.hurt[0] == "crash" {
		return b.at + b.lasts + bootTime
	}
	return b.at + b.lasts
}

// strike causes a fault, repairs it, and measures the time until the host is well again.
func (c *chaos) strike(ctx context.Context, b blow) {
	before, err := c.status(ctx)
	var leader ft.HostID
	if err == nil && before.Leader != nil {
		leader = *before.Leader
	}
	if b.host == "" {
		b.host = leader
	}
	if b.host == "" || !c.claim(b.host) {
		c.sayf("%s: not now, %q has a fault or nobody leads", b.kind.name, b.host)
		return
	}
	busy := before.Run != nil && before.Run.Outcome == ft.RunRunning
	seq := c.lastEvent()
	if err := command2(b.host, b.kind.hurt); err != nil {
		c.sayf("%s %s: %v", b.kind.name, b.host, err)
	}
	c.sayf("%s: %s for %.1fs%s", b.kind.name, b.host, b.lasts.Seconds(), map[bool]string{true: ", which led"}[b.host == leader])
	c.count(b.kind.name)
	hurt := time.Now()
	if b.kind.silent && b.host == leader {
		c.succession(ctx, leader, hurt, busy, seq)
	}
	select {
	case <-ctx.Done():
	case <-time.After(time.Until(hurt.Add(b.lasts))):
	}
	if err := command2(b.host, b.kind.repair); err != nil {
		c.sayf("mending %s %s: %v", b.kind.name, b.host, err)
	}
	if b.kind.hurt[0] == "crash" {
		if err := labErr("agent", string(b.host), "start"); err != nil {
			c.sayf("%v", err)
		}
		c.reviveOn(ctx, b.host)
	}
	repaired := time.Now()
	c.sayf("mended: %s %s", b.kind.name, b.host)
	c.release(b.host)
	if _, ok := c.until(ctx, time.Minute, func() bool { return c.fine(ctx, b.host) }); ok {
		c.recovered("mended → host alive, heard, without alarm", time.Since(repaired))
	}
}

func (c *chaos) count(what string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts[what]++
}

func command2(h ft.HostID, what [2]string) error {
	if what[1] == "" {
		return labErr(what[0], string(h))
	}
	return labErr(what[0], string(h), what[1])
}

// fine says whether the leader sees the host alive and without alarms.
func (c *chaos) fine(ctx context.Context, h ft.HostID) bool {
	s, err := c.status(ctx)
	return err == nil && !slices.ContainsFunc(s.Alarms, func(a ft.Alarm) bool { return a.Host == h && a.Code != ft.AlarmSameName }) &&
		slices.ContainsFunc(s.Hosts, func(k overview.HostStatus) bool { return k.Name == h && k.State == ft.StateAlive })
}

// succession measures the time until another host leads and, if a plan was running, until the new leader's first order.
func (c *chaos) succession(ctx context.Context, old ft.HostID, lost time.Time, busy bool, seq uint64) {
	var next ft.HostID
	if _, ok := c.until(ctx, time.Minute, func() bool {
		s, err := c.status(ctx)
		if err != nil || s.Leader == nil || *s.Leader == old {
			return false
		}
		next = *s.Leader
		return true
	}); !ok {
		c.sayf("no other leader than %s within a minute", old)
		return
	}
	c.recovered("leader lost → another leads", time.Since(lost))
	c.sayf("%s leads, %.1fs after %s was lost", next, time.Since(lost).Seconds(), old)
	if !busy {
		return
	}
	c.tail.Go(func() {
		if _, ok := c.until(ctx, time.Minute, func() bool { return c.started(seq) || c.idle(ctx) }); ok && c.started(seq) {
			c.recovered("leader lost in mid-plan → next order", time.Since(lost))
		}
	})
}

// started says whether a move has started after the given event.
func (c *chaos) started(seq uint64) bool {
	return slices.ContainsFunc(c.events(seq), func(e ft.Event) bool { return e.Kind == ft.EventMove && strings.Contains(e.Text, ": starts") })
}

// reviveOn starts the guests that are defined on a host and died with it.
func (c *chaos) reviveOn(ctx context.Context, h ft.HostID) {
	shutOff := strings.Fields(output("virsh", string(h), "list", "--inactive", "--name"))
	for _, guest := range shutOff {
		// A guest that was being migrated may run on its destination, or its QEMU there may not have exited yet.
		if _, ok := c.until(ctx, time.Minute, func() bool { return c.dead(guest) }); !ok {
			c.sayf("%s is shut off on %s, and elsewhere it lives", guest, h)
			continue
		}
		if err := reborn(guest, h); err != nil {
			c.sayf("VIOLATION %s could not be started again on %s: %v", guest, h, err)
			c.count("VIOLATION")
			continue
		}
		c.sayf("%s starts anew on %s", guest, h)
		c.mu.Lock()
		c.rebirth = append(c.rebirth, rebirth{time.Now(), guest, h})
		c.mu.Unlock()
	}
}
