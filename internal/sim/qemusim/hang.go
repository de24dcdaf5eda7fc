package qemusim

import (
	"context"
	"errors"
	"time"

	"ftagent/internal/base/clock"
)

// This file simulates a QEMU process that hangs, and a guest whose local disks hang.

const (
	// sigkillAfter is how long libvirt waits after SIGTERM before it sends SIGKILL.
	sigkillAfter = 10 * time.Second
	// killGivenUpAfter is how long libvirt waits after SIGKILL for the process to exit.
	killGivenUpAfter = 30 * time.Second
)

var errUnkillable = errors.New("failed to terminate process with SIGKILL: Device or resource busy")

// hang is the state of a process that hangs, or whose local disks do.
type hang struct {
	frozen    bool // the process was stopped with SIGSTOP
	disksHang bool // no request to its local images completes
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

// Recover ends Freeze and HangDisks. A process that was killed in the meantime exits. The world must be locked.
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

// WaitsForQEMU reports whether libvirt is waiting for an answer from a guest's QEMU, outside of any job but a backup.
func (h *Host) WaitsForQEMU(ctx context.Context, uuid string) (waits bool, err error) {
	err = h.on(ctx, uuid, func(d *Domain) error {
		if d.QEMU == nil {
			return errors.New("domain is not running")
		}
		waits = d.QEMU.Deaf() && (d.Job == "" || d.Job == "a backup")
		return nil
	})
	return waits, err
}
