//go:build lab

package lab

import (
	"errors"
	"os/exec"
	"testing"
	"time"
)

// stopWhileSending stops the QEMU of web as soon as its host sends much at once: the memory of a checkpoint.
const stopWhileSending = `read -r qemu </run/libvirt/qemu/web.pid; read -r was </sys/class/net/eth0/statistics/tx_bytes
	while read -r is </sys/class/net/eth0/statistics/tx_bytes; [ $((is - was)) -lt 30000 ]; do was=$is; done
	kill -STOP "$qemu"`

// The primary's host loses power in the middle of a checkpoint. The secondary's QEMU waits for the rest of the memory,
// and its monitor does not answer meanwhile. It takes over even so. The test needs a QEMU up to 10.0: that of 11.1 answers.
func TestCOLOCrashInACheckpoint(t *testing.T) {
	p := newProtectedGuest(t, "host-b", false)
	p.protect(t, "host-c")
	w := probe(t)
	w.goesOn(t)
	eventually(t, 2*time.Minute, "a secondary that waits in a checkpoint", func() error {
		lab(t, "exec", "host-b", "sh", "-c", stopWhileSending)
		ask := exec.Command("timeout", "1", "./lab", "virsh", "host-c", "qemu-monitor-command", "web", `{"execute":"query-kvm"}`)
		if _, _, code := command(t, ask); code == stopped {
			return nil
		}
		lab(t, "exec", "host-b", "sh", "-c", "kill -CONT $(cat /run/libvirt/qemu/web.pid)")
		return errors.New("its monitor answers")
	})
	p.crashed(t, w, p.line(t, "web"))
	steady(t, w.seen())
}
