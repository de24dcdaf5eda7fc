package agent_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/sim/qemusim"
)

// runWithMirror runs a subtest in which web is mirrored from host-f to host-b.
func runWithMirror(t *testing.T, name, letters, settings string, test func(*testing.T, *cluster)) {
	t.Run(name, func(t *testing.T) { withWebOn(t, letters, settings, test) })
}

// webOn changes web, or looks at it, on a host.
func (c *cluster) webOn(letter string, do func(*qemusim.Domain)) {
	c.nodes[letter].WithDomain(uuidOf("web"), do)
}

// answers types a command of ftctl, which must end with a code and say something.
func (c *cluster) answers(line string, wantCode int, wantText string) {
	c.t.Helper()
	if code, said := c.types(line); code != wantCode || !strings.Contains(said, wantText) {
		c.t.Fatalf("ftctl %s: got exit %d, want %d and %q\n%s", line, code, wantCode, wantText, said)
	}
}

// staysAtFullSpeed checks web after a switchover that was given up.
func (c *cluster) staysAtFullSpeed() {
	c.t.Helper()
	c.webOn("f", func(d *qemusim.Domain) {
		if q := d.QEMU; q.Run != "running" || q.Migrate != "cancelled" {
			c.t.Errorf("the guest is %s, and its migration %s", q.Run, q.Migrate)
		}
	})
	elapse(15*time.Second, "a harm to the replica has the time to show")
	c.within(time.Minute, "web is protected again", func() error { return errors.Join(c.writes(), c.protection("a", ft.ProtectionProtected)) })
}

func TestASwitchoverEndsByTheSettingsOfMigrations(t *testing.T) {
	for _, tt := range []struct {
		name, settings, says string
		code                 int
		within               time.Duration
	}{
		{name: "full throttle", says: "guest slowed by 99%", code: 1, within: 40 * time.Second},
		{name: "time limit", settings: "auto_converge = false\ntimeout = \"45s\"", says: "not sent within 45s", code: 1, within: 55 * time.Second},
		{name: "a longer pause", settings: `downtime_max = "1s"`, says: "is running on host-b", within: 10 * time.Second},
	} {
		runWithMirror(t, tt.name, "abf", "[migration]\n"+tt.settings+"\n", func(t *testing.T, c *cluster) {
			c.webOn("f", func(d *qemusim.Domain) { d.QEMU.Rest = time.Second })
			began := time.Now()
			c.answers("switch web --yes", tt.code, tt.says)
			if took := time.Since(began); took > tt.within {
				t.Errorf("it took %v, want at most %v", took, tt.within)
			}
			if tt.code != 0 {
				c.staysAtFullSpeed()
			}
		})
	}
}

func TestASwitchoverIsCancelled(t *testing.T) {
	withWebOn(t, "abf", "", func(t *testing.T, c *cluster) {
		c.answers("cancel --switchover web", 0, "no switchover of the guest is running")
		c.webOn("f", func(d *qemusim.Domain) { d.QEMU.Rest = time.Second })
		for _, cancel := range []string{"cancel", "cancel --switchover web"} {
			if _, err := c.nodes["a"].client.StartFailover(t.Context(), wire.FailoverRequest{Pair: "web", Switch: true}); err != nil {
				t.Fatal(err)
			}
			c.answers(cancel+" --dry-run", 0, "would be cancelled")
			elapse(10*time.Second, "the switchover copies memory")
			if _, said := c.types("status web"); !strings.Contains(said, "time limit in") {
				t.Errorf("the status shows no progress:\n%s", said)
			}
			c.answers(cancel, 0, "the switchover of web is cancelled")
			elapse(time.Second, "a cancellation may take a second")
			c.staysAtFullSpeed()
		}
	})
}

func TestAGuestWithItsHostsCPUOnlyFailsOverToALesserOne(t *testing.T) {
	withWebOn(t, "abf", "[failover]\nmode = \"auto\"\n", func(t *testing.T, c *cluster) {
		c.nodes["f"].SetCPU("avx avx512f")
		c.nodes["b"].SetCPU("avx")
		has := func(cpu *ft.HostCPU) {
			c.webOn("f", func(d *qemusim.Domain) { d.Live.HostCPU = cpu })
			elapse(10*time.Second, "the host's rounds read the guest's CPU")
		}
		elapse(time.Minute, "the agents ask libvirt about their machines again")
		c.answers("switch web --dry-run", 0, "")
		has(&ft.HostCPU{Disabled: "avx512f"})
		c.answers("switch web --dry-run", 0, "")
		has(&ft.HostCPU{})
		c.answers("switch web --yes", 5, "that host's CPU does not support avx512f")
		c.answers("status web", 0, "no switchover to host-b")
		c.powerOff("f")
		c.within(time.Minute, "the failover", func() error { return c.serves("b") })
	})
}

// The leader knows no features here.
func TestACPUThatWasNotComparedAllowsNoSwitchover(t *testing.T) {
	withWebOn(t, "abf", "", func(t *testing.T, c *cluster) {
		c.webOn("f", func(d *qemusim.Domain) { d.Live.HostCPU = &ft.HostCPU{} })
		for _, tt := range []struct {
			cpu, says string
			answer    ft.CPUAnswer
			code      int
		}{
			{cpu: ft.UnknownCPU, answer: ft.CPUFits, code: 5, says: "cannot list the features"},
			{cpu: "EPYC", answer: ft.CPUUnknown, code: 5, says: "cannot be compared"},
			{cpu: "EPYC", answer: ft.CPUMissingFeatures, code: 5, says: "is missing features"},
			{cpu: "EPYC", answer: ft.CPUFits, says: "is running on host-b"},
		} {
			c.nodes["f"].SetNeeds(uuidOf("web"), ft.GuestNeeds{LiveCPU: tt.cpu})
			c.nodes["b"].SetOffer(ft.HostOffer{CPU: tt.answer})
			elapse(15*time.Second, "the hosts' rounds read the CPUs")
			c.answers("switch web --yes", tt.code, tt.says)
		}
	})
}

// libvirt-guests would wait for such a replica, in place of a guest.
func TestNoReplicaIsLeftForTheShutdown(t *testing.T) {
	for _, syncing := range []bool{false, true} {
		runWithMirror(t, fmt.Sprint("syncing ", syncing), "abf", "", func(t *testing.T, c *cluster) {
			if syncing {
				c.sim.SlowCopies(time.Minute)
				c.answers("unprotect web --yes", 0, "")
				c.answers("protect web --kind mirror --to host-b --yes --wait=false", 0, "")
				elapse(20*time.Second, "a third of the copy is done")
			}
			c.webOn("b", func(d *qemusim.Domain) {
				if state := d.Metadata().State(); d.QEMU == nil || state.Synced() == syncing {
					t.Errorf("before the shutdown the replica is %v", state)
				}
			})
			if err := c.nodes["b"].client.PrepareShutdown(t.Context()); err != nil {
				t.Fatal(err)
			}
			c.webOn("b", func(d *qemusim.Domain) {
				if d != nil && d.QEMU != nil {
					t.Error("the replica still has a process")
				}
			})
			c.within(5*time.Second, "web writes", c.writes)
		})
	}
}
