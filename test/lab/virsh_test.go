//go:build lab

package lab

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// idle is a mirrored guest without a system, which first runs on host-b, with its replica on host-c.
type idle struct {
	*protectedGuest
	t      *testing.T
	writes int
}

const idleImage = "/var/lib/libvirt/images/web.qcow2"

// newIdle protects such a guest. source is that of its network interface.
func newIdle(t *testing.T, source string) *idle {
	t.Helper()
	lab(t, "mend")
	lab(t, "guests", "clear")
	t.Cleanup(clearProtected)
	t.Cleanup(func() { tell(t) })
	g := &idle{protectedGuest: &protectedGuest{at: "host-a"}, t: t}
	g.settled(t)
	lab(t, "exec", "host-b", "sh", "-ec", `qemu-img create -q -f qcow2 `+idleImage+` 64M; cat >/run/web.xml <<E
		<domain type='qemu'><name>web</name><memory unit='MiB'>32</memory><os><type machine='pc'>hvm</type></os><devices>
		<disk type='file'><driver type='qcow2'/><source file='`+idleImage+`'/><target dev='vda'/></disk>
		`+source+`<model type='virtio'/><rom enabled='no'/></interface><memballoon model='none'/></devices></domain>`+"\nE\n"+
		`virsh -q define /run/web.xml; virsh -q start web`)
	eventually(t, time.Minute, "the leader sees it run", func() error { return typed("protect", "web", "--kind", "mirror", "--dry-run") })
	g.types("protect", "web", "--kind", "mirror", "--to", "host-c", "--yes")
	g.mirrored(t, "host-c")
	return g
}

func (g *idle) types(args ...string) {
	g.t.Helper()
	if err := typed(args...); err != nil {
		fatalf(g.t, "%v", err)
	}
}

func (g *idle) switches(from ft.HostID) {
	g.t.Helper()
	g.types("switch", "web", "--leave-snapshots", "--yes")
	g.mirrored(g.t, from)
}

// write writes the next block as the guest would.
func (g *idle) write(at ft.HostID) {
	g.t.Helper()
	g.writes++
	lab(g.t, "virsh", string(at), "qemu-monitor-command", "web", "--hmp",
		fmt.Sprintf(`qemu-io -d /machine/peripheral/virtio-disk0/virtio-backend "write -P %d %[1]dM 64k"`, g.writes))
}

// hasWrites ends the guest, and looks for all blocks in the image that it has used.
func (g *idle) hasWrites(at ft.HostID) {
	g.t.Helper()
	image := strings.Fields(lab(g.t, "virsh", string(at), "-q", "domblklist", "web"))[1]
	lab(g.t, "virsh", string(at), "destroy", "web")
	args := []string{"exec", string(at), "qemu-io", "-r", "-f", "qcow2", image}
	for n := 1; n <= g.writes; n++ {
		args = append(args, "-c", fmt.Sprintf("read -q -P %d %[1]dM 64k", n))
	}
	lab(g.t, args...)
}

// restarted waits until the new QEMU that start gives the guest on host-b is protected, whether it keeps its replica or not.
func (g *idle) restarted(start func()) {
	g.t.Helper()
	start()
	r := &row{name: "web", host: "host-b"}
	if err := r.bitmaps(`"top-`, `"target\d`); err != nil {
		g.t.Fatal(err)
	}
	g.mirrored(g.t, "")
}

// resynced waits for a replica that is newer than the present one.
func (g *idle) resynced(after func()) {
	g.t.Helper()
	was := g.line(g.t, "web").Protection.Generation
	after()
	eventually(g.t, 2*time.Minute, "a resync", func() error {
		if l := g.line(g.t, "web"); l.Protection == nil || l.Protection.Generation <= was {
			return fmt.Errorf("%+v %+v", l, l.Protection)
		}
		return nil
	})
	g.mirrored(g.t, "")
}

// Whatever virsh does to a replica is harmless, or heals by itself.
//
//test:long
func TestVirshOnAReplica(t *testing.T) {
	clearProtected()
	g := newIdle(t, `<interface type='direct'><source dev='br0' mode='bridge'/>`)
	isUp := func(h ft.HostID) bool {
		return strings.Contains(lab(t, "exec", string(h), "ip", "-oneline", "link", "show", "up", "type", "macvtap"), "macvtap")
	}
	tries := func(h ft.HostID, commands ...string) {
		for _, c := range commands {
			t.Logf("virsh %s: %v", c, labErr(append([]string{"virsh", string(h)}, strings.Fields(c)...)...))
		}
	}
	t.Cleanup(func() {
		for _, h := range hosts {
			_ = labErr("virsh", string(h), "undefine", "web", "--snapshots-metadata") // most have none
		}
	})
	harmless := []string{"suspend web", "reset web", "reboot web", "shutdown web", "managedsave web", "save web /run/web.saved"}

	tries("host-c", append(harmless, "resume web")...)
	eventually(t, time.Minute, "the replica's macvtap down again", func() error {
		if isUp("host-c") {
			return errors.New("it is up")
		}
		return nil
	})
	g.write("host-b")
	g.switches("host-b")
	if isUp("host-b") || !isUp("host-c") {
		t.Errorf("macvtap is up on the old host: %v, on the new one: %v", isUp("host-b"), isUp("host-c"))
	}

	g.write("host-c")
	g.resynced(func() { tries("host-b", append([]string{"resume web"}, harmless...)...) }) // the process that the guest has left
	g.write("host-c")
	g.resynced(func() {
		lab(t, "exec", "host-b", "sh", "-c", "kill -9 $(cat /run/libvirt/qemu/web.pid); virsh destroy web; virsh start web; true")
	})
	g.write("host-c")

	tries("host-b", "snapshot-create-as web refused")
	g.resynced(func() {
		lab(t, "agent", "host-b", "stop") // QEMU takes no internal snapshot of a replica, so its process must stay off
		lab(t, "virsh", "host-b", "destroy web; snapshot-create-as web before")
		lab(t, "agent", "host-b", "start")
	})
	g.write("host-c")
	g.resynced(func() { tries("host-b", "snapshot-revert web before --force") })

	tries("host-b", "snapshot-create-as web --disk-only")
	g.write("host-c")
	g.mirrored(t, "host-b")
	g.switches("host-c")
	g.write("host-b")
	g.types("suspend-mirror", "web", "--", "./lab", "virsh", "host-b", "snapshot-create-as", "web", "own") // it is no replica any more
	lab(t, "virsh", "host-b", "destroy", "web")
	lab(t, "virsh", "host-b", "start", "web")
	g.hasWrites("host-b")
}

// With virtlockd, the guest has the lease of its disk whenever it runs, and its replica has none. A guest that its owner has
// paused stays paused.
//
//test:long
func TestLeases(t *testing.T) {
	clearProtected()
	for _, h := range []string{"host-b", "host-c"} {
		lab(t, "exec", h, "sh", "-ec", `echo 'lock_manager = "lockd"' >>/etc/libvirt/qemu.conf; virtlockd --daemon </dev/null >/dev/null 2>&1`)
		lab(t, "daemon", h, "restart")
		t.Cleanup(func() {
			lab(t, "exec", h, "sh", "-ec", `sed -i '/^lock_manager/d' /etc/libvirt/qemu.conf; kill $(cat /run/virtlockd.pid)`)
			lab(t, "daemon", h, "restart")
		})
	}
	g := newIdle(t, `<interface type='bridge'><source bridge='br0'/>`)
	leases := func(when, want string) {
		t.Helper()
		for _, h := range []string{"host-b", "host-c"} {
			open := lab(t, "exec", h, "sh", "-c", "ls -l /proc/$(cat /run/virtlockd.pid)/fd")
			if has := strings.Contains(open, idleImage); has != (h == want) {
				t.Errorf("%s: %s has the lease: %v", when, h, has)
			}
		}
	}
	leases("protected", "host-b")
	g.switches("host-b")
	leases("switched", "host-c")

	lab(t, "virsh", "host-c", "suspend", "web")
	if _, errs, code := ftctl(t, g.at, "switch", "web", "--yes"); code != 5 || !strings.Contains(errs, "paused") {
		t.Errorf("the switch of a paused guest: exit %d: %s", code, errs)
	}
	g.types("suspend-mirror", "web", "--", "true")
	g.mirrored(t, "host-b")
	g.types("unprotect", "web", "--yes")
	if is := lab(t, "virsh", "host-c", "domstate", "web", "--reason"); !strings.Contains(is, "paused (user)") {
		t.Errorf("the guest that its owner has paused is %s", is)
	}
	lab(t, "virsh", "host-c", "resume", "web")
	leases("resumed", "host-c")
}
