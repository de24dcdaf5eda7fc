package mirror

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"ftagent/internal/base/extent"
	"ftagent/internal/ft"
	"ftagent/internal/ft/resync"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
)

// This file decides how large the undo files of a replica (earlier.go) may grow. They are sparse, so the host counts the limits of
// all its undo files as used. Each replica gets at most half of what is left, so together they never fill their file system.

const (
	// undoReserve is the free space that undo files never use. Files that still grow are given up before anything else needs it.
	undoReserve = 256 << 20
	// A replica's files may grow to undoFactor times the expected size plus undoSlack, because the guest keeps writing during the
	// resync.
	undoFactor = 4
	undoSlack  = 4 << 30
	// undoMinimum is the smallest useful file, and the unit of all limits. An empty qcow2 image needs a quarter of it.
	undoMinimum = 1 << 20
	// undoTableShare is the ratio of the data in a qcow2 image to its tables, with a margin.
	undoTableShare = 4096
)

// undoTable has the last known state of the undo files of each replica on this host that has an earlier state.
type undoTable struct {
	mu     sync.Mutex
	states map[string]datapath.UndoState
}

func (t *undoTable) get(uuid string) datapath.UndoState {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.states[uuid]
}

// set stores the state of a replica's files, and returns the previous one.
func (t *undoTable) set(uuid string, state datapath.UndoState) (before datapath.UndoState) {
	t.mu.Lock()
	defer t.mu.Unlock()
	before = t.states[uuid]
	t.put(uuid, state)
	return before
}

// put is set for a caller that holds t.mu.
func (t *undoTable) put(uuid string, state datapath.UndoState) {
	if t.states == nil {
		t.states = map[string]datapath.UndoState{}
	}
	t.states[uuid] = state
	if state == (datapath.UndoState{}) {
		delete(t.states, uuid)
	}
}

// allowance returns how many bytes a replica's files may use, given the free space. The caller holds t.mu.
func (t *undoTable) allowance(uuid string, free uint64) uint64 {
	taken := uint64(undoReserve)
	for other, state := range t.states {
		if other != uuid {
			taken += state.Limit
		}
	}
	return (free - min(free, taken)) / 2
}

// freeNeeded returns how much space must be free so that undo files may stay until the next check, given their state at the last
// two checks. It returns 0 if they do not grow. The images may be on the same file system and grow as fast.
func freeNeeded(before, after datapath.UndoState) uint64 {
	if before.Saved == 0 || after.Saved <= before.Saved {
		return 0
	}
	return undoReserve + min(2*(after.Saved-before.Saved), after.Limit) // Saved also counts holes, which need no space.
}

// undoAllowance returns how many bytes the undo files of a replica could get now.
func (r *Replicas) undoAllowance(ctx context.Context, uuid string) uint64 {
	free, _ := r.Hypervisor.ScratchFree(ctx) // Unknown space counts as none.
	r.undos.mu.Lock()
	defer r.undos.mu.Unlock()
	return r.undos.allowance(uuid, free)
}

// reserveUndo returns the limit of each disk's undo file, and counts the limits as used. It returns nil if there is no space. If
// there is less than expected, the files get what there is, because the estimate may be too high.
func (r *Replicas) reserveUndo(ctx context.Context, uuid string, disks []datapath.Disk, expected uint64) []uint64 {
	free, _ := r.Hypervisor.ScratchFree(ctx) // Unknown space counts as none.
	r.undos.mu.Lock()
	defer r.undos.mu.Unlock()
	total := min(r.undos.allowance(uuid, free), undoFactor*expected+undoSlack)
	if total < uint64(len(disks))*undoMinimum {
		return nil
	}
	limits := shareAmong(disks, total)
	r.undos.put(uuid, datapath.UndoState{Limit: sumOf(limits)})
	return limits
}

// shareAmong divides bytes evenly among the undo files of some disks. What a small disk cannot use goes to the larger ones.
func shareAmong(disks []datapath.Disk, bytes uint64) []uint64 {
	order := make([]int, len(disks))
	for n := range order {
		order[n] = n
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(disks[a].Bytes, disks[b].Bytes) })
	limits := make([]uint64, len(disks))
	for done, n := range order {
		whole := disks[n].Bytes + disks[n].Bytes/undoTableShare + 2*undoMinimum
		limits[n] = min(whole, bytes/uint64(len(disks)-done)) / undoMinimum * undoMinimum
		bytes -= limits[n]
	}
	return limits
}

// expectedUndo estimates how many bytes of the old instance g a resync overwrites. A comparison may find that all of its data
// differs. Holes need no space.
func expectedUndo(req wire.CreateSecondary, g ft.Guest, decision resync.Decision) uint64 {
	data := sumOf(req.Sizes)
	if g.CopyGiB > 0 {
		data = min(data, uint64(g.CopyGiB)<<30)
	}
	if !decision.Strategy.CatchesUp() {
		return data
	}
	changed := req.ChangedBytes
	for _, extents := range decision.Extents {
		changed += extent.Set(extents).Bytes()
	}
	return min(data, changed)
}

func sumOf(sizes []uint64) (sum uint64) {
	for _, size := range sizes {
		sum += size
	}
	return sum
}

// refreshUndo reads the state of a replica's undo files from its QEMU, for the host's report.
func (r *Replicas) refreshUndo(ctx context.Context, uuid string, q protect.QEMU) error {
	state, err := datapath.QueryUndo(ctx, q)
	if err == nil {
		r.setUndo(uuid, state)
	}
	return err
}

// setUndo stores the state of a replica's undo files, and has a change of its earlier state reported.
func (r *Replicas) setUndo(uuid string, state datapath.UndoState) {
	if before := r.undos.set(uuid, state); valueOf(before.Earlier) != valueOf(state.Earlier) {
		r.OnChange()
	}
}

func valueOf(earlier *ft.EarlierState) ft.EarlierState { return *cmp.Or(earlier, &ft.EarlierState{}) }
