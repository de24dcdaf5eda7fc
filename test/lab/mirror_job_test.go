//go:build lab

package lab

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// withoutQuorum gives the next QEMUs of a host only the block drivers of RHEL 9, until the test ends or the host boots.
func withoutQuorum(t *testing.T, h ft.HostID) {
	t.Helper()
	if methodOn(t, h) == ft.MethodJob {
		return
	}
	if _, errs, code := command(t, exec.Command("gcc", "-shared", "-fPIC", "-o", filepath.Join(dir, "shared", "rhel9.so"), "lib/rhel9.c")); code != 0 {
		t.Fatal(errs)
	}
	lab(t, "exec", string(h), "install", "/run/lab/shared/rhel9.so", driversOfRHEL)
	t.Cleanup(func() { _ = labErr("exec", string(h), "rm", "-f", driversOfRHEL) }) // it may be off
}

const driversOfRHEL = "/run/lab/drivers.so"

func lacksQuorum(h ft.HostID) bool {
	return labErr("exec", string(h), "test", "-e", driversOfRHEL) == nil
}

// methodOn returns the method that a host must use.
func methodOn(t *testing.T, h ft.HostID) ft.Method {
	t.Helper()
	if lacksQuorum(h) {
		return ft.MethodJob
	}
	return ft.MethodQuorum
}

// shown waits until the status says something of the guest.
func (g *requiredGuest) shown(t *testing.T, what string, is func(overview.GuestStatus) bool) {
	t.Helper()
	eventually(t, 3*time.Minute, what, func() error {
		s, err := status(t, g.at)
		if err == nil && !slices.ContainsFunc(s.Guests, func(l overview.GuestStatus) bool { return l.Name == upgradedName && is(l) }) {
			err = fmt.Errorf("%+v", s.Guests)
		}
		return err
	})
}

// isMirrored waits until the guest is protected by the method of its host, checks its disk, and writes more.
func (g *requiredGuest) isMirrored(t *testing.T) {
	t.Helper()
	want := methodOn(t, g.host)
	g.shown(t, "protection by the "+string(want), func(l overview.GuestStatus) bool {
		return l.Protection == overview.ProtectionLevelProtected && l.Host == g.host && l.Replica == g.replica && l.Method == want
	})
	if out := g.ftctl(t, "status", upgradedName); !strings.Contains(out, string(want)) {
		errorf(t, "the status does not name the %s:\n%s", want, out)
	}
	g.check(t, g.host)
	g.write(t, g.host)
}

// A guest is switched and failed over in both directions between a host that has the quorum driver and one that has not.
//
//test:long-debian13
func TestHostsOfBothMethods(t *testing.T) {
	withSettings(t, "FTLAB_FAILOVER=auto", "FTLAB_BRAKE_WITHIN=1s")
	withoutQuorum(t, "host-d")
	for _, h := range []string{"host-a", "host-c", "host-e", "host-f"} { // so the replica returns to the old host
		settled(t, "host-a")
		must(t, "cordon", h)
		t.Cleanup(func() { must(t, "uncordon", h) })
	}
	g := newRequiredGuest(t, "host-d")
	for range 2 {
		g.isMirrored(t)
		g.ftctl(t, "switch", upgradedName, "--yes")
		g.host, g.replica = g.replica, g.host
	}
	for range 2 {
		g.isMirrored(t)
		lab(t, "crash", string(g.host))
		g.startsOnReplica(t, time.Now())
		powerOn(t, g.host)
		g.host, g.replica = g.replica, g.host
	}
	g.isMirrored(t)
}

// Somebody at QEMU's monitor breaks the mirror job, and the guest writes without its replica. It is paused until that is outdated, and
// the next replica has these writes.
//
//test:long-debian13
func TestAMirrorJobBreaks(t *testing.T) {
	withSettings(t, "FTLAB_FAILOVER=auto")
	withoutQuorum(t, "host-b")
	g := newRequiredGuest(t, "host-d")
	monitor := func(command string) { lab(t, "virsh", "host-b", "qemu-monitor-command", upgradedName, command) }
	state := func() string { return strings.TrimSpace(lab(t, "virsh", "host-b", "domstate", upgradedName)) }
	others := func(action string) {
		for _, h := range []string{"host-a", "host-c", "host-d", "host-e"} { // the voters, and the replica's host
			lab(t, "agent", h, action)
		}
	}
	const cancel = `{"execute":"job-cancel","arguments":{"id":"ftagent-mirror-vda"}}`
	for _, breakIt := range []func(){
		func() { // nobody can outdate the replica, whose QEMU keeps answering heartbeats
			others("stop")
			monitor(cancel)
			t.Logf("paused after %v", eventually(t, 10*time.Second, "the pause", func() error {
				if is := state(); is != "paused" {
					return fmt.Errorf("it is %s", is)
				}
				return nil
			}))
			if <-time.After(5 * time.Second); state() != "paused" {
				errorf(t, "the guest runs, and its replica is not outdated")
			}
			others("start")
		},
		func() {
			monitor(`{"execute":"yank","arguments":{"instances":[{"type":"block-node","node-name":"relay-vda"}]}}`)
			g.write(t, g.host)
		},
		func() { monitor(`{"execute":"job-complete","arguments":{"id":"ftagent-mirror-vda"}}`) },
		func() { // no agent hears the event
			lab(t, "agent", "host-b", "stop")
			monitor(cancel)
			g.write(t, g.host)
			lab(t, "agent", "host-b", "start")
		},
	} {
		g.isMirrored(t)
		was := g.line(t, upgradedName).Protection.Generation
		breakIt()
		g.settled(t)
		t.Logf("a new replica after %v", eventually(t, 4*time.Minute, "a new replica", func() error {
			if l := g.line(t, upgradedName); l.Protection == nil || l.Protection.Generation <= was {
				return fmt.Errorf("%+v", l.Protection)
			}
			return nil
		}))
		g.replica = g.copied(t, upgradedName, "")
	}
	g.isMirrored(t)
	g.ftctl(t, "switch", upgradedName, "--yes")
	g.check(t, g.replica)
}
