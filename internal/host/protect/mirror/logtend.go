package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/activitylog"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/host/worker"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/relay"
	"ftagent/internal/relay/activity"
)

// This file has the periodic task that decides when a running guest's activity log begins, is renewed and ends. The log lists
// the regions that would need a resync after a crash, and renewing it removes those that are in sync again. The relay, the
// process that forwards the guest's writes, stores it. Its "guards" are the filter nodes in QEMU that report writes to it.
// Package activitylog has the details.

// A guest runs without an activity log for logDiskRetryDelay after the log's disk has failed, and for logRetryDelay after any
// other failure.
const (
	logDiskRetryDelay = 10 * time.Minute
	logRetryDelay     = 30 * time.Second
)

// keptLog is what the keepLog routine remembers about a guest's process between runs.
type keptLog struct {
	process int // process identifies the guest's QEMU process. It is 0 before the first run.
	policy  activitylog.Policy
	// reported is the log's status as it is reported to the leader.
	reported ft.LogStatus
	// guardsRemoved means that QEMU is known to have no guards.
	guardsRemoved bool
	// lastErr is the last failure. No new log begins before retryAt.
	lastErr error
	retryAt time.Time
	// gaveUpAt is the guest's revision when its log last failed or was bypassed. It is zero once a new log has begun.
	gaveUpAt worker.Revision
	// faultyLogID is the ID of the last log whose disk failed.
	faultyLogID string
	// agentsUpAt is the last time at which the agents on all replica hosts were online.
	agentsUpAt time.Time
}

// logging is the state of one run of the keepLog routine.
type logging struct {
	*Driver
	keptLog
	guest  ft.Guest
	record relay.Guest
	status activity.Status
}

func (d *Driver) logMode(g ft.Guest) ft.LogMode {
	mode := g.Pair.Replication.ActivityLog
	if mode == "" && d.Logs.Default != nil {
		mode = d.Logs.Default()
	}
	return cmp.Or(mode, ft.LogAuto)
}

// checkWantsLog returns why the settings rule out an activity log for a guest, or nil if it should have one.
func (d *Driver) checkWantsLog(g ft.Guest) error {
	switch mode := d.logMode(g); {
	case mode == ft.LogNever:
		return errors.New("the log is disabled")
	case mode != ft.LogAlways && g.CopyGiB < ft.LogPaysFromGiB:
		return errors.New("its disks are small")
	}
	return nil
}

// needsLogKept reports whether the keepLog routine must run for a guest: it should have an activity log, or may still have
// guards to remove.
func (d *Driver) needsLogKept(g ft.Guest) bool {
	if !g.State.Active() || !isRelayedPrimary(g.Pair) {
		return false
	}
	kept := memoryOf(d.Workers, g.UUID).keptLog.Get()
	mayHaveGuards := kept.process != 0 && !kept.guardsRemoved || d.Logs.state(g.UUID) != activity.Off
	return mayHaveGuards || d.checkWantsLog(g) == nil
}

// logStatus returns the status of a mirrored guest's activity log. It returns nil for any other instance.
func (d *Driver) logStatus(g ft.Guest) *ft.LogStatus {
	if d.Logs == nil || !isRelayedPrimary(g.Pair) {
		return nil
	}
	if err := d.checkWantsLog(g); err != nil {
		return &ft.LogStatus{Off: err.Error()}
	}
	shown := memoryOf(d.Workers, g.UUID).keptLog.Get().reported
	if d.Logs.state(g.UUID) != activity.Complete {
		return &ft.LogStatus{Off: cmp.Or(shown.Off, "the log is about to start")}
	}
	return &shown
}

// keepLog is the worker routine that begins, renews and ends a running guest's activity log. It returns the time until its next
// run.
func (d *Driver) keepLog(ctx context.Context, g ft.Guest) time.Duration {
	ctx, cancel := clock.WithTimeout(ctx, writeBackTimeout)
	defer cancel()
	record, err := relayRecord(ctx, d.Relay, g.UUID)
	if err != nil || record.UUID == "" {
		return activitylog.SampleInterval
	}
	run := &logging{Driver: d, keptLog: memoryOf(d.Workers, g.UUID).keptLog.Get(), guest: g, record: record}
	if run.process != record.Process {
		run.keptLog = keptLog{process: record.Process, agentsUpAt: clock.Now(ctx)}
	}
	if err := worker.Postponed(run.tend(ctx)); err != nil && ctx.Err() == nil && !errors.Is(err, context.Canceled) {
		run.fail(ctx, err)
	}
	memoryOf(d.Workers, g.UUID).keptLog.Set(run.keptLog)
	return activitylog.SampleInterval
}

// fail records a failure. The routine's next run then ends the log, and no new log begins for logRetryDelay.
func (l *logging) fail(ctx context.Context, err error) {
	if l.lastErr == nil || l.lastErr.Error() != err.Error() {
		l.Log.Info().Str("guest", l.guest.Name).AnErr("why", err).Msg("the guest has no activity log: after a crash its disks would be compared in full")
	}
	l.lastErr = err
	l.gaveUpAt = l.Workers.Revision(clock.Now(ctx), l.guest.UUID)
	l.retryAt = clock.Now(ctx).Add(logRetryDelay)
	l.reported = ft.LogStatus{Off: err.Error()}
}

// tend takes the next step for the guest's activity log: it ends the log if the guest must not have one, and otherwise begins
// or renews it when the policy says so.
func (l *logging) tend(ctx context.Context) error {
	answer, err := l.Logs.Relay.RequestLog(ctx, l.guest.UUID, activity.Request{Verb: activity.VerbUsage})
	if err != nil || answer.Status.State == activity.Retained { // A retained log means that the guest has just crashed.
		return err
	}
	l.status = answer.Status
	if l.status.Faulty && l.status.ID != l.faultyLogID { // A new log on the same failing disk would make writes wait again.
		l.fail(ctx, errors.New(l.status.Why))
		l.faultyLogID = l.status.ID
		l.retryAt = clock.Now(ctx).Add(logDiskRetryDelay)
	}
	anyAgentOffline := slices.ContainsFunc(l.guest.Pair.Replication.Replicas().Current(), func(r ft.Replica) bool { return !l.Logs.AgentIsUp(r.Host) })
	if !anyAgentOffline {
		l.agentsUpAt = clock.Now(ctx)
	}
	step := l.policy.Next(l.logMode(l.guest), activitylog.Sample{At: clock.Now(ctx), Status: answer.Status, Usage: answer.Usage, Counters: l.record.Counters})
	if step == activitylog.Bypass {
		l.gaveUpAt = l.Workers.Revision(clock.Now(ctx), l.guest.UUID)
	}
	if obstacle := l.checkMayLog(ctx, step); obstacle != nil {
		return l.end(ctx, obstacle.Error())
	}
	if l.status.State == activity.Complete {
		l.reported = ft.LogStatus{Bytes: l.status.Bytes}
	}
	if l.record.MayHoldWrites() { // A held write would block QEMU's monitor in the steps below.
		return nil
	}
	if step == activitylog.Renew {
		err = l.tryRenew(ctx)
	}
	if l.status.State != activity.Complete || qmp.Refused(err) {
		return err
	}
	if err == nil {
		err = l.disarm(ctx)
	}
	if err != nil { // Keep the log. It is still complete, and a QEMU that does not answer may be about to crash.
		l.Log.Debug().Err(err).Str("guest", l.guest.Name).Msg("the activity log could not be maintained: trying again")
	}
	return nil
}

// tryRenew begins or renews the log. A renewal is periodic, and so is another attempt to begin a log while nothing has been done to
// the guest. A log whose renewal is withheld stays complete, and only grows.
func (l *logging) tryRenew(ctx context.Context) error {
	isComplete := l.status.State == activity.Complete
	if isComplete || l.Workers.Revision(clock.Now(ctx), l.guest.UUID).NoWorkSince(l.gaveUpAt) {
		ctx = qmp.Periodic(ctx)
	}
	err := l.withExclusiveJob(ctx, l.renew)
	if isComplete && qmp.IsWithheld(err) {
		l.policy.PutOff()
		return nil
	}
	return err
}

// checkMayLog returns why the guest must have neither an activity log nor guards now, or nil if it may have them.
func (l *logging) checkMayLog(ctx context.Context, step activitylog.Step) error {
	if err := l.checkWantsLog(l.guest); err != nil {
		return err
	}
	now := clock.Now(ctx)
	facts := l.processes.of(l.guest.UUID)
	switch {
	case l.Logs.stopping.Load():
		return errStopping
	case now.Before(l.retryAt):
		return l.lastErr
	case l.hasSlowHoles(ctx, facts):
		return ErrSlowHoles
	case step == activitylog.Bypass:
		return errors.New("the log would slow down its current writes")
	case facts.failed:
		return activitylog.ErrLocalDiskFailed
	case !mayBeLogged(l.guest.Pair):
		return errors.New("its replicas are not all in sync")
	case now.Sub(l.agentsUpAt) >= activity.AgentOfflineTimeout && !l.record.MayHoldWrites(): // While writes are held, keeping the log costs the guest nothing.
		return errors.New("the agent of a replica is offline")
	case l.status.State == activity.Complete:
		return cmp.Or(l.record.CheckLoggable(l.status.Header), checkLayouts(l.status.Images, facts.layouts))
	case !l.guardsRemoved || l.status.State != activity.Off: // The remains of an earlier log must be removed first.
		return errors.New(cmp.Or(l.status.Why, "the log is about to start"))
	}
	return l.record.CheckLoggable(activity.Header{Replicas: hostsOfReplicas(l.guest.Pair)})
}

// mayBeLogged reports whether the metadata say that all replicas are identical to the guest's disks.
func mayBeLogged(m *ft.PairMetadata) bool {
	return m.State() == ft.Protected && !nextUncompared(ft.Guest{Pair: m}).Uncompared
}

func hostsOfReplicas(m *ft.PairMetadata) map[int]ft.HostID {
	all := map[int]ft.HostID{}
	for _, r := range m.Replication.Replicas().Current() {
		all[r.Generation] = r.Host
	}
	return all
}

// checkLayouts fails if a disk consists of other files than the log says, as after an external snapshot. Such a log would not
// be trusted after a crash.
func checkLayouts(images activity.Images, layouts map[string]datapath.Layout) error {
	for _, disk := range slices.Sorted(maps.Keys(layouts)) {
		if !slices.Equal(layouts[disk].Files, images[disk].Files()) {
			return fmt.Errorf("its disk %s has changed, for example because of a backup or a snapshot", disk)
		}
	}
	return nil
}

// end invalidates the activity log at once. It removes the guards too, unless a held write could block QEMU's monitor; a later
// run removes them then.
func (l *logging) end(ctx context.Context, why string) error {
	l.reported = ft.LogStatus{Off: why}
	if l.guardsRemoved && l.status.State == activity.Off {
		return nil
	}
	if err := l.logTracker(protect.QEMU{}, l.guest.UUID).Void(ctx, why); err != nil || l.record.MayHoldWrites() {
		return err
	}
	return l.withExclusiveJob(ctx, func(ctx context.Context, j *Job) error {
		err := j.endLog(ctx, why)
		l.guardsRemoved = err == nil
		return err
	})
}

// disarm tells the guards to stop intercepting writes to the ranges that the policy has chosen, which makes those writes
// faster.
func (l *logging) disarm(ctx context.Context) error {
	parts := l.policy.ToDisarm()
	if len(parts) == 0 {
		return nil
	}
	ctx, cancel := clock.WithTimeout(ctx, protect.CleanupTimeout)
	defer cancel()
	return l.Workers.Do(ctx, l.guest.UUID, worker.Upkeep, func(ctx context.Context) error {
		return protect.UnlessBlocked(ctx, l.Hypervisor, l.guest.UUID, func(q protect.QEMU) error {
			done, err := l.logTracker(q, l.guest.UUID).Disarm(ctx, parts)
			l.policy.Disarmed(done)
			return err
		})
	})
}

// withExclusiveJob calls do with a Job and exclusive access to the guest. It returns worker.ErrBusy if the guest's memory is
// being saved or has been migrated.
func (l *logging) withExclusiveJob(ctx context.Context, do func(context.Context, *Job) error) error {
	return (&round{Driver: l.Driver, guest: l.guest}).withJob(ctx, func(ctx context.Context, j *Job) error {
		if st, err := protect.QueryState(ctx, j.primary.QEMU.Monitor); err != nil || st.SendsMemory() {
			return cmp.Or(err, worker.ErrBusy)
		}
		return do(ctx, j)
	})
}
