//go:build lab

package lab

import (
	"errors"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

func awaitRetirement(t *testing.T, at ft.HostID) {
	t.Helper()
	eventually(t, time.Minute, "the retirement", func() error {
		if _, said, code := ftctl(t, at, "free", "web", "--dry-run"); code != 0 {
			return errors.New(said)
		}
		return nil
	})
}

// wantStale checks that libvirt's hook refuses a command of virsh because the copy is retired.
func wantStale(t *testing.T, at ft.HostID, args ...string) {
	t.Helper()
	wantNoStart(t, at, "ftctl free web", args...)
}

// wantNoStart checks that libvirt's hook refuses a command of virsh with a text.
func wantNoStart(t *testing.T, at ft.HostID, refusal string, args ...string) {
	t.Helper()
	if err := labErr(append([]string{"virsh", string(at)}, args...)...); err == nil || !strings.Contains(err.Error(), refusal) {
		fatalf(t, "virsh %s on %s: %v; want a refusal with %q", args[0], at, err, refusal)
	}
}

//test:long
//test:long-debian13
func TestARetiredCopyStartsOnlyWhenItIsFreed(t *testing.T) {
	onlyHosts(t, 3, "")
	g := newIdle(t, onBridge)
	boot := func(at ft.HostID) {
		lab(t, "hostup", string(at))
		lab(t, "agent", string(at), "start")
	}
	dropMetadata := func(at ft.HostID) {
		lab(t, "agent", string(at), "kill") // or it would put them back
		lab(t, "exec", string(at), "sh", "-c", `echo "$0" | virsh define /dev/fd/0`, templateOf(t, at, "web"))
	}
	retire := func(old, next ft.HostID) {
		lab(t, "crash", string(old))
		awaitWebOn(t, next)
		g.types("cordon", string(old))
		boot(old)
		awaitRetirement(t, old)
	}
	g.types("cordon", "host-a")

	t.Log("the gate's paused start restores a saved guest")
	g.types("autostart", "web", "on")
	g.types("pause", "--reason", "no failover")
	g.restarted(func() {
		lab(t, "virsh", "host-b", "managedsave", "web")
		lab(t, "crash", "host-b")
		boot("host-b")
		awaitWebOn(t, "host-b")
		lab(t, "exec", "host-b", "sh", "-c", `grep -aq -e -incoming "/proc/$(cat /run/libvirt/qemu/web.pid)/cmdline"`)
		g.types("resume")
	})

	t.Log("a host fails just after a virsh define: its copy is refused, and takes the guest back")
	g.write("host-b")
	dropMetadata("host-b")
	retire("host-b", "host-c")
	wantStale(t, "host-b", "start", "web")
	g.types("uncordon", "host-b")
	g.mirrored(t, "host-b")
	g.write("host-c")
	retire("host-c", "host-b")

	t.Log("the hook needs neither the agent nor the metadata")
	wantStale(t, "host-c", "start", "web")
	dropMetadata("host-c")
	wantNoStart(t, "host-c", "ftagent does not answer", "start", "web")

	t.Log("the command needs no leader")
	g.hasWrites("host-b")
	lab(t, "agent", "host-a", "kill")
	lab(t, "agent", "host-b", "kill")
	t.Cleanup(func() { lab(t, "agent", "all", "start") })
	lab(t, "agent", "host-c", "start")
	eventually(t, time.Minute, "ftctl free", func() error {
		if _, said, code := ftctl(t, "host-c", "free", "web", "--yes"); code != 0 {
			return errors.New(said)
		}
		return nil
	})
	lab(t, "virsh", "host-c", "start", "web")
	g.hasWrites("host-c")
}
