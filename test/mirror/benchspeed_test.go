//go:build lab

package mirror

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"ftagent/internal/host/protect"
	"ftagent/internal/machine/qmp"
)

var (
	releasedRelay = flag.String("released", "", "the `program` of these tests as of version 0.5, whose relay the benchmarks compare with today's")
	copiedMiB     = flag.Int64("copied", 512, "the size of the disk in BenchmarkFirstCopy, in `MiB`")
)

// newReleasedBench is newBench with the relay of version 0.5, and with QEMUs as that version sets them up.
func newReleasedBench(b *testing.B, takes latency) *bench {
	b.Helper()
	if *releasedRelay == "" {
		b.Fatal("-released is missing; type make bench-speed")
	}
	p := newBench(b, takes)
	p.released, p.relay.program = true, *releasedRelay
	p.restartRelay(syscall.SIGTERM)
	return p
}

// unprimed is the monitor of a QEMU that refuses PrimeHeap.
type unprimed struct{ *qemu }

func (q unprimed) QMP(ctx context.Context, command string, args, reply any) error {
	if strings.HasPrefix(command, "chardev-") {
		return &qmp.Error{Command: command, Class: "CommandNotFound", Desc: "The command " + command + " has not been found"}
	}
	return q.qemu.QMP(ctx, command, args, reply)
}

// BenchmarkFirstCopy copies a full disk to an empty replica over TLS, in four ways in turn. Each copy has new QEMUs.
func BenchmarkFirstCopy(b *testing.B) {
	today, released := newBench(b, inMemory), newReleasedBench(b, inMemory)
	data := make([]byte, *copiedMiB<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // never fails
	image := filepath.Join(today.folder, "a")
	today.must(os.WriteFile(image, data, 0o600))
	all := inRounds(func() []float64 {
		return slices.Concat(today.copyByResync(image), released.copyByResync(image), released.copyByNbdcopy(image), released.copyByBlockCopy(image))
	})
	table := heading("First copy", "MiB/s", "Today's, to that", "The sender, µs for each MiB", "The relay", "The replica")
	for i, way := range []string{"today", "version 0.5", "nbdcopy", "block copy"} {
		n := 4 * i
		table += fmt.Sprintf("| %s | %.0f | %.2f | %.0f | %.0f | %.0f |\n", way, all.median(n), all.share(0, n), all.median(n+1), all.median(n+2), all.median(n+3))
	}
	b.Log(table)
}

func (p *bench) copyByResync(image string) []float64 {
	ctx := p.Context()
	p.boot(image)
	defer p.here.kill()
	if p.released {
		p.q = protect.On(unprimed{p.here})
	}
	p.must(p.insert(ctx))
	p.remoteReplica(p.create("b", *copiedMiB<<20))
	defer func() { p.must(p.relay.Drop(ctx, uuid, p.away.Generation)) }()
	return p.timeCopy(image, func() time.Duration {
		before := p.cpuTime(p.here.process)
		p.must(p.catchUp(ctx, p.away.Target, 0, 0))
		p.awaitJob(qmp.JobConcluded)
		p.must(p.require(ctx, p.away.Generation))
		return p.cpuTime(p.here.process) - before
	})
}

func (p *bench) copyByNbdcopy(image string) []float64 {
	p.remote(p.create("b", *copiedMiB<<20), noDelay)
	return p.timeCopy(image, func() time.Duration {
		cmd := exec.CommandContext(p.Context(), "nbdcopy", "--flush", image, p.remoteURI())
		cmd.Stderr = os.Stderr
		p.must(cmd.Run())
		return cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	})
}

// copyByBlockCopy runs the job that libvirt starts for "virsh blockcopy". The job flushes its target before it is ready.
func (p *bench) copyByBlockCopy(image string) []float64 {
	p.boot(image)
	defer p.here.kill()
	p.remote(p.create("b", *copiedMiB<<20), noDelay)
	p.do(p.here, "blockdev-add", p.targets()("copy"))
	return p.timeCopy(image, func() time.Duration {
		before := p.cpuTime(p.here.process)
		p.do(p.here, "blockdev-mirror", object{"job-id": "copy", "device": libvirts, "target": "copy", "sync": "full"})
		p.awaitJob(qmp.JobReady)
		return p.cpuTime(p.here.process) - before
	})
}

// awaitJob reads the events of the guest's QEMU until a job has a status. To poll would take time from the job.
func (p *bench) awaitJob(status string) {
	for {
		var event struct{ Data struct{ Status string } }
		if p.must(p.here.in.Decode(&event)); event.Data.Status == status {
			return
		}
	}
}

// timeCopy runs a copy to the newest replica, which returns the CPU time of its sender. The result is the MiB/s, followed by the
// microseconds that a MiB has cost the sender, the relay and the replica.
func (p *bench) timeCopy(image string, copyIt func() time.Duration) []float64 {
	began, relay, replica := time.Now(), p.cpuTime(p.relay.process), p.cpuTime(p.away.process)
	sender := copyIt()
	all := []float64{float64(*copiedMiB) / time.Since(began).Seconds()}
	for _, used := range []time.Duration{sender, p.cpuTime(p.relay.process) - relay, p.cpuTime(p.away.process) - replica} {
		all = append(all, float64(used.Microseconds() / *copiedMiB))
	}
	p.away.kill()
	p.equal(image, p.away.image)
	p.must(os.Remove(p.away.image))
	return all
}

// BenchmarkSmallWrites writes to a disk that version 0.5 mirrors, and to one of today, in turn.
func BenchmarkSmallWrites(b *testing.B) {
	for _, tt := range []struct {
		name      string
		takes     latency
		roundTrip time.Duration
	}{{"loopback", inMemory, 0}, {"near", latency{time.Millisecond, time.Millisecond}, nearby}, {"far", fastDisks, 5 * time.Millisecond}} {
		b.Run(tt.name, func(b *testing.B) {
			released, today := newReleasedBench(b, tt.takes), newBench(b, tt.takes)
			released.roundTrip, today.roundTrip = tt.roundTrip, tt.roundTrip
			then := released.meter(released.mirrored(1))
			today.cables = released.cables
			now := today.meter(today.mirrored(1))
			table := heading("Write, flush", "Round trip", "Load", "Queue depth", "Version 0.5, IOPS", "Today, to that", "The relay of 0.5, µs", "Today's", "Today's, to that")
			for _, l := range slices.Concat(writeLoads[:2], commitLoads[:2]) {
				all := inRounds(func() []float64 { return append(then(l), now(l)...) })
				table += fmt.Sprintf("| %v | %g ms | %s | %d | %.0f | %.2f | %.0f | %.0f | %.2f |\n", tt.takes, milliseconds(tt.roundTrip), l.name, l.depth,
					all.median(0), all.share(4, 0), all.median(2), all.median(6), all.share(6, 2))
			}
			b.Log(table)
		})
	}
}
