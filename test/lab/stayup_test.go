//go:build lab

package lab

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// domState returns libvirt's state of a guest with its reason, such as "shut off (crashed)".
func domState(t *testing.T, at ft.HostID, guest string) string {
	t.Helper()
	return strings.TrimSpace(lab(t, "virsh", string(at), "domstate", guest, "--reason"))
}

func awaitRunning(t *testing.T, at ft.HostID, guest string) {
	t.Helper()
	eventually(t, 2*time.Minute, guest+" running on "+string(at), func() error {
		if is := domState(t, at, guest); !strings.HasPrefix(is, "running") {
			return errors.New(is)
		}
		return nil
	})
}

// signalQEMU sends a signal to the guest's QEMU, and returns when that has ended.
func (g *requiredGuest) signalQEMU(t *testing.T, signal string) {
	t.Helper()
	if err := signalQEMU(g.host, upgradedName, signal); err != nil {
		t.Fatal(err)
	}
}

// awaitRemedy waits until the leader has chosen a remedy for the guest.
func (g *requiredGuest) awaitRemedy(t *testing.T, want ft.Remedy) {
	t.Helper()
	eventually(t, time.Minute, fmt.Sprintf("the remedy %q", want), func() error {
		c, err := client(g.at)
		if err != nil {
			return err
		}
		defer c.Close()
		var v wire.FailoverView
		if v, err = c.FailoverStatus(t.Context(), upgradedName); err == nil && v.Record.LastKnown.Crashes.Remedy != want {
			err = fmt.Errorf("%+v", v.Record.LastKnown)
		}
		return err
	})
}

// protectedOn waits until the guest runs on a host with a replica in sync, has all its writes, and takes more.
func (g *requiredGuest) protectedOn(t *testing.T, at ft.HostID) {
	t.Helper()
	awaitRunning(t, at, upgradedName)
	g.host = at
	g.check(t, at)
	g.write(t, at)
	eventually(t, 2*time.Minute, "the leader to see it on "+string(at), func() error {
		if l := g.line(t, upgradedName); l.Primary.Host != at || l.Protection == nil || l.Protection.Crashes.Remedy != ft.RemedyNone {
			return fmt.Errorf("%+v %+v", l.Primary, l.Protection)
		}
		return nil
	})
	g.replica = g.copied(t, upgradedName, "")
}

func (g *requiredGuest) reboot(t *testing.T, at ft.HostID) {
	t.Helper()
	lab(t, "hostup", string(at))
	lab(t, "agent", string(at), "start")
	g.settled(t)
}

// A mirrored guest's QEMU is killed again and again, its host is rebooted with either setting, and it is failed over after another guest.
//
//test:long
//test:long-debian13
func TestAGuestStaysUp(t *testing.T) {
	withSettings(t, "FTLAB_FAILOVER=auto", "FTLAB_AFTER_DELAY=8s")
	g := newRequiredGuest(t, "host-d")
	for _, step := range []struct {
		name string
		do   func(*testing.T)
	}{
		{"stopped on purpose", g.staysOff},
		{"killed", g.isRestarted},
		{"its host reboots", g.startsWithItsHost},
		{"it leaves before a reboot", g.leavesItsHost},
		{"after another", g.startsAfterAnother},
	} {
		if !t.Run(step.name, step.do) {
			return
		}
	}
}

// libvirt restarts after a crash, and forgets it. The leader hears of it only afterwards, because the guest's host was cut off.
//
//test:long
func TestACrashThatOnlyTheAgentRemembers(t *testing.T) {
	withSettings(t, "FTLAB_FAILOVER=confirm")
	g := newRequiredGuest(t, "host-d")
	lab(t, "link", string(g.host), "down")
	g.signalQEMU(t, "KILL")
	time.Sleep(3 * time.Second) // for the agent to see that
	lab(t, "daemon", string(g.host), "restart")
	if is := domState(t, g.host, upgradedName); is != "shut off (unknown)" {
		fatalf(t, "it is %s: libvirt has not forgotten the crash", is)
	}
	time.Sleep(10 * time.Second) // for the agent to connect again, and to replace its last report
	lab(t, "link", string(g.host), "up")
	g.awaitRemedy(t, ft.RemedyOperator)
}

func (g *requiredGuest) staysOff(t *testing.T) {
	for _, stop := range []func(){func() { lab(t, "virsh", string(g.host), "destroy", upgradedName) }, func() { g.signalQEMU(t, "TERM") }} {
		stop()
		time.Sleep(5 * time.Second) // in which a guest that had crashed would be started
		if is := domState(t, g.host, upgradedName); !strings.HasPrefix(is, "shut off") {
			fatalf(t, "it is %s", is)
		}
		lab(t, "virsh", string(g.host), "start", upgradedName)
		g.protectedOn(t, g.host)
	}
}

func (g *requiredGuest) isRestarted(t *testing.T) {
	began := time.Now()
	g.signalQEMU(t, "KILL")
	awaitRunning(t, g.host, upgradedName)
	t.Logf("killed -> runs again %v", time.Since(began).Round(100*time.Millisecond))
	g.protectedOn(t, g.host)

	g.ftctl(t, "pause")
	g.signalQEMU(t, "KILL")
	g.awaitRemedy(t, ft.RemedyOperator)
	lab(t, "daemon", string(g.host), "restart") // it forgets the reason
	time.Sleep(3 * time.Second)                 // for the agent to report that
	g.ftctl(t, "resume")
	g.protectedOn(t, g.host)

	g.signalQEMU(t, "KILL")
	g.protectedOn(t, g.replica)

	g.signalQEMU(t, "KILL")
	g.awaitRemedy(t, ft.RemedyGivenUp)
	if out, _, code := ftctl(t, g.at, "check"); code != 2 || !strings.Contains(out, "ftctl start "+upgradedName) {
		t.Errorf("ftctl check exits with %d: %s", code, out)
	}
	lab(t, "virsh", string(g.host), "start", upgradedName)
	g.protectedOn(t, g.host)
}

// The guest has no autostart.
func (g *requiredGuest) startsWithItsHost(t *testing.T) {
	keepGuestsAtShutdown(t)
	g.settled(t)
	g.protectedOn(t, g.host)
	lab(t, "shutdown", string(g.host))
	g.reboot(t, g.host)
	g.protectedOn(t, g.host)
}

func (g *requiredGuest) leavesItsHost(t *testing.T) {
	g.settled(t)
	g.protectedOn(t, g.host)
	from, to := g.host, g.replica
	t.Log(lab(t, "shutdown", string(from)))
	if is := domState(t, to, upgradedName); !strings.HasPrefix(is, "running") {
		fatalf(t, "after the shutdown of %s, it is %s on %s", from, is, to)
	}
	g.write(t, to)
	g.reboot(t, from)
	g.protectedOn(t, to)
}

func (g *requiredGuest) startsAfterAnother(t *testing.T) {
	const first, image = "web-first", "/var/lib/libvirt/images/web-first.qcow2"
	lab(t, "exec", string(g.host), "sh", "-ec", "qemu-img create -q -f qcow2 "+image+" 8M; virsh -q pool-refresh default")
	define(t, g.host, first, "--disk", image+":qcow2")
	protect := []string{"protect", first, "--kind", "mirror", "--to", string(g.replica), "--priority", "5", "--yes"}
	eventually(t, time.Minute, "the leader to see "+first+" run", func() error {
		if _, errs, code := ftctl(t, g.at, append(protect, "--dry-run")...); code != 0 {
			return errors.New(errs)
		}
		return nil
	})
	g.ftctl(t, protect...)
	g.copied(t, first, g.replica)
	g.ftctl(t, "protect", upgradedName, "--priority", "9", "--after", first)
	order := regexp.MustCompile(fmt.Sprintf(`1 +%s +%[2]s +5 +-\n +2 +%[3]s +%[2]s +9 +%[1]s\n`, first, g.replica, upgradedName))
	if out := g.ftctl(t, "drill", "host="+string(g.host)); !order.MatchString(out) {
		t.Errorf("ftctl drill does not show the order:\n%s", out)
	}
	lab(t, "crash", string(g.host))
	awaitRunning(t, g.replica, first)
	if is := domState(t, g.replica, upgradedName); strings.HasPrefix(is, "running") {
		t.Errorf("%s has not waited for %s", upgradedName, first)
	}
	awaitRunning(t, g.replica, upgradedName)
	g.check(t, g.replica)
}
