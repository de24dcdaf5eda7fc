package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/host/protect/mirror/trim"
	"ftagent/internal/host/worker"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/relay/nbd"
)

// A replica records its recent writes in bitmaps, one for each period of time, because the guest's own images could lose those
// writes in a power failure. The guest's host periodically tells each replica which periods it may forget, because their writes
// have been flushed on both sides. One such exchange is called a round. recent.go is the replica host's side, and "Failback" in
// DESIGN.md has the steps.
//
// The relay is the process that forwards the guest's writes. It holds a write while a replica does not answer.

const (
	// roundEvery is how often a round begins, and also how long a round waits for a flush.
	roundEvery = 30 * time.Second
	// ownFlushAfter is how long a round waits for the guest to flush a disk itself. After that the agent flushes the disk,
	// unless the guest has written calmBytes or more in that time and would notice the delay.
	ownFlushAfter = 5 * time.Second
	calmBytes     = 32 << 20
)

// round is one attempt to let a replica forget the recent writes that have been flushed.
type round struct {
	*Driver
	guest   ft.Guest
	replica ft.Replica
	qemu    protect.QEMU
}

func requiresReplica(g ft.Guest) bool { return runsProtected(g) && g.Pair.Replication.ReplicaRequired }

// flushRecent is the worker routine that runs a round for each of the guest's current replicas.
func (d *Driver) flushRecent(ctx context.Context, g ft.Guest) time.Duration {
	next := roundEvery
	for _, r := range g.Pair.Replication.Replicas().Current() {
		if err := (&round{Driver: d, guest: g, replica: r}).run(qmp.Periodic(ctx)); err != nil {
			d.Log.Debug().Err(err).Str("guest", g.Name).Msg("the replica's record of recent writes could not be cleared: trying again")
			next = updateEvery
		}
	}
	return d.Workers.PollInterval(next)
}

// replicas returns the guest's current replicas.
func (r *round) replicas() ft.Replicas { return r.guest.Pair.Replication.Replicas().Current() }

func (r *round) flushReplicas(ctx context.Context) error {
	for _, replica := range r.replicas() {
		if err := r.Relay.Flush(ctx, r.guest.UUID, replica.Generation); err != nil {
			return err
		}
	}
	return nil
}

// run executes a round. The replica begins a new period, the guest's writes from before it are drained, and the replica forgets
// the older periods of each disk once that disk has been flushed.
func (r *round) run(ctx context.Context) error {
	ctx, cancel := clock.WithTimeout(ctx, 2*roundEvery)
	defer cancel()
	if err := protect.CheckMonitor(ctx, r.Hypervisor, r.guest.UUID); err != nil {
		return err
	}
	s, err := r.Hypervisor.OpenSession(ctx, r.guest.UUID)
	if err != nil {
		return err
	}
	defer s.Close()
	r.qemu = protect.On(s)
	defer r.tidyUp(ctx)
	begun, err := r.sendRequest(ctx, nil)
	if err != nil || len(begun) == 0 {
		return err
	}
	_, disks, err := r.disksOf(ctx, r.qemu, r.guest.UUID)
	if err != nil {
		return err
	}
	disks = slices.DeleteFunc(disks, func(d datapath.Disk) bool { return begun[d.Name] == 0 || d.State != datapath.Relayed }) // A period of 0 means that none has begun.
	if len(disks) == 0 {                                                                                                      // The disks were detached.
		return nil
	}
	if err := r.Workers.Do(ctx, r.guest.UUID, worker.Upkeep, func(ctx context.Context) error { return r.drain(ctx, disks) }); err != nil {
		return err
	}
	return r.awaitFlushes(ctx, disks, begun)
}

// drain waits for the guest's writes in flight. The replica may have recorded such a write in the previous period while it is
// still on its way to the guest's own disk, where no flush would wait for it. A write that the relay holds would block QEMU's
// monitor during the drain, so the replicas must answer a flush first.
func (r *round) drain(ctx context.Context, disks []datapath.Disk) error {
	if err := datapath.ForgetRecent(ctx, r.qemu, disks); err != nil {
		return err
	}
	flushCtx, cancel := clock.WithTimeout(ctx, protect.VouchWithin)
	defer cancel()
	if err := r.flushReplicas(flushCtx); err != nil {
		return err
	}
	return datapath.Drain(ctx, r.qemu)
}

// awaitFlushes waits up to roundEvery for each disk to be flushed, by the guest or by the agent, and then lets the replica
// forget that disk's earlier periods.
func (r *round) awaitFlushes(ctx context.Context, disks []datapath.Disk, begun wire.Periods) error {
	previous, err := datapath.ActivityOf(ctx, r.qemu, disks)
	for began := clock.Now(ctx); err == nil && len(disks) > 0 && clock.Now(ctx).Sub(began) < roundEvery; {
		if err := clock.Sleep(ctx, ownFlushAfter); err != nil {
			return err
		}
		current, err := datapath.ActivityOf(ctx, r.qemu, disks)
		if err != nil {
			return err
		}
		flushed := wire.Periods{}
		for _, d := range disks {
			now, then := current[d.Name], previous[d.Name]
			flushedByGuest := now.Flushes > then.Flushes
			calm := now.Bytes-then.Bytes < calmBytes
			if flushedByGuest || calm && r.flush(ctx, d.Name) {
				flushed[d.Name] = begun[d.Name]
			}
		}
		if err := r.forgetFlushed(ctx, flushed); err != nil {
			return err
		}
		previous = current
		disks = slices.DeleteFunc(disks, func(d datapath.Disk) bool { return flushed[d.Name] > 0 })
	}
	return err
}

// flush flushes one of the guest's own disks, and reports whether it succeeded.
func (r *round) flush(ctx context.Context, disk string) bool {
	err := r.withJob(ctx, func(ctx context.Context, j *Job) error {
		disks := j.Definition.Guest().Disks
		i := diskNamed(disks, disk)
		if job, err := protect.OperatorJob(ctx, j.Hypervisor, j.primary.Primary, r.guest.UUID); err != nil || job != "" {
			return cmp.Or(err, worker.ErrBusy)
		}
		if i < 0 || !hasReplica(&j.Metadata) {
			return worker.ErrBusy
		}
		return j.primary.Flush(ctx, disks[i], &waryServer{ownServer{Job: j}})
	})
	if err != nil {
		memoryOf(r.Workers, r.guest.UUID).serverStopped.Forget()
		r.Log.Debug().Err(err).Str("guest", r.guest.Name).Str("disk", disk).Msg("the disk is left for the guest to flush")
	}
	return err == nil
}

// withJob calls do with a Job and exclusive access to the guest.
func (r *round) withJob(ctx context.Context, do func(context.Context, *Job) error) error {
	return r.Workers.Do(ctx, r.guest.UUID, worker.Upkeep, func(ctx context.Context) error {
		ctx, cancel := clock.WithTimeout(ctx, protect.CleanupTimeout)
		defer cancel()
		job, err := r.Open(ctx, r.Lease(r.guest.UUID), r.RefOf(r.guest))
		if err != nil {
			return err
		}
		defer func() { job.Session.Close() }()
		return do(ctx, job)
	})
}

// serverStopped is true if QEMU's NBD server is known to be stopped. Otherwise some work, by this agent or an earlier one, may
// have left it running.
type serverStopped bool

// tidyUp stops an NBD server that earlier work has left running. If it cannot, the next round tries again.
func (r *round) tidyUp(ctx context.Context) {
	if memoryOf(r.Workers, r.guest.UUID).serverStopped.Get() {
		return
	}
	_ = r.withJob(ctx, func(ctx context.Context, job *Job) error {
		done, err := job.stopIdleServer(ctx)
		memoryOf(r.Workers, r.guest.UUID).serverStopped.Set(serverStopped(done))
		return err
	})
}

// waryServer is an ownServer that starts and stops only while the relay holds no write. QEMU drains the disk when it adds or
// removes an export, and a held write would block its monitor.
type waryServer struct{ ownServer }

func (s *waryServer) Start(ctx context.Context) error {
	if g, err := s.ensureRelayRecord(ctx); err != nil || g.MayHoldWrites() {
		return cmp.Or(err, errors.New("the replica does not answer"))
	}
	return s.ownServer.Start(ctx)
}

func (s *waryServer) Stop(ctx context.Context) error {
	for {
		if g, err := s.ensureRelayRecord(ctx); err == nil && !g.MayHoldWrites() {
			return s.ownServer.Stop(ctx)
		}
		if err := clock.Sleep(ctx, protect.PollEvery); err != nil {
			return err // The next order or flush stops the server.
		}
	}
}

// Flush flushes the local image of a disk through an NBD export, while the guest keeps running. The disk must already use the
// relay.
func (p *Primary) Flush(ctx context.Context, disk ft.DiskSpec, s trim.Server) (err error) {
	if clash, err := exportMayCrashQEMU(ctx, p.QEMU); err != nil || clash {
		return cmp.Or(err, errors.New("the guest has an I/O thread, and its QEMU is too old for that"))
	}
	cached, err := datapath.CachedDisks(ctx, p.QEMU, []ft.DiskSpec{disk})
	if err == nil { // Write the dirty pages back first, because flushing a qcow2 image blocks the guest's requests.
		err = p.WriteBack(ctx, cached, s)
	}
	if err == nil {
		err = s.Start(ctx)
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.endFlushes(ctx, s, 0)) }()
	if err := p.QEMU.BlockExportAdd(ctx, qmp.Export{ID: writeBackPrefix, Name: writeBackPrefix, Node: datapath.Local(disk.Target)}); err != nil {
		return err
	}
	connected, hangUp := context.WithCancel(ctx)
	defer hangUp()
	image, err := s.Dial(connected, writeBackPrefix, nbd.Holes)
	if err != nil {
		return err
	}
	context.AfterFunc(connected, image.Close)
	if err = image.Flush(); err == nil {
		image.Disconnect()
	}
	return err
}

// forgetFlushed flushes the replicas too, and then tells the replica's host to delete the periods before those in flushed.
func (r *round) forgetFlushed(ctx context.Context, flushed wire.Periods) error {
	if len(flushed) == 0 {
		return nil
	}
	err := r.flushReplicas(ctx)
	if err == nil {
		_, err = r.sendRequest(ctx, flushed)
	}
	return err
}

// sendRequest sends a round's request to the replica's host. If flushed is empty, it asks for new periods and returns them;
// otherwise it ends the earlier periods. It fails if the guest's own disks may have failed a write, because the replica's
// bitmaps are then the only record of where the two sides differ.
func (r *round) sendRequest(ctx context.Context, flushed wire.Periods) (begun wire.Periods, err error) {
	uuid := r.guest.UUID
	m := r.guest.Pair.Replication
	queriedAt := clock.Now(ctx)
	g, err := relayRecord(ctx, r.Relay, uuid)
	replica, _ := g.Replica(r.replica.Generation)
	allRequired := len(g.Replicas) == len(r.replicas()) && len(requiredIn(g, r.replicas())) == len(r.replicas())
	usable := replica.Answered && !replica.Sole
	if err != nil || !allRequired || !usable {
		return nil, cmp.Or(err, errReplicaDropped)
	}
	failed, err := datapath.HasFailed(ctx, r.qemu)
	facts := r.processes.of(uuid)
	everFailed := failed || facts.failed
	watched := facts.process == g.Process && len(facts.layouts) > 0
	if err != nil || everFailed || !watched {
		return nil, cmp.Or(err, errors.New("its own disks are not known to be healthy"))
	}
	request := wire.RecentRequest{SecondaryRef: r.refTo(r.guest, r.replica), Flushed: flushed, Siblings: r.replicas().NotOn(r.replica.Host)}
	request.By = r.Host
	request.Own = wire.OwnImages{Generation: m.Generation, Heartbeat: queriedAt.Add(-replica.HeartbeatAge)}
	if request.Own.Disks, err = r.ownImages(ctx, facts.layouts); err != nil && request.Siblings == nil {
		return nil, err
	}
	answer, err := r.Peers.RotateRecent(ctx, r.replica.Host, request)
	return answer.Begun, err
}

// ownImages describes the guest's image files, so that they can be checked for changes after a failover. It fails for images
// that would have to be compared then in any case.
func (r *round) ownImages(ctx context.Context, layouts map[string]datapath.Layout) (map[string]wire.OwnImage, error) {
	all := map[string]wire.OwnImage{}
	for disk, layout := range layouts {
		if layout.Unsafe || len(layout.Files) != 1 {
			return nil, fmt.Errorf("its disk %s ignores flushes, or has several files", disk)
		}
		fileStats, err := r.ShutdownRecords.FileStats(ctx, layout.Files)
		if err != nil {
			return nil, err
		}
		all[disk] = wire.OwnImage{Path: layout.Files[0], Stat: fileStats[layout.Files[0]]}
	}
	return all, nil
}
