//go:build lab

package lab

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

const (
	loggedData   = 4096 * mib
	loggedWrites = 100 * mib
	loggedPiece  = 10 * mib // QEMU's monitor does not answer during a write of qemu-io
	// shortestBoot is more than the time after a power cut in which a write counts as the guest's own. A host of the lab boots sooner.
	shortestBoot = 20 * time.Second
	// storedAgainWithin is more than the time between two stores of an idle guest's log.
	storedAgainWithin = 15 * time.Second
)

// newLoggedGuest protects a guest with one raw disk and a log. Its replica can be made on no third host.
func newLoggedGuest(t *testing.T, create func(*row) error) *row {
	emptyLab(t)
	r := &row{name: "web", host: firstHost, shape: &shape{drives: []drive{vda("raw")}}}
	must := r.must(t)
	must("create", create(r))
	must("protect", r.protectWithLog())
	cordonAllBut(t, firstHost, replicaHost)
	return r
}

// A guest with 4 GiB of data writes 100 MiB, and then loses its host, its QEMU, and both of its hosts. Each time both hosts together read
// less than 1 GiB until it is protected, and the images are equal.
//
//test:long
func TestAnActivityLogSparesTheComparison(t *testing.T) {
	confirmFailovers(t)
	r := newLoggedGuest(t, (*row).createLarge)
	must := r.must(t)
	for _, crash := range []struct {
		name string
		do   func()
	}{
		{"its host", func() {
			lab(t, "crash", string(r.host))
			must("failover", r.failOverByHand())
			powerOn(t, r.replica)
		}},
		{"its QEMU", func() { must("kill", errors.Join(r.kill(), r.runsAgain())) }},
		{"both hosts", func() {
			lab(t, "crash", string(r.host), string(r.replica))
			powerOn(t, r.host, r.replica)
			must("start", r.runsAgain())
		}},
	} {
		must("its log", r.logged())
		r.rounds++
		at := r.rounds * 512 * mib
		for done := 0; done < loggedWrites; done += loggedPiece {
			_, err := r.qemuIO(r.disks[0], "write "+extent{at + done, loggedPiece, r.value(0)}.String())
			must("write", err)
		}
		stray := fmt.Sprintf("dd if=/dev/urandom of=%s bs=512 count=1 seek=%d conv=notrunc,fsync", r.image(r.disks[0].drive, "raw"), at/sector)
		lab(t, "exec", string(r.host), "sh", "-c", stray) // as if a write had reached no replica
		out, _, _ := ftctl(t, "host-a", "status", r.name)
		t.Log(out)
		replicaBefore, _ := readTraffic(r.replica, r.name)
		crash.do()
		must("protected without "+crash.name, r.protectedAfterStart())
		own, err := readTraffic(r.host, r.name)
		other, err2 := readTraffic(r.replica, r.name)
		must("traffic", errors.Join(err, err2))
		if other.read >= replicaBefore.read && crash.name == "its QEMU" { // a replica that is kept has the same process
			other.read -= replicaBefore.read
		}
		t.Logf("after the crash of %s, the hosts have read %d and %d MiB", crash.name, own.read>>20, other.read>>20)
		if own.read+other.read >= 1<<30 {
			t.Errorf("want less than 1 GiB:\n%s", r.logs())
		}
		must("equal", r.equalsItsReplica())
	}
}

// While both hosts are without power, somebody writes to an image, at a place that the log does not name.
//
//test:long
func TestAnImageThatWasChangedAfterACrashIsCompared(t *testing.T) {
	confirmFailovers(t)
	r := newLoggedGuest(t, (*row).create)
	must := r.must(t)
	for n, changed := range []ft.HostID{r.replica, r.host} {
		must("its log", r.logged())
		lab(t, "crash", string(r.host), string(r.replica))
		<-time.After(shortestBoot)
		_, err := outputOf("qemu-io", "-f", "raw", "-c", "write "+extent{(n + 1) * mib, sector, 0x55}.String(), r.imageOn(changed))
		must("a write on "+string(changed), err)
		powerOn(t, r.host, r.replica)
		must("start", r.runsAgain())
		must("protected", r.inSync(r.generation))
		must("equal after a write on "+string(changed), r.equalsItsReplica())
	}
}

// While both hosts are without power, somebody puts a backup in the place of an image, with the time that the backup has.
//
//test:long
func TestAnImageThatWasRestoredAfterACrashIsCompared(t *testing.T) {
	confirmFailovers(t)
	r := newLoggedGuest(t, (*row).create)
	must := r.must(t)
	setMode := func(mode ft.LogMode) error { return typed("protect", r.name, "--activity-log", string(mode), "--yes") }
	for _, restored := range []struct {
		on         ft.HostID
		thereafter func() error // a minute after the first write that the backup lacks
		logged     string
	}{
		{r.replica, r.writeSome, "comparing the old images with the guest"},
		{r.host, func() error { // the new log does not name that write
			return errors.Join(setMode(ft.LogNever), r.bitmaps(`"top-vda"`, `"log-[ab]-vda"`), setMode(ft.LogAlways), r.logged())
		}, "the activity log is not trusted"},
	} {
		must("its log", r.logged())
		image, backup := r.imageOn(restored.on), filepath.Join(t.TempDir(), "backup")
		_, err := outputOf("cp", "-a", image, backup)
		must("back up", errors.Join(err, r.writeSome()))
		<-time.After(time.Minute + time.Second)
		must("thereafter", restored.thereafter())
		<-time.After(storedAgainWithin)
		lab(t, "crash", string(r.host), string(r.replica))
		_, err = outputOf("cp", "-a", backup, image)
		must("restore on "+string(restored.on), err)
		powerOn(t, r.host, r.replica)
		must("start", r.runsAgain())
		must("protected", r.inSync(r.generation))
		must("equal after a restore on "+string(restored.on), r.equalsItsReplica())
		lab(t, "exec", string(restored.on), "grep", restored.logged+".*may have been changed since the crash", "/var/log/ftagent.log")
	}
}

// A guest with a log is used as any other, and has a log again after each step.
//
//test:long
func TestAnActivityLogStaysOutOfTheWay(t *testing.T) {
	emptyLab(t)
	r := &row{name: "web", host: firstHost, shape: &shape{drives: []drive{vda("qcow2")}}}
	must := r.must(t)
	must("create", r.create())
	must("protect", r.protectWithLog())
	restart := func(what string) func() error {
		return func() error { lab(t, what, string(r.host), "restart"); return nil }
	}
	for _, step := range []struct {
		name string
		do   func() error
	}{
		{"a crash of its QEMU", func() error {
			return errors.Join(r.flush(), r.kill(), r.runsAgain(), r.hasKeptReplica())
		}},
		{"trim", r.trim},
		{"resize", func() error { return r.growBy(8) }},
		{"dump", func() error { return r.do([]string{"dump", r.name, "/var/lib/libvirt/images/web.dump"}) }},
		{"backup", r.backUp},
		{"verify", func() error { return typed("verify", r.name) }},
		{"switch", r.switchOver},
		{"switch back", r.switchOver},
		{"a failed disk", r.loseDisk},
		{"snapshot and commit", r.commit},
		{"restart of the relay", restart("relay")},
		{"restart of libvirt", restart("daemon")},
		{"a stopped agent leaves no filter", func() error {
			lab(t, "agent", string(r.host), "stop")
			defer lab(t, "agent", string(r.host), "start")
			return r.bitmaps(`"top-vda"`, `"log-[ab]-vda"`)
		}},
	} {
		must("its log before "+step.name, r.logged())
		must(step.name, step.do())
		must("write after "+step.name, r.write())
	}
	must("its log", r.logged())
	must("unprotect", typed("unprotect", r.name, "--yes"))
	must("no filter is left", r.bitmaps(`"libvirt-`, `-vda"`))
}

func (r *row) createLarge() error {
	r.disks = []*model{{drive: r.shape.drives[0]}}
	err := fillFile(r.imageOn(r.host), loggedData)
	doc, err2 := plainXML(r)
	return errors.Join(err, err2, r.define(doc), r.do([]string{"autostart", r.name}), r.start())
}

// fillFile makes an image that is full of data. It bypasses the page cache, which is slow to fill on a busy machine.
func fillFile(path string, size int) error {
	const piece = 16 * mib
	if _, err := outputOf("qemu-img", "create", "-f", "raw", path, fmt.Sprint(size)); err != nil {
		return err
	}
	_, err := outputOf("qemu-img", "bench", "-w", "-f", "raw", "-t", "none", "-d", "2", fmt.Sprint("--pattern=", oldData),
		"-s", fmt.Sprint(piece), "-c", fmt.Sprint(size/piece), path)
	return err
}

func (r *row) protectWithLog() error {
	err := soon(func() error {
		return typed("protect", r.name, "--kind", "mirror", "--to", string(replicaHost), "--activity-log", string(ft.LogAlways), "--yes")
	})
	return errors.Join(err, r.inSync(0))
}

// runsAgain waits until a guest that has crashed runs on its host. It starts the guest unless the agent does.
func (r *row) runsAgain() error {
	return soon(func() error {
		if state, _ := r.virsh("domstate", r.name); strings.HasPrefix(state, "running") {
			return nil
		}
		return typed("start", r.name)
	})
}

// logged waits until the guest is protected, and has an activity log.
func (r *row) logged() error {
	return errors.Join(r.inSync(0), r.bitmaps(`"sieve-[ab]-vda"`, `"resync`), soon(func() error {
		l, err := r.pair()
		if err != nil {
			return err
		}
		return checkHasLog(l.Protection)
	}))
}

func checkHasLog(p *ft.PairProtection) error {
	if p == nil || p.Log == nil {
		return errors.New("nothing is known about its log")
	}
	if p.Log.Off != "" {
		return errors.New("it has no log, because " + p.Log.Off)
	}
	return nil
}

// backUp has libvirt make a backup of the running guest.
func (r *row) backUp() error {
	if err := r.do([]string{"backup-begin", r.name}); err != nil {
		return err
	}
	return soon(func() error {
		out, err := r.virsh("domjobinfo", r.name, "--completed", "--keep-completed")
		if !strings.Contains(out, "Completed") || !strings.Contains(out, "Backup") {
			return errors.Join(err, errors.New(out))
		}
		return nil
	})
}
