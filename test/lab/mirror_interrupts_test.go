//go:build lab

package lab

import (
	"errors"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// A guest with an I/O thread reads its disk without a break, and no pause hangs it: not that of the upgrade, not its owner's, and
// not that of a switchover. On Debian 13, such a guest without a replica hangs after some tens of pauses.
//
//test:long
//test:long-debian13
func TestNoPauseHangsAGuestWithAnIOThread(t *testing.T) {
	const image = "/var/lib/libvirt/images/web.qcow2"
	u, p := newReleasedCluster(t, releaseWithoutRelay), &protectedGuest{at: "host-a"}
	at, replica := ft.HostID("host-b"), ft.HostID("host-d")
	lab(t, "exec", string(at), "sh", "-ec", "qemu-img create -q -f qcow2 $0 64M; qemu-io -c 'write -q -P 7 16M 48M' $0; virsh -q pool-refresh default", image)
	define(t, at, "web", "--memory", "128", "--serve", guestAddress+"/24", "--disk", image+":qcow2", "--threads", "1", "--append", "lab.read=512k")
	reads := func(after string) {
		t.Helper()
		count := func() string { return strings.Split(lab(t, "virsh", string(at), "domblkstat", "web", "vda"), "\n")[0] }
		for range 2 { // a request may have been under way
			before := count()
			eventually(t, 20*time.Second, "a read after "+after, func() error {
				if count() == before {
					return errors.New(before)
				}
				return nil
			})
		}
	}
	serves(t)
	u.releasedCtl("protect", "web", "--kind", "mirror", "--to", string(replica), "--yes")
	lab(t, "virsh", string(at), "reset", "web") // the pauses of that version may have hung it
	serves(t)
	reads("its start")

	lab(t, "agent", "all", "restart")
	p.copied(t, "web", replica)
	reads("the upgrade")
	for range 2 {
		lab(t, "exec", string(at), "sh", "-ec", "for n in $(seq 250); do virsh -q 'suspend web; resume web'; sleep 0.02; done")
		reads("its owner's pauses")
		p.ftctl(t, "switch", "web", "--yes")
		at, replica = replica, at
		p.copied(t, "web", replica)
		reads("a switchover")
	}
}
