//go:build lab

package mirror

import (
	"fmt"
	"os/exec"
	"time"

	"golang.org/x/sys/unix"
)

// load is what testdata/load.c does with a disk, from inside the guest's QEMU.
type load struct {
	name    string
	pattern string // the letters of load.c
	depth   int
	bytes   int64
}

var (
	readLoads   = []load{{"reads", "r", 1, blockBytes}, {"reads", "r", 16, blockBytes}}
	writeLoads  = []load{{"writes", "w", 1, blockBytes}, {"writes", "w", 16, blockBytes}, {"writes", "w", 64, blockBytes}}
	commitLoads = []load{{"commits", "wf", 1, blockBytes}, {"commits", "wf", 16, blockBytes}, {"commits", "wf", 64, blockBytes}}
	// The threads of commitLoads stay in step, so the relay can predict their flushes. The threads of this load do not.
	unevenLoad = load{"uneven commits", "w?wf", 16, blockBytes}
	largeLoad  = load{"1 MiB writes", "s", 4, 1 << 20}
)

// loadRuns is the length of one measurement.
const loadRuns = 250 * time.Millisecond

// drive is a node to which a load can be applied. A QEMU has at most one.
type drive struct {
	in    *qemu
	node  string
	bytes int64 // how much of the node the load uses
}

// rate returns the operations per second of a short load on all these drives at once.
func (p *pair) rate(l load, drives ...drive) (sum float64) {
	for _, d := range drives {
		p.beginLoad(l, d, loadRuns)
	}
	for _, d := range drives {
		operations, took := p.awaitLoad(d)
		sum += operations / took.Seconds()
	}
	return sum
}

func (p *pair) beginLoad(l load, d drive, runs time.Duration) {
	p.must(d.in.loads.SetDeadline(time.Now().Add(runs + patience)))
	_, err := fmt.Fprintln(d.in.loads, d.node, runs.Nanoseconds(), l.depth, l.bytes, d.bytes, l.pattern)
	p.must(err)
}

func (p *pair) awaitLoad(d drive) (operations float64, took time.Duration) {
	_, err := fmt.Fscanln(d.in.loads, &operations, &took)
	p.must(err)
	return operations, took
}

// meter returns a function that applies a short load to the drive of the newest guest. Its result is the operations per second,
// followed by the microseconds of CPU time that an operation has cost the guest's QEMU, the relay and the newest replica.
func (p *pair) meter(d drive) func(load) []float64 {
	processes := []*exec.Cmd{d.in.process, p.relay.process, p.away.process}
	return func(l load) []float64 {
		var before []time.Duration
		for _, process := range processes {
			before = append(before, p.cpuTime(process))
		}
		p.beginLoad(l, d, loadRuns)
		operations, took := p.awaitLoad(d)
		all := []float64{operations / took.Seconds()}
		for i, process := range processes {
			all = append(all, float64((p.cpuTime(process)-before[i]).Microseconds())/operations)
		}
		return all
	}
}

// cpuTime returns what all threads of a process have used. The clock is that of clock_getcpuclockid(3).
func (p *pair) cpuTime(of *exec.Cmd) time.Duration {
	var used unix.Timespec
	p.must(unix.ClockGettime(int32(^of.Process.Pid<<3|2), &used))
	return time.Duration(used.Nano())
}
