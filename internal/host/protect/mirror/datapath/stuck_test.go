package datapath

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"ftagent/internal/host/protect"
)

// diskLoad is what a disk does in 15 s.
type diskLoad struct {
	inFlight               int
	reads, writes, flushes int64
	writeLatency           time.Duration // of each write; reads and flushes take a millisecond
}

// countingDisk is a QEMU with one mirrored virtio disk.
type countingDisk struct {
	diskLoad
	writeTime time.Duration
}

func (d *countingDisk) QMP(_ context.Context, command string, _, reply any) error {
	type object = map[string]any
	answer, _ := json.Marshal(map[string]any{
		"x-query-virtio-status":       object{"num-vqs": 1},
		"x-query-virtio-queue-status": object{"inuse": d.inFlight},
		"query-blockstats": []object{{"qdev": "/machine/peripheral/virtio-disk0/virtio-backend", "node-name": Top("vda"), "stats": object{
			"rd_operations": d.reads, "rd_total_time_ns": d.reads * 1e6, "flush_operations": d.flushes, "flush_total_time_ns": d.flushes * 1e6,
			"wr_operations": d.writes, "wr_total_time_ns": d.writeTime,
		}}},
	}[command])
	return json.Unmarshal(answer, reply)
}

func TestWhichDisksHaveStuckRequests(t *testing.T) {
	const step, never = 15 * time.Second, time.Hour
	steady := func(load diskLoad) func(time.Duration) diskLoad { return func(time.Duration) diskLoad { return load } }
	tests := []struct {
		name string
		load func(at time.Duration) diskLoad
		want time.Duration
	}{
		{"one request among quick ones", steady(diskLoad{1, 500, 500, 10, time.Millisecond}), 16 * time.Minute},
		{"a flush among reads", steady(diskLoad{inFlight: 1, reads: 500}), 16 * time.Minute},
		{"a light load", steady(diskLoad{0, 500, 500, 10, time.Millisecond}), never},
		{"a saturated disk", steady(diskLoad{32, 0, 4800, 10, 100 * time.Millisecond}), never},
		{"a saturated slow disk", steady(diskLoad{32, 0, 8, 1, time.Minute}), never},
		{"a long queue that is worked off", func(at time.Duration) diskLoad { return diskLoad{1000, 5000, 4, 1, at + step} }, never},
		{"ten minutes of discards, or of a flush beside those of another drive", func(at time.Duration) diskLoad {
			if at%(11*time.Minute) >= 10*time.Minute {
				return diskLoad{reads: 500, flushes: 1}
			}
			return diskLoad{inFlight: 1, reads: 500, flushes: 1}
		}, never},
		{"a flush of ten minutes", func(at time.Duration) diskLoad {
			if at%(11*time.Minute) >= 10*time.Minute {
				return diskLoad{reads: 500, flushes: 1}
			}
			return diskLoad{inFlight: 1, reads: 500}
		}, never},
	}
	for _, test := range tests {
		disk, watch, found := &countingDisk{}, StuckWatch{}, never
		for at := time.Duration(0); at < found; at += step {
			load := test.load(at)
			disk.diskLoad = diskLoad{load.inFlight, disk.reads + load.reads, disk.writes + load.writes, disk.flushes + load.flushes, 0}
			disk.writeTime += time.Duration(load.writes) * load.writeLatency
			next, stuck, err := watch.Check(t.Context(), protect.On(disk), time.Unix(0, 0).Add(at))
			if watch = next; err != nil {
				t.Fatal(err)
			}
			if len(stuck) > 0 {
				found = at
			}
		}
		if found != test.want {
			t.Errorf("%s: found after %v, want %v (%v means never)", test.name, found, test.want, never)
		}
	}
}
