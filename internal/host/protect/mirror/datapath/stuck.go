package datapath

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"ftagent/internal/host/protect"
	"ftagent/internal/machine/qmp"
)

// A disk may complete some requests and never complete others. Draining it would show that, but a drain holds back the guest's new
// requests, and must not be done to a disk that is merely slow. This file therefore looks for stuck requests without touching them.
//
// QEMU adds up the latencies of the requests that it has completed. The increase of that sum, divided by the time that has passed, is
// the average number of such requests in flight (Little's law). Requests are stuck if a device always has far more in flight than that,
// although those that complete do so promptly.

const (
	// stuckSampleEvery is the interval between two samples while no request seems stuck. A sample costs a command for each queue.
	stuckSampleEvery = time.Minute
	// stuckAfter is for how long all samples must show stuck requests. Two kinds of healthy work look the same for minutes: a flush
	// that writes a large cache to a slow disk, and the discards of fstrim, which virtio-blk does not count when they complete.
	stuckAfter = 15 * time.Minute
	// promptLatency is the highest average latency at which a disk is not simply working off a long queue.
	promptLatency = time.Second
)

// StuckWatch holds the last samples of a guest's disks. The zero value has none.
type StuckWatch struct {
	sampledAt time.Time
	devices   map[string]deviceSample // by the QOM path of a virtio disk or SCSI controller
}

// deviceSample describes the drives of one virtio device.
type deviceSample struct {
	nodes                            []string // the top nodes of its mirrored disks
	reads, writes, flushes, discards completed
	// stuckSince is since when all samples have shown stuck requests, or zero if this one does not.
	stuckSince time.Time
}

// completed counts the requests of one kind, and adds up their latencies.
type completed struct {
	count   int64
	latency time.Duration
}

func (c *completed) add(count int64, latency time.Duration) {
	c.count += count
	c.latency += latency
}

// Check samples the disks if that is due. It returns the next state of the watch, and the nodes of the mirrored disks that have
// stuck requests. It finds none on a bus other than virtio, or with a QEMU that cannot count the requests in flight.
func (w StuckWatch) Check(ctx context.Context, q protect.QEMU, now time.Time) (next StuckWatch, stuck []string, err error) {
	if !w.isSuspicious() && now.Sub(w.sampledAt) < stuckSampleEvery {
		return w, nil, nil
	}
	next.sampledAt = now
	if next.devices, err = sampleDevices(ctx, q); err != nil {
		return StuckWatch{sampledAt: now}, nil, err
	}
	for device, sample := range next.devices {
		last, isKnown := w.devices[device]
		average, isPrompt := sample.loadSince(last, now.Sub(w.sampledAt))
		if !isKnown || !isPrompt || len(sample.nodes) == 0 {
			continue
		}
		inFlight, err := requestsInFlight(ctx, q, device)
		if err != nil && !isRefusal(err) {
			return StuckWatch{sampledAt: now}, nil, err
		}
		if float64(inFlight) <= 2*average {
			continue
		}
		sample.stuckSince = cmp.Or(last.stuckSince, now)
		if now.Sub(sample.stuckSince) >= stuckAfter {
			stuck = append(stuck, sample.nodes...)
			sample.stuckSince = time.Time{} // If the drain returns, the next one needs new evidence.
		}
		next.devices[device] = sample
	}
	slices.Sort(stuck)
	return next, stuck, nil
}

func (w StuckWatch) isSuspicious() bool {
	for _, sample := range w.devices {
		if !sample.stuckSince.IsZero() {
			return true
		}
	}
	return false
}

// loadSince describes the requests that have completed since an earlier sample: how many of them were in flight on average, and whether
// there were any and each kind was prompt.
func (s deviceSample) loadSince(last deviceSample, elapsed time.Duration) (average float64, isPrompt bool) {
	var total completed
	for _, kind := range [][2]completed{{s.reads, last.reads}, {s.writes, last.writes}, {s.flushes, last.flushes}, {s.discards, last.discards}} {
		count, latency := kind[0].count-kind[1].count, kind[0].latency-kind[1].latency
		if count < 0 || latency > time.Duration(count)*promptLatency { // The counters of a new process start at zero.
			return 0, false
		}
		total.add(count, latency)
	}
	return total.latency.Seconds() / elapsed.Seconds(), total.count > 0
}

// sampleDevices reads the counters of all drives on virtio devices.
func sampleDevices(ctx context.Context, q protect.QEMU) (map[string]deviceSample, error) {
	drives, err := q.QueryBlockstats(ctx)
	if err != nil {
		return nil, err
	}
	devices := map[string]deviceSample{}
	for _, drive := range drives {
		stats := drive.Stats
		if stats.Reads+stats.Writes+stats.Flushes == 0 {
			continue
		}
		device, err := q.VirtioDeviceOf(ctx, drive.QDev)
		if err != nil && !isRefusal(err) {
			return nil, err
		}
		if device == "" {
			continue
		}
		sample := devices[device]
		sample.reads.add(stats.Reads, stats.ReadTime)
		sample.writes.add(stats.Writes, stats.WriteTime)
		sample.flushes.add(stats.Flushes, stats.FlushTime)
		sample.discards.add(stats.Discards, stats.DiscardTime)
		if IsTop(drive.Node) {
			sample.nodes = append(sample.nodes, drive.Node)
		}
		devices[device] = sample
	}
	return devices, nil
}

// requestsInFlight returns the number of requests in all queues of a virtio device.
func requestsInFlight(ctx context.Context, q protect.QEMU, device string) (total int, err error) {
	queues, err := q.QueryVirtioQueues(ctx, device)
	if err != nil {
		return 0, err
	}
	for queue := range queues {
		inFlight, err := q.QueryVirtioInFlight(ctx, device, queue)
		if err != nil {
			return 0, err
		}
		total += inFlight
	}
	return total, nil
}

// isRefusal reports whether QEMU has answered a command with an error, as it does if it does not have the command.
func isRefusal(err error) bool {
	_, refused := errors.AsType[*qmp.Error](err)
	return refused
}
