package qemusim

import (
	"context"

	"ftagent/internal/ft"
)

// This file simulates the snapshots and backups that a user makes with libvirt.

// LibvirtSnapshots returns the snapshots and checkpoints that libvirt has of a guest.
func (h *Host) LibvirtSnapshots(ctx context.Context, uuid string) (points *ft.LibvirtSnapshots, err error) {
	err = h.on(ctx, uuid, func(d *Domain) error {
		points = d.libvirtSnapshots()
		return nil
	})
	return points, err
}

func (d *Domain) libvirtSnapshots() *ft.LibvirtSnapshots {
	points := ft.NewLibvirtSnapshots(d.Snapshots, d.Checkpoints)
	if len(d.Snapshots) > 0 && d.Config != nil {
		points.Layered = d.Config.Chain
	}
	return points
}

// RunningJob returns the job of a guest.
func (h *Host) RunningJob(ctx context.Context, uuid string) (name string, err error) {
	err = h.on(ctx, uuid, func(d *Domain) error {
		name = d.Job
		return nil
	})
	return name, err
}

// SnapshotsBelowQuorum always returns false, like the libvirt of Debian 12.
func (h *Host) SnapshotsBelowQuorum(ctx context.Context) (bool, error) { return false, h.answers(ctx) }

// HasInternalSnapshots reports whether an image has snapshots that libvirt does not list.
func (h *Host) HasInternalSnapshots(ctx context.Context, image, _ string) (bool, error) {
	if err := h.answers(ctx); err != nil {
		return false, err
	}
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	return h.Images[image] && len(h.Internal[image]) > 0, nil
}

// MustKeepImage reports whether libvirt has snapshots of the guest, or the image has internal ones.
func (h *Host) MustKeepImage(ctx context.Context, uuid, image, _ string) (spared bool, err error) {
	err = h.on(ctx, uuid, func(d *Domain) error {
		spared = h.Images[image] && len(d.Snapshots)+len(h.Internal[image]) > 0
		return nil
	})
	return spared, err
}

// backupJob is the id that libvirt gives the block job of a backup.
const backupJob = "backup-vda-libvirt-1-format"

// BeginBackup starts a backup of the first disk, as virsh backup-begin does. A pull-mode backup needs QEMU's only NBD server,
// so BeginBackup returns false if that server is already running.
func (q *QEMU) BeginBackup(pull bool) bool {
	if pull {
		if q.nbd != 0 {
			return false
		}
		q.nbd = 1
		q.exports[backupJob] = export{node: q.image(q.top(0)).name}
	}
	q.Jobs[backupJob] = &Job{Status: "running", source: q.top(0)}
	return true
}

// EndBackup ends the backup that BeginBackup started, and reports whether it stayed intact.
func (q *QEMU) EndBackup(pull bool) bool {
	_, exported := q.exports[backupJob]
	intact := q.Jobs[backupJob] != nil && exported == pull
	delete(q.Jobs, backupJob)
	if exported {
		q.nbd = 0
		clear(q.exports)
	}
	return intact
}
