package server_test

import (
	"os/exec"
	"testing"

	"ftagent/internal/relay"
	"ftagent/internal/relay/nbd"
	"ftagent/internal/relay/nbd/nbdtest"
)

// A path that drops large packets must not pass for a sound one, neither for a new replica nor while the guest writes nothing.
func TestHeartbeatsNeedFullPackets(t *testing.T) {
	const jumbo = 9000
	r := newRig(t)
	p, heartbeats := replicaOn(nbdtest.Serve(r), 1), make(chan nbd.Request, 1024)
	p.Hook(func(name string, q nbd.Request) nbd.Errno {
		if name == "beats" {
			heartbeats <- q
		}
		return 0
	})
	r.must(r.relay.Join(r.Context(), uuid, p.target))
	last := receive(r, heartbeats)
	if last.Length <= jumbo {
		t.Errorf("the first beat has %d bytes", last.Length)
	}
	for small := 0; ; small++ {
		next := receive(r, heartbeats)
		if next.Offset < last.Offset+uint64(last.Length) || small > 5 {
			t.Fatalf("after %d small beats, one at %d follows one of %d bytes at %d", small, next.Offset, last.Length, last.Offset)
		}
		if last = next; next.Length > jumbo {
			return
		}
	}
}

func TestTheLastHeartbeatAnnouncesACleanExit(t *testing.T) {
	for name, isClean := range map[string]bool{"shutdown": true, "crash": false} {
		t.Run(name, func(t *testing.T) {
			l := &guestProcess{rig: newRig(t), replica: replicaOn(nbdtest.Serve(t), 1)}
			qemu := exec.CommandContext(t.Context(), "sleep", "600")
			l.must(qemu.Start())
			l.attach(relay.Attachment{UUID: uuid, Pair: "db", Process: qemu.Process.Pid, Disks: map[string]uint64{"vda": diskBytes}})
			exits := make(chan nbd.Request, 1024)
			l.replica.Hook(func(name string, q nbd.Request) nbd.Errno {
				if name == "beats" && relay.AnnouncesExit(int64(q.Offset)+int64(q.Length)) {
					exits <- q
				}
				return 0
			})
			l.must(l.relay.Join(t.Context(), uuid, l.replica.target))
			l.must(l.relay.Require(t.Context(), uuid, 1))
			l.disk = l.open("vda")
			if isClean {
				l.quit()
			} else {
				l.disk.Close()
			}
			nothing(l.rig, "the announcement for a process that runs", exits)
			l.must(qemu.Process.Kill())
			_ = qemu.Wait() // it was killed
			l.until("ended", func() bool { return l.state().Ended })
			if isClean {
				receive(l.rig, exits)
			}
			nothing(l.rig, "a further announcement", exits)
		})
	}
}

func TestTheRelayNeverDescribesAnExitedProcessAsRunning(t *testing.T) {
	r := newRig(t)
	for range 5 { // The periodic check could notice one exit by chance.
		qemu := exec.CommandContext(t.Context(), "sleep", "600")
		r.must(qemu.Start())
		_, err := r.relay.Attach(t.Context(), relay.Attachment{UUID: uuid, Pair: "db", Process: qemu.Process.Pid, Disks: map[string]uint64{"vda": diskBytes}})
		r.must(err)
		if r.state().Ended {
			t.Error("a running process is described as ended")
		}
		r.must(qemu.Process.Kill())
		_ = qemu.Wait() // It reports the signal.
		if !r.state().Ended {
			t.Fatal("an exited process is described as running")
		}
	}
}
