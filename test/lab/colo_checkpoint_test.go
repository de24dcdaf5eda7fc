//go:build lab

package lab

import (
	"errors"
	"os/exec"
	"strings"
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
	confirmFailovers(t)
	p := newProtectedGuest(t, "host-b", false)
	p.protect(t, "host-c")
	w := probe(t)
	w.goesOn(t)
	stopInACheckpoint(t, "host-c")
	p.crashed(t, w, p.line(t, "web"))
	steady(t, w.seen())
}

// The same, before the agent of the secondary has seen lock-step begin: it is frozen until the crash.
//
//test:long
func TestCOLOCrashInAnUnseenCheckpoint(t *testing.T) {
	confirmFailovers(t)
	t.Cleanup(func() { lab(t, "configure") })
	t.Setenv("FTLAB_COLO_BANDWIDTH", "8MiB/s") // so that the copy of the memory can be seen
	p := newProtectedGuest(t, "host-b", false)
	lab(t, "configure")
	p.settled(t)
	primarySays := func(command, want string) func() error {
		return func() error {
			out, err := virshOn("host-b", "qemu-monitor-command", "web", `{"execute":"`+command+`"}`)
			if err == nil && !strings.Contains(out, want) {
				err = errors.New(out)
			}
			return err
		}
	}
	p.ftctl(t, "protect", "web", "--to", "host-d", "--yes", "--wait=false")
	eventually(t, 2*time.Minute, "the copy of the memory", primarySays("query-migrate", `"status":"active"`))
	lab(t, "agent", "host-d", "stop-signal")
	eventually(t, 2*time.Minute, "lock-step", primarySays("query-colo-status", `"mode":"primary"`))
	stopInACheckpoint(t, "host-d")
	lab(t, "crash", "host-b")
	lab(t, "agent", "host-d", "cont")
	eventually(t, 2*time.Minute, "the failover", func() error {
		if _, errs, code := ftctl(t, p.at, "failover", "web", "--force"); code != 0 {
			return errors.New(errs)
		}
		return nil
	})
	p.is(t, "host-d", "a primary")
	serves(t)
}

// A stop, as for a drill or a move, meets a checkpoint, and the two QEMUs wait for each other. The guest continues, and is protected again.
//
//test:long
//test:long-debian13
func TestCOLOStopMeetsACheckpoint(t *testing.T) {
	p := newProtectedGuest(t, "host-b", false)
	p.protect(t, "host-c")
	w, began := probe(t), time.Now()
	stops := strings.Repeat(`qemu-monitor-command web '{"execute":"stop"}';`, 200) // each checkpoint resumes the guest
	eventually(t, 3*time.Minute, "a stop that gets no answer", func() error {
		if _, _, code := command(t, exec.Command("timeout", "4", "./lab", "virsh", "host-b", stops)); code != stopped {
			return errors.New("all were answered")
		}
		if _, _, code := command(t, exec.Command("timeout", "1", "./lab", "virsh", "host-c", "qemu-monitor-command", "web", `{"execute":"query-kvm"}`)); code != stopped {
			return errors.New("the secondary answers")
		}
		return nil
	})
	w.goesOn(t)
	t.Logf("longest silence %d ms", gap(w.seen(), "udp-gap", began).MS)
	p.repaired(t)
	w.goesOn(t)
}

// stopInACheckpoint stops the primary's QEMU on host-b, so that the secondary's waits for the rest of a checkpoint.
func stopInACheckpoint(t *testing.T, secondary string) {
	t.Helper()
	eventually(t, 2*time.Minute, "a secondary that waits in a checkpoint", func() error {
		lab(t, "exec", "host-b", "sh", "-c", stopWhileSending)
		ask := exec.Command("timeout", "1", "./lab", "virsh", secondary, "qemu-monitor-command", "web", `{"execute":"query-kvm"}`)
		if _, _, code := command(t, ask); code == stopped {
			return nil
		}
		lab(t, "exec", "host-b", "sh", "-c", "kill -CONT $(cat /run/libvirt/qemu/web.pid)")
		return errors.New("its monitor answers")
	})
}
