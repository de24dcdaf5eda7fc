package mirror

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/resync"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/host/protect/mirror/shutdownrecord"
	"ftagent/internal/host/worker"
	"ftagent/internal/relay"
)

// For a quick resync after a guest was shut down, the guest's host knows which blocks a replica is missing. The replica's host
// only has to show that nobody else has modified the images. So it stores their file stats in a shutdown record when the
// guest's heartbeats have stopped, and again, as a final record, when it has shut the replica's process down cleanly. A record
// applies only to the replica whose number (generation) it has.

const (
	// lastWriteMargin is how long after the last heartbeat a write from the guest may still arrive. A later write came from
	// someone else.
	lastWriteMargin = 2 * relay.HeartbeatInterval
	// shutdownRecordDelay is how long after a failover would be due the shutdown record is written, so that it does not delay
	// the failover. Work that needs the record sooner writes it itself.
	shutdownRecordDelay = 5 * time.Second
)

// keepShutdownRecord writes a shutdown record for a replica whose heartbeats have stopped, and deletes the record when they
// resume.
func (r *Replicas) keepShutdownRecord(ctx context.Context, uuid string, heartbeats Heartbeats) {
	if r.ShutdownRecords == nil {
		return
	}
	_, recorded := r.ShutdownRecords.Get(uuid, ft.RoleSecondary)
	switch {
	case recorded && heartbeats.Since < missedAfter && heartbeats.Seen:
		_ = r.ShutdownRecords.Drop(uuid) // If this fails, the stale record simply does not match the images later.
	case !recorded && heartbeats.Since >= r.tolerance(clock.Now(ctx)).StartDelay()+shutdownRecordDelay && r.Workers.Guest(uuid).Pair.State().Synced():
		_ = r.Workers.Try(ctx, uuid, worker.Upkeep, func(ctx context.Context) error { // After an error, the next poll tries again.
			g, err := r.Hypervisor.Guest(ctx, uuid)
			if err == nil && isReplica(g) && g.Pair.State().Synced() {
				r.ensureShutdownRecord(ctx, g)
			}
			return err
		})
	}
}

// ensureShutdownRecord returns the shutdown record of a replica that no longer receives writes, and creates it if there is
// none. A file that was modified after the guest's last possible write gets a zero stat, which never matches. The caller has
// exclusive access to the replica.
func (r *Replicas) ensureShutdownRecord(ctx context.Context, g ft.Guest) shutdownrecord.Record {
	generation := g.Pair.Replication.Generation
	if stored, found := r.ShutdownRecords.Get(g.UUID, ft.RoleSecondary); found && stored.Generation == generation {
		return stored
	}
	record := shutdownrecord.Record{Role: ft.RoleSecondary, Generation: generation}
	files, err := r.filesOf(ctx, g)
	if err != nil { // Store nothing, so that the next call tries again.
		return record
	}
	record.Files, _ = r.ShutdownRecords.ExactStats(ctx, files) // Without the stats, the record never matches.
	lastHeartbeatAt := r.lastHeartbeats.change(clock.Now(ctx), g.UUID, func(*lastHeartbeat) {}).lastAt
	for file, stat := range record.Files {
		if !resync.Untouched(stat, resync.Known{AnyInode: true, LastWrite: &resync.Period{Until: lastHeartbeatAt.Add(lastWriteMargin)}}) {
			record.Files[file] = ft.FileStat{}
		}
	}
	if err := r.ShutdownRecords.Put(g.UUID, record); err != nil {
		r.Log.Warn().Err(err).Str("guest", g.Name).Msg("the shutdown record of a replica could not be stored")
	}
	return record
}

// filesOf returns the files of a replica's disks, and refreshes the time of its last heartbeat. It returns no files unless the
// process that received the guest's writes is still running and trusted.
func (r *Replicas) filesOf(ctx context.Context, g ft.Guest) (files []string, err error) {
	if why, err := r.whyUntrusted(ctx, g); err != nil || why != "" || !g.State.Active() {
		return nil, err
	}
	def, err := r.RunningDefinition(ctx, g.UUID)
	if err != nil {
		return nil, err
	}
	disks := def.Guest().Disks
	err = r.WithMonitor(ctx, g.UUID, func(m protect.Monitor) error {
		if _, _, err := r.lookForHeartbeats(ctx, g.UUID, m); err != nil {
			return err
		}
		_, images, err := NewSecondary(m).images(ctx, disks)
		if err != nil {
			return err
		}
		layouts, err := datapath.Layouts(ctx, protect.On(m), images[:len(disks)]) // Omit the firmware variables, which are always sent in full.
		for _, layout := range layouts {
			files = append(files, layout.Files...)
		}
		return err
	})
	return files, err
}

// checkUntouched fails if someone may have modified the images of a replica that is to receive only the guest's changes. The
// caller has exclusive access to the replica.
//
// If the guest was restarted, the shutdown record must match. After a mere outage there may be no record, or QEMU may have
// written after it was made, so only a final record is checked then.
func (r *Replicas) checkUntouched(ctx context.Context, g ft.Guest, restarted bool) error {
	if r.ShutdownRecords == nil && restarted {
		return errors.New("this host keeps no shutdown records")
	}
	if restarted {
		return r.ShutdownRecords.Check(ctx, r.ensureShutdownRecord(ctx, g))
	}
	if r.ShutdownRecords != nil {
		if record, found := r.ShutdownRecords.Get(g.UUID, ft.RoleSecondary); found && record.Final && record.Generation == g.Pair.Replication.Generation {
			return r.ShutdownRecords.Check(ctx, record)
		}
	}
	return nil
}

// PrepareShutdown prepares this host for an orderly shutdown. It marks the shutdown records as still valid after the next boot.
// It also terminates each replica that no guest relies on, and records the state of its images if it can. Otherwise
// libvirt-guests would treat the replica as a guest, and wait in vain for it to shut down. A running guest keeps
// the disks that it has now.
func (d *Driver) PrepareShutdown(ctx context.Context) error {
	var recordErr error
	if d.ShutdownRecords != nil {
		recordErr = d.ShutdownRecords.ShutDown()
	}
	if d.Replicas == nil {
		return recordErr
	}
	guests, _, err := d.Hypervisor.Inventory(ctx)
	errs := make([]error, len(guests))
	var all []func(context.Context)
	for i, g := range guests {
		if isReplica(g) && g.State.Active() {
			all = append(all, func(ctx context.Context) {
				errs[i] = d.Replicas.Workers.Do(ctx, g.UUID, worker.Replica, func(ctx context.Context) error { return d.Replicas.stopIfUnused(ctx, g.UUID) })
			})
		}
		if isRelayedPrimary(g.Pair) && g.State.Active() {
			all = append(all, func(ctx context.Context) { errs[i] = d.keepLiveDisks(ctx, g.UUID) })
		}
	}
	clock.All(ctx, all)
	return errors.Join(append(errs, err, recordErr)...)
}

// stopIfUnused shuts a replica's process down cleanly, unless its guest may still be using it. If the replica has a shutdown
// record, it stores a final one that includes QEMU's last writes.
func (r *Replicas) stopIfUnused(ctx context.Context, uuid string) error {
	g, err := r.Hypervisor.Guest(ctx, uuid)
	switch {
	case err != nil || !isReplica(g) || !g.State.Active():
		return err
	case !g.Pair.State().Synced():
		return r.endUnsynced(ctx, g)
	case !g.Pair.Replication.ReplicaRequired: // Without a relay there are no heartbeats, so nothing shows whether the guest uses the replica.
		return nil
	}
	if stopped, err := r.heartbeatsHaveStopped(ctx, uuid); err != nil || !stopped {
		return err
	}
	var record shutdownrecord.Record
	if r.ShutdownRecords != nil {
		record = r.ensureShutdownRecord(ctx, g)
	}
	untouched := len(record.Files) > 0 && r.ShutdownRecords.Check(ctx, record) == nil
	if err = r.prepareEnd(ctx, g); err == nil {
		err = r.flushAndEndProcess(ctx, g)
	}
	if err != nil || len(record.Files) == 0 {
		return err
	}
	if untouched {
		record.Files, err = r.ShutdownRecords.ExactStats(ctx, slices.Collect(maps.Keys(record.Files)))
	}
	if err != nil {
		return err
	}
	record.Final = true
	return r.ShutdownRecords.Put(uuid, record)
}

// endUnsynced terminates the process of a replica that is still being filled or is unusable. It leaves the replica of a guest
// without a relay alone, because that guest could hang.
func (r *Replicas) endUnsynced(ctx context.Context, g ft.Guest) error {
	usesRelay := false
	err := r.WithMonitor(ctx, g.UUID, func(m protect.Monitor) (err error) {
		usesRelay, err = takesHeartbeats(ctx, protect.On(m))
		return err
	})
	if err != nil || !usesRelay {
		return err
	}
	if _, err := r.restoreEarlier(ctx, g); err != nil { // The undo files end with the process.
		r.Log.Warn().Err(err).Str("guest", g.Name).Msg("the earlier state of a replica could not be restored before the shutdown")
	}
	if err := r.prepareEnd(ctx, g); err != nil {
		return err
	}
	return r.endProcess(ctx, g.UUID)
}

// heartbeatsHaveStopped reports whether a replica has received no heartbeat for twice missedAfter. It waits up to that long to
// find out.
func (r *Replicas) heartbeatsHaveStopped(ctx context.Context, uuid string) (stopped bool, err error) {
	err = r.WithMonitor(ctx, uuid, func(m protect.Monitor) error {
		heartbeats, err := r.Heartbeats(ctx, uuid, m)
		if err == nil && heartbeats.Since < 2*missedAfter {
			if err = clock.Sleep(ctx, 2*missedAfter-heartbeats.Since); err == nil {
				heartbeats, err = r.Heartbeats(ctx, uuid, m)
			}
		}
		stopped = heartbeats.Since >= 2*missedAfter
		return err
	})
	return stopped, err
}
