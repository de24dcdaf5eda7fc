package main

import (
	"bytes"
	"errors"
	"os"
	"runtime/debug"
	"runtime/pprof"
	"slices"
	"time"

	"github.com/google/pprof/profile"
	"golang.org/x/sys/unix"
)

// cost is what some work has used.
type cost struct {
	elapsed time.Duration // by the cluster's clock, which may be virtual
	leader  time.Duration // the CPU time of the leader's goroutines, without the garbage collector's own threads
	process time.Duration // the CPU time of all agents and clients
	peakMiB int           // the highest resident memory of the process
}

// meter measures one piece of work at a time.
type meter struct {
	calls   chan func()
	done    chan bool
	profile bytes.Buffer // the CPU profile of the last measurement
}

// newMeter must be called outside of a synctest bubble, whose time would stand still while the profiler runs. Close calls to end it.
func newMeter() *meter {
	m := &meter{calls: make(chan func()), done: make(chan bool)}
	go func() {
		for call := range m.calls {
			call()
			m.done <- true
		}
	}()
	return m
}

func (m *meter) outsideBubble(call func() error) (err error) {
	m.calls <- func() { err = call() }
	<-m.done
	return err
}

// measure returns the cost of work.
func (m *meter) measure(work func()) (cost, error) {
	m.profile.Reset()
	err := m.outsideBubble(func() error {
		debug.FreeOSMemory()
		const resetPeak = "5" // see proc_pid_clear_refs(5)
		return errors.Join(os.WriteFile("/proc/self/clear_refs", []byte(resetPeak), 0), pprof.StartCPUProfile(&m.profile))
	})
	if err != nil {
		return cost{}, err
	}
	began, cpu := time.Now(), processCPU()
	work()
	c := cost{elapsed: time.Since(began), process: processCPU() - cpu, peakMiB: field("/proc/self/status", "VmHWM:", 0) >> 10}
	err = m.outsideBubble(func() error {
		pprof.StopCPUProfile()
		parsed, err := profile.ParseData(m.profile.Bytes())
		if err != nil {
			return err
		}
		for _, sample := range parsed.Sample {
			if slices.Contains(sample.Label["host"], string(hostName(leaderHost))) {
				c.leader += time.Duration(sample.Value[1])
			}
		}
		return nil
	})
	return c, err
}

// processCPU returns the CPU time of this process.
func processCPU() time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &now) // Linux always has this clock.
	return time.Duration(now.Nano())
}
