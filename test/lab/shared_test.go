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

// sharedImage is on storage that all hosts of the lab use (libvirt.shared_paths).
const sharedImage = "/run/lab/shared/web.qcow2"

// share starts the guest again, with its disk on shared storage, and with more options of mkdom.
func share(t *testing.T, more ...string) {
	t.Helper()
	lab(t, "virsh", "host-b", "destroy", "web")
	lab(t, "virsh", "host-b", "undefine", "web")
	lab(t, "exec", "host-b", "mv", "/var/lib/libvirt/images/web.qcow2", sharedImage)
	t.Cleanup(func() { _ = labErr("exec", "host-a", "rm", "-f", sharedImage) })
	define(t, "host-b", "web", append([]string{"--memory", "128", "--serve", guestAddress + "/24", "--machine", "q35", "--disk", sharedImage + ":qcow2"}, more...)...)
	serves(t)
}

// A guest has its first disk on shared storage, and another one on its host. Only the second is copied. When the
// guest's host has lost power, it is started on the other host, from the shared disk and the replica, once the first host
// is known to be off.
//
//test:long
func TestMirrorOnSharedStorage(t *testing.T) {
	withoutRestoring(t)
	p := newProtectedGuest(t, "host-b", false)
	withStrip(t, false)
	share(t, "--disk", dataImage)
	p.own = ownXML(t, "host-b")
	w := probe(t)

	p.ftctl(t, "protect", "web", "--kind", "mirror", "--to", "host-c", "--yes")
	p.mirrored(t, "host-c")
	images := lab(t, "exec", "host-c", "ls", "/var/lib/libvirt/images")
	if waits := lab(t, "virsh", "host-c", "domblklist", "web"); strings.Contains(waits, sharedImage) || !strings.Contains(waits, dataImage) || strings.Contains(images, "qcow2") {
		t.Errorf("the secondary has open:\n%s\nand its host has %s", waits, images)
	}
	w.goesOn(t)

	last := lastState(w)
	lab(t, "crash", "host-b")
	began := time.Now()
	insists := eventually(t, 2*time.Minute, "a refusal that asks for the host's power", func() error {
		if _, errs, code := ftctl(t, p.at, "failover", "web"); code == 0 || !strings.Contains(errs, "is off. Check its power") {
			return fmt.Errorf("exit %d: %s", code, errs)
		}
		return nil
	})
	p.ftctl(t, "fence", "host-b", "--yes", "--reason", "it has no power")
	eventually(t, time.Minute, "the failover", func() error {
		if _, errs, code := ftctl(t, p.at, "failover", "web"); code != 0 {
			return errors.New(errs)
		}
		return nil
	})
	serves(t)
	t.Logf("refused until its host is off: %v; it serves after %v", insists.Round(100*time.Millisecond), time.Since(began).Round(100*time.Millisecond))
	hasTick(t, "host-c", sharedImage, last)
	p.is(t, "host-c", "a primary")
	if now := ownXML(t, "host-c"); now != p.own {
		t.Errorf("its definition has changed:\n%s", now)
	}

	lab(t, "hostup", "host-b")
	lab(t, "agent", "host-b", "start")
	p.settled(t)
	p.ftctl(t, "protect", "web", "--to", "host-b", "--yes")
	p.mirrored(t, "host-b")
	p.ftctl(t, "unprotect", "web", "--yes")
	serves(t)
	wantAt(t, guestHosts{"web": "host-c"})
	lab(t, "exec", "host-a", "test", "-s", sharedImage)
}

// A guest has its first disk and one on SATA on shared storage, and another one on its host. It moves to the replica of that, and back. The
// process that it has left cannot write to the shared disks any more, and libvirt leaves their files alone when that ends, in whatever way.
//
//test:long
func TestSwitchWithASharedDisk(t *testing.T) {
	const raw = "/run/lab/shared/web.img"
	p := newProtectedGuest(t, "host-b", false)
	t.Cleanup(func() { _ = labErr("exec", "host-a", "rm", "-f", raw, sharedImage+".night") })
	lab(t, "exec", "host-b", "truncate", "-s", "8M", raw)
	share(t, "--disk", dataImage, "--disk", raw)
	p.own = ownXML(t, "host-b")
	w := probe(t)
	owners := func() string { return lab(t, "exec", "host-a", "stat", "-c", "%U", sharedImage, raw) }
	qemu := owners()
	if strings.Contains(qemu, "root") {
		t.Fatalf("libvirt has not given the images to the user of QEMU: %s", qemu)
	}
	goesOn := func(after string) {
		t.Helper()
		w.goesOn(t)
		steady(t, w.seen())
		if now := owners(); now != qemu {
			t.Fatalf("after %s the images belong to %q, want %q", after, now, qemu)
		}
	}
	switches := func(from, to ft.HostID) {
		t.Helper()
		began := time.Now()
		p.ftctl(t, "switch", "web", "--yes")
		took := time.Since(began)
		p.mirrored(t, from)
		t.Logf("%s to %s: %v, longest silence %d ms", from, to, took.Round(100*time.Millisecond), silence(w, began))
		goesOn("the switch to " + string(to))
		if has := lab(t, "virsh", string(to), "domblklist", "web"); !strings.Contains(has, sharedImage) || !strings.Contains(has, raw) {
			t.Errorf("on %s it has\n%s", to, has)
		}
		if left := lab(t, "exec", string(from), "sh", "-c", "ls -l /proc/$(cat /run/libvirt/qemu/web.pid)/fd"); strings.Contains(left, "/run/lab/shared") {
			t.Errorf("on %s it has left open\n%s", from, left)
		}
		if now := ownXML(t, to); now != p.own {
			t.Errorf("on %s its definition has changed:\n%s", to, now)
		}
	}

	p.ftctl(t, "protect", "web", "--kind", "mirror", "--to", "host-c", "--yes")
	p.mirrored(t, "host-c")
	switches("host-b", "host-c")
	lab(t, "daemon", "host-b", "restart")
	lab(t, "exec", "host-b", "sh", "-c", "kill -9 $(cat /run/libvirt/qemu/web.pid)")
	eventually(t, time.Minute, "another process of the replica", func() error {
		if has := lab(t, "virsh", "host-b", "domblklist", "web"); strings.Contains(has, "vda") {
			return errors.New(has)
		}
		return labErr("exec", "host-b", "test", "-s", "/run/libvirt/qemu/web.pid")
	})
	goesOn("the end of the process that it has left")
	p.mirrored(t, "host-b")
	switches("host-c", "host-b")
	switches("host-b", "host-c")

	p.ftctl(t, "unprotect", "web", "--yes")
	wantAt(t, guestHosts{"web": "host-c"})
	lab(t, "virsh", "host-c", "snapshot-create-as", "web", "--disk-only", "--no-metadata", "--diskspec", "vda,file="+sharedImage+".night",
		"--diskspec", "sdb,snapshot=no", "--diskspec", "sdc,snapshot=no")
	lab(t, "virsh", "host-c", "blockcommit", "web", "vda", "--active", "--pivot")
	goesOn("the end of the pair, and a backup")
}

// A guest whose disks are all on shared storage has no replica. It goes to its second host by a live migration, and back.
//
//test:long
func TestSwitchOnSharedStorage(t *testing.T) {
	p := newProtectedGuest(t, "host-b", false)
	share(t)
	w := probe(t)
	p.ftctl(t, "protect", "web", "--kind", "mirror", "--to", "host-c", "--yes")
	p.mirrored(t, "host-c")
	from := p.line(t, "web").Primary.Host
	for range 2 {
		to := p.line(t, "web").Secondaries[0].Host
		began := time.Now()
		p.ftctl(t, "switch", "web", "--yes")
		p.mirrored(t, "")
		if at := p.line(t, "web").Primary.Host; at != to {
			t.Fatalf("from %s it went to %s, want %s", from, at, to)
		}
		t.Logf("%s to %s: longest silence %d ms", from, to, silence(w, began))
		w.goesOn(t)
		steady(t, w.seen())
		from = to
	}
}
