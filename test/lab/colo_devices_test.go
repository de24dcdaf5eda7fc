//go:build lab

package lab

import (
	"strings"
	"testing"

	"ftagent/internal/ft"
)

// A guest with UEFI, disks on three buses, and interfaces on a bridge and on a libvirt network becomes a COLO pair as it
// runs, and survives its host. Protection waits a minute for the driver of the SCSI controller, which this guest does not
// have.
//
//test:long
func TestCOLODevices(t *testing.T) {
	confirmFailovers(t)
	const more = "/var/lib/libvirt/images/more.img"
	remove := func() {
		for _, h := range hosts {
			_ = labErr("exec", string(h), "rm", "-f", more)
			_ = labErr("virsh", string(h), "net-destroy", "shared")
		}
	}
	lab(t, "mend")
	remove()
	t.Cleanup(remove)
	for _, h := range hosts {
		lab(t, "exec", string(h), "sh", "-c", `echo "<network><name>shared</name><forward mode='bridge'/><bridge name='br0'/></network>" >/run/shared.xml; virsh -q net-create /run/shared.xml`)
	}
	lab(t, "exec", "host-b", "qemu-img", "create", "-q", "-f", "raw", more, "8M")
	lab(t, "exec", "host-b", "qemu-io", "-f", "raw", "-c", "write -q -P 5 0 8M", more)
	p := newProtectedGuest(t, "host-b", false, "--uefi", "--memory", "192", "--disk", more+":raw:scsi", "--second-nic", "shared")
	w := probe(t)
	p.protect(t, "host-c")
	w.goesOn(t)
	had := variables(t, "host-b")
	p.failover(t, w)
	steady(t, w.seen())
	now := p.protected(t)
	for _, at := range []ft.HostID{now.Primary.Host, now.FirstSecondary().Host} {
		if has := variables(t, at); has != had {
			t.Errorf("the variables of its firmware on %s are %s, not %s", at, has, had)
		}
		wantFives(t, at, more)
	}
}

// variables returns the checksum of the file with web's firmware variables, which must not be as the distribution ships it.
func variables(t *testing.T, at ft.HostID) string {
	t.Helper()
	sum, _, _ := strings.Cut(lab(t, "exec", string(at), "sha256sum", "/var/lib/libvirt/qemu/nvram/web_VARS.fd"), " ")
	if shipped := lab(t, "exec", string(at), "sh", "-c", "sha256sum /usr/share/OVMF/*VARS*"); strings.Contains(shipped, sum) {
		t.Errorf("the variables on %s are new ones", at)
	}
	return sum
}

// wantFives checks the content of the disk that a test has filled with the byte 5.
func wantFives(t *testing.T, at ft.HostID, image string) {
	t.Helper()
	if out := lab(t, "exec", string(at), "qemu-io", "-r", "-U", "-f", "raw", "-c", "read -P 5 0 8M", image); strings.Contains(out, "verification failed") {
		t.Errorf("%s on %s differs:\n%s", image, at, out)
	}
}
