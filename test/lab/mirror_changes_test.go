//go:build lab

package lab

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// A mirrored guest gets another disk while it runs. The disk is copied, too, without a new replica of the others. The guest can
// move to its replica and back. Another disk is detached. When the guest's host is lost, it starts with the disks that it had.
//
//test:long
func TestMirrorChanges(t *testing.T) {
	confirmFailovers(t)
	const more, bus = "/var/lib/libvirt/images/web-later.img", "/var/lib/libvirt/images/bus.img"
	remove := func() {
		for _, h := range hosts {
			_ = labErr("exec", string(h), "rm", "-f", bus)
		}
	}
	lab(t, "mend")
	remove()
	t.Cleanup(remove)
	lab(t, "exec", "host-b", "qemu-img", "create", "-q", "-f", "raw", bus, "4M") // on a SCSI controller, which takes more disks
	p := newProtectedGuest(t, "host-b", true, "--disk", bus+":raw:scsi")
	w := probe(t)
	p.ftctl(t, "protect", "web", "--kind", "mirror", "--to", "host-c", "--yes")
	p.mirrored(t, "host-c")
	first := p.line(t, "web").Protection.Generation

	lab(t, "exec", "host-b", "qemu-img", "create", "-q", "-f", "raw", more, "8M")
	lab(t, "exec", "host-b", "qemu-io", "-f", "raw", "-c", "write -q -P 5 0 8M", more)
	began := time.Now()
	lab(t, "virsh", "host-b", "attach-disk", "web", more, "sdd", "--targetbus", "scsi", "--subdriver", "raw", "--live", "--config")
	eventually(t, time.Minute, "the pair degraded", func() error {
		if l := p.line(t, "web"); l.Protection == nil || !strings.Contains(l.Protection.Reason, "sdd") {
			return fmt.Errorf("%+v", l.Protection)
		}
		return nil
	})
	p.mirrored(t, "host-c")
	t.Logf("a new disk is copied after %v; longest silence %d ms", time.Since(began).Round(10*time.Millisecond), silence(w, began))
	if out := lab(t, "exec", "host-c", "qemu-io", "-r", "-U", "-f", "raw", "-c", "read -P 5 0 8M", more); strings.Contains(out, "verification failed") {
		t.Errorf("the replica of the new disk differs:\n%s", out)
	}
	if l := p.line(t, "web"); l.Protection.Generation != first {
		t.Errorf("generation %d: all disks were copied again", l.Protection.Generation)
	}
	w.goesOn(t)
	p.own = ownXML(t, "host-b")
	p.switches(t, w, "host-c")
	p.switches(t, w, "host-b")
	steady(t, w.seen())

	lab(t, "virsh", "host-b", "detach-disk", "web", "sdc", "--live", "--config")
	eventually(t, time.Minute, "the detached disk closed", func() error {
		if out := lab(t, "exec", "host-b", "sh", "-c", "ls -l /proc/$(cat /run/libvirt/qemu/web.pid)/fd"); strings.Contains(out, bus) {
			return errors.New(out)
		}
		return nil
	})
	p.mirrored(t, "host-c")
	eventually(t, time.Minute, "the replica told", func() error {
		if out := lab(t, "exec", "host-c", "virsh", "dumpxml", "web", "--inactive"); strings.Count(out, bus) > 1 { // once in the replica's own definition
			return errors.New(out)
		}
		return nil
	})
	w.goesOn(t)

	last := lastState(w)
	lab(t, "crash", "host-b")
	p.failsOver(t, "host-c", last)
	if out := lab(t, "virsh", "host-c", "domblklist", "web"); !strings.Contains(out, more) || strings.Contains(out, bus) {
		t.Errorf("want it started with %s and without %s:\n%s", more, bus, out)
	}
}

// Cockpit attaches a disk only to the running guest, and virt-manager deletes the image of one that the guest has not released.
//
//test:long
func TestADiskThatEndsWithTheGuestsProcess(t *testing.T) {
	const image = "/var/lib/libvirt/images/web-live.img"
	onlyHosts(t, 3, "")
	g := newIdle(t, withSCSI)
	lab(t, "exec", "host-b", "truncate", "--size", "8M", image)
	lab(t, "virsh", "host-b", "attach-disk web "+image+" sda --targetbus scsi --subdriver raw --live")
	eventually(t, time.Minute, "it is protected with the new disk", func() error {
		if out, _, _ := ftctl(t, g.at, "status", "web"); !regexp.MustCompile(`(?s)is protected.*web-live\.img`).MatchString(out) {
			return errors.New(out)
		}
		return nil
	})
	g.mirrored(t, "host-c")

	was := g.line(t, "web").Protection.Generation
	lab(t, "exec", "host-b", "rm", image)
	if _, errs, code := ftctl(t, g.at, "switch", "web", "--yes"); code == 0 || !strings.Contains(errs, image+" was deleted") {
		errorf(t, "switch: exit %d, want a refusal that names the image: %s", code, errs)
	}
	g.write("host-b")
	if is := g.line(t, "web").Protection; is.State != ft.ProtectionProtected || is.Generation != was {
		errorf(t, "the refusal has cost its replica: %+v", is)
	}
}
