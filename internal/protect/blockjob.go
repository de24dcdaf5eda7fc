package protect

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/qmp"
)

// StartResync starts to copy the disks to the secondary, and keeps them in sync from then on. The old
// secondary continues to protect the pair. bandwidth is in bytes per second, for all disks together; 0: no limit.
func (p *Primary) StartResync(ctx context.Context, l Link, bandwidth int64) error {
	if l.Disks == 0 && l.TLS { // for the firmware's variables
		return p.QEMU.Credentials(ctx, l.ID("tls"), "client")
	}
	for n := range l.Disks {
		if err := p.ConnectDisk(ctx, l, n); err != nil {
			return err
		}
	}
	return p.StartMirrorJobs(ctx, l, bandwidth)
}

// StartMirrorJobs starts to copy all disks. A write in an I/O thread crashes QEMU 7.2 while a job begins: the bitmap in which the
// job notes it is not there yet.
func (p *Primary) StartMirrorJobs(ctx context.Context, l Link, bandwidth int64) error {
	limits, err := p.Limits(ctx, l, bandwidth)
	if err != nil {
		return err
	}
	return p.pausedIfThreads(ctx, func() error {
		for n := range l.EachDisk() {
			if err := p.StartMirrorJob(ctx, QuorumOf(n), l.Job(n), l.Node(n), limits[n]); err != nil {
				return err
			}
		}
		return nil
	})
}

// Limits divides a bandwidth among the disks that are copied, by their sizes: then they are complete at about the same
// time. The result is by the number of the disk; without a bandwidth it is empty.
func (p *Primary) Limits(ctx context.Context, l Link, bandwidth int64) (map[int]int64, error) {
	if bandwidth <= 0 {
		return nil, nil
	}
	all, err := p.QEMU.Devices(ctx)
	if err != nil {
		return nil, err
	}
	sizes, total := map[int]uint64{}, 0.0
	for n := range l.EachDisk() {
		sizes[n] = 1
		for _, d := range all {
			if d.Node == QuorumOf(n) {
				sizes[n] = max(d.Bytes, 1)
			}
		}
		total += float64(sizes[n])
	}
	limits := map[int]int64{}
	for n, bytes := range sizes {
		limits[n] = max(int64(float64(bandwidth)*(float64(bytes)/total)), 1) // 0 would be no limit
	}
	return limits, nil
}

// StartMirrorJob starts a job that copies a node and keeps the target in sync from then on.
func (p *Primary) StartMirrorJob(ctx context.Context, node, id, target string, bandwidth int64) error {
	return p.QEMU.BlockdevMirror(ctx, qmp.Copy{Job: id, Source: node, Target: target, Speed: bandwidth})
}

// ResyncProgress returns how far the resync is, and whether all disks are in sync. It fails if one of the jobs did.
func (p *Primary) ResyncProgress(ctx context.Context, l Link) (copied ft.Progress, ready bool, err error) {
	jobs, err := p.Jobs(ctx)
	if err != nil {
		return ft.Progress{}, false, err
	}
	ready = true
	for n := range l.EachDisk() {
		j := jobs[l.Job(n)]
		switch {
		case j == nil:
			return ft.Progress{}, false, errors.New("the resync of a disk has ended: there is no such job")
		case j.Type == "backup" && j.Status == qmp.JobConcluded && j.Error == "": // a round of an incremental resync
			j.Status = qmp.JobReady
		case j.Status == qmp.JobConcluded:
			return ft.Progress{}, false, fmt.Errorf("the resync of a disk has ended: %s", j.Error)
		}
		copied.DoneBytes += j.Current
		copied.TotalBytes += j.Total
		ready = ready && j.Status == qmp.JobReady
	}
	copied.RemainingBytes = copied.TotalBytes - min(copied.DoneBytes, copied.TotalBytes)
	return copied, ready, nil
}

// Jobs returns QEMU's jobs by ID.
func (p *Primary) Jobs(ctx context.Context) (map[string]*qmp.Job, error) {
	all, err := p.QEMU.QueryJobs(ctx)
	found := map[string]*qmp.Job{}
	for _, j := range all {
		found[j.ID] = &j
	}
	return found, err
}

// endMirrors ends the mirror jobs of all disks, once they are in sync.
func (p *Primary) endMirrors(ctx context.Context, l Link) error {
	for n := range l.EachDisk() {
		if err := p.QEMU.BlockJobCancel(ctx, l.Job(n), false); err != nil {
			return err
		}
	}
	failed := map[string]string{}
	err := qmp.Until(ctx, "end of the mirror jobs", func(ctx context.Context) (ended bool, err error) {
		all, err := p.Jobs(ctx)
		ended = true
		for n := range l.EachDisk() {
			if j := all[l.Job(n)]; j != nil {
				failed[j.ID], ended = j.Error, ended && j.Status == qmp.JobConcluded
			}
		}
		return ended, err
	})
	if err != nil {
		return err
	}
	for n := range l.EachDisk() {
		if err := qmp.IgnoreRefusal(p.QEMU.JobDismiss(ctx, l.Job(n))); err != nil {
			return err
		}
		if why := failed[l.Job(n)]; why != "" {
			return fmt.Errorf("the resync of a disk has failed: %s", why)
		}
	}
	return nil
}

// CancelJob ends a job, without waiting until its target is in sync.
func (p *Primary) CancelJob(ctx context.Context, id string) error {
	cancel := func() error { return qmp.IgnoreRefusal(p.QEMU.BlockJobCancel(ctx, id, true)) }
	if err := cancel(); err != nil {
		return err
	}
	err := qmp.Until(ctx, "end of the job", func(ctx context.Context) (bool, error) {
		all, err := p.Jobs(ctx)
		j := all[id]
		if j != nil && (j.Status == qmp.JobReady || j.Status == qmp.JobRunning) { // QEMU refused the first cancel
			err = errors.Join(err, cancel())
		}
		return j == nil || j.Status == qmp.JobConcluded, err
	})
	if err != nil {
		return err
	}
	return qmp.IgnoreRefusal(p.QEMU.JobDismiss(ctx, id))
}

// ForeignJob returns the id of a block job that runs and is not ours; empty: there is none.
func (p *Primary) ForeignJob(ctx context.Context) (first string, err error) {
	all, err := p.Jobs(ctx)
	for id, j := range all {
		ours := GenerationOf(id, "resync") > 0 || strings.HasPrefix(id, VariablesExport)
		runs := slices.Contains([]string{"backup", "commit", "mirror", "stream"}, j.Type) && j.Status != qmp.JobConcluded && j.Status != qmp.JobNull
		if runs && !ours && (first == "" || id < first) {
			first = id
		}
	}
	return first, err
}

// CheckNoJob refuses if libvirt works on the guest's disks, such as for a backup: their nodes must not be moved then.
func (p *Primary) CheckNoJob(ctx context.Context) error {
	id, err := p.ForeignJob(ctx)
	if id == "" {
		return err
	}
	return Refuse(ft.RefusedBusy, "libvirt works on a disk of the guest (job %s): try again when that has ended, or end it with virsh blockjob --abort or domjobabort", id)
}
