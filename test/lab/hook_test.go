//go:build lab

package lab

import (
	"strings"
	"testing"
	"time"
)

// The agents test the hook through libvirt, so a hook that is installed and allows everything is found.
func TestDoctorTestsTheHook(t *testing.T) {
	const hook, finding = "/etc/libvirt/hooks/qemu.d/50-ftagent", "libvirt's hook has failed its test"
	emptyLab(t)
	settled(t, "host-b")
	if out, _, _ := ftctl(t, "host-b", "doctor"); strings.Contains(out, finding) {
		errorf(t, "the packaged hook fails its test:\n%s", out)
	}
	lab(t, "exec", "host-c", "sh", "-ec", `echo '#!/bin/sh' >$0`, hook)
	if out, _, _ := ftctl(t, "host-b", "doctor"); strings.Count(out, finding) != 1 {
		errorf(t, "want one hook that fails its test:\n%s", out)
	}
	if guests := lab(t, "virsh", "host-c", "list", "--all", "--name"); strings.Contains(guests, "ftagent-hook-test") {
		errorf(t, "the test guest is left:\n%s", guests)
	}
}

// Each way in which virsh starts a guest needs the agent, and a refusal keeps the guest's saved memory.
//
//test:long
func TestVirshStartsAGuestOnlyWithConsent(t *testing.T) {
	const at, silent, saved = "host-b", "ftagent does not answer", "/var/lib/libvirt/qemu/save/web.kept"
	g := newIdle(t, onBridge)
	virsh := func(args ...string) string { return lab(t, append([]string{"virsh", at}, args...)...) }
	needsAgent := func(args ...string) {
		t.Log(args)
		lab(t, "agent", at, "kill")
		wantNoStart(t, at, silent, args...)
		lab(t, "agent", at, "start")
		eventually(t, time.Minute, "virsh "+args[0], func() error { return labErr(append([]string{"virsh", at}, args...)...) })
		g.mirrored(t, "")
		g.write(at)
	}
	g.write(at)
	virsh("managedsave", "web")
	needsAgent("start", "web")
	lab(t, "exec", at, "sh", "-c", `grep -aq -e -incoming "/proc/$(cat /run/libvirt/qemu/web.pid)/cmdline"`)
	virsh("save", "web", saved)
	needsAgent("restore", saved)
	virsh("destroy", "web")
	lab(t, "exec", at, "sh", "-c", "rm $0; virsh dumpxml web >/run/web.xml", saved)
	lab(t, "agent", at, "kill")
	lab(t, "exec", at, "sh", "-c", `virsh create /run/web.xml 2>&1 | grep -q "$0"`, silent)

	lab(t, "exec", at, "ftagent", "allow-start", "web")
	virsh("start", "web")
	virsh("destroy", "web")
	needsAgent("start", "web")
	g.hasWrites(at)
}
