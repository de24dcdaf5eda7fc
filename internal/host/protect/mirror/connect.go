package mirror

import (
	"context"
	"errors"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/relay"
)

// This file inserts the relay under a running guest's disks, and removes it again. The relay is the separate process that
// forwards writes to the replicas. Inserting it means adding nodes to QEMU's block graph, so that each write goes both to the
// local image and to the relay. Package datapath builds those nodes.

// checkCanConnect refuses to change the guest's block graph while a block job, such as a backup by libvirt, is using it. If all
// disks already use the relay, no change is needed, and the check passes.
func (j *Job) checkCanConnect(ctx context.Context) error {
	all, err := datapath.Observe(ctx, j.primary.QEMU, j.Definition.Guest().Disks)
	if err != nil || datapath.AllInState(all, datapath.Relayed) {
		return err
	}
	return j.primary.CheckNoJob(ctx)
}

// connect inserts the relay under all of the guest's disks, whatever state the block graph is in, and ends all resyncs. It
// preserves the bitmaps of changes since the last replica. It returns the relay's record of the guest, and the disks including
// the firmware variables.
func (j *Job) connect(ctx context.Context) (g relay.Guest, disks []ft.DiskSpec, err error) {
	if err := j.checkCanConnect(ctx); err != nil {
		return g, nil, err
	}
	j.writeBack(ctx, datapath.Relayed)
	if !j.Metadata.Replication.ReplicaRequired { // The flag records that the guest uses the relay.
		if err := j.Apply(ctx, ft.Reconfigure(func(m *ft.Replication) { m.ReplicaRequired = true })); err != nil {
			return g, nil, err
		}
	}
	err = j.Retry(ctx, func() (err error) {
		if disks, err = j.dropDetached(ctx); err != nil {
			return err
		}
		if g, err = attach(ctx, j.driver.Relay, j.primary.QEMU, j.attachment(j.Definition.Guest().UUID), j.Definition.Guest()); err != nil || j.Metadata.State().HasReplica() {
			return err
		}
		return j.trackAbove(ctx, disks)
	})
	return g, disks, err
}

// trackAbove moves the bitmaps of changes from libvirt's nodes to the relay's, which have just been inserted.
func (j *Job) trackAbove(ctx context.Context, disks []ft.DiskSpec) error {
	for _, generation := range j.trackedGenerations() {
		if err := datapath.TrackAbove(ctx, j.primary.QEMU, disks, generation); err != nil {
			return err
		}
	}
	return nil
}

// dropDetached ends all resyncs and closes the images of detached disks, which libvirt cannot close while our nodes use them.
// It also removes those disks from the relay, even if another disk has since taken the same name. It returns the guest's
// current disks, including the firmware variables.
func (j *Job) dropDetached(ctx context.Context) ([]ft.DiskSpec, error) {
	if err := j.endLog(ctx, "its disks or replicas are changing"); err != nil {
		return nil, err
	}
	q := j.primary.QEMU
	disks, err := datapath.WithVariables(ctx, q, j.Definition.Guest().Disks)
	if err == nil {
		err = datapath.EndResync(ctx, q, 0) // 0 selects the resyncs of all replicas.
	}
	if err != nil {
		return nil, err
	}
	closed, err := datapath.CloseDetached(ctx, q)
	if len(closed) > 0 {
		j.Log.Info().Strs("disks", closed).Msg("closed disks that the guest no longer uses")
	}
	all, observeErr := datapath.Observe(ctx, q, disks)
	g, recordErr := j.ensureRelayRecord(ctx)
	if err = errors.Join(err, observeErr, recordErr); err != nil {
		return nil, err
	}
	var used []ft.DiskSpec
	for i, d := range all {
		knownToRelay := g.Disks[d.Name] > 0
		if d.State != datapath.Plain && knownToRelay {
			used = append(used, disks[i])
		}
	}
	if len(used) < len(g.Disks) {
		_, err = exportDisks(ctx, j.driver.Relay, q, g.Attachment, used)
	}
	return disks, err
}

// disconnect removes the relay from under the disks of a guest that has no replica, and so restores the block graph that
// libvirt expects.
func (j *Job) disconnect(ctx context.Context) error {
	if err := j.endLog(ctx, "its mirroring has ended"); err != nil {
		return err
	}
	if err := j.dropResize(ctx); err != nil {
		return err
	}
	j.writeBack(ctx, datapath.Plain)
	return j.Retry(ctx, func() error {
		q := j.primary.QEMU
		disks, allPlain, err := j.disksWithoutRelay(ctx)
		if err == nil && !allPlain {
			err = j.primary.CheckNoJob(ctx)
		}
		if err == nil {
			err = datapath.EndResync(ctx, q, 0) // 0 selects the resyncs of all replicas.
		}
		if err == nil { // A process that was once a replica has this node, and QEMU refuses internal snapshots while it exists.
			err = q.DeleteNodes(ctx, heartbeatsNode)
		}
		if err != nil {
			return err
		}
		return datapath.Remove(ctx, q, disks)
	})
}

// disksWithoutRelay returns the guest's disks, including the firmware variables, and reports whether all of them use libvirt's
// nodes directly, without the relay.
func (j *Job) disksWithoutRelay(ctx context.Context) ([]ft.DiskSpec, bool, error) {
	disks, err := datapath.WithVariables(ctx, j.primary.QEMU, j.Definition.Guest().Disks)
	if err != nil {
		return nil, false, err
	}
	all, err := datapath.Observe(ctx, j.primary.QEMU, disks)
	return disks, datapath.AllInState(all, datapath.Plain), err
}
