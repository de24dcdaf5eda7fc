package agent_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/sim/qemusim"
)

// awaitErrorPolicies waits until the persistent definition of web on a host has the given error policies.
func (c *cluster) awaitErrorPolicies(limit time.Duration, host string, want map[string]string) {
	c.t.Helper()
	c.within(limit, "web has its error policies", func() (err error) {
		c.onWeb(host, func(d *qemusim.Domain) {
			if !maps.Equal(d.Config.ErrorPolicies, want) {
				err = fmt.Errorf("got %v on host-%s, want %v", d.Config.ErrorPolicies, host, want)
			}
		})
		return err
	})
}

// wasBooted reports whether an event says that web was failed over because it had received an I/O error.
func (c *cluster) wasBooted() bool {
	return strings.Contains(c.onA("events", 0, ""), "it has received an I/O error")
}

func TestTheErrorPolicyLastsAsLongAsTheProtection(t *testing.T) {
	withWebOn(t, "abf", autoFailover, func(t *testing.T, c *cluster) {
		c.awaitErrorPolicies(0, "f", map[string]string{"vda": "stop"})

		// The guest was protected without the policy, or a tool has redefined it.
		c.onWeb("f", func(d *qemusim.Domain) { d.Config.ErrorPolicies, d.Config.AddedPolicies = nil, nil })
		c.awaitErrorPolicies(time.Minute, "f", map[string]string{"vda": "stop"})

		dir := c.nodes["f"].KVM().GuestDir()
		c.onWeb("f", func(d *qemusim.Domain) { d.Config.ErrorPolicies = map[string]string{"vda": "stop", "vdb": "report"} })
		c.nodes["f"].Attach(uuidOf("web"), ft.DiskSpec{Target: "vdb", Device: "virtio-disk1", Image: dir + "/b.raw", Format: "raw"})
		c.nodes["f"].Attach(uuidOf("web"), ft.DiskSpec{Target: "vdc", Device: "virtio-disk2", Image: dir + "/c.raw", Format: "raw"})
		c.awaitErrorPolicies(time.Minute, "f", map[string]string{"vda": "stop", "vdb": "report", "vdc": "stop"})

		c.webIsOn("f", "b")
		c.onA("switch web --yes", 0, "")
		c.webIsOn("b", "f")
		c.onA("unprotect web --yes", 0, "")
		c.awaitErrorPolicies(time.Minute, "b", map[string]string{"vdb": "report"})

		c.onA("protect web --kind mirror --dry-run", 0, "vdb keeps error_policy='report'")
		c.onA("protect web --kind mirror --yes", 0, "sets error_policy='stop' for vda, vdc")
	})
}

func TestAGuestThatHasReceivedAnIOErrorIsBooted(t *testing.T) {
	withRequired(t, func(t *testing.T, c *cluster) {
		c.onWeb("f", func(d *qemusim.Domain) { d.QEMU.BreakDisks() })
		c.webIsOn("b", "")
		if !c.wasBooted() {
			t.Error("the guest was moved alive")
		}
		c.onWeb("b", func(d *qemusim.Domain) {
			if got := d.Live.ErrorPolicies["vda"]; got != ft.ErrorPolicyStop {
				t.Errorf("its new process has the error policy %q", got)
			}
		})
	})
}

// QEMU's counters do not show whether a SATA disk has passed an error to the guest.
func TestAGuestWithASATADiskIsBootedUnlessTheErrorHasPausedIt(t *testing.T) {
	for name, tt := range map[string]struct {
		fail       func(*qemusim.QEMU)
		wantBooted bool
	}{"broken": {(*qemusim.QEMU).BreakDisks, true}, "full": {(*qemusim.QEMU).FailDisks, false}} {
		t.Run(name, func(t *testing.T) {
			withCreatedWeb(t, "abcf", func(def *qemusim.Definition) { def.SATA = true }, func(t *testing.T, c *cluster) {
				c.onWeb("f", func(d *qemusim.Domain) { tt.fail(d.QEMU) })
				c.webIsOn("b", "")
				if got := c.wasBooted(); got != tt.wantBooted {
					t.Errorf("booted: %v, want %v", got, tt.wantBooted)
				}
			})
		})
	}
}

func TestAGuestThatIsShutOffGetsTheErrorPolicy(t *testing.T) {
	withRequired(t, func(_ *testing.T, c *cluster) {
		c.onA("stop web --force --yes", 0, "")
		c.onWeb("f", func(d *qemusim.Domain) { d.Config.ErrorPolicies, d.Config.AddedPolicies = nil, nil })
		c.awaitErrorPolicies(time.Minute, "f", map[string]string{"vda": "stop"})
	})
}

func TestASwitchoverAppliesTheErrorPolicy(t *testing.T) {
	withRequired(t, func(t *testing.T, c *cluster) {
		c.onA("switch web --yes", 0, "")
		c.webIsOn("b", "f")
		q := c.processOfWeb("b")
		c.onWeb("b", func(d *qemusim.Domain) { d.QEMU.BreakDisks() })
		c.webIsOn("f", "")
		if c.wasBooted() || q.WritesFailed > 0 {
			t.Errorf("the guest has received %d errors, want it moved alive without any", q.WritesFailed)
		}
	})
}

func TestAGuestThatHasReceivedAnIOErrorWaitsForTheOperator(t *testing.T) {
	withWebOn(t, "abcf", "[failover]\nmode = 'confirm'\n", func(t *testing.T, c *cluster) {
		c.onWeb("f", func(d *qemusim.Domain) { d.QEMU.BreakDisks() })
		c.awaitCriticalAlarm(time.Minute, ft.AlarmIOError, "failover.mode is not auto, or the cluster is paused. Run ftctl stop web --force and then ftctl failover web --force")
		c.webStaysOn("f", 30*time.Second)
		c.onA("stop web --force --yes", 0, "")
		elapse(15*time.Second, "the host reports twice that the guest has stopped")
		c.onA("failover web --force --yes", 0, "")
		c.webIsOn("b", "")
	})
}

func TestAFailingDiskWithoutAReplicaRaisesACriticalAlarm(t *testing.T) {
	for remedy, fail := range map[string]func(*qemusim.QEMU){"virsh resume web": (*qemusim.QEMU).FailDisks, "ftctl reboot web": (*qemusim.QEMU).BreakDisks} {
		t.Run(remedy, func(t *testing.T) {
			withRequired(t, func(t *testing.T, c *cluster) {
				c.onA("suspend-mirror web --begin --for 10m --yes", 0, "")
				c.onWeb("f", func(d *qemusim.Domain) { fail(d.QEMU) })
				c.awaitCriticalAlarm(time.Minute, ft.AlarmIOError, "has no replica in sync. Repair the disk or free up space, and then run "+remedy)
			})
		})
	}
}

// The replica of a guest with a failed disk misses no write, however long ago the guest has crashed.
func TestAGuestThatCrashesWithoutItsDiskIsFailedOver(t *testing.T) {
	withRequired(t, func(t *testing.T, c *cluster) {
		c.onA("pause", 0, "")
		c.onWeb("f", func(d *qemusim.Domain) { d.QEMU.FailDisks() })
		c.awaitSaid(time.Minute, "status web", "using only its replica")
		c.nodes["f"].Kill(uuidOf("web"))
		elapse(30*time.Second, "the replica has been disconnected for longer than failover.fence_after")
		c.onA("status web", 0, "ftctl failover web")
		c.onA("resume", 0, "")
		c.within(20*time.Second, "web serves on host-b", func() error { return c.serves("b") })
	})
}
