package datapath

import (
	"context"
	"fmt"
	"strings"

	"ftagent/internal/host/protect"
	"ftagent/internal/machine/qmp"
)

// A Capture uses a QEMU backup job to copy blocks of a replica to a scratch file. If that job cannot store an old block, it fails
// the relay's write to the replica. A full scratch file must not have that effect, and normally a quorum node hides the error.
// In a QEMU without the quorum driver, the backup job instead writes to a null node, and a mirror job (the tee) repeats each write
// on the scratch file. An error in the scratch file only pauses the tee.
//
//	backup job -> keep (raw) -> the tee's filter -> spill (null)
//	                                   `-> scratch

// The name prefixes of the tee's job and of its filter node. The disk's name follows the prefix.
const (
	scratchTee       = "store-"
	scratchTeeFilter = "storing-"
)

// addTee puts a tee in front of the scratch file of a disk. It completes the nodes that addScratch has left in a QEMU without
// the quorum driver.
func (c *Capture) addTee(ctx context.Context, q protect.QEMU, disk string) error {
	job := qmp.Copy{Job: scratchTee + disk, Source: spillPrefix + disk, Target: scratchPrefix + disk}
	return addTee(ctx, q, c.UUID, job, scratchTeeFilter+disk, keepPrefix+disk)
}

// addTee starts a tee whose filter has the given name, and adds the node keep above it, to which a backup job can write.
func addTee(ctx context.Context, q protect.QEMU, uuid string, job qmp.Copy, filter, keep string) error {
	for _, node := range []string{job.Source, job.Target} {
		if err := activate(ctx, q, uuid, node); err != nil {
			return err
		}
	}
	if err := q.BlockdevTee(ctx, job, filter); err != nil {
		return err
	}
	err := qmp.Until(ctx, "start of the job "+job.Job, func(ctx context.Context) (bool, error) {
		jobs, err := q.QueryJobs(ctx)
		tee, _ := findJob(jobs, job.Job)
		return tee.Status != qmp.JobRunning, err
	})
	if err != nil {
		return err
	}
	// QEMU does not accept the filter of one job as the target of another, so a raw node goes in between.
	if err := q.BlockdevAdd(ctx, qmp.Raw{Name: keep, Of: filter}); err != nil {
		return err
	}
	return activate(ctx, q, uuid, keep)
}

// activationExport is the ID of the temporary export of activate.
const activationExport = "activation"

// activate makes a node usable that QEMU has opened while it waits for a migration. Only an export can do that.
func activate(ctx context.Context, q protect.QEMU, uuid, node string) error {
	if err := q.BlockExportAdd(ctx, qmp.Export{ID: activationExport, Node: node, Name: protect.OwnName(uuid, activationExport)}); err != nil {
		return err
	}
	return endExports(ctx, q, activationExport)
}

// EndTees ends the tees and exports the scratch files, which cannot be read while a tee uses them. It drains the images. Call
// it only when all disks have been captured, because QEMU can crash if a tee ends during a write.
func (c *Capture) EndTees(ctx context.Context, q protect.QEMU) error {
	jobs, err := q.QueryJobs(ctx)
	if err != nil {
		return err
	}
	for _, image := range c.Images {
		if tee, _ := findJob(jobs, scratchTee+image.Disk); tee.Status != qmp.JobReady {
			return fmt.Errorf("the job that writes the scratch file of disk %s has stopped", image.Disk)
		}
		if err := endJob(ctx, q, scratchTee+image.Disk); err != nil {
			return err
		}
		if err := c.exportScratch(ctx, q, image); err != nil {
			return err
		}
	}
	return nil
}

// ScratchTeeFailed reports whether an event means that a tee failed to store a block. The capture is invalid after such an
// event.
func ScratchTeeFailed(e qmp.Event) bool {
	return e.Event == qmp.EventBlockJobError && strings.HasPrefix(e.Details().Job, scratchTee)
}
