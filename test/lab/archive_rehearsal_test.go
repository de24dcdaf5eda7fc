//go:build lab

package lab

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// The guests of a rehearsal test boot into a shell on their serial console. Only their copies bring their interfaces up.
var rehearsedNames = []string{"db", "app"}

const guestFiles = "/run/lab/guest"

// typeScript types a command at a guest's console, and prints the answer.
const typeScript = `
import os, select, subprocess, sys, time, tty
console = os.open(subprocess.check_output(["virsh", "-q", "ttyconsole", sys.argv[1]]).strip(), os.O_RDWR | os.O_NOCTTY)
tty.setraw(console)
def ask(line, end, seconds):
    os.write(console, line.encode() + b"; echo " + end[:1] + b"''" + end[1:] + b"\n")
    answer, until = b"", time.time() + seconds
    while end not in answer and time.time() < until:
        if select.select([console], [], [], 0.2)[0]:
            answer += os.read(console, 4096)
    return answer if end in answer else None
if not any(ask("true", b"READY", 2) for _ in range(45)):
    sys.exit("the guest has no shell")
print(ask(sys.argv[2], b"FINISHED", 40).decode(errors="replace"))`

// captureScript prints each frame on any interface of a host, as the interface's name and the first bytes in hexadecimal.
const captureScript = `
import socket
s = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3))  # ETH_P_ALL
print("listening", flush=True)
while True:
    frame, address = s.recvfrom(1 << 17)
    print(address[0], frame[:96].hex(), flush=True)`

// rehearsalSite is a cluster with the guests db and app, of which app starts after db, and its archive.
type rehearsalSite struct {
	*farSite
	t *testing.T
}

func newRehearsalSite(t *testing.T) rehearsalSite {
	emptyLab(t)
	t.Cleanup(func() { tell(t) })
	for i, name := range rehearsedNames {
		at, image := hosts[i], "/var/lib/libvirt/images/"+name+".qcow2"
		lab(t, "exec", string(at), "sh", "-ec", "qemu-img create -q -f qcow2 $0 16M; virsh -q pool-refresh default", image)
		define(t, at, name, "--nic-mbps", "100", "--disk", image+":qcow2", "--append", "rdinit=/bin/busybox -- sh")
	}
	s := rehearsalSite{newArchiveHost(t), t}
	for _, protect := range [][]string{{"db", "--to", "host-c"}, {"app", "--to", "host-d", "--after", "db"}} {
		command := slices.Concat([]string{"protect", "--kind", "mirror", "--yes"}, protect)
		eventually(t, time.Minute, "the leader sees "+protect[0], func() error { return typed(append(command, "--dry-run")...) })
		must(t, command...)
	}
	s.join("--all")
	s.sh(`printf '%s\n' 'boot_files = ["`+guestFiles+`"]' 'keep_free = "64MiB"' 'every = "10s"' 'boot_wait = "3s"' >/etc/ftagent-archive/archive.toml
		setsid "$1" archive </dev/null &>>`+archiveLog+` & echo $! >/run/archive.pid`, bin("ftagent"))
	for _, name := range rehearsedNames {
		s.nextPoint(name)
	}
	return s
}

func (s rehearsalSite) status() (status overview.Status) {
	out, _, _ := ftctl(s.t, "host-a", "status", "-o", "json")
	if err := json.Unmarshal([]byte(out), &status); err != nil {
		fatalf(s.t, "the status: %v\n%s", err, out)
	}
	return status
}

// wantIsolated lets the guests of the rehearsal on a host ping each other, the host and the production network.
func (s rehearsalSite) wantIsolated(at ft.HostID) {
	t := s.t
	typeAt := func(name, command string) string {
		return lab(t, "exec", string(at), "python3", "-c", typeScript, ft.RehearsalPrefix+name, command)
	}
	capture := strings.TrimSpace(lab(t, "exec", string(at), "sh", "-c", `python3 -c "$0" >`+packetsFile+` 2>&1 & echo $!; until [ -s `+packetsFile+` ]; do sleep 0.1; done`, captureScript))
	var macs [][]byte
	for i, name := range rehearsedNames {
		mac := net.HardwareAddr{0x52, 0x54, 0x77, 0x12, 0x34, byte(i + 1)} // This distinguishes the guest's frames from its original's.
		macs = append(macs, fmt.Appendf(nil, "%x", []byte(mac)))
		typeAt(name, "for m in virtio_ring virtio virtio_pci_legacy_dev virtio_pci_modern_dev virtio_pci failover net_failover virtio_net; do busybox insmod /lib/$m.ko; done")
		typeAt(name, fmt.Sprintf("busybox ip link set eth0 address %s up; busybox ip addr add 10.78.0.%d/24 dev eth0; busybox ip route add default dev eth0", mac, 201+i))
	}
	if answer := typeAt("app", "busybox ping -c 3 -s 1472 10.78.0.201"); !strings.Contains(answer, "3 packets received") {
		errorf(t, "on %s, app does not reach db:\n%s", at, answer)
	}
	hostAddress := regexp.MustCompile(`inet ([0-9.]+)`).FindStringSubmatch(lab(t, "exec", string(at), "ip", "-4", "addr", "show", "eth0"))[1]
	for _, target := range []string{hostAddress, "10.78.0.1"} { // The second is the lab's client on the guests' network.
		if answer := typeAt("app", "busybox ping -c 1 -W 2 "+target); !strings.Contains(answer, " 0 packets received") {
			errorf(t, "on %s, app reaches %s:\n%s", at, target, answer)
		}
	}
	answer := typeAt("app", "busybox ping6 -c 3 -I eth0 ff02::1")
	neighbours := map[string]bool{}
	for _, reply := range regexp.MustCompile(`bytes from (fe80:[0-9a-f:]*[0-9a-f])`).FindAllStringSubmatch(answer, -1) {
		neighbours[reply[1]] = true
	}
	delete(neighbours, "fe80::5054:77ff:fe12:3402") // This is app itself.
	if len(neighbours) != 1 || !neighbours["fe80::5054:77ff:fe12:3401"] {
		errorf(t, "on %s, app has the IPv6 neighbours %v, want only db:\n%s", at, neighbours, answer)
	}
	lab(t, "exec", string(at), "kill", capture)
	s.wantOnlyWrappedFrames(at, macs)
}

// wantOnlyWrappedFrames requires that the capture on a host has frames with these MAC addresses, and that each is the payload of a
// datagram between a guest and the switch.
func (s rehearsalSite) wantOnlyWrappedFrames(at ft.HostID, macs [][]byte) {
	captured, err := os.ReadFile(outside(at, packetsFile))
	if err != nil {
		s.t.Fatal(err)
	}
	// This is an IPv4 header with UDP between 127.79.x.x and 127.80.x.x, followed by the ports 7945.
	isWrapped := regexp.MustCompile(`^lo 0{24}080045.{16}11.{4}7f(4f|50).{4}7f(4f|50).{4}1f091f09`).Match
	wrapped := 0
	for frame := range bytes.Lines(captured) {
		switch {
		case !slices.ContainsFunc(macs, func(mac []byte) bool { return bytes.Contains(frame, mac) }):
		case isWrapped(frame):
			wrapped++
		default:
			fatalf(s.t, "on %s, a frame has left the rehearsal's network: %s", at, frame)
		}
	}
	s.t.Logf("on %s, the capture has %d frames, of which %d are the rehearsal's", at, bytes.Count(captured, []byte("\n")), wrapped)
	if wrapped == 0 {
		errorf(s.t, "on %s, the capture has missed the rehearsal's frames", at)
	}
}

// wantRecorded waits until the status shows a rehearsal of each guest in a place, and requires that it has no alarm.
func (s rehearsalSite) wantRecorded(place string) {
	eventually(s.t, time.Minute, "the results of the rehearsal on "+place, func() error {
		status := s.status()
		if len(status.Alarms) > 0 || len(status.Guests) != len(rehearsedNames) {
			return fmt.Errorf("the alarms %+v, and the guests %+v", status.Alarms, status.Guests)
		}
		for _, g := range status.Guests {
			if last := g.Archived[0].Rehearsal; last == nil || last.Failed() || !strings.HasSuffix(last.Of, " on "+place) {
				return fmt.Errorf("%s has %+v", g.Name, last)
			}
		}
		return nil
	})
}

// wantNothingLeft requires that a host has no domain and no file of a rehearsal or a copy.
func (s rehearsalSite) wantNothingLeft(at ft.HostID) {
	const find = `virsh -q list --all --name; find /var/lib/libvirt/images ` + archiveDir + ` 2>/dev/null; true`
	if left := regexp.MustCompile(`.*ftagent-(rehearsal|restored|switch).*`).FindAllString(lab(s.t, "exec", string(at), "sh", "-c", find), -1); left != nil {
		errorf(s.t, "%s still has %q", at, left)
	}
}

// Two guests are rehearsed on the archive and on a host, and are then copied, while the originals run.
//
//test:long
//test:long-debian13
func TestARehearsal(t *testing.T) {
	s := newRehearsalSite(t)
	must(t, "rule", "set", "*", "--delay", "10s", "--yes")

	t.Log(s.ftctl("restore", "--all", "--isolated"))
	s.refuses("an earlier rehearsal still exists", "restore", "db", "--isolated")
	s.wantIsolated(archiveHost)
	s.wantRecorded("the archive")
	s.sh("virsh destroy ftagent-rehearsal-db; rm $1/*/restored/ftagent-rehearsal-db/guest.xml; virsh undefine ftagent-rehearsal-db", archiveDir) // as after a crash
	t.Log(s.ftctl("restore", "--isolated", "--remove", "--yes"))
	s.wantNothingLeft(archiveHost)

	s.refuses("rehearse with --isolated", "restore", "db", "--network", "br0", "--yes")
	s.sh("ip link add bubble up type bridge")
	t.Log(s.ftctl("restore", "db", "--network", "bubble", "--yes"))

	must(t, "config", "set", "verify.boot_wait", "3s", "--yes")
	t.Log(must(t, "restore", "--all", "--isolated", "--boot-files", guestFiles, "--yes"))
	rehearsal := s.status().Rehearsal
	if len(rehearsal) != len(rehearsedNames) || rehearsal[0].Host != rehearsal[1].Host {
		fatalf(t, "the status has the rehearsal %+v", rehearsal)
	}
	at := rehearsal[0].Host
	s.wantIsolated(at)
	s.wantRecorded(string(at)) // The guest on the bridge raises no alarm either.
	t.Log(must(t, "status"))
	lab(t, "agent", string(at), "kill")
	lab(t, "agent", string(at), "start")
	eventually(t, time.Minute, "the removal", func() error { return typed("restore", "--isolated", "--remove", "--yes") })
	s.wantNothingLeft(at)
	t.Log(s.ftctl("restore", "db", "--remove", "--yes"))

	s.wantCopyWithNewMAC()
	s.wantDeletedGuestSkipped()
}

func (s rehearsalSite) wantCopyWithNewMAC() {
	t := s.t
	t.Log(must(t, "restore", "db", "--as", "test", "--network", "br0", "--boot-files", guestFiles, "--yes"))
	guests := s.status().Guests
	at := guests[slices.IndexFunc(guests, func(g overview.GuestStatus) bool { return g.Name == "ftagent-restored-test" })].Host
	onBridge := regexp.MustCompile(`br0 +virtio +(\S+)`)
	copied := onBridge.FindStringSubmatch(lab(t, "virsh", string(at), "domiflist", "ftagent-restored-test"))
	original := onBridge.FindStringSubmatch(lab(t, "virsh", "host-a", "domiflist", "db"))
	if copied == nil || copied[1] == original[1] {
		errorf(t, "the copy has the interface %q, and the original %q", copied, original)
	}
	const dump = "/var/lib/libvirt/images/dump.img"
	lab(t, "exec", string(at), "sh", "-ec", "truncate -s 1M $0; virsh -q pool-refresh default; virsh attach-disk ftagent-restored-test $0 vdb --config", dump)
	t.Log(must(t, "restore", "db", "--as", "test", "--remove", "--yes"))
	s.wantNothingLeft(at)
	lab(t, "exec", string(at), "test", "-e", dump)
}

func (s rehearsalSite) wantDeletedGuestSkipped() {
	t := s.t
	lab(t, "exec", "host-b", "sh", "-ec", "virsh -q destroy app; virsh -q undefine app")
	eventually(t, time.Minute, "the deletion", func() error {
		if len(s.status().Deleted) == 0 {
			return errors.New("the status has no deleted guest")
		}
		return typed("unprotect", "app", "--yes")
	})
	const skipped = "app is skipped, because it was deleted"
	if out, errs, _ := ftctl(t, "host-a", "restore", "--all", "--in-place", "--dry-run"); !strings.Contains(errs, skipped) {
		errorf(t, "in the cluster, --all does not skip app:\n%s%s", out, errs)
	}
	if out, errs, _ := s.try("restore", "--all", "--dry-run"); !strings.Contains(errs, skipped) || !strings.Contains(out, "ftagent-restored-db") {
		errorf(t, "on the archive, --all does not restore only db:\n%s%s", out, errs)
	}
}
