//go:build lab

package lab

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// Guests with each kind of image lose their QEMU, both of their hosts, and then their own host. Each time the activity log is trusted,
// and a verification finds no difference.
//
//test:long
func TestAnActivityLogOfEachKindOfImage(t *testing.T) {
	confirmFailovers(t)
	emptyLab(t)
	if err := giveSecret(firstHost, replicaHost); err != nil {
		t.Fatal(err)
	}
	device := &loopDevice{t: t}
	var all []*row
	for i, s := range []shape{
		{name: "luks", drives: []drive{vda("raw").encrypted()}},
		{name: "overlay", drives: []drive{vda("qcow2").over(firstHost)}},
		{name: "lazy", drives: []drive{vda("qcow2")}, xml: withLazyRefcounts},
		{name: "device", drives: []drive{vda("raw")}, xml: device.replaceImage},
	} {
		all = append(all, &row{name: s.name, number: i, host: firstHost, shape: &s})
	}
	each := func(step string, do ...func(*row) error) {
		for _, r := range all {
			r.must(t)(r.name+": "+step, inTurn(do...)(r))
		}
	}
	each("protect", (*row).create, (*row).protectWithLog)
	cordonAllBut(t, firstHost, replicaHost)
	for _, crash := range []struct {
		name string
		do   func()
	}{
		{"its QEMU", func() { each("kill", (*row).kill, (*row).runsAgain) }},
		{"both hosts", func() {
			lab(t, "crash", string(firstHost), string(replicaHost))
			lab(t, "hostup", string(firstHost))
			device.plug()
			lab(t, "agent", string(firstHost), "start")
			powerOn(t, replicaHost)
			each("start", (*row).runsAgain)
		}},
		{"its host", func() {
			// Without LVM the replica of a device is a file, and a guest that was failed over does not return to the device.
			must(t, "unprotect", "device", "--yes")
			all = slices.DeleteFunc(all, func(r *row) bool { return r.name == "device" })
			lab(t, "crash", string(firstHost))
			each("failover", (*row).failOverByHand)
			powerOn(t, firstHost)
		}},
	} {
		each("write", (*row).logged, (*row).write, (*row).flush)
		began := time.Now().Truncate(time.Second)
		crash.do()
		each("resync", (*row).protectedAfterStart, (*row).compare, func(r *row) error { return typed("verify", r.name) })
		for _, r := range all {
			if l, err := r.pair(); err != nil || l.Protection.LogResync.Before(began) {
				t.Errorf("%s has not used its log after the crash of %s (%v):\n%s", r.name, crash.name, err, r.logs())
			}
		}
		t.Logf("%s: %v", crash.name, time.Since(began).Round(time.Second))
	}
}

// cordonAllBut keeps the replicas on some hosts. A small guest would not wait for its old host.
func cordonAllBut(t *testing.T, some ...ft.HostID) {
	t.Helper()
	for _, h := range hosts {
		if slices.Contains(some, h) {
			continue
		}
		if err := typed("cordon", string(h), "--yes"); err != nil {
			t.Fatal(err)
		}
	}
}

func (r *row) failOverByHand() error {
	r.host, r.replica = r.replica, r.host
	return soon(func() error { return typed("failover", r.name, "--yes") })
}

// withLazyRefcounts makes the image like those of virt-manager, which QEMU repairs after a crash.
func withLazyRefcounts(r *row) (string, error) {
	if _, err := outputOf("qemu-img", "amend", "-o", "lazy_refcounts=on", r.imageOn(r.host)); err != nil {
		return "", err
	}
	return plainXML(r)
}

// loopDevice is a block device of firstHost.
type loopDevice struct {
	t    *testing.T
	path string
}

// replaceImage gives the device the content of a guest's image, and returns a definition that uses the device.
func (d *loopDevice) replaceImage(r *row) (string, error) {
	out, err := outputOf("sh", "-ec", `mv "$0" "$1"; losetup --find --show "$1"`, r.imageOn(r.host), d.t.TempDir()+"/medium")
	if err != nil {
		return "", fmt.Errorf("loop device: %w", err)
	}
	d.path = strings.TrimSpace(out)
	d.t.Cleanup(func() {
		if _, err := outputOf("losetup", "--detach", d.path); err != nil {
			d.t.Error(err)
		}
	})
	d.plug()
	doc, err := plainXML(r)
	return strings.NewReplacer("type='file'", "type='block'", "file='"+r.image(r.disks[0].drive, "raw"), "dev='"+d.path).Replace(doc), err
}

// plug makes the device's node, which a host of the lab lacks after each boot.
func (d *loopDevice) plug() {
	lab(d.t, "exec", string(firstHost), "sh", "-ec", `mknod "$0" b $(tr : ' ' </sys/block/${0##*/}/dev)`, d.path)
}
