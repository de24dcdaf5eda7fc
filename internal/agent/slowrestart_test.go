package agent_test

import (
	"context"
	"testing"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/sim/qemusim"
)

// leavesHeavyProcess makes web large, and switches it from host-f to host-b.
func (c *cluster) leavesHeavyProcess(memory qemusim.Paging) {
	for _, letter := range []string{"f", "b"} {
		c.webOn(letter, func(d *qemusim.Domain) { d.Live.Demand.MemoryMiB, d.Config.Demand.MemoryMiB = 9<<10, 9<<10 })
	}
	c.answers("switch web --yes", 0, "is running on host-b")
	c.webOn("f", func(d *qemusim.Domain) { d.Memory = memory })
	elapse(15*time.Second, "the host's rounds measure the process")
}

// longestHold returns how long a write of web on host-b has waited at most during some work.
func (c *cluster) longestHold(work func()) (longest time.Duration) {
	defer clock.Go(c.t.Context(), func(ctx context.Context) {
		for free := time.Now(); clock.Sleep(ctx, 100*time.Millisecond) == nil; {
			if !c.nodes["b"].Holds(uuidOf("web")) {
				free = time.Now()
			}
			longest = max(longest, time.Since(free))
		}
	})()
	work()
	return
}

func (c *cluster) wantProtectedBy(generation int) {
	c.t.Helper()
	c.within(time.Minute, "web is protected", func() error { return c.protection("a", ft.ProtectionProtected) })
	if status, err := c.pairStatus("a"); err != nil || status.Protection.Generation != generation {
		c.t.Errorf("got %+v, %v; want generation %d", status.Protection, err, generation)
	}
}

func (c *cluster) wantProcessOnF(want string) {
	c.t.Helper()
	c.webOn("f", func(d *qemusim.Domain) {
		if d.QEMU.Run != want {
			c.t.Errorf("the replica's process is %s, want %s", d.QEMU.Run, want)
		}
	})
}

func TestTheProcessThatAGuestHasLeftIsReplaced(t *testing.T) {
	for want, memory := range map[string]qemusim.Paging{"inmigrate": {Frees: 2 * time.Second}, "postmigrate": {Huge: true}} {
		runWithMirror(t, want, "abcf", "", func(t *testing.T, c *cluster) {
			c.leavesHeavyProcess(memory)
			c.answers("cordon host-f", 0, "") // it would get no resync there
			c.throughout(2*time.Minute, func() {
				c.wantProcessOnF("postmigrate")
			})
			c.answers("uncordon host-f", 0, "")
			elapse(time.Minute, "a renewal becomes due")
			c.wantProcessOnF(want)
			c.answers("switch web --yes", 0, "is running on host-f")
			c.wantProtectedBy(1)
		})
	}
}

func TestWritesDoNotWaitForASlowRestart(t *testing.T) {
	for name, restart := range map[string]func(*cluster){
		"renewal":     func(*cluster) { elapse(2*time.Minute, "a renewal becomes due") },
		"switch back": func(c *cluster) { c.answers("switch web --yes", 0, "is running on host-f") },
		"drain":       func(c *cluster) { c.answers("drain host-b --primaries --yes", 0, "is running on host-f") },
		"resize":      func(c *cluster) { c.answers("resize web vda 2GiB --yes", 0, "to 2048 MiB") },
		"new disk": func(c *cluster) {
			c.nodes["b"].Attach(uuidOf("web"), newVolume)
			elapse(time.Minute, "the new disk is copied, and others would be")
			if scans := c.nodes["f"].Scans(); scans != 1 {
				c.t.Errorf("%d disks were copied or compared as a whole, want only the new one", scans)
			}
		},
		"each switchover needs a restart": func(c *cluster) {
			c.webOn("f", func(d *qemusim.Domain) { d.Memory.Huge, d.FixedPort = true, true })
			c.answers("switch web --yes", 0, "is running on host-f")
		},
	} {
		runWithMirror(t, name, "abcf", "", func(t *testing.T, c *cluster) {
			c.leavesHeavyProcess(qemusim.Paging{Frees: 14 * time.Second})
			if held := c.longestHold(func() { restart(c) }); held < time.Second || held > 7500*time.Millisecond {
				t.Errorf("a write has waited for %v, want 4s and the time to drop the replica", held)
			}
			generation := 2
			if name == "drain" { // the replica has left host-b, too
				generation++
			}
			c.wantProtectedBy(generation)
		})
	}
}

func TestASlowRestartCostsNoReplicaWhileNoWriteWaits(t *testing.T) {
	for name, restart := range map[string]func(*cluster){
		"renewal":     func(c *cluster) { elapse(3*time.Minute, "a renewal becomes due"); c.wantProcessOnF("inmigrate") },
		"switch back": func(c *cluster) { c.answers("switch web --yes", 0, "is running on host-f") },
	} {
		runWithMirror(t, name, "abcf", "", func(t *testing.T, c *cluster) {
			c.answers("switch web --yes", 0, "is running on host-b")
			c.webOn("b", func(d *qemusim.Domain) { d.QEMU.Idle = true })
			c.webOn("f", func(d *qemusim.Domain) { d.Memory.Frees = 35 * time.Second })
			restart(c)
			c.wantProtectedBy(1)
		})
	}
}

func TestWritesDoNotWaitForAnOverloadedTarget(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
		c.answers("switch web --yes", 0, "is running on host-b")
		c.webOn("f", func(d *qemusim.Domain) { d.Memory.Frees = 30 * time.Second })
		elapse(15*time.Second, "the host's rounds measure the process")
		held := c.longestHold(func() { c.answers("switch web --yes", 0, "is running on host-f") })
		if held > 13500*time.Millisecond {
			t.Errorf("a write has waited for %v, want 10s and the time to drop the replica", held)
		}
		c.wantProtectedBy(2)
	})
}
