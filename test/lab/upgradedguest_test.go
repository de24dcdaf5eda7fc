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

func startWriter(t *testing.T, name string, at ft.HostID) *soakGuest {
	t.Helper()
	bootSector, err := assembleWriter(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	w, err := newSoakGuest(name, at, bootSector)
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// writesOn waits for a new write of the guest on a host. It must have found nothing wrong so far.
func (w *soakGuest) writesOn(t *testing.T, at ft.HostID) {
	t.Helper()
	before := w.writes(at)
	eventually(t, time.Minute, "a write of "+w.name+" on "+string(at), func() error {
		if err := w.look(); err != nil {
			fatalf(t, "%v", err)
		}
		if w.writes(at) == before {
			return errors.New("none")
		}
		return nil
	})
}

const (
	upgradedName  = "web-db" // clearProtected removes it
	upgradedImage = "/var/lib/libvirt/images/web-db.qcow2"
)

// upgradedGuest has no system. The test writes to its disk through QEMU, as the guest would.
type upgradedGuest struct{ writes int }

func startUpgradedGuest(t *testing.T, at ft.HostID) *upgradedGuest {
	t.Helper()
	const definition = `<domain type="qemu"><name>` + upgradedName + `</name><memory unit="MiB">32</memory><os><type machine="pc">hvm</type></os>
		<devices><disk type="file"><driver type="qcow2"/><source file="` + upgradedImage + `"/><target dev="vda"/></disk></devices></domain>`
	lab(t, "exec", string(at), "sh", "-ec", `qemu-img create -q -f qcow2 "$1" 64M; virsh -q pool-refresh default
		echo "$2" >/run/$0.xml; virsh -q define /run/$0.xml; virsh -q start $0`, upgradedName, upgradedImage, definition)
	return &upgradedGuest{}
}

// write fills the next MiB with its number, and zeroes the second half of it.
func (g *upgradedGuest) write(t *testing.T, at ft.HostID) {
	t.Helper()
	g.writes++
	g.io(t, at, fmt.Sprintf("write -P %d %dM 1M", g.writes, g.writes), fmt.Sprintf("write -z -u %dk 512k", g.writes*1024+512), "flush")
}

// check compares the disk, as the guest's QEMU reads it, with all that was written.
func (g *upgradedGuest) check(t *testing.T, at ft.HostID) {
	t.Helper()
	var reads []string
	for n := 1; n <= g.writes; n++ {
		reads = append(reads, fmt.Sprintf("read -P %d %dM 512k", n, n), fmt.Sprintf("read -P 0 %dk 512k", n*1024+512))
	}
	g.io(t, at, reads...)
}

// io runs commands of qemu-io on the guest's disk. QEMU prints their results to its log, not to the monitor.
func (g *upgradedGuest) io(t *testing.T, at ft.HostID, commands ...string) {
	t.Helper()
	const script = `log=/var/log/libvirt/qemu/$0.log; size=$(stat -c %s $log)
		for c; do virsh -q qemu-monitor-command $0 --hmp "qemu-io -d /machine/peripheral/virtio-disk0/virtio-backend \"$c\""; done
		tail -c +$((size + 1)) $log`
	out := lab(t, append([]string{"exec", string(at), "sh", "-ec", script, upgradedName}, commands...)...)
	want := len(commands) - strings.Count(strings.Join(commands, " "), "flush") // it prints nothing
	if strings.Count(out, " bytes at offset ") != want || strings.Contains(out, "failed") {
		fatalf(t, "%s on %s: %q:\n%s", upgradedName, at, commands, out)
	}
}
