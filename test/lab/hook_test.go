//go:build lab

package lab

import (
	"strings"
	"testing"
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
