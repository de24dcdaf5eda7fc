package datapath

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/host/protect"
	"ftagent/internal/machine/qmp"
)

// A replica's QEMU can export a frozen view of its images, as they were at one instant, while the relay continues to write to
// them. A test boot starts a temporary guest from that view. Before a block of an image is overwritten, a copy-before-write job
// saves its old content to a scratch file, and the view reads such blocks from there. ../verify/DESIGN.md shows the block
// graph.

// The name prefixes of the nodes, jobs and exports of a frozen view. The disk's name follows the prefix.
const (
	scratchPrefix = "scratch-" // the file that stores the old contents of overwritten blocks
	spillPrefix   = "spill-"   // a null node that accepts the old blocks if the scratch file fails
	keepPrefix    = "keep-"    // the quorum of scratch and spill, and its export
	freezePrefix  = "freeze-"  // the copy-before-write job
	beforePrefix  = "before-"  // the job's filter above the image
	frozenPrefix  = "frozen-"  // the frozen view of the image, and its export
)

// ErrNoView means that this QEMU cannot create a frozen view, because it does not allow the quorum driver.
var ErrNoView = errors.New("QEMU on its host does not allow the block driver quorum, which a test boot needs; ftctl verify works without it")

// FrozenExport returns the name of the NBD export with the frozen view of a disk.
func FrozenExport(uuid, disk string) string { return protect.OwnName(uuid, frozenPrefix+disk) }

// Freeze exports a view of a replica's images as they are now, taken at the same instant for all disks. images maps each disk
// to the node of its image. Blocks that the relay overwrites later are saved to files in dir. If Freeze fails, call Thaw to
// clean up.
func Freeze(ctx context.Context, q protect.QEMU, uuid string, dir ScratchDir, images map[string]string) error {
	nodes, err := q.QueryNamedBlockNodes(ctx)
	if err != nil {
		return err
	}
	var jobs []qmp.Action
	var disks []string
	for disk, image := range images {
		i := slices.IndexFunc(nodes, func(n qmp.NodeInfo) bool { return n.Name == image })
		if i < 0 {
			return fmt.Errorf("QEMU has no image of disk %s", disk)
		}
		if err := checkMainThread(ctx, q, image); err != nil {
			return err
		}
		if err := addScratch(ctx, q, uuid, disk, dir, nodes[i].Image.Bytes); err != nil {
			return fmt.Errorf("disk %s: %w", disk, err)
		}
		jobs = append(jobs, qmp.Copy{Job: freezePrefix + disk, Source: image, Target: keepPrefix + disk}.CopyBeforeWrite(beforePrefix+disk))
		disks = append(disks, disk)
	}
	if err := q.Transaction(ctx, jobs...); err != nil {
		return err
	}
	for _, disk := range disks {
		if err := q.BlockdevAdd(ctx, qmp.SnapshotAccess{Name: frozenPrefix + disk, Of: beforePrefix + disk}); err != nil {
			return err
		}
		// The export is writable only because the test guest's QEMU refuses a disk that it cannot open for writing.
		if err := q.BlockExportAdd(ctx, qmp.Export{ID: frozenPrefix + disk, Node: frozenPrefix + disk, Name: FrozenExport(uuid, disk), Writable: true}); err != nil {
			return err
		}
	}
	return nil
}

// checkMainThread refuses a node that is in an I/O thread, where creating a view would abort QEMU 7.2. A replica has such nodes
// only if the guest used to run in the same process.
func checkMainThread(ctx context.Context, q protect.QEMU, node string) error {
	if inMain, err := inMainThread(ctx, q, node); inMain || err != nil {
		return err
	}
	return errors.New("the replica's QEMU has its images in an I/O thread, where it cannot provide a point-in-time view of them")
}

// inMainThread reports whether a node is in QEMU's main thread. The node must be in use.
func inMainThread(ctx context.Context, q protect.QEMU, node string) (bool, error) {
	if threads, err := q.QueryIOThreads(ctx); err != nil || len(threads) == 0 {
		return err == nil, err
	}
	return q.BlockdevInIOThread(ctx, node, "")
}

// addScratch creates the node that receives the old blocks of a disk. That node never fails a write, because the
// copy-before-write job would then fail the relay's write to the replica. It returns ErrNoView if QEMU has no quorum driver.
func addScratch(ctx context.Context, q protect.QEMU, uuid, disk string, dir ScratchDir, bytes uint64) error {
	if err := dir.add(ctx, q, scratchPrefix+disk, bytes); err != nil {
		return err
	}
	err := addNodes(ctx, q,
		qmp.Null{Name: spillPrefix + disk, Bytes: bytes},
		qmp.Quorum{Name: keepPrefix + disk, Threshold: 1, Children: []qmp.Child{qmp.Named(scratchPrefix + disk), qmp.Named(spillPrefix + disk)}},
	)
	if lacksQuorum(err) {
		return ErrNoView
	} else if err != nil {
		return err
	}
	// Nodes that QEMU opens while it waits for a migration are inactive. Only an export activates them.
	return q.BlockExportAdd(ctx, qmp.Export{ID: keepPrefix + disk, Node: keepPrefix + disk, Name: protect.OwnName(uuid, keepPrefix+disk)})
}

// CopyBeforeWriteFailed reports whether an event means that an old block could not be stored in a scratch file. The frozen view
// is invalid after such an event.
func CopyBeforeWriteFailed(e qmp.Event) bool {
	return e.Event == qmp.EventQuorumBad && strings.HasPrefix(e.Details().Node, scratchPrefix)
}

// IsFrozen reports whether the frozen view of a disk is still exported, and its job still runs.
func IsFrozen(ctx context.Context, q protect.QEMU, disk string) (bool, error) {
	all, err := q.QueryBlockExports(ctx)
	if !slices.ContainsFunc(all, func(e qmp.Export) bool { return e.ID == frozenPrefix+disk }) {
		return false, err
	}
	jobs, err := q.QueryJobs(ctx) // a restarted libvirtd cancels jobs that it does not know
	j, found := findJob(jobs, freezePrefix+disk)
	return found && j.Status != qmp.JobConcluded, err
}

// HasView reports whether QEMU has any part of a frozen view or a capture, which Thaw would remove.
func HasView(ctx context.Context, q protect.QEMU) (bool, error) {
	g, err := q.Graph(ctx)
	return slices.ContainsFunc(g.Nodes, func(n qmp.Vertex) bool { return strings.HasPrefix(n.Name, scratchPrefix) }), err
}

// Thaw removes a complete or partial frozen view or capture. Call it before anything other than the relay writes to the images
// or flushes them.
func Thaw(ctx context.Context, q protect.QEMU) error {
	g, err := q.Graph(ctx)
	if err != nil {
		return err
	}
	for _, n := range g.Nodes {
		disk, ours := strings.CutPrefix(n.Name, scratchPrefix) // the scratch node is created first and deleted last
		if !ours {
			continue
		}
		if err := thaw(ctx, q, g, disk); err != nil {
			return fmt.Errorf("the view of disk %s: %w", disk, err)
		}
	}
	return nil
}

// thaw removes the exports, jobs and nodes of one disk's view, and frees the space of its scratch file.
func thaw(ctx context.Context, q protect.QEMU, g protect.Graph, disk string) error {
	if err := endExports(ctx, q, frozenPrefix+disk, keepPrefix+disk, activationExport); err != nil {
		return err
	}
	if err := deleteNodes(ctx, q, g, frozenPrefix+disk); err != nil {
		return err
	}
	if err := endJob(ctx, q, freezePrefix+disk); err != nil {
		return err
	}
	if err := endJob(ctx, q, scratchTee+disk); err != nil { // the backup job has ended, so the tee has no write in flight
		return err
	}
	if err := deleteNodes(ctx, q, g, keepPrefix+disk, spillPrefix+disk); err != nil {
		return err
	}
	return deleteScratch(ctx, q, scratchPrefix+disk)
}

// endExports deletes the exports with the given IDs, if they exist, and waits until they are gone.
func endExports(ctx context.Context, q protect.QEMU, ids ...string) error {
	for _, id := range ids {
		if err := qmp.IgnoreRefusal(q.BlockExportDel(ctx, id)); err != nil {
			return err
		}
	}
	return qmp.Until(ctx, "end of the exports", func(ctx context.Context) (bool, error) {
		all, err := q.QueryBlockExports(ctx)
		return !slices.ContainsFunc(all, func(e qmp.Export) bool { return slices.Contains(ids, e.ID) }), err
	})
}
