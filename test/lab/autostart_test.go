//go:build lab

package lab

import (
	"errors"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// The power fails before the agent has seen a virsh autostart.
//
//test:long
//test:long-debian13
func TestAutostartAndAPowerCut(t *testing.T) {
	onlyHosts(t, 3, "")
	g := newIdle(t, onBridge)
	runs := func(at ft.HostID) error {
		if state := lab(t, "virsh", string(at), "domstate", "web"); !strings.Contains(state, "running") {
			return errors.New(state)
		}
		return nil
	}
	define := func(at ft.HostID) {
		lab(t, "exec", string(at), "sh", "-c", `echo "$0" | virsh define /dev/fd/0`, templateOf(t, at, "web"))
	}
	cut := func(at ft.HostID, redefine bool) {
		g.write(at)
		lab(t, "agent", string(at), "stop-signal")
		if redefine {
			define(at)
		}
		lab(t, "virsh", string(at), "autostart", "web")
		lab(t, "crash", string(at))
	}
	boot := func(at ft.HostID) {
		if lab(t, "hostup", string(at)); runs(at) == nil {
			fatalf(t, "libvirt has started the guest on %s", at)
		}
		lab(t, "exec", string(at), "sh", "-ec", `grep -aq "ftagent will start it" "$0"; : >"$0"`, "/var/log/libvirt/libvirtd.log") // it has tried
		lab(t, "agent", string(at), "start")
	}

	t.Log("nothing takes over, so it starts with its host")
	for _, redefine := range []bool{false, true} {
		g.types("autostart", "web", "off")
		g.types("pause", "--reason", "no failover")
		cut("host-b", redefine)
		boot("host-b")
		eventually(t, 2*time.Minute, "its start", func() error { return runs("host-b") })
		g.types("resume")
		g.mirrored(t, "host-c")
		g.hasAutostart("host-b", true)
	}

	t.Log("virsh start is not refused")
	g.restarted(func() { lab(t, "virsh", "host-b", "destroy web; autostart web; start web") })

	t.Log("the agent puts back what a define removes")
	define("host-b")
	eventually(t, 20*time.Second, "the metadata", func() error {
		return labErr("virsh", "host-b", "metadata web https://ftagent.org/xmlns/pair/1 --config")
	})

	t.Log("it has failed over, so its stale images stay unused")
	g.types("cordon", "host-a")
	cut("host-b", false)
	eventually(t, 2*time.Minute, "the failover", func() error { return runs("host-c") })
	boot("host-b")
	g.mirrored(t, "host-b")
	g.hasAutostart("host-b", true)

	t.Log("after unprotect, libvirt starts it")
	g.types("unprotect", "web", "--yes")
	lab(t, "virsh", "host-c", "destroy", "web")
	lab(t, "crash", "host-c")
	lab(t, "hostup", "host-c")
	if err := runs("host-c"); err != nil {
		fatalf(t, "the guest is %v", err)
	}
	g.hasWrites("host-c")
}
