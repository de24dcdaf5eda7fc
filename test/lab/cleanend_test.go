//go:build lab

package lab

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"ftagent/internal/ft"
)

const (
	// fullBytes is the size of each disk in this test, all of which has data. fewBytes is what a QEMU may read or write of one if it
	// does not go through all of it: that includes its own files.
	fullBytes = 64 * mib
	fewBytes  = fullBytes / 4
)

// A cost is what it takes to protect a guest again.
type cost int

const (
	kept     cost = iota // the guest keeps its replica
	unread               // neither host reads the disk
	compared             // both do, and little is sent
	noCopy               // little is sent
)

// Guests end and start in all ways, and nobody types protect. Each time their replicas are equal to their disks afterwards. After an
// orderly end, neither host has read the disks.
//
//test:long
//test:long-debian13
func TestACleanEndCostsNothing(t *testing.T) {
	confirmFailovers(t)
	clearProtected()
	lab(t, "mend")
	stand(t)
	lab(t, "guests", "clear")
	defer func() {
		if err := errors.Join(labErr("down"), labErr("up")); err != nil {
			t.Error(err)
		}
	}()
	lab(t, "agent", "all", "start")
	settled(t, "host-a")
	var b batch
	for i, format := range []string{"raw", "qcow2"} {
		b = append(b, &row{shape: &shape{drives: []drive{vda(format)}}, number: i, name: "clean-" + format, host: firstHost})
	}
	b.each(t, "create", (*row).createFull)
	if err := errors.Join(b[0].err, b[1].err); err != nil {
		t.Fatal(err)
	}
	step := func(name string, want cost, some batch, event func(t *testing.T)) {
		t.Run(name, func(t *testing.T) {
			event(t)
			some.each(t, "protected", func(r *row) error { return r.costs(t, want) })
			for _, r := range b {
				if r.err != nil {
					t.Errorf("%s: %v\n%s", r.name, r.err, r.logs())
				}
				r.err = nil
			}
		})
	}
	all := func(some batch, steps ...func(*row) error) func(*testing.T) {
		return func(t *testing.T) { some.each(t, "the event", inTurn(steps...)) }
	}
	paused := func(event func(*testing.T)) func(*testing.T) {
		return func(t *testing.T) {
			must(t, "pause", "--reason", "or the guest gets a replica on another host before its start")
			event(t)
			must(t, "resume")
		}
	}
	write, off, on := (*row).writeSome, (*row).destroy, (*row).start

	step("its owner starts it again", kept, b, all(b, write, off, on))
	step("all hosts are shut down in order", unread, b, func(t *testing.T) {
		all(b, write)(t)
		lab(t, "shutdown", string(replicaHost))
		all(b, write)(t)
		lab(t, "shutdown", string(firstHost))
		shutDownTheRest(t)
		lab(t, "up")
		lab(t, "agent", "all", "start")
	})
	step("its image is written while it is off", compared, b, paused(all(b, off, (*row).hasShutdownRecord, (*row).writeOffline, (*row).saysChanged, on)))
	step("its replica is written while it is off", compared, b[:1], all(b[:1], off, (*row).writeToReplica, on))
	step("its QEMU is killed", compared, b, all(b, write, (*row).kill, on))
	step("it runs once without an agent", compared, b, paused(func(t *testing.T) {
		all(b, off, (*row).hasShutdownRecord)(t)
		lab(t, "agent", string(firstHost), "stop")
		allow := func(r *row) error { return labErr("exec", string(r.host), "ftagent", "allow-start", r.name) }
		all(b, allow, on, write, off)(t)
		lab(t, "agent", string(firstHost), "start")
		all(b, on)(t)
	}))
	step("its host loses power after its end", compared, b, func(t *testing.T) {
		all(b, off, (*row).hasShutdownRecord)(t)
		lab(t, "crash", string(firstHost))
		lab(t, "hostup", string(firstHost))
		lab(t, "agent", string(firstHost), "start")
	})
	step("it is restarted again", kept, b, all(b, off, on))
	step("an outage after much was written", unread, b, func(t *testing.T) {
		all(b, (*row).writeHalf, (*row).rotated)(t)
		lab(t, "crash", string(replicaHost))
		all(b, write)(t)
		lab(t, "hostup", string(replicaHost))
		lab(t, "agent", string(replicaHost), "start")
	})
	step("it is restarted after a switchover", kept, b, all(b, (*row).switchOver, (*row).leaves, (*row).switchOver, (*row).leaves, write, off, on))
	qcow2 := b[1:]
	step("an internal snapshot", noCopy, qcow2, all(qcow2, backedUp("snapshot-create-as", "one")))
	step("it is reverted while it is off", compared, qcow2, paused(all(qcow2, (*row).revertOffline)))
	step("blockresize", noCopy, b, all(b, (*row).grow))
	step("blockcommit", noCopy, qcow2, all(qcow2,
		func(r *row) error { return r.overlay("--no-metadata") }, write, backedUp("blockcommit", "vda", "--active", "--shallow", "--pivot")))
}

func inTurn(steps ...func(*row) error) func(*row) error {
	return func(r *row) error {
		for _, step := range steps {
			if err := step(r); err != nil {
				return err
			}
		}
		return nil
	}
}

func shutDownTheRest(t *testing.T) {
	var all sync.WaitGroup
	for _, h := range slices.DeleteFunc(slices.Clone(hosts), func(h ft.HostID) bool { return h == firstHost || h == replicaHost }) {
		all.Go(func() {
			if err := labErr("shutdown", string(h)); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
}

// createFull makes a guest whose disk is full of data, and protects it. Its qcow2 image is written to as it is closed, as those of
// virt-manager are.
func (r *row) createFull() error {
	d := r.shape.drives[0]
	r.disks = []*model{{drive: d, sectors: slices.Repeat([]byte{oldData}, fullBytes/sector)}}
	image, options := r.imageOn(r.host), map[string]string{"raw": "preallocation=off", "qcow2": "lazy_refcounts=on"}
	_, err := outputOf("qemu-img", "create", "-f", d.format, "-o", options[d.format], image, fmt.Sprint(fullBytes))
	_, err2 := outputOf("qemu-io", "-f", d.format, "-c", "write "+extent{0, fullBytes, oldData}.String(), image)
	doc, err3 := plainXML(r)
	if err := errors.Join(err, err2, err3, r.define(doc), r.do([]string{"autostart", r.name}), r.start()); err != nil {
		return err
	}
	protect := func() error {
		return typed("protect", r.name, "--kind", "mirror", "--to", string(replicaHost), "--yes")
	}
	if err := soon(protect); err != nil { // the leader may not have seen its start yet
		return err
	}
	return r.inSync(0)
}

func (r *row) imageOn(h ft.HostID) string {
	return outside(h, r.image(r.disks[0].drive, r.disks[0].format))
}

// costs waits until the guest is protected again, and checks what that has taken. After a resync, its replica's QEMU is a new process.
func (r *row) costs(t *testing.T, want cost) error {
	if want == kept {
		return errors.Join(r.hasKeptReplica(), r.equalsItsReplica())
	}
	began := time.Now()
	if err := r.inSync(r.generation); err != nil {
		return err
	}
	took := time.Since(began).Round(100 * time.Millisecond)
	own, err := readTraffic(r.host, r.name)
	other, err2 := readTraffic(r.replica, r.name)
	here, there, sent := own.read, other.read, other.written
	if err := errors.Join(err, err2); err != nil {
		return err
	}
	said := fmt.Sprintf("protected after %v: %d KiB read by the guest's QEMU, %d KiB by its replica's, %d KiB sent", took, here>>10, there>>10, sent>>10)
	t.Log(r.name, said)
	if sent > fewBytes || want == unread && max(here, there) > fewBytes || want == compared && there < fullBytes/2 || r.replica != replicaHost {
		return fmt.Errorf("%s to %s", said, r.replica)
	}
	return r.equalsItsReplica()
}

func (r *row) equalsItsReplica() error {
	m := r.disks[0]
	if _, err := r.qemuIO(m, "flush"); err != nil {
		return err
	}
	_, err := outputOf("qemu-img", "compare", "-U", "-f", m.format, "-F", m.format, r.imageOn(r.host), r.imageOn(r.replica))
	return err
}

// writeSome is write, without reading the disk.
func (r *row) writeSome() error {
	r.rounds++
	return r.writeRound(r.disks[0], r.value(0))
}

func (r *row) destroy() error { return r.do([]string{"destroy", r.name}) }

func (r *row) kill() error {
	if err := signalQEMU(r.host, r.name, "KILL"); err != nil {
		return err
	}
	return soon(func() error {
		if state, err := r.virsh("domstate", r.name); err != nil || state != "shut off" {
			return errors.Join(err, fmt.Errorf("it is %s", state))
		}
		return nil
	})
}

func (r *row) recordOn(h ft.HostID) error {
	uuid, err := r.virsh("domuuid", r.name)
	if err != nil {
		return err
	}
	return soon(func() error { _, err := os.Stat(outside(h, "/var/lib/ftagent/note-"+uuid+".json")); return err })
}

func (r *row) hasShutdownRecord() error { return r.recordOn(r.host) }

// bitmaps waits until the description of QEMU's nodes has a match, and none for another expression.
func (r *row) bitmaps(with, without string) error {
	return soon(func() error {
		out, err := r.virsh("qemu-monitor-command", r.name, `{"execute":"query-named-block-nodes","arguments":{"flat":true}}`)
		if err == nil && (!regexp.MustCompile(with).MatchString(out) || regexp.MustCompile(without).MatchString(out)) {
			err = fmt.Errorf("want bitmaps with %s and without %s: %s", with, without, out)
		}
		return err
	})
}

// rotated waits until no bitmap has a MiB.
func (r *row) rotated() error { return r.bitmaps(`"since\d+-\d+"`, `"count":\d{7}`) }

func (r *row) writeHalf() error {
	instance := extent{fullBytes / 2, fullBytes / 2, r.value(1)}
	_, err := r.qemuIO(r.disks[0], "write "+instance.String())
	return err
}

func (r *row) writeOffline() error {
	e := extent{20 * mib, sector, r.value(1)}
	_, err := outputOf("qemu-io", "-f", r.disks[0].format, "-c", "write "+e.String(), r.imageOn(r.host))
	return err
}

// saysChanged waits until the status of a guest that is off says that its replica is outdated.
func (r *row) saysChanged() error {
	return soon(func() error {
		out, err := answerTo("status", r.name)
		if err == nil && !strings.Contains(out, "was changed while it was shut off") {
			err = fmt.Errorf("want the image that was changed in:\n%s", out)
		}
		return err
	})
}

// writeToReplica changes a raw replica behind the back of its QEMU.
func (r *row) writeToReplica() error {
	if err := r.recordOn(r.replica); err != nil {
		return err
	}
	f, err := os.OpenFile(r.imageOn(r.replica), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt([]byte{1}, 21*mib)
	return errors.Join(err, f.Close())
}

// revertOffline takes the image back to its snapshot, from which the guest's last writes differ.
func (r *row) revertOffline() error {
	if err := errors.Join(r.writeSome(), r.destroy()); err != nil {
		return err
	}
	_, err := outputOf("qemu-img", "snapshot", "-a", "one", r.imageOn(r.host))
	return errors.Join(err, r.start())
}

// backedUp runs virsh for the guest by ftctl suspend-mirror.
func backedUp(command string, args ...string) func(*row) error {
	return func(r *row) error {
		return typed(append([]string{"suspend-mirror", r.name, "--", "virsh", "-c", libvirtOf(r.host), command, r.name}, args...)...)
	}
}

func (r *row) grow() error {
	m := r.disks[0]
	m.sectors = append(m.sectors, make([]byte, 8*mib/sector)...)
	return backedUp("blockresize", m.target, fmt.Sprintf("%dB", m.size()))(r)
}
