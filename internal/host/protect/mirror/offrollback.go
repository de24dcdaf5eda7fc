package mirror

import (
	"context"
	"errors"
	"slices"

	"ftagent/internal/base/extent"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/relay/activity"
)

// A rollback overwrites the disks of a shut-off guest with a restore point from a backup. This file has what it needs from the
// guest's protection. The shutdown record has the state of the images when the guest stopped, and the blocks that its replicas
// were missing. To outdate a replica means to mark it as unfit for a failover.

func refuseRewritten(guest string, host ft.HostID) error {
	return protect.Refuse(ft.RefusedBusy, "a rollback has not finished writing the disks of %s on %s", guest, host)
}

// BlocksDifferingFromReplicas returns the blocks in which a shut-off guest's disk may differ from its current replicas. They are known
// only after a clean shutdown, and only while the images are unchanged.
func (d *Driver) BlocksDifferingFromReplicas(ctx context.Context, uuid string, disk ft.DiskSpec) (blocks extent.Set, known bool) {
	d.recordShutdowns(ctx)
	record, _ := d.ShutdownRecords.Get(uuid, ft.RolePrimary)
	files := record.Layouts[disk.Target].Files
	// The count of a volume's writes can miss a change, and no verification would repair the result of a rollback.
	isRecordedFile := len(files) > 0 && files[0] == disk.Image && record.Files[disk.Image].Device == ""
	return record.MissingRanges[disk.Target], isRecordedFile && d.ShutdownRecords.Check(ctx, record) == nil
}

// OutdateReplicas has the leader outdate all replicas of a shut-off guest. It also deletes the guest's shutdown record and
// activity log, from which a resync would wrongly conclude that the images are unchanged. The caller has exclusive access to
// the guest.
func (d *Driver) OutdateReplicas(ctx context.Context, g ft.Guest) error {
	d.recordShutdowns(ctx)
	d.processes.forget(g.UUID)
	if d.Logs != nil {
		if _, err := d.Logs.take(ctx, g.UUID); err != nil && !errors.Is(err, activity.ErrMissing) {
			return err
		}
	}
	record, _ := d.ShutdownRecords.Get(g.UUID, ft.RolePrimary)
	return d.outdateChanged(ctx, g, max(g.Pair.Replication.Generation, slices.Max(coveredBy(record))), "it was rolled back")
}
