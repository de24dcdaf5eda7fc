//go:build lab

package lab

import (
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// lack takes a part away from a host; "nothing" gives it back.
func lack(t *testing.T, at ft.HostID, part string) {
	t.Helper()
	if out, err := exec.Command("./lack", string(at), part).CombinedOutput(); err != nil {
		fatalf(t, "lack %s %s: %v: %s", at, part, err, out)
	}
}

// rebootWithout shuts a host down, and boots it without a part. Its agent comes late enough for the leader to wonder what has run there.
func rebootWithout(t *testing.T, at ft.HostID, part string) {
	t.Helper()
	lab(t, "shutdown", string(at))
	lab(t, "hostup", string(at))
	lack(t, at, part)
	time.Sleep(10 * time.Second)
	lab(t, "agent", string(at), "start")
}

func awaitWebOn(t *testing.T, at ft.HostID) {
	t.Helper()
	eventually(t, 2*time.Minute, "the guest runs on "+string(at), func() error {
		if state := lab(t, "virsh", string(at), "domstate", "web"); !strings.Contains(state, "running") {
			return errors.New(state)
		}
		return nil
	})
}

// awaitStartError returns the line of web once the status has libvirt's reason.
func awaitStartError(t *testing.T, reason string) (entry overview.GuestStatus) {
	t.Helper()
	eventually(t, 2*time.Minute, "libvirt's reason in the status", func() error {
		s, err := status(t, "host-a")
		for _, entry = range s.Guests {
			if entry.Name == "web" && strings.Contains(entry.StartError, reason) {
				return nil
			}
		}
		return errors.Join(err, fmt.Errorf("%+v", s.Guests))
	})
	t.Logf("%s; %s; %s", entry.Reason, entry.Detail, entry.Help.Line)
	return entry
}

//test:long
//test:long-debian13
//test:rhel9
func TestAGuestLeavesAHostThatCannotStartIt(t *testing.T) {
	keepGuestsAtShutdown(t)
	onlyHosts(t, 3, "")
	g := newIdle(t, onBridge)
	g.types("cordon", "host-a")
	g.resynced(func() {
		g.types("stop", "web", "--force", "--yes")
		lab(t, "virsh", "host-b", "snapshot-create-as", "web", "before")
		g.types("start", "web")
	})

	t.Log("its host returns without its pool")
	g.write("host-b")
	g.types("cordon", "host-b")
	rebootWithout(t, "host-b", "pool")
	awaitWebOn(t, "host-c")
	g.write("host-c")

	t.Log("the image that returns is a stale copy")
	awaitRetirement(t, "host-b")
	if err := typed("discard", "web", "host-b", "--yes"); err == nil {
		fatalf(t, "a copy counts as deleted although its image is out of reach")
	}
	lack(t, "host-b", "nothing")
	wantStale(t, "host-b", "start", "web")
	wantStale(t, "host-b", "snapshot-revert", "web", "before", "--running")
	g.types("uncordon", "host-b")
	g.mirrored(t, "host-b")

	t.Log("its next host returns without its bridge")
	g.write("host-c")
	rebootWithout(t, "host-c", "bridge")
	awaitWebOn(t, "host-b")
	g.hasWrites("host-b")
}

//test:long
func TestAFailedStartOnSharedStorageKeepsTheReplica(t *testing.T) {
	keepGuestsAtShutdown(t)
	p := newProtectedGuest(t, "host-b", false)
	share(t, "--disk", dataImage)
	p.ftctl(t, "protect", "web", "--kind", "mirror", "--to", "host-c", "--yes")
	p.mirrored(t, "host-c")
	rebootWithout(t, "host-b", "bridge")
	if status := awaitStartError(t, "br0"); status.Replica != "host-c" || status.Recovery != overview.RecoveryRepair {
		errorf(t, "%+v: want it to wait for its host, with a current replica", status)
	}
	lack(t, "host-b", "nothing")
	p.ftctl(t, "start", "web")
	awaitWebOn(t, "host-b")
	p.mirrored(t, "host-c")
}

//test:long
func TestACOLOPrimaryStartsWhenItsHostIsRepaired(t *testing.T) {
	keepGuestsAtShutdown(t)
	confirmFailovers(t)
	p := newProtectedGuest(t, "host-b", false)
	p.protect(t, "host-c")
	p.ftctl(t, "autostart", "web", "on")
	lab(t, "crash", "host-b")
	lab(t, "virsh", "host-c", "destroy", "web")
	lab(t, "hostup", "host-b")
	lack(t, "host-b", "bridge")
	lab(t, "agent", "host-b", "start")
	awaitStartError(t, "br0")
	lack(t, "host-b", "nothing")
	lab(t, "virsh", "host-b", "start", "web")
	awaitWebOn(t, "host-b")
	serves(t)
}
