package mirror

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/trim"
	"ftagent/internal/host/worker"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/relay"
	"ftagent/internal/relay/activity"
	"ftagent/internal/relay/nbd"
)

// trims is the part of a probe (probe.go) that frees the blocks that the guest has discarded (TRIM). The block nodes that
// mirror the guest's writes drop discards, so package trim records them, period by period, and replays them later on the images
// and the replicas. A replay briefly pauses the guest, so replays are spaced out.
type trims struct {
	attachment    relay.Attachment // attachment identifies the process and its disks at the time when the field disks was filled.
	disks         []*trim.Disk
	pace          trim.Pace
	checkedAt     time.Time // checkedAt is when the disks were last checked.
	mark          writeMark // mark is the guest's count of writes when it was last seen to have written or changed.
	changedAt     time.Time // changedAt is when the guest was last seen to have written or changed.
	serverStopped bool      // serverStopped means that no replay has left QEMU's NBD server running.
	suspended     bool      // suspended means that a medium in one of the guest's drives has prevented the last check.
}

// unwrittenPeriod is how long the discards of a guest that is not writing may wait. Suspended checks are tried this often too.
const unwrittenPeriod = 20 * time.Second

// replayTimeout limits one replay of discards, which includes a possibly long flush.
const replayTimeout = 30 * time.Second

// trimDisarmsMax is roughly how many separate ranges one pause of the guest frees.
const trimDisarmsMax = 32

// tendTrims takes the next step for each disk that the guest may trim. It is called right after QEMU has answered a poll.
func (p *probe) tendTrims(ctx context.Context, s protect.Session) error {
	state := &p.trims
	attached := p.health.relayRecord
	if attached == nil || attached.UUID == "" || p.driver.Replicas == nil {
		return nil
	}
	queryCtx, cancel := clock.WithTimeout(ctx, protect.QueryTimeout)
	defer cancel()
	if state.attachment.Process != attached.Process || !maps.Equal(state.attachment.Disks, attached.Disks) {
		disks, err := p.trimmable(queryCtx, protect.On(s))
		if err != nil {
			return err
		}
		state.attachment = attached.Attachment
		state.disks = disks
	}
	if len(state.disks) == 0 || clock.Now(ctx).Sub(state.checkedAt) < p.trimInterval(ctx) && !slices.ContainsFunc(state.disks, (*trim.Disk).Due) {
		return nil
	}
	state.checkedAt = clock.Now(ctx)
	mark := state.mark
	state.mark = writeMark{} // Clear the mark until this check has succeeded, so that after a failure the next checks come soon.
	return p.Workers.Try(ctx, p.UUID, worker.Trim, func(ctx context.Context) error {
		err := p.trim(ctx, s)
		if qmp.IsWithheld(err) { // The check has ended at one disk, but none of them can go on recording.
			cleanupCtx, cancel := clock.WithTimeout(ctx, protect.QueryTimeout)
			defer cancel()
			for _, d := range state.disks {
				d.ResetAfter(cleanupCtx, protect.On(s), err)
			}
		}
		if state.suspended && qmp.IsWithheld(err) { // That has been logged.
			return nil
		}
		state.suspended = qmp.IsWithheld(err)
		if err == nil && !slices.ContainsFunc(state.disks, (*trim.Disk).Unsettled) {
			state.mark = mark
		}
		return err
	})
}

// trimInterval returns how long the disks can go without a check. The periods in which discards are recorded are short only to
// keep discards apart from writes, so a guest that is not writing can have a long one. The two periods that follow a write must
// have ended first.
func (p *probe) trimInterval(ctx context.Context) time.Duration {
	state := &p.trims
	period := p.Workers.PollInterval(protect.WatchEvery)
	if mark := p.driver.markWrites(ctx, p.UUID); !mark.coveredBy(state.mark) {
		state.mark = mark
		state.changedAt = clock.Now(ctx)
	}
	if state.suspended || state.checkedAt.Sub(state.changedAt) >= 3*period {
		return unwrittenPeriod
	}
	return period - protect.WatchEvery
}

// trim begins the next period on each disk, and replays the discards of one disk if they are due and the guest may be paused
// now.
func (p *probe) trim(ctx context.Context, s protect.Session) error {
	state := &p.trims
	queryCtx, cancel := clock.WithTimeout(ctx, protect.QueryTimeout)
	defer cancel()
	if !state.serverStopped {
		if err := p.withJob(queryCtx, func(j *Job) (err error) { state.serverStopped, err = j.stopIdleServer(queryCtx); return err }); err != nil {
			return err
		}
	}
	for _, d := range state.disks {
		if err := d.NextPeriod(qmp.Periodic(queryCtx), protect.On(s)); err != nil && !errors.Is(err, trim.ErrReplaced) {
			return err
		}
	}
	i := slices.IndexFunc(state.disks, (*trim.Disk).Due)
	if i < 0 || !p.health.QEMU.Running || p.health.Last.Protection == ft.ProtectionDegraded {
		return nil
	}
	if !state.pace.Allows(clock.Now(ctx), worker.Recall[protect.GuestClock](p.Workers, p.UUID).CorrectedAt) {
		return nil
	}
	ctx, cancel = clock.WithTimeout(ctx, replayTimeout)
	defer cancel()
	return p.withJob(ctx, func(j *Job) error { return state.replay(ctx, j, i) })
}

// trimmable returns the disks on which the operator has enabled discards. It checks the original definition too, because a
// process that took over in a switchover allows discards on more disks.
func (p *probe) trimmable(ctx context.Context, q protect.QEMU) (all []*trim.Disk, err error) {
	running, err := p.driver.Replicas.RunningDefinition(ctx, p.UUID)
	if err != nil || !slices.ContainsFunc(running.Guest().Disks, func(spec ft.DiskSpec) bool { return spec.Discard }) {
		return nil, err
	}
	// With an I/O thread, a replay makes QEMU 7.2 abort. Since 8.2, the filter that makes the replay's pauses safe prevents it
	// from making holes.
	if hasThreads, err := q.HasThreads(ctx); err != nil || hasThreads {
		return nil, err
	}
	original, err := p.Hypervisor.OriginalDefinition(ctx, p.UUID)
	if err != nil {
		return nil, err
	}
	own, err := p.Hypervisor.ReadSpec(original.Definition)
	if err != nil {
		return nil, err
	}
	for _, disk := range running.Guest().Disks {
		if i := diskNamed(own.Guest().Disks, disk.Target); disk.Discard && (i < 0 || own.Guest().Disks[i].Discard) {
			all = append(all, &trim.Disk{Spec: disk, BeforePause: p.disarmForTrim(disk.Target)})
		}
	}
	return all, nil
}

// disarmForTrim returns a function that tells an activity log's filter to let a replay's blocks pass. Otherwise the filter
// would read the blocks that are being freed, which would prolong the guest's pause.
func (p *probe) disarmForTrim(disk string) func(context.Context, protect.QEMU, []nbd.Range) {
	return func(ctx context.Context, q protect.QEMU, blocks []nbd.Range) {
		if p.driver.Logs == nil || p.driver.Logs.state(p.UUID) != activity.Complete {
			return
		}
		parts := activity.Extents{}
		for _, b := range blocks[:min(len(blocks), trimDisarmsMax)] {
			parts.Add(disk, relay.Span{Offset: b.From, Length: b.To - b.From})
		}
		_, _ = p.driver.logTracker(q, p.UUID).Disarm(ctx, parts) // If this fails, the pause is only longer.
	}
}

// withJob calls do with a Job on the probe's guest. It does nothing if the guest has no metadata.
func (p *probe) withJob(ctx context.Context, do func(*Job) error) error {
	meta := p.Metadata()
	if meta == nil {
		return nil
	}
	job, err := p.driver.Open(ctx, p.driver.Lease(p.UUID), p.driver.RefOf(ft.Guest{UUID: p.UUID, Pair: meta}))
	if err != nil {
		return err
	}
	defer func() { job.Session.Close() }()
	return do(job)
}

// stopIdleServer stops an NBD server that failed work or a dead agent has left running, and reports whether the server is now
// known to be stopped. Such a server would keep bitmaps busy and prevent pull backups. A server of ours that still had exports
// was already stopped when the Job was opened.
func (j *Job) stopIdleServer(ctx context.Context) (stopped bool, err error) {
	if name, err := protect.OperatorJob(ctx, j.Hypervisor, j.primary.Primary, j.Order.GuestUUID()); err != nil || name != "" {
		return false, err
	}
	offered, err := j.primary.QEMU.QueryBlockExports(ctx)
	if err == nil && len(offered) == 0 {
		err = qmp.IgnoreRefusal(j.primary.QEMU.NBDServerStop(ctx))
	}
	return err == nil, err
}

// replay frees the next batch of discarded blocks on one disk, which briefly pauses the guest. It does nothing while an
// operator's job is running, because that job may pause and resume the guest too.
func (t *trims) replay(ctx context.Context, j *Job, disk int) error {
	if name, err := protect.OperatorJob(ctx, j.Hypervisor, j.primary.Primary, j.Order.GuestUUID()); err != nil || name != "" {
		return err
	}
	d := t.disks[disk]
	pause, err := d.Replay(ctx, j.primary.QEMU, &ownServer{Job: j})
	t.serverStopped = err == nil
	t.pace.Paused(clock.Now(ctx), pause.For)
	if pause.For > 0 {
		j.Log.Debug().Str("disk", d.Spec.Target).Uint64("bytes", pause.Bytes).Dur("paused_ms", pause.For).Msg("discarded blocks were freed")
	}
	switch {
	case errors.Is(err, trim.ErrReplaced), errors.Is(err, trim.ErrLimited):
		return nil
	case errors.Is(err, trim.ErrNoHoles):
		t.disks = slices.Delete(t.disks, disk, disk+1)
		return errors.Join(err, d.Forget(ctx, j.primary.QEMU))
	}
	return err
}

// ownServer implements trim.Server. It runs the NBD server of a guest's QEMU for this host's agent.
type ownServer struct {
	*Job
	port int
}

func (s *ownServer) Start(ctx context.Context) error {
	var peers []string
	if s.driver.Agent != nil {
		me, err := CertificateName(s.driver.Agent)
		peers = []string{me}
		if err != nil {
			return err
		}
	}
	port, err := s.driver.Replicas.LocalPort(ctx)
	if err != nil {
		return err
	}
	offered, err := s.primary.QEMU.QueryBlockExports(ctx)
	if err == nil && len(offered) > 0 {
		err = errors.New("something else is using QEMU's NBD server")
	}
	s.port = port
	if err != nil {
		return err
	}
	return startNBDServer(ctx, s.primary.QEMU, qmp.TCP(s.driver.Replicas.Address, s.port), peers...)
}

func (s *ownServer) Dial(ctx context.Context, export, metaContext string) (trim.Map, error) {
	return s.driver.dialMap(ctx, s.port, export, metaContext)
}

func (s *ownServer) Stop(ctx context.Context) error { return s.primary.QEMU.NBDServerStop(ctx) }
