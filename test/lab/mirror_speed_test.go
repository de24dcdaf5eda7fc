//go:build lab

package lab

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"ftagent/internal/ft"
)

// A guest is protected as well without these settings, so no other test notices their loss. Both QEMUs reuse the buffers of a first copy,
// and a replica answers without Nagle's algorithm, also one that a switchover has left.
//
//test:long
//test:long-debian13
func TestMirrorTunesBothQEMUs(t *testing.T) {
	const copied = 512 << 20
	p := newProtectedGuest(t, "host-b", false)
	lab(t, "exec", "host-b", "sh", "-c", `virsh -q destroy web && yes | head -c "$1" >"$0" && virsh -q pool-refresh default && virsh -q start web`, dataImage, strconv.Itoa(copied))
	serves(t)
	w := probe(t)
	before := pageFaults(t, "host-b")
	p.ftctl(t, "protect", "web", "--kind", "mirror", "--to", "host-c", "--yes")
	p.mirrored(t, "host-c")
	guest, replica, pages := pageFaults(t, "host-b")-before, pageFaults(t, "host-c"), copied/os.Getpagesize()
	t.Logf("%d pages have cost the guest's QEMU %d faults, and the replica %d with its start", pages, guest, replica)
	if max(guest, replica) > pages/6 {
		t.Error("a QEMU maps its buffers anew")
	}
	wantNoDelay(t, "host-c")
	p.switches(t, w, "host-c")
	wantNoDelay(t, "host-b")
}

// pageFaults returns the minor faults of the QEMU of web.
func pageFaults(t *testing.T, at ft.HostID) int {
	t.Helper()
	n, err := strconv.Atoi(strings.TrimSpace(lab(t, "exec", string(at), "sh", "-c", "cut -d' ' -f10 /proc/$(cat /run/libvirt/qemu/web.pid)/stat")))
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// wantNoDelay checks the TCP connections of the replica of web.
func wantNoDelay(t *testing.T, at ft.HostID) {
	t.Helper()
	pid := outerPID(t, at)
	process, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(process)
	files, _ := os.ReadDir(filepath.Join("/proc", strconv.Itoa(pid), "fd")) // the count below shows an error
	connections := 0
	for _, file := range files {
		theirs, _ := strconv.Atoi(file.Name())
		fd, err := unix.PidfdGetfd(process, theirs, 0)
		if err != nil { // it was closed meanwhile
			continue
		}
		_, unconnected := unix.Getpeername(fd)
		if on, err := unix.GetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NODELAY); err == nil && unconnected == nil && on != 0 {
			connections++
		}
		unix.Close(fd)
	}
	if connections < 3 {
		t.Errorf("the replica on %s has %d connections with TCP_NODELAY, want those of two disks and the beats", at, connections)
	}
}

// outerPID returns the number that the QEMU of web has outside of its host.
func outerPID(t *testing.T, at ft.HostID) int {
	t.Helper()
	host := strings.TrimSpace(lab(t, "exec", string(at), "readlink", "/proc/self/ns/pid"))
	all, _ := filepath.Glob("/proc/[0-9]*") // the pattern is right
	for _, process := range all {
		if in, _ := os.Readlink(process + "/ns/pid"); in != host {
			continue
		}
		if line, _ := os.ReadFile(process + "/cmdline"); strings.Contains(string(line), "guest=web,") {
			pid, _ := strconv.Atoi(filepath.Base(process))
			return pid
		}
	}
	t.Fatalf("%s has no QEMU of web", at)
	return 0
}
