package agent_test

import (
	"context"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/sim/qemusim"
)

// stopsWithSlowReplica stops web, and reboots host-b. The next start of web then needs a new process for its replica there, which
// takes the given time.
func (c *cluster) stopsWithSlowReplica(takes time.Duration) {
	c.stopsWithReplica()
	c.shutDown("b")
	c.regainPower("b")
	elapse(15*time.Second, "host-b reports again")
	kvm := c.nodes["b"].KVM()
	hook := kvm.Hook
	kvm.Hook = func(ctx context.Context, def qemusim.Definition) (func(bool), error) {
		select {
		case <-time.After(takes):
		case <-c.t.Context().Done():
		}
		return hook(ctx, def)
	}
}

func TestAStartWaitsForABusyHost(t *testing.T) {
	for takes, want := range map[time.Duration]int{5 * time.Second: 1, 90 * time.Second: 1, 150 * time.Second: 0} {
		t.Run(takes.String(), func(t *testing.T) {
			withFileStats(t, "abf", func(t *testing.T, c *cluster) {
				c.stopsWithSlowReplica(takes)
				required, took := c.startsWeb("f")
				if required != want || took < min(takes, time.Minute) || took > 2*time.Minute {
					t.Errorf("web began to run after %v with %d required replicas, want %d within two minutes", took, required, want)
				}
				if want > 0 {
					elapse(time.Minute, "a resync would end")
					c.wantProtectedBy(1)
				}
			})
		})
	}
}

// Until then, the status says why the start waits.
func TestTheCommandToStartEndsWhenTheGuestRuns(t *testing.T) {
	withFileStats(t, "abf", func(t *testing.T, c *cluster) {
		c.stopsWithSlowReplica(90 * time.Second)
		start := c.begins(t.Context(), c.nodes["a"].client, "start web --yes")
		elapse(30*time.Second, "the start waits")
		c.onA("status web", 0, "waits for its replica to be attached")
		start.endsWith(t, 0, "")
		c.within(2*time.Second, "web serves", func() error { return c.serves("f") })
	})
}

func TestAGuestThatIsStoppedWhileItsStartWaitsKeepsItsReplica(t *testing.T) {
	withFileStats(t, "abf", func(t *testing.T, c *cluster) {
		c.stopsWithSlowReplica(time.Minute)
		generation := c.replicasOfWeb("f")[0]
		go c.typesTo(t.Context(), c.nodes["a"].client, "start web --yes")
		elapse(20*time.Second, "the start waits")
		if err := c.nodes["f"].Stop(uuidOf("web"), ft.StopDestroyed); err != nil {
			t.Fatal(err)
		}
		elapse(3*time.Minute, "the replica's process starts")
		if c.record("web").Outdated(generation) {
			t.Error("the replica is outdated")
		}
	})
}

func TestAStartWaitsForTheNextLeader(t *testing.T) {
	withFileStats(t, everyone, func(t *testing.T, c *cluster) {
		c.leads("c")
		c.stopsWithReplica()
		kvm, starting := c.nodes["f"].KVM(), make(chan struct{})
		hook := kvm.Hook
		kvm.Hook = func(ctx context.Context, def qemusim.Definition) (func(bool), error) {
			close(starting)
			elapse(100*time.Millisecond, "libvirt starts QEMU")
			return hook(ctx, def)
		}
		go c.typesTo(t.Context(), c.nodes["a"].client, "start web --yes")
		<-starting
		c.losePower("c")
		c.within(15*time.Second, "web serves", func() error { return c.serves("f") })
		c.wantProtectedBy(1)
	})
}

// All times are virtual.
func TestAStartWithoutALeader(t *testing.T) {
	for _, tt := range []struct {
		name   string
		harm   func(*cluster)
		within time.Duration
	}{
		{"the majority has just been lost", func(c *cluster) { c.losePower("c"); c.losePower("e"); c.awaitNoLeader("f") }, 12 * time.Second},
		{"the majority was lost a while ago", func(c *cluster) {
			c.losePower("c")
			c.losePower("e")
			elapse(20*time.Second, "no leader accepts a report")
		}, 3 * time.Second},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withFileStats(t, everyone, func(t *testing.T, c *cluster) {
				c.leads("c")
				c.stopsWithReplica()
				tt.harm(c)
				if err := c.virshStart(c.nodes["f"]); err != nil {
					t.Fatal(err)
				}
				elapse(tt.within, "the start waits")
				c.webOn("f", func(d *qemusim.Domain) {
					if d.QEMU.Run != "running" {
						t.Errorf("web is %s, want it running", d.QEMU.Run)
					}
				})
			})
		})
	}
}
