package protect

import (
	"context"
	"errors"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/machine/qmp"
)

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
		ours := GenerationOf(id, "resync") > 0 || strings.HasPrefix(id, VariablesExport) || qmp.IsTee(id)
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
	return Refuse(ft.RefusedBusy, "libvirt works on a disk of the guest (job %s); try again when that has ended, or end it with virsh blockjob --abort or domjobabort", id)
}
