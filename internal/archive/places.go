package archive

import (
	"context"
	"math"
	"slices"

	"golang.org/x/sync/semaphore"
)

const (
	pullsAtOnce     = 4
	slowPullsAtOnce = 3
	fullPullsAtOnce = 2
	checksAtOnce    = 2
)

// limits restricts how much work runs concurrently for all guests together. Each semaphore is a lane with a fixed number of
// slots. Long-running work has its own lanes, so that it cannot delay short work.
type limits struct {
	pulls, slowPulls, fullPulls, checks, boots *semaphore.Weighted
	// bootedChecks has one slot, so that the checks leave most of the disk's throughput to the guests that are booting.
	bootedChecks *semaphore.Weighted
	merges       []mergeLane // in ascending order of size
}

// mergeLane has the slots for merges that read at most the given number of bytes.
type mergeLane struct {
	bytes uint64
	*semaphore.Weighted
}

func newLimits() limits {
	slots := semaphore.NewWeighted
	return limits{
		pulls: slots(pullsAtOnce), slowPulls: slots(slowPullsAtOnce), fullPulls: slots(fullPullsAtOnce), checks: slots(checksAtOnce), boots: slots(1),
		bootedChecks: slots(1),
		merges:       []mergeLane{{1 << 30, slots(2)}, {32 << 30, slots(1)}, {math.MaxUint64, slots(1)}},
	}
}

// forMerge returns the lane for a merge that reads the given number of bytes.
func (l limits) forMerge(bytes uint64) *semaphore.Weighted {
	return l.merges[slices.IndexFunc(l.merges, func(lane mergeLane) bool { return bytes <= lane.bytes })].Weighted
}

// withSlot waits for a free slot in a lane, and runs work while holding it.
func withSlot(ctx context.Context, lane *semaphore.Weighted, work func() error) error {
	if err := lane.Acquire(ctx, 1); err != nil {
		return err
	}
	defer lane.Release(1)
	return work()
}
