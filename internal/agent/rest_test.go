package agent_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/worker"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/relay"
	"ftagent/internal/sim/qemusim"
)

// withIdle is withRequired for a guest that has written nothing for a while, so that both its hosts rely on events.
func withIdle(t *testing.T, f func(t *testing.T, c *cluster)) {
	t.Helper()
	withWebOn(t, "abf", autoFailover, func(t *testing.T, c *cluster) {
		c.onWeb("f", func(d *qemusim.Domain) { d.QEMU.Idle = true })
		elapse(45*time.Second, "each check has run once since the last change")
		f(t, c)
	})
}

func (c *cluster) onWeb(host string, do func(*qemusim.Domain)) {
	c.nodes[host].WithDomain(uuidOf("web"), do)
}

func (c *cluster) healthOfWeb(host string) ft.ReplicationHealth {
	g, err := c.nodes[host].client.Guest(c.t.Context(), uuidOf("web"))
	if err != nil || g.Health == nil {
		return ft.ReplicationHealth{}
	}
	return *g.Health
}

// Apart from a sweep and the rounds of recent writes, only the guest's QEMU is asked, every two seconds, whether it hangs.
func TestAnIdleGuestIsSeldomAsked(t *testing.T) {
	withIdle(t, func(t *testing.T, c *cluster) {
		asked := map[string][]string{}
		for _, host := range []string{"f", "b"} {
			c.onWeb(host, func(d *qemusim.Domain) {
				d.QEMU.Before = func(command string) { asked[host] = append(asked[host], command) }
			})
		}
		c.every(protect.WatchEvery/2, worker.SweepEvery, func() {
			for _, host := range []string{"f", "b"} {
				if h := c.healthOfWeb(host); h.Protection != ft.ProtectionProtected {
					t.Errorf("on host-%s: got %+v, want it protected all the time", host, h)
				}
			}
		})
		for host, most := range map[string]int{"f": 110, "b": 60} {
			c.onWeb(host, func(*qemusim.Domain) {
				if len(asked[host]) > most {
					t.Errorf("the QEMU on host-%s got %d commands, want at most %d: %v", host, len(asked[host]), most, asked[host])
				}
			})
		}
		if err := c.protection("a", ft.ProtectionProtected); err != nil {
			t.Error(err)
		}
	})
}

// A change is noticed at once by its event, and by a poll or a sweep if no event arrives.
func TestWhatHappensToAGuestAtRestIsNoticed(t *testing.T) {
	const (
		poll  = protect.WatchEvery + 200*time.Millisecond
		check = 12 * time.Second
		sweep = worker.SweepEvery + check
	)
	uuid := uuidOf("web")
	hangs := func(host string) func(*cluster) {
		return func(c *cluster) { c.onWeb(host, func(d *qemusim.Domain) { d.QEMU.Hangs = true }) }
	}
	runs := func(d *qemusim.Domain) { d.QEMU.Run, d.QEMU.Stalled, d.QEMU.Idle = "running", true, true }
	swapDisk := func(c *cluster) {
		f := c.nodes["f"]
		disk := f.Disks(uuid)[0]
		f.KVM().Detach(uuid, disk.Target)
		f.KVM().Attach(uuid, disk, 0)
	}
	hasOtherDisks := func(c *cluster) bool {
		h := c.healthOfWeb("f")
		return h.Disks != nil || h.Protection != ft.ProtectionProtected
	}
	for _, tt := range []struct {
		name           string
		happens        func(*cluster)
		noticed        func(*cluster) bool
		within, ifLost time.Duration // ifLost is 0 if there is no event
	}{
		{
			name: "its QEMU hangs", within: protect.SilentAfter + poll, happens: hangs("f"),
			noticed: func(c *cluster) bool { return strings.Contains(c.healthOfWeb("f").Reason, "monitor has not answered") },
		},
		{
			name: "the QEMU of its replica hangs", within: protect.SilentAfter + poll,
			happens: func(c *cluster) { c.kill(c.nodes["f"]); hangs("b")(c) }, // that agent would have the replica replaced
			noticed: func(c *cluster) bool { return strings.Contains(c.healthOfWeb("b").Reason, "monitor has not answered") },
		},
		{
			name: "its beats end", within: ft.OverdueAfter + poll, // the probe waits for the dead host's kernel, too
			happens: func(c *cluster) { c.kill(c.nodes["f"]); c.nodes["f"].Crash() },
			noticed: func(c *cluster) bool { return c.healthOfWeb("b").Protection == ft.ProtectionDegraded },
		},
		{
			name: "its relay ends", within: ft.OverdueAfter + poll,
			happens: func(c *cluster) { c.nodes["f"].StopRelay(false) },
			noticed: func(c *cluster) bool { return c.healthOfWeb("f").RelayDown },
		},
		{
			name: "it is paused", within: poll, ifLost: 2 * poll,
			happens: func(c *cluster) {
				c.onWeb("f", func(d *qemusim.Domain) { d.QEMU.Run = "paused"; d.QEMU.Emit("STOP", "{}") })
			},
			noticed: func(c *cluster) bool { return c.healthOfWeb("f").Paused },
		},
		{
			name: "its replica runs", within: poll, ifLost: sweep,
			happens: func(c *cluster) {
				c.onWeb("b", func(d *qemusim.Domain) { runs(d); d.QEMU.Emit("RESUME", "{}") })
			},
			noticed: func(c *cluster) bool { return c.healthOfWeb("b").Runs },
		},
		{
			name: "it ends", within: poll, ifLost: poll,
			happens: func(c *cluster) { c.nodes["f"].Kill(uuid) },
			noticed: func(c *cluster) bool { return c.healthOfWeb("f").Protection != ft.ProtectionProtected },
		},
		{
			name: "its disk fails", within: poll, ifLost: 2 * poll,
			happens: func(c *cluster) { c.onWeb("f", func(d *qemusim.Domain) { d.QEMU.FailDisks() }) },
			noticed: func(c *cluster) bool { return c.healthOfWeb("f").Protection != ft.ProtectionProtected },
		},
		{
			name: "it gets a disk", within: check, ifLost: check,
			happens: func(c *cluster) {
				c.nodes["f"].Attach(uuid, ft.DiskSpec{Target: "vdb", Device: "virtio-disk1", Image: "/images/web-vdb.qcow2", Format: "qcow2"})
			},
			noticed: func(c *cluster) bool { return c.nodes["b"].HasDisk(uuid, "vdb") },
		},
		{
			name: "it loses a disk", within: poll, ifLost: sweep, noticed: hasOtherDisks,
			happens: func(c *cluster) {
				f := c.nodes["f"]
				f.KVM().Detach(uuid, f.Disks(uuid)[0].Target)
				c.onWeb("f", func(d *qemusim.Domain) { d.QEMU.Emit(qmp.EventDeviceDeleted, "{}") })
			},
		},
		{
			name: "its disk is swapped", within: poll, ifLost: sweep, noticed: hasOtherDisks,
			happens: func(c *cluster) {
				swapDisk(c)
				c.onWeb("f", func(d *qemusim.Domain) { d.QEMU.Emit(qmp.EventDeviceDeleted, "{}") })
			},
		},
		{
			name: "its disk is swapped while the connection to libvirt is lost", within: 2 * poll, noticed: hasOtherDisks,
			happens: func(c *cluster) { c.nodes["f"].Reconnect(); swapDisk(c) },
		},
		{
			name: "its next start has another image", within: check,
			happens: func(c *cluster) {
				c.onWeb("f", func(d *qemusim.Domain) {
					next := *d.Config
					next.Disks = slices.Clone(next.Disks)
					next.Disks[0].Image, d.Config = "/images/other.qcow2", &next
				})
			},
			noticed: func(c *cluster) bool { return c.healthOfWeb("f").Protection == ft.ProtectionDegraded },
		},
	} {
		run := func(name string, lost bool, within time.Duration) {
			t.Run(name, func(t *testing.T) {
				withIdle(t, func(t *testing.T, c *cluster) {
					if lost {
						c.loseEventsOfWeb("f", "b")
					}
					if tt.noticed(c) {
						t.Fatal("it is noticed before it has happened")
					}
					tt.happens(c)
					c.catch(within, 100*time.Millisecond, "it is noticed", func() bool { return tt.noticed(c) })
				})
			})
		}
		if run(tt.name, false, tt.within); tt.ifLost > 0 {
			run(tt.name+", and the event is lost", true, tt.ifLost)
		}
	}
}

// A guest that runs for libvirt and is paused for the watch counts as paused by its agent, which is a critical alarm.
func TestAResumedGuestIsNotReportedAsPaused(t *testing.T) {
	withIdle(t, func(t *testing.T, c *cluster) {
		c.onWeb("f", func(d *qemusim.Domain) { d.QEMU.Run = "paused"; d.QEMU.Emit(qmp.EventStop, "{}") })
		c.catch(2*protect.WatchEvery, 10*time.Millisecond, "a poll finds the pause", func() bool { return c.healthOfWeb("f").Paused })
		c.onWeb("f", func(d *qemusim.Domain) { d.QEMU.Run = "running"; d.QEMU.Emit(qmp.EventResume, "{}") })
		c.catch(protect.WatchEvery/10, time.Millisecond, "web runs before the next poll", func() bool { return !c.healthOfWeb("f").Paused })
	})
}

// loseEventsOfWeb keeps the events of libvirt, and those of web's QEMU, from the agents of some hosts.
func (c *cluster) loseEventsOfWeb(hosts ...string) {
	for _, host := range hosts {
		c.nodes[host].OnEvent(func(string) {})
		c.onWeb(host, func(d *qemusim.Domain) { d.QEMU.LosesEvents = true })
	}
}

// The kernel supplies the time of the last heartbeat of an idle guest. The takeover must wait until the lease from that
// heartbeat expires, and no longer.
func TestAGuestAtRestIsTakenOverWhenItsLeaseHasEnded(t *testing.T) {
	withIdle(t, func(t *testing.T, c *cluster) {
		c.kill(c.nodes["f"])
		c.nodes["f"].Holds(uuidOf("web")) // this sends the heartbeat that is due
		c.nodes["f"].Crash()
		began, want := time.Now(), ft.DefaultTolerance.StartDelay()
		c.catch(want+relay.HeartbeatInterval, 10*time.Millisecond, "web serves", func() bool { return len(c.sim.Serving(uuidOf("web"))) > 0 })
		if took := time.Since(began); took < want-relay.HeartbeatInterval {
			t.Errorf("web serves %v after the crash, want %v after its last beat", took, want)
		}
	})
}
