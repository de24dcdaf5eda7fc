//go:build lab

package lab

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// What backup tools do with a guest's disks works on a mirrored guest, too: some of it at any time, the rest by ftctl
// backup. The guest is not paused and writes all the time, and its replica is equal to its disk afterwards.
//
//test:long
func TestMirrorAndBackups(t *testing.T) {
	p := newProtectedGuest(t, "host-b", true)
	w, paused := probe(t), pausesOf(t, "host-b", "web")
	p.ftctl(t, "protect", "web", "--kind", "mirror", "--to", "host-c", "--yes")
	p.mirrored(t, "host-c")

	lab(t, "virsh", "host-b", "backup-begin", "web")
	eventually(t, time.Minute, "the end of backup-begin", func() error {
		if out := lab(t, "virsh", "host-b", "domjobinfo", "web"); !strings.Contains(out, "None") {
			return errors.New(out)
		}
		return nil
	})
	if out := lab(t, "virsh", "host-b", "domjobinfo", "web", "--completed"); !strings.Contains(out, "Completed") {
		t.Errorf("backup-begin: %s", out)
	}
	p.mirrored(t, "host-c")
	neverPaused(t, paused)

	for _, tt := range []struct {
		name string
		work []string
		size string // of the replica afterwards
		some bool   // only what has changed is copied, and the disks are not compared
	}{
		{name: "blockcommit", work: []string{"blockcommit", "web", "vda", "--active", "--pivot", "--wait"}, size: "64 MiB", some: true},
		{name: "blockcopy that is aborted", work: []string{"blockcopy", "web", "vda", "--dest", "/var/lib/libvirt/images/web-1.qcow2", "--transient-job", "--wait", "--finish"}, size: "64 MiB", some: true},
		{name: "blockcopy", work: []string{"blockcopy", "web", "vda", "--dest", "/var/lib/libvirt/images/web-2.qcow2", "--transient-job", "--wait", "--pivot"}, size: "64 MiB"},
		{name: "blockresize", work: []string{"blockresize", "web", "vda", "96MiB"}, size: "96 MiB", some: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			paused := pausesOf(t, "host-b", "web")
			if tt.name == "blockcommit" {
				lab(t, "virsh", "host-b", "snapshot-create-as", "web", "night", "--disk-only", "--no-metadata",
					"--diskspec", "vda,file=/var/lib/libvirt/images/web.night", "--diskspec", "sdb,snapshot=no")
				p.mirrored(t, "host-c")
			}
			if err := labErr(append([]string{"virsh", "host-b"}, tt.work...)...); err == nil {
				t.Error("it works without ftctl suspend-mirror")
			}
			before := resyncsByBitmap(t)
			began := time.Now()
			p.ftctl(t, append([]string{"suspend-mirror", "web", "--", "./lab", "virsh", "host-b"}, tt.work...)...)
			worked := time.Since(began)
			p.mirrored(t, "host-c")
			t.Logf("%v, protected again after %v; longest silence %d ms", worked.Round(10*time.Millisecond), time.Since(began).Round(10*time.Millisecond), silence(w, began))
			if some := resyncsByBitmap(t) > before; some != tt.some {
				t.Errorf("only what has changed was copied: %v, want %v", some, tt.some)
			}
			neverPaused(t, paused) // alike pauses it
			p.alike(t, "host-b", "host-c", tt.size)
			w.goesOn(t)
		})
	}
	paused = pausesOf(t, "host-b", "web")
	p.nightly(t)
	p.mirrored(t, "host-c")
	neverPaused(t, paused)
	steady(t, w.stop())
}

// A nightly job also meets guests that are off, and its hooks one that was shut down between them.
//
//test:long
func TestTheBackupOfAGuestThatIsOff(t *testing.T) {
	p := newProtectedGuest(t, "host-b", false)
	p.ftctl(t, "protect", "web", "--kind", "mirror", "--to", "host-c", "--yes")
	p.mirrored(t, "host-c")
	whileOff := func(args ...string) (said string) {
		p.ftctl(t, "stop", "web", "--force", "--yes")
		said = p.ftctl(t, append([]string{"suspend-mirror", "web"}, args...)...)
		p.ftctl(t, "start", "web")
		p.mirrored(t, "host-c")
		return said
	}
	if said := whileOff("--", "echo", "copied"); !strings.Contains(said, "copied") {
		t.Errorf("the command has not run: %s", said)
	}
	p.ftctl(t, "suspend-mirror", "web", "--begin", "--for", "1h")
	whileOff("--end")
}

// neverPaused ends a pausesOf that must have seen none.
func neverPaused(t *testing.T, end func() []time.Duration) {
	t.Helper()
	if all := end(); len(all) > 0 {
		t.Errorf("the guest was paused: %v", all)
	}
}

// nightly runs the script of docs/backup.md on the guest's host.
func (p *protectedGuest) nightly(t *testing.T) {
	t.Helper()
	page, err := os.ReadFile("../../docs/backup.md")
	if err != nil {
		t.Fatal(err)
	}
	_, script, _ := strings.Cut(string(page), "```sh\n#!/bin/sh\n# backup-guest")
	script, _, _ = strings.Cut(script, "```")
	run := exec.Command("./lab", "exec", "host-b", "sh", "-c", `PATH="$1:$PATH" exec sh -s web /run`, "sh", filepath.Dir(bin("ftctl")))
	run.Stdin = strings.NewReader("#" + script)
	if out, err := run.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
	lab(t, "exec", "host-b", "qemu-img", "check", "-q", "/run/web.img")
	if out := lab(t, "virsh", "host-b", "domblklist", "web"); strings.Contains(out, ".night") {
		t.Errorf("the overlay is still in use:\n%s", out)
	}
}

// resyncs counts how often a replica got only what had changed.
func resyncs(t *testing.T) int {
	t.Helper()
	return strings.Count(lab(t, "exec", "host-b", "cat", "/var/log/ftagent.log"), "the resync sends only the changes")
}

// resyncsByBitmap counts those of the resyncs before which no disk was compared.
func resyncsByBitmap(t *testing.T) int {
	t.Helper()
	return resyncs(t) - strings.Count(lab(t, "exec", "host-b", "cat", "/var/log/ftagent.log"), "were compared with the old images")
}

// alike compares the first disk of the guest, of this size, with its replica on another host, while the guest is paused.
func (p *protectedGuest) alike(t *testing.T, at, copied ft.HostID, size string) {
	t.Helper()
	path := ""
	for _, line := range strings.Split(lab(t, "virsh", string(at), "domblklist", "web"), "\n") {
		if f := strings.Fields(line); len(f) == 2 && f[0] == "vda" {
			path = f[1]
		}
	}
	lab(t, "virsh", string(at), "suspend", "web")
	defer lab(t, "virsh", string(at), "resume", "web")
	images := []string{"compare", "-f", "qcow2", "-F", "qcow2"}
	for _, h := range []ft.HostID{at, copied} {
		image := filepath.Join(t.TempDir(), string(h))
		f, err := os.Create(image)
		if err != nil {
			t.Fatal(err)
		}
		cat := exec.Command("./lab", "exec", string(h), "cat", path)
		cat.Stdout = f
		if err := errors.Join(cat.Run(), f.Close()); err != nil {
			t.Fatalf("%s on %s: %v", path, h, err)
		}
		images = append(images, image)
		out, err := exec.Command("qemu-img", "info", image).CombinedOutput()
		if err != nil || !strings.Contains(string(out), "virtual size: "+size) {
			errorf(t, "%s on %s: %v: want %s:\n%s", path, h, err, size, out)
		}
	}
	if out, err := exec.Command("qemu-img", images...).CombinedOutput(); err != nil {
		errorf(t, "the replica differs: %v: %s", err, out)
	}
}
