package agent_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
	"ftagent/internal/sim/qemusim"
)

// Someone can resume a guest that its agent has paused without the relay. If the host is lost then, nobody knows whether the guest
// has written, so no replica may take over in silence.

// cutOff returns a function that cuts a host off, and a channel that is closed then.
func (c *cluster) cutOff(n *node) (func(), <-chan struct{}) {
	done := make(chan struct{})
	return sync.OnceFunc(func() {
		c.isolate(n, true)
		close(done)
	}), done
}

// cutOffAtStart cuts a host off when libvirt is about to start a guest there. The channel is closed then.
func (c *cluster) cutOffAtStart(n *node) <-chan struct{} {
	cut, done := c.cutOff(n)
	hook := n.KVM().Hook
	n.KVM().Hook = func(ctx context.Context, def qemusim.Definition) (func(bool), error) {
		if def.Pair.Role == ft.RolePrimary {
			cut()
		}
		return hook(ctx, def)
	}
	return done
}

func (c *cluster) wantWebNowhere() {
	c.t.Helper()
	c.throughout(time.Minute, func() {
		if at := c.sim.Serving(uuidOf("web")); len(at) > 0 {
			c.t.Fatalf("web serves on %v, which may be missing its writes", at)
		}
	})
}

func TestAHostThatIsLostWhileItsGuestIsPausedWithoutTheRelay(t *testing.T) {
	for reason, pause := range map[string]func(*cluster){
		"was being started": func(c *cluster) {
			done := c.cutOffAtStart(c.nodes["f"])
			c.nodes["f"].Kill(uuidOf("web"))
			<-done
		},
		"was being resized": func(c *cluster) {
			cut, done := c.cutOff(c.nodes["f"])
			c.onWeb("f", func(d *qemusim.Domain) {
				d.QEMU.Before = func(command string) {
					if command == "block_resize" {
						cut()
					}
				}
			})
			ctx, cancel := context.WithCancel(c.t.Context())
			defer cancel()
			go c.typesTo(ctx, c.nodes["a"].client, "resize web vda +1GiB --yes")
			<-done
		},
	} {
		t.Run(reason, func(t *testing.T) {
			withWebOn(t, "abf", autoFailover, func(t *testing.T, c *cluster) {
				pause(c)
				c.cutPower(c.nodes["f"])
				c.wantWebNowhere()
				_, err := c.nodes["a"].client.StartFailover(t.Context(), wire.FailoverRequest{Pair: "web"})
				if err == nil || !strings.Contains(err.Error(), reason) {
					t.Fatalf("%v, want a refusal with %q", err, reason)
				}
				c.exits(0, "failover web --force --yes")
				c.within(time.Minute, "web serves on host-b", func() error { return c.serves("b") })
			})
		})
	}
}

func TestAGuestFailsOverAsSoonAsItsStartOrResizeHasEnded(t *testing.T) {
	for name, work := range map[string]func(*cluster){
		"start": func(c *cluster) {
			c.stopsWithReplica()
			c.exits(0, "start web")
		},
		"resize": func(c *cluster) {
			c.onA(protectWeb, 0, "is protected")
			c.exits(0, "resize web vda +1GiB --yes")
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFileStats(t, "abcf", func(_ *testing.T, c *cluster) {
				work(c)
				c.cutPower(c.nodes["f"])
				c.within(time.Minute, "web serves on host-b", func() error { return c.serves("b") })
			})
		})
	}
}

func TestAStartEndsIfSomeoneDestroysItsProcess(t *testing.T) {
	withRequired(t, func(t *testing.T, c *cluster) {
		c.exits(0, "stop web --yes")
		kvm := c.nodes["f"].KVM()
		hook := kvm.Hook
		kvm.Hook = func(ctx context.Context, def qemusim.Definition) (func(bool), error) {
			kvm.Hook = hook
			finished, err := hook(ctx, def)
			return func(started bool) {
				finished(started)
				if err := kvm.Destroy(ctx, def.UUID); err != nil {
					t.Error(err)
				}
			}, err
		}
		c.onA("start web", exit.Failed, "was stopped again")
		c.exits(0, "start web")
	})
}

func TestTheNextReplicaWaitsForATargetThatWasLostWithAProcess(t *testing.T) {
	withTwoReplicas(t, func(_ *testing.T, c *cluster) {
		hooks := map[string]func(context.Context, qemusim.Definition) (func(bool), error){"b": c.nodes["b"].KVM().Hook, "d": c.nodes["d"].KVM().Hook}
		onB, onD := c.cutOffAtStart(c.nodes["b"]), c.cutOffAtStart(c.nodes["d"])
		c.losePower("f")
		target, next := "b", "d"
		select {
		case <-onB:
		case <-onD:
			target, next = next, target
		}
		c.nodes[next].KVM().Hook = hooks[next]
		c.losePower(target)
		c.wantWebNowhere()
		c.onA("forget host-"+target+" --yes", 0, "")
		c.within(2*time.Minute, "web serves on the next replica", func() error { return c.serves(next) })
	})
}
