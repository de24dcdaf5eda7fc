package datapath

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/machine/qmp"
)

// The undo files (undo.go) are valid only while their QEMU lives, because it caches their tables and has their keys. So
// everything that is known about them is kept in that QEMU too, in the names of empty nodes called notes. No record can then
// outlive the files and promise a state that is gone.

// The names of the notes. A generation or an ft.EarlierLoss follows those that end with a dot.
const (
	keptNote       = "undo-kept."
	uncomparedNote = "undo-uncompared"
	restoringNote  = "undo-restoring" // the files were complete when the exports were closed
	lossNote       = "undo-lost."
)

// UndoState is the observed state of a replica's undo files.
type UndoState struct {
	Earlier   *ft.EarlierState // nil if the images had no earlier state
	HasFiles  bool
	Restoring bool   // RestoreEarlier has begun
	Limit     uint64 // the bytes that the files may occupy together
	Saved     uint64 // the bytes of the images that have been saved
}

// NoteEarlier records which earlier state the undo files keep, or why none is kept.
func NoteEarlier(ctx context.Context, q protect.QEMU, earlier ft.EarlierState) error {
	if earlier.Loss != "" {
		return addNote(ctx, q, lossNote+string(earlier.Loss))
	}
	if earlier.Uncompared {
		if err := addNote(ctx, q, uncomparedNote); err != nil {
			return err
		}
	}
	return addNote(ctx, q, keptNote+strconv.Itoa(earlier.Generation))
}

func addNote(ctx context.Context, q protect.QEMU, name string) error {
	return q.BlockdevAdd(ctx, qmp.Null{Name: name})
}

// noteAfter returns the rest of the name of the note with a prefix, or an empty string if there is no such note.
func noteAfter(g protect.Graph, prefix string) string {
	for _, n := range g.Nodes {
		if rest, found := strings.CutPrefix(n.Name, prefix); found {
			return rest
		}
	}
	return ""
}

// keptNotes returns the notes about an earlier state that is kept, in the order for deleting them.
func keptNotes(g protect.Graph) []string {
	return []string{keptNote + noteAfter(g, keptNote), uncomparedNote, restoringNote}
}

// QueryUndo returns the state of a replica's undo files. The earlier state counts as kept only if the file of every disk has
// every overwritten block.
func QueryUndo(ctx context.Context, q protect.QEMU) (state UndoState, err error) {
	g, err := q.Graph(ctx)
	if err != nil {
		return state, err
	}
	disks := undoDisks(g)
	state.HasFiles = len(disks) > 0
	state.Restoring = g.Has(restoringNote)
	if loss := noteAfter(g, lossNote); loss != "" {
		state.Earlier = &ft.EarlierState{Loss: ft.EarlierLoss(loss)}
		return state, nil
	}
	generation, _ := strconv.Atoi(noteAfter(g, keptNote)) // It is 0 without the note.
	if generation == 0 {
		return state, nil
	}
	nodes, err := q.QueryNamedBlockNodes(ctx)
	if err != nil {
		return state, err
	}
	for _, n := range nodes {
		if strings.HasPrefix(n.Name, undoLimitPrefix) {
			state.Limit += n.Image.Bytes
		}
	}
	jobs, err := q.QueryBlockJobs(ctx)
	if err != nil {
		return state, err
	}
	state.Earlier = &ft.EarlierState{Generation: generation, Uncompared: g.Has(uncomparedNote)}
	for _, disk := range disks {
		state.Saved += findBlockJob(jobs, undoSaveJob+disk).Current
		if loss := lossOf(jobs, disk); loss != "" && !state.Restoring {
			state.Earlier = &ft.EarlierState{Loss: loss}
		}
	}
	return state, nil
}

// lossOf returns why a disk's undo file may be missing a block, or an empty string if it is complete.
//
// virsh resume clears the error of a job, but leaves the job paused. A drain pauses it too, but only during a monitor command.
func lossOf(jobs []qmp.BlockJob, disk string) ft.EarlierLoss {
	save, tee := findBlockJob(jobs, undoSaveJob+disk), findBlockJob(jobs, undoTee+disk)
	switch {
	case tee.IOStatus == qmp.IONoSpace:
		return ft.EarlierNoSpace
	case tee.IOStatus != qmp.IOOK, tee.Paused, !isAlive(tee), !isAlive(save):
		return ft.EarlierFailed
	}
	return ""
}

func isAlive(job qmp.BlockJob) bool {
	return slices.Contains([]string{qmp.JobRunning, qmp.JobReady, qmp.JobPaused, qmp.JobStandby}, job.Status)
}

// findBlockJob returns the job with an ID, or the zero value.
func findBlockJob(jobs []qmp.BlockJob, id string) qmp.BlockJob {
	if i := slices.IndexFunc(jobs, func(j qmp.BlockJob) bool { return j.ID == id }); i >= 0 {
		return jobs[i]
	}
	return qmp.BlockJob{}
}

// ExportNode returns the node through which a replica's disk must be written. That is its image, or the filter that saves its
// old blocks.
func (d Disk) ExportNode() string {
	if d.node == undoFilterPrefix+d.Name {
		return d.node
	}
	return protect.ImageBehind(d.Image)
}
