package agent_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/sim/qemusim"
)

// pastHang is long enough to detect a hang and to fail the guest over.
const pastHang = 3 * time.Minute

// processOfWeb returns the QEMU of web on a host, or nil.
func (c *cluster) processOfWeb(host string) (q *qemusim.QEMU) {
	c.onWeb(host, func(d *qemusim.Domain) {
		if d != nil {
			q = d.QEMU
		}
	})
	return q
}

func (c *cluster) freezeWeb() { c.onWeb("f", func(d *qemusim.Domain) { d.QEMU.Freeze() }) }

// criticalAlarms returns the critical alarms, each as "CODE TEXT".
func (c *cluster) criticalAlarms() (all []string) {
	s, _ := c.nodes["a"].client.Status(c.t.Context())
	for _, alarm := range s.Alarms {
		if alarm.Severity() == ft.SeverityCritical {
			all = append(all, alarm.Code+" "+alarm.Text)
		}
	}
	return all
}

func (c *cluster) awaitCriticalAlarm(limit time.Duration, code, text string) {
	c.t.Helper()
	c.within(limit, "there is an alarm", func() error {
		all := c.criticalAlarms()
		if !slices.ContainsFunc(all, func(a string) bool { return strings.HasPrefix(a, code+" ") && strings.Contains(a, text) }) {
			return fmt.Errorf("got the critical alarms %q, want %s with %q", all, code, text)
		}
		return nil
	})
}

// wantNotKilled lets the time for a hang pass, and checks that web keeps its process.
func (c *cluster) wantNotKilled(q *qemusim.QEMU) {
	c.t.Helper()
	elapse(pastHang, "a hang would have been detected")
	c.onWeb("f", func(d *qemusim.Domain) {
		if d.QEMU != q || q.Ended() {
			c.t.Error("the guest's process was terminated")
		}
	})
}

func TestAHungGuestIsFailedOver(t *testing.T) {
	withWebOn(t, "abcf", autoFailover, func(t *testing.T, c *cluster) {
		c.freezeWeb()
		var said string
		noteAdvice := func() {
			g := c.statusOfWeb()
			said += fmt.Sprintln(g.Reason, g.Detail, g.Help.Line)
		}
		began := time.Now()
		c.catch(pastHang, time.Second, "web serves on host-b", func() bool { noteAdvice(); return c.serves("b") == nil })
		if took := time.Since(began); took < 2*time.Minute || c.processOfWeb("f") != nil {
			t.Errorf("it was failed over after %v, and has the old process %v: want two minutes, and none", took, c.processOfWeb("f"))
		}
		c.every(time.Second, pastHang-time.Since(began), noteAdvice)
		c.again("a", "b")
		c.onA("events", 0, "its QEMU or its disk on host-f has not responded for two minutes")
		// libvirt does not answer while it kills a process that hangs, which is no reason to restart it.
		for text, want := range map[string]bool{"as hung after two minutes": true, "libvirt on host-f is not responding": true, "systemctl": false} {
			if strings.Contains(said, text) != want {
				t.Errorf("%q was said: %v, want %v:\n%s", text, !want, want, said)
			}
		}
	})
}

// libvirt completes a destroy whose client has died. The next agent finds the process either gone or about to go.
func TestAHungGuestIsFailedOverAlthoughItsAgentDiesDuringTheKill(t *testing.T) {
	for name, restartsFirst := range map[string]bool{"the process exits first": false, "the agent restarts first": true} {
		t.Run(name, func(t *testing.T) {
			withWebOn(t, "abf", autoFailover, func(_ *testing.T, c *cluster) {
				n := c.nodes["f"]
				c.freezeWeb()
				elapse(110*time.Second, "the guest does not count as hung yet")
				c.awaitSaid(time.Minute, "status web", "it is about to be booted from its replica")
				elapse(3*time.Second, "the agent asks libvirt to destroy the process")
				c.stop(n)
				if restartsFirst {
					c.run(n)
					elapse(5*time.Second, "the new agent checks the process")
				}
				c.onWeb("f", func(d *qemusim.Domain) { d.QEMU.Recover() })
				if err := n.KVM().Destroy(c.t.Context(), uuidOf("web")); err != nil {
					c.t.Fatal(err)
				}
				if !restartsFirst {
					c.run(n)
				}
				c.within(time.Minute, "web serves on host-b", func() error { return c.serves("b") })
			})
		})
	}
}

// A backup job cannot end while QEMU hangs.
func TestAGuestThatHangsDuringABackupIsFailedOver(t *testing.T) {
	withWebOn(t, "abf", autoFailover, func(_ *testing.T, c *cluster) {
		c.onWeb("f", func(d *qemusim.Domain) { d.BeginBackup(); d.QEMU.Freeze() })
		c.within(pastHang, "web serves on host-b", func() error { return c.serves("b") })
	})
}

// libvirt does not show whether such a QEMU hangs or is busy with the job.
func TestAGuestThatHangsInAJobRaisesAnAlarm(t *testing.T) {
	for name, begin := range map[string]func(*qemusim.Domain){
		"a dump":                func(d *qemusim.Domain) { d.Job = "a dump" },
		"the start of a backup": (*qemusim.Domain).BeginBackup,
	} {
		t.Run(name, func(t *testing.T) {
			withWebOn(t, "abf", autoFailover, func(t *testing.T, c *cluster) {
				q := c.processOfWeb("f")
				c.onWeb("f", func(d *qemusim.Domain) { d.QEMU.Freeze(); begin(d) })
				c.wantNotKilled(q)
				c.awaitCriticalAlarm(time.Second, ft.AlarmHung, "If that job makes no progress, run ftctl stop web --force")

				// The time of the job does not count towards a termination.
				c.onWeb("f", func(d *qemusim.Domain) { d.Job = "" })
				if took := c.within(pastHang, "web serves on host-b", func() error { return c.serves("b") }); took < 2*time.Minute {
					t.Errorf("it was failed over %v after the job, want two minutes", took)
				}
			})
		})
	}
}

// statusOfWeb returns the leader's status of web.
func (c *cluster) statusOfWeb() overview.GuestStatus {
	s, _ := c.nodes["a"].client.Status(c.t.Context())
	if i := slices.IndexFunc(s.Guests, func(g overview.GuestStatus) bool { return g.Name == "web" }); i >= 0 {
		return s.Guests[i]
	}
	return overview.GuestStatus{}
}

func TestALiveDumpIsNoPauseOfTheAgent(t *testing.T) {
	withWebOn(t, "abf", autoFailover, func(t *testing.T, c *cluster) {
		c.onWeb("f", (*qemusim.Domain).DumpLive)
		c.until(10*time.Second, "the status shows the dump", func() bool {
			g := c.statusOfWeb()
			if g.State == overview.ServiceDown {
				t.Fatalf("web is down: %s", g.Reason)
			}
			return strings.Contains(g.Detail, "libvirt has paused it")
		})
		c.throughout(time.Minute, func() {
			c.onWeb("f", func(d *qemusim.Domain) {
				if d.QEMU.Run != "postmigrate" {
					t.Errorf("the guest is %s, want it left alone during the dump", d.QEMU.Run)
				}
			})
		})
	})
}

// A new leader on the guest's host, or on the replica's, does not start the two minutes again.
func TestAHungGuestIsFailedOverByANewLeader(t *testing.T) {
	for _, leader := range []string{"f", "b"} {
		t.Run(leader, func(t *testing.T) {
			withRequired(t, func(t *testing.T, c *cluster) {
				c.freezeWeb()
				elapse(100*time.Second, "the old leader sees most of the hang")
				c.onA("voters add host-"+leader+" --yes", 0, "")
				c.leads(leader)
				c.within(time.Minute, "web serves on host-b", func() error { return c.serves("b") })
			})
		})
	}
}

func TestAGuestWhoseDiskHangsOnlyForWritesIsFailedOver(t *testing.T) {
	withWebOn(t, "abf", autoFailover, func(_ *testing.T, c *cluster) {
		c.onWeb("f", func(d *qemusim.Domain) { d.QEMU.HangWrites() })
		elapse(15*time.Minute, "the request may be a long flush")
		c.within(7*time.Minute, "web serves on host-b", func() error { return c.serves("b") })
	})
}

func TestAGuestThatIsNotHung(t *testing.T) {
	tests := map[string]func(*cluster){
		"its owner has paused it": func(c *cluster) {
			c.onWeb("f", func(*qemusim.Domain) { c.sim.World().ReportsStops = true })
			c.onWeb("f", func(d *qemusim.Domain) { d.QEMU.Pause(); d.QEMU.Freeze() })
		},
		"it is being dumped": func(c *cluster) {
			c.onWeb("f", func(d *qemusim.Domain) { d.Job = "a dump" })
		},
		"it waits for the relay": func(c *cluster) { c.nodes["f"].StopRelay(false); c.freezeWeb() },
		"libvirt hangs":          func(c *cluster) { c.nodes["f"].Freeze(true) },
		"it is idle":             func(c *cluster) { c.onWeb("f", func(d *qemusim.Domain) { d.QEMU.Idle = true }) },
		"QEMU answers now and then": func(c *cluster) {
			c.freezeWeb()
			elapse(100*time.Second, "QEMU hangs")
			c.onWeb("f", func(d *qemusim.Domain) { d.QEMU.Recover() })
			elapse(5*time.Second, "QEMU answers")
			c.freezeWeb()
			elapse(100*time.Second, "QEMU hangs again")
			c.onWeb("f", func(d *qemusim.Domain) { d.QEMU.Recover() })
		},
	}
	for name, happens := range tests {
		t.Run(name, func(t *testing.T) {
			withWebOn(t, "abf", autoFailover, func(t *testing.T, c *cluster) {
				q := c.processOfWeb("f")
				happens(c)
				c.wantNotKilled(q)
				if alarms := c.criticalAlarms(); slices.ContainsFunc(alarms, func(a string) bool { return strings.HasPrefix(a, ft.AlarmHung) }) {
					t.Errorf("got the alarms %q", alarms)
				}
			})
		})
	}
}

func TestAHungGuestThatCannotBeFailedOverIsLeftAlone(t *testing.T) {
	tests := map[string]func(*cluster){
		"it has no replica in sync": func(c *cluster) { c.losePower("b") },
		"the cluster is paused":     func(c *cluster) { c.onA("pause", 0, "") },
		"it is transient":           func(c *cluster) { c.onWeb("f", func(d *qemusim.Domain) { d.Config = nil }) },
	}
	for why, happens := range tests {
		t.Run(why, func(t *testing.T) {
			withWebOn(t, "abf", autoFailover, func(t *testing.T, c *cluster) {
				q := c.processOfWeb("f")
				c.freezeWeb()
				happens(c)
				c.wantNotKilled(q)
				c.awaitCriticalAlarm(time.Second, ft.AlarmHung, why)
				c.onWeb("f", func(d *qemusim.Domain) { d.QEMU.Recover() })
				c.until(time.Minute, "the alarm has ended", func() bool { return c.criticalAlarms() == nil && c.serves("f") == nil })
			})
		})
	}
}

// withCreatedWeb runs f while web, with a changed definition, is on host-f and has its replica on host-b.
func withCreatedWeb(t *testing.T, letters string, change func(*qemusim.Definition), f func(*testing.T, *cluster)) {
	t.Helper()
	inBubble(t, func(t *testing.T, c *cluster) {
		c.policy = oneTry + "[failover]\nmode = 'auto'\n"
		def := qemusim.Ordinary(uuidOf("web"), "web", 1, 1).In(c.nodes["f"].KVM().GuestDir())
		def.Demand = guest("web", ft.RolePrimary).Demand
		change(&def)
		c.sim.World().Shared = map[string]bool{"/shared/web": true}
		if err := c.nodes["f"].Create(def); err != nil {
			t.Fatal(err)
		}
		c.upWith(letters)
		c.protect("web", ft.MechanismMirror, "host-b")
		c.webIsOn("f", "b")
		f(t, c)
	})
}

func addSharedDisk(def *qemusim.Definition) {
	def.Shared = []ft.SharedDisk{{Target: "vdz", Path: "/shared/web"}}
}

func TestAHungGuestWithSharedDisksIsFailedOverOnceItsProcessHasExited(t *testing.T) {
	withCreatedWeb(t, "abf", addSharedDisk, func(t *testing.T, c *cluster) {
		c.onWeb("f", func(d *qemusim.Domain) { d.QEMU.HangDisks() })
		c.awaitCriticalAlarm(4*time.Minute, ft.AlarmHung, "may still write to its shared disks")
		c.throughout(time.Minute, func() {
			if c.serves("b") == nil {
				t.Fatal("web runs on host-b while its old process has the shared disk open")
			}
		})
		c.onWeb("f", func(d *qemusim.Domain) { d.QEMU.Recover() })
		c.within(time.Minute, "web serves on host-b", func() error { return c.serves("b") })
	})
}
