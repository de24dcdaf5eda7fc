package qemusim

import (
	"context"
	"errors"
	"slices"
	"time"

	"ftagent/internal/base/clock"
)

// This file simulates a QEMU process that hangs, and a guest whose local disks hang.

const (
	// sigkillAfter is how long libvirt waits after SIGTERM before it sends SIGKILL.
	sigkillAfter = 10 * time.Second
	// killGivenUpAfter is how long libvirt waits after SIGKILL for the process to exit.
	killGivenUpAfter = 30 * time.Second
	// listTimeout is how long the agent's client waits for libvirt's list of guests.
	listTimeout = 5 * time.Second
)

var errUnkillable = errors.New("failed to terminate process with SIGKILL: Device or resource busy")

// hang is the state of a process that hangs, or whose local disks do.
type hang struct {
	frozen    bool // the process was stopped with SIGSTOP
	disksHang bool // no request to its local images completes
	// readsComplete makes an exception from disksHang for reads.
	readsComplete bool
}

// Freeze stops the process, as SIGSTOP does. The world must be locked.
func (q *QEMU) Freeze() {
	q.settle()
	q.frozen, q.Hangs = true, true
	if !q.blocked {
		q.block(nil)
	}
}

// HangDisks makes all further requests to the guest's local images wait. QEMU answers until a command waits for such a request,
// and cannot exit. The world must be locked.
func (q *QEMU) HangDisks() {
	q.settle()
	q.disksHang = true
}

// HangWrites is like HangDisks, but the guest keeps completing reads. The world must be locked.
func (q *QEMU) HangWrites() {
	q.HangDisks()
	q.readsComplete = true
}

// ofVirtio handles the commands about the queues of virtio disks. Each disk has one queue.
func (q *QEMU) ofVirtio(command string, in map[string]any) (out any, refusal string, known bool) {
	isOfDisk := slices.ContainsFunc(q.devices, func(d *device) bool { return d.virtio && d.path() == str(in, "path") })
	if !isOfDisk || command != "x-query-virtio-status" && command != "x-query-virtio-queue-status" {
		return nil, "", false
	}
	if command == "x-query-virtio-status" {
		return jsonObject{"num-vqs": 1}, "", true
	}
	if q.pending {
		return jsonObject{"inuse": 1}, "", true
	}
	return jsonObject{"inuse": 0}, "", true
}

// Recover ends Freeze, HangDisks and HangWrites. A process that was killed in the meantime exits. The world must be locked.
func (q *QEMU) Recover() {
	q.hang, q.Hangs = hang{}, false
	if d := q.host.domains[q.uuid]; d != nil && d.QEMU == q && q.crashed != "" {
		d.Killed = true
		q.host.ends(d)
	}
	if q.blocked && !q.pending {
		q.blocked, q.then = false, nil
	}
}

// isStuck reports whether the process cannot react to SIGTERM.
func (q *QEMU) isStuck() bool { return q != nil && (q.frozen || q.disksHang && q.pending) }

// killStuck does what libvirt does to destroy a process that ignores SIGTERM, and does nothing for any other process. It returns
// an error if the process cannot exit.
func (h *Host) killStuck(ctx context.Context, uuid string) error {
	h.w.mu.Lock()
	var q *QEMU
	if d := h.domains[uuid]; d != nil && d.QEMU.isStuck() {
		q = d.QEMU
	}
	h.w.mu.Unlock()
	if q == nil {
		return nil
	}
	h.kills.Add(1)
	defer h.kills.Add(-1)
	if err := clock.Sleep(ctx, sigkillAfter); err != nil {
		return err
	}
	h.w.mu.Lock()
	q.crashed = "killed"
	lingers := q.disksHang
	h.w.mu.Unlock()
	if !lingers {
		return nil
	}
	return errors.Join(errUnkillable, clock.Sleep(ctx, killGivenUpAfter))
}

// awaitKills waits while libvirt is killing a process. It holds the lock of that guest meanwhile, which every list needs.
func (h *Host) awaitKills(ctx context.Context) error {
	for waited := time.Duration(0); h.kills.Load() > 0; waited += time.Second {
		if waited >= listTimeout {
			return errors.New("libvirt does not answer")
		}
		if err := clock.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
	return nil
}

// WaitsForQEMU reports whether libvirt is waiting for an answer from a guest's QEMU, and whether it does so in a job other
// than a backup that has begun.
func (h *Host) WaitsForQEMU(ctx context.Context, uuid string) (waits, inJob bool, err error) {
	err = h.on(ctx, uuid, func(d *Domain) error {
		if d.QEMU == nil {
			return errors.New("domain is not running")
		}
		waits = d.QEMU.Deaf()
		inJob = waits && d.Job != "" && d.Job != "a backup"
		return nil
	})
	return waits, inJob, err
}

// BeginBackup does what virsh backup-begin does. The job counts as a backup only once QEMU has answered. The world must be locked.
func (d *Domain) BeginBackup() {
	d.Job = "a backup"
	if d.QEMU.Deaf() {
		d.Job = "the start of a backup"
	}
}
