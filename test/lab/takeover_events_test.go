//go:build lab

package lab

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// An event is what happens to a guest while it is protected.
type event struct {
	name    string
	replica ft.HostID        // where the replica must be; empty: replicaHost
	before  func(*row) error // before the guest is protected
	// One of these lets it happen, and does what the manual then asks of the owner. toAll is for what happens to a host, or must
	// happen while the other guests are quiet.
	do    func(*row) error
	toAll func(*testing.T, batch)
}

var events = []event{
	{name: "revert", before: (*row).snapshot, do: (*row).revertUnprotected},
	{name: "none"},
	{name: "restart", do: (*row).restartProtected},
	{name: "snapshot", do: func(r *row) error { return r.overlay() }},
	{name: "resize", do: (*row).resize},
	{name: "replica-reboot", replica: rebootedHost, toAll: rebootReplicas},
	{name: "commit", do: (*row).commit},
	{name: "clean-end", toAll: endEachCleanly},
	{name: "qemu-killed", do: (*row).killed},
	{name: "proof", do: (*row).prove},
	{name: "trim", do: (*row).trim},
	{name: "disk-fails", do: (*row).loseDisk},
}

func (r *row) writable() []*model {
	return slices.DeleteFunc(slices.Clone(r.disks), func(m *model) bool { return m.readOnly })
}

// overlay takes an external snapshot of all disks.
func (r *row) overlay(options ...string) error {
	args := append([]string{"snapshot-create-as", r.name, "night", "--disk-only", "--atomic"}, options...)
	for _, m := range r.writable() {
		args = append(args, "--diskspec", m.target+",file="+r.image(m.drive, "night"))
	}
	return r.do(args)
}

// suspended runs virsh for each disk, by ftctl suspend-mirror.
func (r *row) suspended(command string, options ...string) error {
	for _, m := range r.writable() {
		virsh := append([]string{"virsh", "-c", libvirtOf(r.host), command, r.name, m.target}, options...)
		if err := typed(append([]string{"suspend-mirror", r.name, "--"}, virsh...)...); err != nil {
			return err
		}
		if err := r.inSync(r.generation); err != nil {
			return err
		}
	}
	return nil
}

// commit does what a backup tool does, while the guest writes.
func (r *row) commit() error {
	if err := r.overlay("--no-metadata"); err != nil {
		return err
	}
	if err := r.write(); err != nil {
		return err
	}
	return r.suspended("blockcommit", "--active", "--shallow", "--pivot")
}

func (r *row) resize() error {
	const size = 12 * mib
	for _, m := range r.writable() {
		m.sectors = append(m.sectors, make([]byte, (size-m.size())/sector)...)
	}
	return r.suspended("blockresize", fmt.Sprintf("%dB", size))
}

// restartProtected gives the guest a new QEMU, which writes as soon as it can.
func (r *row) restartProtected() error {
	return inTurn((*row).restart, (*row).write, (*row).protectedAfterStart)(r)
}

// killed ends the guest's QEMU, and starts the guest as the alarm says.
func (r *row) killed() error {
	return inTurn((*row).flush, (*row).kill, (*row).start, (*row).write, (*row).unprotected, (*row).protectAgain)(r)
}

// flush makes the guest's writes outlast its QEMU. SeaBIOS turns the write cache off, but the stand-in for OVMF has no driver.
func (r *row) flush() error {
	for _, m := range r.writable() {
		if _, err := r.qemuIO(m, "flush"); err != nil {
			return err
		}
	}
	return nil
}

// trim fills a part of each disk that no round writes to, and discards it. That is enough for the agent to make zeros of it.
func (r *row) trim() error {
	full, hole := extent{5 * mib, 2 * mib, r.value(0)}, extent{at: 5 * mib, length: 2 * mib}
	for _, m := range r.writable() {
		if _, err := r.qemuIO(m, "write "+full.String()); err != nil {
			return err
		}
		m.fill(hole)
		err := soon(func() error { // the discard of a block that was just written is not repeated
			if _, err := r.qemuIO(m, fmt.Sprintf("discard %d %d", hole.at, hole.length)); err != nil {
				return err
			}
			<-time.After(3 * time.Second)
			return r.compareDisk(m)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// failDisks limits the size of the files that the guest's QEMU may write to less than the first data in its images.
func (r *row) failDisks() error {
	return labErr("exec", string(r.host), "sh", "-ec", "p=$(cat /run/libvirt/qemu/"+r.name+".pid); "+
		"setpriv --reuid $(stat -c %u /proc/$p) --regid $(stat -c %g /proc/$p) --clear-groups prlimit --pid $p --fsize=300000")
}

// loseDisk switches the guest to its replica's host, where its disk fails. Nothing more is typed: it returns to its first host,
// and gets a new replica. The write that fails would change nothing.
func (r *row) loseDisk() error {
	if err := errors.Join(r.switchOver(), r.inSync(0), r.failDisks()); err != nil {
		return err
	}
	m := r.disks[0]
	last := extent{m.size() - sector, sector, m.sectors[len(m.sectors)-1]}
	if out, err := r.qemuIO(m, "write "+last.String()); err != nil || !strings.Contains(out, "write failed: File too large") {
		return errors.Join(errors.New("want a write that fails: "+out), err)
	}
	if lacksQuorum(r.host) { // then only the device shows a failure, and it counts none but this kind of qemu-io's writes
		if _, err := r.qemuIO(m, "aio_write "+last.String()); err != nil {
			return err
		}
	}
	if err := inTurn((*row).follow, (*row).protectAgain, (*row).compare)(r); err != nil || r.host == firstHost {
		return err
	}
	r.replica = firstHost // the leader has chosen another of its replicas
	return r.switchOver()
}

// endCleanly gives the guest a new QEMU, which keeps the replica. Nothing is typed.
func (r *row) endCleanly() error {
	return inTurn((*row).destroy, (*row).start, (*row).hasKeptReplica, (*row).write)(r)
}

// endEachCleanly restarts one guest at a time. A start keeps the replica only if that takes at most four seconds, and the events of
// the other emulated guests would use up the CPUs.
func endEachCleanly(t *testing.T, b batch) {
	for _, r := range b {
		batch{r}.each(t, "the event", (*row).endCleanly)
	}
}

// rebootReplicas cuts the power of the replicas' host, and restores it. The guests write meanwhile.
func rebootReplicas(t *testing.T, b batch) {
	lab(t, "crash", string(rebootedHost))
	b.each(t, "write to a dead replica", (*row).beginWrite)
	b.each(t, "write without the replica", func(r *row) error {
		if err := errors.Join(r.endWrite(), r.unprotected()); err != nil {
			return err
		}
		return r.write()
	})
	powerOn(t, rebootedHost)
	settled(t, "host-a")
	b.each(t, "protect after the reboot", (*row).protectAgain)
}

// snapshot saves the guest as it is before it is protected, so the definition in it has none of ftagent's metadata.
func (r *row) snapshot() (err error) {
	var saved [][]byte
	for _, m := range r.disks {
		saved = append(saved, slices.Clone(m.sectors))
	}
	restore := func() error { return r.do([]string{"snapshot-revert", r.name, "before"}) }
	if r.shape.uefi || slices.ContainsFunc(r.writable(), func(m *model) bool { return m.format == "raw" }) {
		restore, err = r.saveFiles()
	} else {
		err = r.do([]string{"snapshot-create-as", r.name, "before"})
	}
	r.revert = func() error {
		for i, m := range r.disks {
			m.sectors = saved[i]
		}
		return restore()
	}
	return err
}

// saveFiles stands in for a snapshot where libvirt 9.0 has none that it can revert to: of raw images, and with UEFI. It
// keeps the definition and the images, as their owner would.
func (r *row) saveFiles() (restore func() error, err error) {
	doc, err := r.virsh("dumpxml", "--inactive", r.name)
	if err != nil {
		return nil, err
	}
	whileOff := func(do func(image string) error) error {
		err := r.do([]string{"destroy", r.name})
		for _, m := range r.writable() {
			err = errors.Join(err, do(outside(r.host, r.image(m.drive, m.format))))
		}
		return errors.Join(err, r.define(doc), r.start())
	}
	restore = func() error { return whileOff(func(image string) error { return copyImage(image+".saved", image) }) }
	return restore, whileOff(func(image string) error { return copyImage(image, image+".saved") })
}

// revertUnprotected returns the guest to its snapshot. Nothing is typed: it gets its metadata and a replica again by itself.
func (r *row) revertUnprotected() error {
	if err := r.revert(); err != nil {
		return err
	}
	return errors.Join(r.compare(), r.inSync(r.generation))
}
