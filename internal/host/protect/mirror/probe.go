package mirror

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/host/worker"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/relay"
)

// The methods of probe implement protect.Probe. Its caller passes on QEMU's events, calls Poll regularly to refresh the facts,
// Reconcile to act on them, and Verdict to get the health.
//
// The relay is the process that forwards a guest's writes, and holds each one until all required replicas have it. Replicas are
// numbered by generation. An outdated replica may be missing writes. A pinned (Sole) replica has the only current data, because
// the guest's own disk has failed. A revision is a value that changes with each event of the guest.

// probe watches one instance of a mirrored guest: the primary or a replica. It reports the instance's health and keeps its
// metadata up to date. The safety of writes does not depend on the probe, because the relay holds them and package syncrep
// drops a lost replica.
type probe struct {
	protect.Instance
	driver *Driver
	health health

	tracking      tracking
	bitmapChecks  map[int]bitmapCheck // bitmapChecks has the last check for each outdated replica, by generation.
	path          watchedPath
	heartbeats    watchedHeartbeats
	stateRevision worker.Revision // stateRevision is the guest's revision when QEMU was last asked for its run state.

	relayAskedAt time.Time // relayAskedAt is when the relay was asked for health.relayRecord.

	diskFault       string // diskFault names the guest's own disk that has failed a request, and the error, until Reconcile has handled it.
	rescued         bool   // rescued means that the last Driver.GoDiskless succeeded with a pinned replica.
	lastWarning     string // lastWarning is the last error of Reconcile, to avoid logging it repeatedly.
	trims           trims
	diskChanges     *ft.DiskChanges
	comparedPercent int // comparedPercent is the progress of the comparison of an uncompared replica.
	logStatus       *ft.LogStatus
}

// NewProbe returns the probe of a guest or a replica.
func (d *Driver) NewProbe(instance protect.Instance) protect.Probe {
	return &probe{Instance: instance, driver: d, health: health{Health: protect.Health{Begun: instance.Begun}}}
}

// Opened is called when the probe has a new session with QEMU. Events may have been missed, so cached facts are checked again.
func (p *probe) Opened(time.Time) {
	p.path.nextCheckAt = time.Time{}
	memoryOf(p.Workers, p.UUID).serverStopped.Forget() // Other work may have lost its session too, and left the NBD server running.
	p.driver.processes.opened(p.UUID)
}

func (p *probe) Forget() { p.driver.ForgetUpdates(p.UUID) }

// Replaced has nothing to do, because the relay remembers anything that a missed event could have reported.
func (*probe) Replaced(time.Time) {}

// Event handles an event from QEMU, and reports whether the probe must poll at once.
func (p *probe) Event(ctx context.Context, _ protect.Session, e qmp.Event) (urgent bool) {
	p.driver.processes.event(p.UUID, e)
	details := p.health.Event(clock.Now(ctx), e)
	if isErrorOfDisk(e, details) { // No quorum reports the errors of a disk that has no relay, or that has a mirror job.
		p.health.OwnDiskFailed(clock.Now(ctx), cmp.Or(p.health.OwnDisk, details.Reason))
	}
	if e.OfBlockJob() && p.path.Method == ft.MethodJob {
		p.path.nextCheckAt = time.Time{}
		return true
	}
	failure, onOwnDisk := datapath.FailureIn(e, p.path.Method)
	if !onOwnDisk {
		// Poll after a resume, which also ends a start. Until then, a new pause by an operator would be mistaken for the agent's own.
		resumed := e.Event == qmp.EventResume && !p.health.QEMU.Running
		return resumed || e.Event == qmp.EventDeviceDeleted
	}
	p.driver.processes.recordFailure(p.UUID)
	p.diskFault = failure.Disk + ": " + failure.Error
	if !failure.Read {
		p.health.OwnDisk = p.diskFault
	}
	return true
}

// isErrorOfDisk reports whether an event is about a request that has failed on the device of a disk. A failed read counts only on
// a disk that uses the relay, because any other device may be a CD drive.
func isErrorOfDisk(e qmp.Event, details qmp.Details) bool {
	return e.Event == qmp.EventIOError && (details.Operation == "write" || datapath.IsTop(details.Node))
}

// Reconcile takes the one corrective action that a primary needs most. It releases writes that a failed mirror job holds, makes
// a guest with a failed disk continue from its replica, records dropped replicas in the metadata, or else frees the blocks that
// the guest has discarded.
func (p *probe) Reconcile(ctx context.Context, s protect.Session) {
	r, required := p.health.replica()
	rescuePending := r.Sole && !p.rescued
	switch diskFailed := p.diskFault != "" || p.health.QEMU.Run == qmp.RunIOError; {
	case p.health.Role != ft.RolePrimary || p.Workers.Has(p.UUID, worker.Switchover): // There is nothing to do.
	case p.health.relayRecord == nil: // It is not known yet whether there is a replica.
	case p.path.Bypassed != nil && newestRequired(*p.health.relayRecord) == 0: // A mirror job has failed, and the replicas have been dropped.
		queryCtx, cancel := clock.WithTimeout(ctx, protect.QueryTimeout)
		defer cancel()
		p.warn(datapath.EndPendingJobs(queryCtx, protect.On(s)), "a mirror job may still be blocking the guest's I/O requests: trying again")
	case required && (diskFailed || rescuePending):
		p.warn(p.rescue(ctx, r), "a disk has failed, and the guest cannot continue from its replica yet: trying again")
	case required && len(requiredIn(*p.health.relayRecord, p.health.set)) < len(p.health.set) && !p.Held(): // The relay has dropped one of several replicas.
		p.warn(p.Workers.Try(ctx, p.UUID, worker.LostReplica, p.recordLosses), "the metadata still lists a replica that is outdated: trying again")
	case !r.Sole && !p.Held():
		p.diskFault = ""
		p.warn(p.tendTrims(ctx, s), "blocks that the guest has discarded may stay allocated")
	}
}

// recordLosses updates the metadata after the relay has dropped some, but not all, members of a replica set.
func (p *probe) recordLosses(ctx context.Context) error {
	meta, err := p.Reload(ctx)
	if err != nil || !isRelayedPrimary(meta) {
		return err
	}
	g, err := relayRecord(ctx, p.driver.Relay, p.UUID)
	if events := lossEvents(meta, g); err == nil && events != nil {
		defer p.Leader.ReportSoon()
		_, err = p.Store().Update(ctx, p.UUID, *meta, events...)
	}
	return err
}

// rescue makes a guest whose own disk has failed continue from its replica r.
func (p *probe) rescue(ctx context.Context, r relay.Replica) error {
	ctx, cancel := clock.WithTimeout(ctx, protect.CleanupTimeout)
	defer cancel()
	err := p.driver.GoDiskless(ctx, p.driver.Lease(p.UUID), p.UUID, p.diskFault)
	p.rescued = err == nil && r.Sole
	if err == nil {
		p.diskFault = ""
	}
	return err
}

// warn logs an error of Reconcile, unless it is the same as the previous one.
func (p *probe) warn(err error, what string) {
	if err != nil && err.Error() != p.lastWarning {
		p.Log.Warn().Err(err).Msg(what)
	}
	p.lastWarning = fmt.Sprint(err)
}

// Poll refreshes what the probe knows about the instance: its heartbeats, QEMU's run state, the data path, the relay's record
// and the disks.
func (p *probe) Poll(ctx context.Context, s protect.Session) error {
	queryCtx, cancel := clock.WithTimeout(ctx, protect.QueryTimeout)
	defer cancel()
	watchesReplica := isReplica(ft.Guest{Pair: p.Metadata()}) && p.driver.Replicas != nil
	if watchesReplica {
		if err := p.refreshHeartbeats(queryCtx, s); err != nil {
			return err
		}
	}
	if err := p.queryState(queryCtx, s); err != nil {
		return err
	}
	p.health.sentForJob = p.hasSentForJob(queryCtx)
	if watchesReplica && p.health.QEMU.Running {
		p.driver.Replicas.TendProcess(ctx, p.UUID)
	}
	p.checkPath(ctx, protect.On(s))
	p.Offline(ctx)
	if p.health.relayDownSince.IsZero() {
		p.driver.processes.poll(ctx, protect.On(s), p.health.relayRecord, p.path.Method)
		p.refreshDiskChanges(ctx, protect.On(s))
		p.refreshTracking(ctx, protect.On(s))
		return nil
	}
	graphCtx, cancel := clock.WithTimeout(ctx, protect.QueryTimeout) // The relay may have used up the first timeout.
	defer cancel()
	usesRelay, err := datapath.UsesRelay(graphCtx, protect.On(s))
	if err == nil && !usesRelay { // This process was started while the relay was down, so it does not use the relay and its writes do not wait.
		p.health.relayRecord = &relay.Guest{}
		p.health.relayDownSince = time.Time{}
	}
	return err
}

// hasSentForJob reports whether a guest's QEMU has sent its memory for a job of libvirt, such as virsh dump --live. QEMU is then in
// the same state as after a switchover.
func (p *probe) hasSentForJob(ctx context.Context) bool {
	hasSent := p.health.Role == ft.RolePrimary && p.health.QEMU.Run == qmp.RunPostMigrate
	if !hasSent || p.Workers.Has(p.UUID, worker.Switchover) {
		return false
	}
	job, err := p.driver.Hypervisor.RunningJob(ctx, p.UUID)
	if err != nil {
		return p.health.sentForJob
	}
	return job != ""
}

// isIdle reports whether an instance is in a steady state, so that it can be polled less closely.
func (p *probe) isIdle() bool { return p.health.steady() && !p.Held() }

// answerValidFor is how long after its last answer, which may be the answer to a heartbeat, an idle QEMU is not asked for its
// state. No event reports that QEMU hangs, so the next query must be sent early enough to time out within protect.SilentAfter.
const answerValidFor = protect.SilentAfter - protect.QueryTimeout - protect.WatchEvery/2

// queryState queries QEMU's run state, unless the instance is idle, unchanged and has answered recently.
func (p *probe) queryState(ctx context.Context, s protect.Session) error {
	queriedAt := clock.Now(ctx)
	revision := p.Workers.Revision(queriedAt, p.UUID)
	if p.isIdle() && revision.CoveredBy(p.stateRevision) && queriedAt.Sub(p.health.Answered) < answerValidFor {
		return nil
	}
	run, err := qmp.On(s).QueryStatus(ctx)
	if err == nil {
		p.health.QEMU = protect.State{Run: run.State, Running: run.Running}
		p.health.Answered = clock.Now(ctx)
		p.stateRevision = revision
	}
	return err
}

// Offline does the part of a poll that needs no answer from this instance's QEMU. For a primary it queries the relay, and for a
// replica it probes the guest's host.
func (p *probe) Offline(ctx context.Context) {
	switch meta := p.Metadata(); {
	case meta == nil:
	case meta.Role == ft.RolePrimary:
		p.health.heartbeats = heartbeatsHeard{}
		p.refreshRelayRecord(ctx, *meta)
	case meta.State().CanTakeOver():
		p.probeGuestHost(ctx, meta.Replication.Peer.Host)
	}
}

// refreshRelayRecord fetches the relay's record of the guest.
func (p *probe) refreshRelayRecord(ctx context.Context, meta ft.PairMetadata) {
	askedAt := clock.Now(ctx)
	g, err := p.fetchRelayRecord(ctx, meta.Replication.NewestReplica())
	protect.Since(&p.health.relayDownSince, clock.Now(ctx), err != nil)
	if err != nil {
		return
	}
	listed, _ := g.Replica(meta.Replication.NewestReplica())
	// If the relay and the metadata disagree, reload the metadata: an order may just have changed them.
	if listed.Required != meta.State().HasReplica() || newestRequired(g) > meta.Replication.Generation {
		if _, err := p.Reload(ctx); err != nil {
			return
		}
	}
	p.health.relayRecord = &g
	p.relayAskedAt = askedAt
}

// fetchRelayRecord returns the relay's record of the guest. For an idle guest it uses the replica monitor's recent copy, if
// that shows the expected replica as healthy.
func (p *probe) fetchRelayRecord(ctx context.Context, generation int) (relay.Guest, error) {
	if g, healthy := p.driver.cachedRelayRecord(ctx, p.UUID); healthy && p.isIdle() && newestRequired(g) == generation {
		return g, nil
	}
	ctx, cancel := clock.WithTimeout(ctx, protect.VouchWithin)
	defer cancel()
	all, err := p.driver.Relay.Guests(ctx)
	return recordIn(all, p.UUID), err
}

// probeGuestHost probes whether the host of a guest whose heartbeats are missing still responds on the network.
func (p *probe) probeGuestHost(ctx context.Context, host ft.HostID) {
	if !p.health.heartbeats.hostProbeDue(clock.Now(ctx)) {
		return
	}
	if silent, err := p.Peers.KernelSilent(ctx, host); err == nil {
		p.health.heartbeats.recordHostProbe(clock.Now(ctx), silent)
	}
}

// Described updates the probe from a new description of the instance.
func (p *probe) Described(g ft.Guest) {
	p.health.SetMetadata(*g.Pair)
	p.diskChanges = g.DiskChanges(p.diskChanges)
	p.logStatus = p.driver.logStatus(g)
	p.health.Shortfall = p.driver.ShortfallOf(g)
	p.comparedPercent = p.driver.comparedPercent(g)
	p.health.Useless = cmp.Or(p.path.Fault(), p.health.Useless)
	p.health.LeftBecause = cmp.Or(p.health.LeftBecause, p.driver.ReplicaMonitor.DropReason(p.UUID, g.Pair.Replication.NewestReplica()))
}

// Outdated records that the cluster state may have outdated the current replica.
func (p *probe) Outdated() { p.health.outdatedGeneration = p.health.Generation }

// Verdict returns the instance's replication health, for the report to the leader.
func (p *probe) Verdict(now time.Time) ft.ReplicationHealth {
	attempt := memoryOf(p.Workers, p.UUID).keeping.Get()
	p.health.attaching = attempt.active || p.relayAskedAt.Before(attempt.endedAt)
	result := p.health.Judge(now)
	result.Disks = p.diskChanges
	result.Compared = p.comparedPercent
	result.Method = p.path.Method
	result.Tracked = p.tracking.known
	result.TrackedOn = p.tracking.hosts
	result.Log = p.logStatus
	return result
}

// MustLeave returns why the guest must drop its replica, or an empty string.
func (p *probe) MustLeave(time.Time) (why string, certain bool) { return p.health.DropReason(), true }

// Leave drops the replicas up to the generation link.Generation from the relay. The caller has had them marked as outdated in
// the cluster state.
func (p *probe) Leave(ctx context.Context, _ protect.Session, link protect.Link, why string) (protect.Departure, error) {
	for _, r := range p.health.relayRecord.Replicas {
		if r.Generation > link.Generation { // The cluster state has not outdated this replica, so it must stay required.
			break
		}
		if err := p.driver.Relay.Drop(ctx, p.UUID, r.Generation); err != nil {
			return protect.Departure{}, err
		}
	}
	p.health.LeftBecause = why
	return protect.Departure{Newest: link.Generation, Resync: p.health.Useless != ""}, nil
}
