package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/activitylog"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/host/protect/mirror/shutdownrecord"
	"ftagent/internal/host/worker"
	"ftagent/internal/relay/activity"
)

// An activity log lists the regions of a guest's disks that may differ from its replicas, so that only those need a resync
// after a crash. Filter nodes in QEMU's block graph ("guards") report writes to it. Each replica's host stores an attestation,
// a durable statement that the log is valid.
//
// This file begins, renews and ends the log. These operations insert or remove guards, so they need exclusive access to the
// guest. logtend.go decides when they run.

func (d *Driver) logTracker(q protect.QEMU, uuid string) activitylog.Tracker {
	return activitylog.Tracker{Relay: d.Logs.Relay, QEMU: q, UUID: uuid}
}

// renew begins an activity log, or renews the existing log if that is complete. Before a new log begins, each replica's host
// must attest it.
func (l *logging) renew(ctx context.Context, j *Job) error {
	if err := j.checkCanLog(ctx); err != nil {
		return err
	}
	q := j.primary.QEMU
	specs := j.Definition.Guest().Disks
	disks, err := datapath.Observe(ctx, q, specs)
	if err != nil {
		return err
	}
	header := l.status.Header
	if header.Images, err = describeImages(ctx, q, l.ShutdownRecords, disks); err != nil {
		return err
	}
	if l.status.State != activity.Complete {
		header.ID = fmt.Sprint(l.Host, "-", clock.Now(ctx).UnixNano())
		header.Replicas = hostsOfReplicas(&j.Metadata)
		if err := l.informReplicas(ctx, l.guest.UUID, header, wire.AttestationGive); err != nil {
			return err
		}
	}
	if err := j.prepareGraphChange(ctx); err != nil {
		return err
	}
	if l.Logs.stopping.Load() {
		return errStopping
	}
	l.guardsRemoved = false
	defer l.Logs.changed.Raise()
	if err := l.logTracker(q, l.guest.UUID).Renew(ctx, l.record, specs, header); err != nil {
		return err
	}
	l.policy.Renewed()
	l.reported = ft.LogStatus{}
	l.lastErr = nil
	l.gaveUpAt = worker.Revision{}
	return nil
}

// checkCanLog returns why the guest cannot have an activity log now. For a temporary obstacle, such as a backup or a resize, it
// returns worker.ErrBusy.
func (j *Job) checkCanLog(ctx context.Context) error {
	if len(j.Definition.Guest().Disks) == 0 {
		return errors.New("all its disks are on shared storage")
	}
	if j.driver.Replicas.HasSlowHoles(ctx, j.Order.GuestUUID()) {
		return ErrSlowHoles
	}
	if !mayBeLogged(&j.Metadata) || len(j.detached)+len(j.newDisks()) > 0 {
		return worker.ErrBusy
	}
	if job, err := protect.OperatorJob(ctx, j.Hypervisor, j.primary.Primary, j.Order.GuestUUID()); err != nil || job != "" {
		return cmp.Or(err, worker.ErrBusy)
	}
	if growth, err := datapath.QueryGrowth(ctx, j.primary.QEMU); err != nil || growth.Disk != "" || len(growth.NeedsComparison) > 0 {
		return cmp.Or(err, worker.ErrBusy)
	}
	return activitylog.CheckQEMU(ctx, j.primary.QEMU)
}

// prepareGraphChange prepares for inserting or removing guards, during which QEMU drains and flushes the disks. It writes dirty
// pages back first, so that the flush is short. It returns worker.ErrBusy if the relay may be holding a write, which would
// block QEMU's monitor.
func (j *Job) prepareGraphChange(ctx context.Context) error {
	cached, err := datapath.CachedDisks(ctx, j.primary.QEMU, j.Definition.Guest().Disks)
	if err == nil && len(cached) > 0 {
		err = j.primary.WriteBack(ctx, cached, &ownServer{Job: j})
	}
	if err != nil {
		j.Log.Debug().Err(err).Msg("the guest's images cannot be written back: it may stall while QEMU flushes them")
	}
	if g, err := j.ensureRelayRecord(ctx); err != nil || g.MayHoldWrites() {
		return cmp.Or(err, worker.ErrBusy)
	}
	return nil
}

// endLog invalidates the guest's activity log and removes its guards. It must precede any work that changes the block nodes of
// the guest's disks, or that lets something else write to its images. Otherwise the log would be trusted after a crash although
// it misses writes.
func (j *Job) endLog(ctx context.Context, why string) error {
	if j.driver.Logs == nil {
		return nil
	}
	tracker := j.driver.logTracker(j.primary.QEMU, j.Order.GuestUUID())
	if err := retryWhileRelayDown(ctx, func() error { return tracker.Void(ctx, why) }); err != nil {
		return err
	}
	if graph, err := j.primary.QEMU.Graph(ctx); err != nil || !datapath.HasGuards(graph) {
		return err
	}
	defer j.driver.Logs.changed.Raise()
	for began := clock.Now(ctx); ; {
		err := j.prepareGraphChange(ctx)
		if err == nil {
			return tracker.End(ctx, why)
		}
		if clock.Now(ctx).Sub(began) >= protect.QueryTimeout || clock.Sleep(ctx, protect.PollEvery) != nil {
			return protect.Refuse(ft.RefusedBusy, "a replica of %s does not answer", j.Called())
		}
	}
}

// describeImages describes the images of a guest or a replica for an activity log. It fails for images whose log could never be
// trusted.
func describeImages(ctx context.Context, q protect.QEMU, shutdownRecords *shutdownrecord.Store, disks []datapath.Disk) (activity.Images, error) {
	var nodes []string
	for _, d := range disks {
		nodes = append(nodes, protect.ImageBehind(d.Image))
	}
	layouts, err := datapath.Layouts(ctx, q, nodes)
	if err != nil {
		return nil, err
	}
	all := activity.Images{}
	for i, layout := range layouts {
		switch {
		case layout.Unsafe:
			return nil, fmt.Errorf("its disk %s has cache='unsafe'", disks[i].Name)
		case layout.HasDataFile:
			return nil, fmt.Errorf("its disk %s has an external data file", disks[i].Name)
		}
		image := activity.Image{Path: layout.Files[0], Bytes: layout.Bytes, Drivers: layout.Drivers}
		for _, path := range layout.Files[1:] {
			image.Backing = append(image.Backing, activity.BackingFile{Path: path})
		}
		all[disks[i].Name] = image
	}
	return all, statImages(ctx, shutdownRecords, all)
}

// statImages fills in the current file stats of the images and their backing files.
func statImages(ctx context.Context, shutdownRecords *shutdownrecord.Store, images activity.Images) error {
	for _, disk := range slices.Sorted(maps.Keys(images)) {
		image, err := withFileStats(ctx, shutdownRecords, images[disk])
		if err != nil {
			return err
		}
		images[disk] = image
	}
	return nil
}

// withFileStats returns an image with the current stats of its files. A block device gets none. For a backing file it accepts a
// modification time in whole seconds, as downloads set it, because that time only has to stay the same.
func withFileStats(ctx context.Context, shutdownRecords *shutdownrecord.Store, image activity.Image) (activity.Image, error) {
	known := shutdownRecords.KnownFileStats(ctx, image.Files()[1:])
	image.Backing = slices.Clone(image.Backing)
	for i, file := range image.Backing {
		stat, found := known[file.Path]
		if !found {
			return image, fmt.Errorf("changes to the backing file %s would not be detected", file.Path)
		}
		image.Backing[i].Stat = stat
	}
	if image.IsDevice() {
		return image, nil
	}
	fileStats, err := shutdownRecords.FileStats(ctx, []string{image.Path})
	image.Stat = fileStats[image.Path]
	return image, err
}
