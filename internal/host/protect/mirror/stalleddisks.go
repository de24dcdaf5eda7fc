package mirror

import (
	"context"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/host/worker"
	"ftagent/internal/relay"
)

// QEMU keeps answering while a disk hangs, and does not report the requests that are in flight. So a disk that completes no request
// is either idle or hangs. This file tells the two apart by having QEMU wait for the disk's requests. For an idle disk that takes no
// time. A disk that hangs blocks QEMU's monitor, and package host then finds that the guest hangs. A disk that completes only some
// requests is treated in the same way, once datapath.StuckWatch has found the others.

// stalledAfter is how long a disk must complete no request before QEMU is made to wait for it. It is also the interval between
// two checks.
const stalledAfter = 15 * time.Second

func runsRelayed(g ft.Guest) bool { return g.State == ft.GuestRunning && isRelayedPrimary(g.Pair) }

// awaitStalledDisks is the worker routine that has QEMU wait for the disks that have completed no request lately, or that have
// stuck requests.
func (d *Driver) awaitStalledDisks(ctx context.Context, g ft.Guest) time.Duration {
	ctx, cancel := clock.WithTimeout(ctx, protect.QueryTimeout)
	defer cancel()
	if _, healthy := d.cachedRelayRecord(ctx, g.UUID); !healthy && d.MayWaitForRelay(ctx, g) {
		worker.Remember(d.Workers, g.UUID, datapath.StuckWatch{}) // Requests that wait for a replica say nothing about the disk.
		return stalledAfter
	}
	// An error needs no handling. The probe reports a QEMU that does not answer.
	_ = d.Workers.Try(ctx, g.UUID, worker.Upkeep, func(ctx context.Context) error {
		return protect.UnlessBlocked(ctx, d.Hypervisor, g.UUID, func(q protect.QEMU) error {
			if err := datapath.DrainQuiet(ctx, q, stalledAfter); err != nil {
				return err
			}
			return d.drainStuck(ctx, q, g)
		})
	})
	return stalledAfter
}

// drainStuck has QEMU wait for the disks that have stuck requests. That also stops the requests that still work, so a guest without a
// replica, which could not be failed over, is left alone.
func (d *Driver) drainStuck(ctx context.Context, q protect.QEMU, g ft.Guest) error {
	if !g.Pair.State().HasReplica() {
		worker.Remember(d.Workers, g.UUID, datapath.StuckWatch{})
		return nil
	}
	watch, stuck, err := worker.Recall[datapath.StuckWatch](d.Workers, g.UUID).Check(ctx, q, clock.Now(ctx))
	worker.Remember(d.Workers, g.UUID, watch)
	for _, node := range stuck {
		if err := q.Drain(ctx, node); err != nil {
			return err
		}
	}
	return err
}

// MayWaitForRelay reports whether the writes of a running guest may be waiting for the relay or for a replica.
func (d *Driver) MayWaitForRelay(ctx context.Context, g ft.Guest) bool {
	all, err := d.Relay.Guests(ctx)
	record := recordIn(all, g.UUID)
	recordIsLost := record.UUID == "" && g.Pair.State().HasReplica()
	if err != nil || recordIsLost || record.MayHoldWrites() {
		return true
	}
	return slices.ContainsFunc(record.Replicas, func(r relay.Replica) bool { return r.StalledFor >= ft.OverdueAfter })
}

// HasStoppedRunning reports whether the relay confirms that the first virtual CPU of a guest with a replica is gone. That
// proves that the guest's QEMU was killed, even while libvirt still lists the process.
func (d *Driver) HasStoppedRunning(ctx context.Context, uuid string) bool {
	record, err := relayRecord(ctx, d.Relay, uuid)
	return err == nil && record.UUID == ""
}
