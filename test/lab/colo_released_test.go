//go:build lab

package lab

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"ftagent/internal/ft"
)

// A pair that the released version has made goes on while the agents are upgraded one after the other. Its secondary then
// moves, and takes over when the primary's host crashes. After the end of the pair the guest is an ordinary one, from its next
// start on. That version ran QEMU as root, knew guests with one disk, and left
// it to the user to make the bridge for secondaries. It cannot make a pair with the QEMU of Debian 13.
//
//test:long
//test:only-own
func TestCOLOPairOfTheReleasedVersion(t *testing.T) {
	programs := build(t, firstRelease)
	clearProtected()
	lab(t, "mend")
	lab(t, "guests", "clear")
	t.Cleanup(func() { // after the guests have ended
		for _, h := range hosts {
			lab(t, "exec", string(h), "sed", "-i", "/^# as root/,$d", "/etc/libvirt/qemu.conf")
			lab(t, "daemon", string(h), "restart")
		}
		lab(t, "agent", "all", "restart")
	})
	t.Cleanup(clearProtected)
	t.Cleanup(func() { tell(t) })
	lab(t, "exec", "host-c", "ip", "link", "add", ft.COLOBridge, "up", "type", "bridge")
	lab(t, "agent", "all", "stop")
	// All hosts share the guests' kernel. libvirt counts its users in an attribute of that file, also those of a host that has crashed
	// in an earlier test, and would refuse another owner.
	for _, h := range hosts {
		lab(t, "exec", string(h), "sh", "-c", `rm -rf /var/lib/ftagent/*; printf '# as root\nuser = "root"\ngroup = "root"\nremember_owner = 0\n' >>/etc/libvirt/qemu.conf`)
		lab(t, "daemon", string(h), "restart")
	}
	t.Run("made", func(t *testing.T) {
		t.Setenv("FTLAB_BIN", programs)
		lab(t, "agent", "all", "start")
	})
	p := &protectedGuest{at: "host-a"}
	p.settled(t)
	lab(t, "exec", "host-b", "qemu-img", "create", "-q", "-f", "qcow2", "/var/lib/libvirt/images/web.qcow2", "64M")
	lab(t, "exec", "host-b", "virsh", "-q", "pool-refresh", "default")
	define(t, "host-b", "web", "--memory", "128", "--serve", guestAddress+"/24", "--disk", "/var/lib/libvirt/images/web.qcow2:qcow2")
	serves(t)
	out, errs, code := command(t, exec.Command(filepath.Join(programs, "ftctl"), "--socket", socket("host-a"), "protect", "web", "--restart", "--to", "host-c", "--yes"))
	if code != 0 {
		fatalf(t, "protect: exit %d\n%s%s", code, out, errs)
	}
	p.protected(t)

	w := probe(t)
	for _, h := range hosts {
		lab(t, "agent", string(h), "restart")
	}
	p.settled(t)
	if l := p.protected(t); l.FirstSecondary().Host != "host-c" {
		t.Errorf("after the upgrade its secondary is on %s, want host-c", l.FirstSecondary().Host)
	}
	p.ftctl(t, "rebalance", "--yes", "--drain", "host-c")
	if l := p.protected(t); l.FirstSecondary().Host == "host-c" || l.Primary.Host != ft.HostID("host-b") {
		t.Errorf("after the move: %+v, %+v", l.Primary, l.FirstSecondary())
	}
	w.goesOn(t)
	p.failover(t, w)
	steady(t, w.stop())

	at := string(p.protected(t).Primary.Host)
	p.ftctl(t, "unprotect", "web", "--yes")
	serves(t)
	lab(t, "virsh", at, "destroy", "web")
	lab(t, "virsh", at, "start", "web")
	serves(t)
	if disks := lab(t, "virsh", at, "domblklist", "web"); !strings.Contains(disks, "/var/lib/libvirt/images/web.qcow2") {
		t.Errorf("started again after the end of the pair, libvirt knows these disks of the guest:\n%s", disks)
	}
}
