package agent_test

import (
	"context"
	"testing"
	"time"

	"ftagent/internal/sim/qemusim"
)

// waitOfStart calls start, and returns for how long web did not run afterwards, apart from the second in which libvirt starts its process.
func (c *cluster) waitOfStart(start func()) time.Duration {
	const libvirtTakes = time.Second
	kvm := c.nodes["f"].KVM()
	hook := kvm.Hook
	kvm.Hook = func(ctx context.Context, def qemusim.Definition) (func(bool), error) {
		finished, err := hook(ctx, def)
		elapse(libvirtTakes, "libvirt starts QEMU")
		return finished, err
	}
	began, done := time.Now(), make(chan struct{})
	go func() {
		defer close(done)
		start()
	}()
	var runsFrom time.Time
	c.every(10*time.Millisecond, 5*time.Second, func() {
		c.webOn("f", func(d *qemusim.Domain) {
			if d.QEMU == nil || d.QEMU.Run != "running" {
				runsFrom = time.Now()
			}
		})
	})
	<-done
	return runsFrom.Sub(began) - libvirtTakes
}

// A start that tries to keep its replica waits no longer than one that outdates the replica at once. All times are virtual.
func TestAStartDoesNotWaitForHostsThatAreDown(t *testing.T) {
	const brief = 200 * time.Millisecond
	for _, tt := range []struct {
		name       string
		harm       func(*cluster)
		needsVirsh bool // ftctl start needs a leader
		within     time.Duration
	}{
		{name: "nothing is down", harm: func(*cluster) {}, within: time.Second}, // A simulated block job takes 0.75 s.
		{name: "the replica's host has just died", harm: func(c *cluster) { c.losePower("b") }, within: brief},
		{name: "the replica's host is known to be dead", within: brief, harm: func(c *cluster) {
			c.losePower("b")
			c.awaitDead("f", "b")
		}},
		{name: "the leader has just died", harm: func(c *cluster) { c.losePower("c") }, needsVirsh: true, within: 3 * time.Second},
		{name: "the majority is lost", needsVirsh: true, within: 3 * time.Second, harm: func(c *cluster) {
			c.losePower("c")
			c.losePower("e")
			c.awaitNoLeader("f")
		}},
	} {
		starts := map[string]func(*cluster){"virsh": func(c *cluster) {
			if err := c.virshStart(c.nodes["f"]); err != nil {
				c.t.Error(err)
			}
		}}
		if !tt.needsVirsh {
			starts["ftctl"] = func(c *cluster) { c.onA("start web --yes", 0, "") }
		}
		for program, start := range starts {
			t.Run(tt.name+"/"+program, func(t *testing.T) {
				withFileStats(t, func(t *testing.T, c *cluster) {
					c.leads("c")
					c.stopsWithReplica()
					tt.harm(c)
					waited := c.waitOfStart(func() { start(c) })
					t.Logf("web has waited for %v", waited)
					if waited > tt.within {
						t.Errorf("want at most %v", tt.within)
					}
				})
			})
		}
	}
}
