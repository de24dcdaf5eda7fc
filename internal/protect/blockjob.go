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
			job := qmp.Copy{Job: l.Job(n), Source: QuorumOf(n), Target: l.Node(n), Speed: limits[n], PauseOnError: true} // see CancelResync
			if err := p.QEMU.BlockdevMirror(ctx, job); err != nil {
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

// Jobs returns QEMU's jobs by ID. A resync that an error has paused is never resumed, so it counts as concluded with that error.
func (p *Primary) Jobs(ctx context.Context) (map[string]*qmp.Job, error) {
	all, err := p.QEMU.QueryJobs(ctx)
	found, paused := map[string]*qmp.Job{}, false
	for _, j := range all {
		found[j.ID] = &j
		paused = paused || j.Status == qmp.JobPaused || j.Status == qmp.JobStandby
	}
	if !paused {
		return found, err
	}
	details, err := p.QEMU.QueryBlockJobs(ctx)
	for _, d := range details {
		if j, why := found[d.ID], writeErrors[d.IOStatus]; j != nil && why != "" && GenerationOf(d.ID, "resync") > 0 {
			j.Status, j.Error = qmp.JobConcluded, why
		}
	}
	return found, err
}

// writeErrors are QEMU's own words for the io-status of a job.
var writeErrors = map[string]string{"failed": "Input/output error", "nospace": "No space left on device"}

// job returns a job as QEMU shows it; zero if there is none.
func (p *Primary) job(ctx context.Context, id string) (qmp.Job, error) {
	all, err := p.QEMU.QueryJobs(ctx)
	if i := slices.IndexFunc(all, func(j qmp.Job) bool { return j.ID == id }); i >= 0 {
		return all[i], nil
	}
	return qmp.Job{}, err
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

// CancelResync ends the job that copies a disk. The connection to its target has been cut.
//
// A mirror job that ends early frees a bitmap which the guest's writes in flight still use, and that can crash QEMU (7.2 and 10.0,
// immediate_exit in block/mirror.c). So an error only pauses the job, and the guest is paused while the job ends.
func (p *Primary) CancelResync(ctx context.Context, id string) error {
	j, err := p.job(ctx, id)
	if err != nil || j.ID == "" {
		return err
	}
	cancel := func() error { return p.CancelJob(ctx, id) }
	if j.Type != "mirror" || j.Status == qmp.JobConcluded {
		return cancel()
	}
	s, err := Ask(ctx, p.QEMU.Monitor)
	if err != nil {
		return err
	}
	if !s.Running {
		return cancel()
	}
	if err = p.QEMU.Stop(ctx); qmp.Refused(err) { // the job must end, as Cont must succeed
		err = p.QEMU.Stop(ctx)
	}
	if err == nil {
		err = cancel()
	}
	return errors.Join(err, p.QEMU.Continue(context.WithoutCancel(ctx)))
}

// CancelJob ends a job, without waiting until its target is in sync.
func (p *Primary) CancelJob(ctx context.Context, id string) error {
	cancel := func() error { return qmp.IgnoreRefusal(p.QEMU.BlockJobCancel(ctx, id, true)) }
	if err := cancel(); err != nil {
		return err
	}
	err := qmp.Until(ctx, "end of the job", func(ctx context.Context) (bool, error) {
		j, err := p.job(ctx, id)
		if slices.Contains([]string{qmp.JobReady, qmp.JobRunning, qmp.JobPaused, qmp.JobStandby}, j.Status) { // QEMU refused the first cancel
			err = errors.Join(err, cancel())
		}
		return j.ID == "" || j.Status == qmp.JobConcluded, err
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
