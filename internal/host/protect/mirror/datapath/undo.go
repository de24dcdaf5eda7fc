package datapath

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/machine/qmp"
)

// During a resync, a replica's QEMU saves each block of an old image to an undo file before the block is overwritten for the
// first time. Copying those blocks back restores the images as they were.
//
//	export -> filter of a backup job -> image
//	               `-> keep (raw) -> the tee's filter -> null
//	                                      `-> undo (qcow2) -> limit (raw) -> file
//
// The backup job would fail a write whose old block it cannot store, so it writes to a null node, and a tee (capturetee.go)
// repeats each write on the undo file. An error there only pauses the tee. The node limit has a fixed size, so the file cannot
// outgrow it even while no agent runs.

// The name prefixes of the nodes and jobs of a disk's undo file. The disk's name follows the prefix.
const (
	undoFilePrefix   = "undo-file-"
	undoLimitPrefix  = "undo-limit-"
	undoImagePrefix  = "undo-image-"
	undoNullPrefix   = "undo-null-"
	undoKeepPrefix   = "undo-keep-"
	undoFilterPrefix = "undo-filter-"
	undoTeeFilter    = "undo-teeing-"
	undoTee          = "undo-tee-"
	undoSaveJob      = "undo-save-"
	undoRestoreJob   = "undo-restore-"
)

// ErrUndoFailed means that the earlier state was not restored, and that the images are still a mixture of two states.
var ErrUndoFailed = errors.New("the overwritten blocks could not be copied back")

// Undo describes the undo files of a replica.
type Undo struct {
	UUID    string
	Earlier ft.EarlierState
	Dir     ScratchDir
	Disks   []Disk
	Limits  []uint64 // the maximum size of each disk's file, in bytes
}

// Begin starts to save the old blocks of all disks. The images must be exported, and nobody may have written to them yet. If
// Begin fails, call EndUndo.
func (u Undo) Begin(ctx context.Context, q protect.QEMU) error {
	var jobs []qmp.Action
	for n, d := range u.Disks {
		if err := u.addFile(ctx, q, d, u.Limits[n]); err != nil {
			return fmt.Errorf("the undo file of disk %s: %w", d.Name, err)
		}
		job := qmp.Copy{Job: undoSaveJob + d.Name, Source: d.Image, Target: undoKeepPrefix + d.Name}
		jobs = append(jobs, job.CopyBeforeWrite(undoFilterPrefix+d.Name))
	}
	if len(jobs) > 0 { // All disks may be on shared storage.
		if err := q.Transaction(ctx, jobs...); err != nil {
			return err
		}
	}
	return NoteEarlier(ctx, q, u.Earlier)
}

// addFile creates a disk's undo file, and the nodes through which a backup job can write to it.
func (u Undo) addFile(ctx context.Context, q protect.QEMU, d Disk, limit uint64) error {
	image := undoImage(d.Name)
	if err := checkMainThread(ctx, q, d.Image); err != nil {
		return err
	}
	if err := u.Dir.add(ctx, q, undoFilePrefix+d.Name, limit); err != nil {
		return err
	}
	if err := addNodes(ctx, q, qmp.Prefix{Name: image.In, Of: undoFilePrefix + d.Name, Bytes: limit}, qmp.Null{Name: undoNullPrefix + d.Name, Bytes: d.Bytes}); err != nil {
		return err
	}
	if err := activate(ctx, q, u.UUID, image.In); err != nil {
		return err
	}
	if err := runCreateJob(ctx, q, func() error { return q.FormatQcow2(ctx, createJob, image.In, d.Bytes) }); err != nil {
		return err
	}
	if err := q.BlockdevAdd(ctx, image); err != nil {
		return err
	}
	job := qmp.Copy{Job: undoTee + d.Name, Source: undoNullPrefix + d.Name, Target: image.Name}
	return addTee(ctx, q, u.UUID, job, undoTeeFilter+d.Name, undoKeepPrefix+d.Name)
}

func undoImage(disk string) qmp.Qcow2 {
	return qmp.Qcow2{Name: undoImagePrefix + disk, In: undoLimitPrefix + disk}
}

// undoDisks returns the disks that have an undo file. The file's node is created first and deleted last.
func undoDisks(g protect.Graph) (disks []string) {
	for _, n := range g.Nodes {
		if disk, found := strings.CutPrefix(n.Name, undoFilePrefix); found {
			disks = append(disks, disk)
		}
	}
	slices.Sort(disks)
	return disks
}

// RestoreEarlier copies the saved blocks of all disks back, and returns when the images have flushed them. The caller must have
// closed the exports for good, and must call EndUndo afterwards. Until then RestoreEarlier can be repeated, and continues where
// it was interrupted.
func RestoreEarlier(ctx context.Context, q protect.QEMU, disks []ft.DiskSpec) error {
	state, err := QueryUndo(ctx, q)
	if err != nil {
		return err
	}
	if !state.Earlier.IsKept() {
		return ErrUndoFailed
	}
	if !state.Restoring { // The jobs prove that the files are complete, so record that before they end.
		if err := addNote(ctx, q, restoringNote); err != nil {
			return err
		}
	}
	all, g, err := observe(ctx, q, disks)
	if err != nil {
		return err
	}
	for _, d := range all {
		if err := startRestore(ctx, q, g, d); err != nil {
			return fmt.Errorf("disk %s: %w", d.Name, err)
		}
	}
	for _, d := range all {
		if err := awaitRestore(ctx, q, undoRestoreJob+d.Name); err != nil {
			return err
		}
	}
	return nil
}

// startRestore starts the job that copies a disk's saved blocks back, unless it exists. The image becomes the backing node of the
// undo file, so the job may copy whole clusters of the image even if only a part of one was saved.
func startRestore(ctx context.Context, q protect.QEMU, g protect.Graph, d Disk) error {
	jobs, err := q.QueryJobs(ctx)
	if _, exists := findJob(jobs, undoRestoreJob+d.Name); exists || err != nil {
		return err
	}
	if err := endSaving(ctx, q, g, d.Name); err != nil {
		return err
	}
	overlay := undoImage(d.Name)
	overlay.Backing = d.Image
	if err := q.BlockdevReopen(ctx, overlay); err != nil {
		return err
	}
	return q.BlockCommit(ctx, qmp.Copy{Job: undoRestoreJob + d.Name, Source: overlay.Name, Target: d.Image})
}

// awaitRestore waits until a job of startRestore is ready. A job that has failed is dismissed, so that it can be started again.
func awaitRestore(ctx context.Context, q protect.QEMU, id string) error {
	return qmp.Until(ctx, "the earlier state", func(ctx context.Context) (bool, error) {
		jobs, err := q.QueryJobs(ctx)
		job, exists := findJob(jobs, id)
		if err != nil || exists && job.Status != qmp.JobConcluded {
			return job.Status == qmp.JobReady, err
		}
		return false, errors.Join(fmt.Errorf("%w (%s)", ErrUndoFailed, job.Error), endJob(ctx, q, id))
	})
}

// endSaving ends the jobs that save a disk's old blocks. The backup job ends first, because QEMU can crash if a tee ends during a
// write.
func endSaving(ctx context.Context, q protect.QEMU, g protect.Graph, disk string) error {
	if err := endJob(ctx, q, undoSaveJob+disk); err != nil {
		return err
	}
	if err := deleteNodes(ctx, q, g, undoKeepPrefix+disk); err != nil {
		return err
	}
	return endJob(ctx, q, undoTee+disk)
}

// EndUndo gives up the earlier state, and frees the space of the undo files. It drains the images. If loss is not empty, it
// notes that reason.
func EndUndo(ctx context.Context, q protect.QEMU, loss ft.EarlierLoss) error {
	g, err := q.Graph(ctx)
	if err != nil {
		return err
	}
	if loss != "" && !g.Has(lossNote+string(loss)) {
		if err := NoteEarlier(ctx, q, ft.EarlierState{Loss: loss}); err != nil {
			return err
		}
	}
	if err := deleteNodes(ctx, q, g, keptNotes(g)...); err != nil {
		return err
	}
	for _, disk := range undoDisks(g) {
		if err := endUndo(ctx, q, g, disk); err != nil {
			return fmt.Errorf("the undo file of disk %s: %w", disk, err)
		}
	}
	return nil
}

func endUndo(ctx context.Context, q protect.QEMU, g protect.Graph, disk string) error {
	if err := endExports(ctx, q, activationExport); err != nil {
		return err
	}
	if err := endSaving(ctx, q, g, disk); err != nil {
		return err
	}
	if err := endJob(ctx, q, undoRestoreJob+disk); err != nil {
		return err
	}
	if err := deleteNodes(ctx, q, g, undoImagePrefix+disk, undoLimitPrefix+disk, undoNullPrefix+disk); err != nil {
		return err
	}
	return deleteScratch(ctx, q, undoFilePrefix+disk)
}
