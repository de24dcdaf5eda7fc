//go:build lab

package lab

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// realSteps is the story of the real guest. Each step begins and ends with a protected guest.
var realSteps = []struct {
	name string
	do   func(*realGuest)
}{
	{"switch", (*realGuest).switchOver},
	{"switch back", (*realGuest).switchOver},
	{"three moves", (*realGuest).move},
	{"stop and start", (*realGuest).stopAndStart},
	{"reboot", (*realGuest).reboot},
	{"lose the replica", (*realGuest).loseReplica},
	{"write a GiB", (*realGuest).writeGiB},
	{"trim", (*realGuest).trim},
	{"verify", (*realGuest).verify},
	{"hang", (*realGuest).hang},
	{"lose the host", (*realGuest).loseHost},
}

// A Debian with PostgreSQL goes through the steps while a client commits numbered rows. No acknowledged row is lost, and in the end
// database, file system and both images are sound.
//
// make lab-real runs it. STEPS, a regular expression, selects those after "protect".
//
//test:long
func TestARealGuest(t *testing.T) {
	want, err := regexp.Compile(os.Getenv("FTLAB_REAL_STEPS"))
	if err != nil {
		t.Fatalf("STEPS: %v", err)
	}
	g := newRealGuest(t)
	g.measure("idle", func() { <-time.After(10 * time.Second) })
	g.step("protect", g.protect)
	for _, step := range realSteps {
		if want.MatchString(step.name) {
			g.step(step.name, func() { step.do(g) })
		}
	}
	g.checkAtRest()
}

// step measures something after which the guest is protected, and has all rows.
func (g *realGuest) step(name string, do func()) stepResult {
	r := g.measure(name, func() { do(); g.awaitProtection() })
	g.checkRows()
	g.awaitLog()
	return r
}

func realLogFlag() string { return "--activity-log=" + os.Getenv("FTLAB_REAL_LOG") }

// awaitLog waits for the activity log, if the guest is always to have one.
func (g *realGuest) awaitLog() {
	if os.Getenv("FTLAB_REAL_LOG") != string(ft.LogAlways) {
		return
	}
	p := protectedGuest{at: realAsks}
	eventually(g.t, 2*time.Minute, "the activity log", func() error { return checkHasLog(p.line(g.t, realName).Protection) })
}

func (g *realGuest) protect() {
	g.t.Log(g.ftctl("protect", realName, "--kind", "mirror", "--to", "host-c", realLogFlag(), "--yes"))
}

func (g *realGuest) switchOver() { g.keepsClient("switch", realName, "--yes") }

// move takes the guest to a host that has no copy of it, then to the other host of that rack, and then back to its original
// host.
func (g *realGuest) move() {
	for _, to := range []ft.HostID{"host-d", "host-c", "host-a"} {
		g.moveTo(to)
	}
}

func (g *realGuest) moveTo(to ft.HostID) {
	g.keepsClient("switch", realName, "--to", string(to), "--yes")
	if g.awaitProtection(); g.line().Host != to {
		errorf(g.t, "got %+v, want it on %s", g.line(), to)
	}
}

func (g *realGuest) stopAndStart() {
	g.bootsAfter(func() {
		g.t.Log(g.ftctl("stop", realName, "--yes"))
		if l := g.line(); l.State != overview.ServiceOff {
			errorf(g.t, "got %+v, want it off", l)
		}
		g.t.Log(g.ftctl("check"), g.ftctl("start", realName))
	})
}

func (g *realGuest) keepsClient(command ...string) {
	connections := g.client.connections()
	g.t.Log(g.ftctl(command...))
	g.awaitCommit()
	if g.client.connections() != connections {
		errorf(g.t, "the client has lost its connection in ftctl %s", command[0])
	}
}

func (g *realGuest) reboot() {
	g.bootsAfter(func() { g.ssh("systemd-run --quiet --on-active=1 --timer-property=AccuracySec=100ms reboot") })
}

// loseReplica cuts the power of the replica's host until the guest has gone on without it for a while.
func (g *realGuest) loseReplica() {
	replica := g.line().Replica
	lab(g.t, "crash", string(replica))
	g.awaitCommit()
	<-time.After(15 * time.Second)
	if l := g.line(); l.Protection == overview.ProtectionLevelProtected {
		errorf(g.t, "it is called protected while %s has no power: %+v", replica, l)
	}
	g.powerOn(replica)
}

// writeGiB writes as fast as the guest can. That must not cost the replica, however slow its disk is.
func (g *realGuest) writeGiB() {
	g.keepsReplica(func() {
		g.t.Log(g.ssh(`head -c 16M /dev/urandom >/run/seed; for i in $(seq 64); do cat /run/seed; done | dd of=/big bs=1M iflag=fullblock conv=fsync`))
	})
}

// trim deletes the file of writeGiB, and waits until both images have shrunk.
func (g *realGuest) trim() {
	g.keepsReplica(func() {
		g.t.Log(g.ssh("rm -f /big; sync; fstrim -v /"))
		l := g.line()
		eventually(g.t, 3*time.Minute, "both images shrink", func() error {
			for _, h := range []ft.HostID{l.Host, l.Replica} {
				var st syscall.Stat_t
				if err := syscall.Stat(outside(h, realImage), &st); err != nil {
					return err
				}
				if mib := st.Blocks >> 11; mib > 1200 {
					return fmt.Errorf("that of %s has %d MiB", h, mib)
				}
			}
			return nil
		})
	})
}

func (g *realGuest) verify() {
	g.keepsReplica(func() { g.t.Log(g.ftctl("verify", realName)) })
}

// hang panics the guest's kernel, which then stands still. Its guest agent is silent, so protect.reset_after resets it.
func (g *realGuest) hang() {
	g.bootsAfter(func() {
		g.ssh("sysctl -q kernel.panic=0; systemd-run --quiet --on-active=1 --timer-property=AccuracySec=100ms sh -c 'echo c >/proc/sysrq-trigger'")
	})
}

// loseHost cuts the power of the guest's host. A second guest there is to start after it, and so waits for its guest agent.
func (g *realGuest) loseHost() {
	l := g.line()
	startUpgradedGuest(g.t, l.Host)
	if err := typed("protect", upgradedName, "--kind", "mirror", "--to", string(l.Replica), "--after", realName, "--yes"); err != nil {
		fatalf(g.t, "%v", err)
	}
	g.bootsAfter(func() {
		lab(g.t, "crash", string(l.Host))
		var follows bool
		look := func() error {
			state, _ := virshOn(l.Replica, "domstate", upgradedName) // it is undefined for a moment
			follows = state == "running"
			if doc, _ := virshOn(l.Replica, "dumpxml", realName); !strings.Contains(doc, "state='connected'") {
				return errors.New("it has not connected")
			}
			return nil
		}
		eventually(g.t, realBoot, "the guest agent on "+string(l.Replica), func() error {
			err := look()
			if err != nil && follows {
				fatalf(g.t, "%s has started before the guest agent of %s", upgradedName, realName)
			}
			return err
		})
		eventually(g.t, 30*time.Second, upgradedName+" starts", func() error {
			if err := look(); err != nil || follows {
				return err
			}
			return errors.New("it does not run")
		})
	})
	g.powerOn(l.Host)
	g.awaitProtection()
	p := protectedGuest{at: realAsks}
	g.t.Logf("last resync by an activity log: %v", p.line(g.t, realName).Protection.LogResync)
}

// keepsReplica checks that the guest has the same replica after do as before.
func (g *realGuest) keepsReplica(do func()) {
	p := protectedGuest{at: realAsks}
	before := p.line(g.t, realName).Protection.Generation
	do()
	g.awaitProtection()
	if now := p.line(g.t, realName).Protection.Generation; now != before {
		errorf(g.t, "the guest has lost its replica: generation %d, was %d", now, before)
	}
}

// checkAtRest has PostgreSQL check itself, shuts the guest down, and checks its images.
func (g *realGuest) checkAtRest() {
	g.client.stop()
	g.ssh(`cd /; PATH=$PATH:/usr/lib/postgresql/15/bin
		runuser -u postgres -- pg_amcheck --install-missing --heapallindexed --all
		pg_ctlcluster 15 main stop; pg_checksums -D /var/lib/postgresql/15/main`)
	l := g.line()
	lab(g.t, "virsh", string(l.Host), "shutdown", realName, "--mode", "agent")
	eventually(g.t, realBoot, "the shutdown", func() error {
		if state := domState(g.t, l.Host, realName); !strings.HasPrefix(state, "shut off") {
			return errors.New(state)
		}
		return nil
	})
	raw := filepath.Join(g.t.TempDir(), "replica.raw")
	checks := [][]string{{"qemu-img", "convert", "-U", outside(l.Replica, realImage), raw}, {"e2fsck", "-fn", raw}}
	for _, h := range hostsOfLine(l) {
		if h != l.Host {
			checks = append(checks, []string{"qemu-img", "compare", "-U", outside(l.Host, realImage), outside(h, realImage)})
		}
	}
	for _, c := range checks {
		out, err := outputOf(c[0], c[1:]...)
		if err != nil {
			fatalf(g.t, "%v", err)
		}
		g.t.Log(out)
	}
}
