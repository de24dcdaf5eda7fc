//go:build lab

package lab

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

const imagesFolder = "/var/lib/libvirt/images"

// A guest trims its disk, and the disk of its host runs full. Nobody has to type anything.
//
//test:long
//test:long-debian13
func TestTrimsAndFullDisks(t *testing.T) {
	confirmFailovers(t)
	withSettings(t)
	lab(t, "exec", "host-b", "mount", "-t", "tmpfs", "-o", "size=270M", "tmpfs", imagesFolder)
	t.Cleanup(func() { clearProtected(); _ = labErr("exec", "host-b", "umount", imagesFolder) })
	p := &protectedGuest{at: "host-a"}
	if t.Run("it trims", p.trims) {
		t.Run("it is stopped while it depends on its replica", p.stopsWithoutDisks)
	}
	t.Run("its disk is full", goesOnFromItsReplica)
}

// numberOn returns the number that a script prints on a host.
func numberOn(t *testing.T, h ft.HostID, script string) int {
	t.Helper()
	n, err := strconv.Atoi(strings.TrimSpace(lab(t, "exec", string(h), "sh", "-ec", script)))
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func fillImagesFolder(t *testing.T) {
	t.Helper()
	lab(t, "exec", "host-b", "sh", "-c", "cat /dev/zero > "+imagesFolder+"/web-fill 2>/dev/null; true")
}

// trims discards 200 of 256 MiB. Both images shrink, although nothing is read or sent, and the guest keeps its replica.
func (p *protectedGuest) trims(t *testing.T) {
	const definition = `<domain type="qemu"><name>` + upgradedName + `</name><memory unit="MiB">32</memory><os><type machine="pc">hvm</type></os>
		<devices><disk type="file"><driver type="qcow2" discard="unmap"/><source file="` + upgradedImage + `"/><target dev="vda"/></disk></devices></domain>`
	p.settled(t)
	lab(t, "exec", "host-b", "sh", "-ec", `qemu-img create -q -f qcow2 "$1" 256M; qemu-io -c 'write -q -P 7 0 256M' "$1"; virsh -q pool-refresh default
		echo "$2" >/run/$0.xml; virsh -q define /run/$0.xml; virsh -q start $0`, upgradedName, upgradedImage, definition)
	eventually(t, time.Minute, "it is protected, and gets an error policy", func() error {
		if out, errs, code := ftctl(t, p.at, "protect", upgradedName, "--kind", "mirror", "--to", "host-c", "--yes"); code != 0 || !strings.Contains(out+errs, "error_policy='stop'") {
			return fmt.Errorf("exit %d: %s%s", code, out, errs)
		}
		return nil
	})
	p.copied(t, upgradedName, "host-c")
	generation := p.line(t, upgradedName).Protection.Generation
	eventually(t, time.Minute, "discards are recorded", func() error {
		if !strings.Contains(lab(t, "virsh", "host-b", "qemu-monitor-command", upgradedName, `{"execute": "query-block"}`), "touched") {
			return errors.New("there is no bitmap")
		}
		return nil
	})
	used := func(h ft.HostID) int { return numberOn(t, h, "du -m "+upgradedImage+" | cut -f1") }
	here, there := used("host-b"), used("host-c")
	before := trafficOf(t, "host-b", upgradedName)
	g, began := &upgradedGuest{}, time.Now()
	g.io(t, "host-b", "discard 28M 200M", "write -P 8 100M 512")
	eventually(t, 3*time.Minute, "both images shrink", func() error {
		if b, c := used("host-b"), used("host-c"); max(b, c) > 58 {
			return fmt.Errorf("they take %d and %d MiB", b, c)
		}
		return nil
	})
	cost := trafficOf(t, "host-b", upgradedName).since(before)
	t.Logf("the images shrink from %d and %d MiB to %d and %d in %v: %d KiB read, %d KiB sent", here, there, used("host-b"), used("host-c"),
		time.Since(began).Round(100*time.Millisecond), cost.read>>10, cost.sent>>10)
	if min(here, there) < 256 || cost.read > 20<<20 || cost.sent > 20<<20 {
		t.Error("want full images before, and less than a tenth of what is freed to be read or sent")
	}
	g.io(t, "host-b", "read -P 7 0 28M", "read -P 0 28M 72M", "read -P 8 100M 512", "read -P 7 228M 28M")
	if p.copied(t, upgradedName, "host-c"); p.line(t, upgradedName).Protection.Generation != generation {
		t.Error("it has another replica")
	}
}

// stopsWithoutDisks destroys a guest that runs on its replica alone. Its stale images are not started, and the replica is.
func (p *protectedGuest) stopsWithoutDisks(t *testing.T) {
	p.ftctl(t, "pause", "--reason", "no switchover")
	defer func() { p.ftctl(t, "resume") }()
	fillImagesFolder(t)
	lab(t, "virsh", "host-b", "qemu-monitor-command", upgradedName, "--hmp", `qemu-io -d /machine/peripheral/virtio-disk0/virtio-backend "write -P 9 40M 1M"`)
	alarm(t, ft.AlarmDisk, "(vda: No space left on device). The guest depends on its replica")
	g := &upgradedGuest{}
	g.io(t, "host-b", "write -P 10 50M 1M", "flush", "read -P 10 50M 1M", "read -P 7 0 1M")
	lab(t, "exec", "host-b", "rm", imagesFolder+"/web-fill")
	lab(t, "virsh", "host-b", "destroy", upgradedName)
	if out, errs, code := ftctl(t, p.at, "pair", "unset", upgradedName, "--yes"); !strings.Contains(errs, "only its replica on host-c has its data") {
		t.Errorf("pair unset: exit %d, want a refusal:\n%s%s", code, out, errs)
	}
	wantNoStart(t, "host-b", "stale since a disk failed", "start", upgradedName)
	lab(t, "exec", "host-b", "ftagent", "allow-start", upgradedName)
	lab(t, "virsh", "host-b", "start", upgradedName)
	eventually(t, time.Minute, "its stale images are not used", func() error {
		if is := lab(t, "virsh", "host-b", "domstate", upgradedName); !strings.Contains(is, "shut off") {
			return errors.New(is)
		}
		return nil
	})
	eventually(t, 2*time.Minute, "it starts from its replica", func() error {
		if _, errs, code := ftctl(t, p.at, "failover", upgradedName, "--force", "--yes"); code != 0 {
			return errors.New(errs)
		}
		return nil
	})
	g.io(t, "host-c", "read -P 7 0 28M", "read -P 0 28M 12M", "read -P 10 50M 1M", "read -P 8 100M 512", "read -P 7 228M 28M")
}

// goesOnFromItsReplica fills the disk below a guest that serves clients. It sees no error, moves to its replica, and gets another one.
func goesOnFromItsReplica(t *testing.T) {
	p := newProtectedGuest(t, "host-b", false)
	w := probe(t)
	p.ftctl(t, "protect", "web", "--kind", "mirror", "--to", "host-c", "--yes")
	p.mirrored(t, "host-c")
	last, began := lastState(w), time.Now()
	const counter = "cat /sys/class/net/eth0/statistics/tx_bytes" // its QEMU will be gone
	sent := numberOn(t, "host-b", counter)
	fillImagesFolder(t)
	alarm(t, ft.AlarmDisk, "(vda: No space left on device). The guest has moved off that host")
	sent = numberOn(t, "host-b", counter) - sent
	w.goesOn(t)
	t.Logf("it was silent for at most %d ms; its host has sent %d MiB", silence(w, began), sent>>20)
	if at := p.line(t, "web").Primary.Host; at != "host-c" || sent > 160<<20 {
		t.Errorf("it is on %s, want host-c, for no more than its memory", at)
	}
	if at := p.mirrored(t, ""); at == "host-b" {
		t.Error("its new replica is on the full disk")
	} else {
		p.has(t, at, last)
	}
	lab(t, "exec", "host-b", "rm", imagesFolder+"/web-fill")
	alarm(t, ft.AlarmDisk, "ftctl discard web host-b")
	p.ftctl(t, "discard", "web", "host-b", "--yes")
	quiet(t)
	w.goesOn(t)
	steady(t, w.stop())
}
