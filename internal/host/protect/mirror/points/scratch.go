package points

import (
	"context"
	"fmt"
	"sync"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
)

// scratchSpace keeps two captures from counting on the same free space. Captures cannot simply take turns, because those of one
// instant wait for each other.
type scratchSpace struct {
	mu       sync.Mutex
	reserved uint64 // bytes for the captures that have not filled their scratch files yet
}

// reserve reserves space for a capture of a replica, and returns the directory for its scratch files. If the space suffices only
// without the other captures, it waits for them.
func (s *scratchSpace) reserve(ctx context.Context, bytes uint64, replica Replica) (datapath.ScratchDir, error) {
	for {
		dir, isReserved, err := s.tryReserve(ctx, bytes, replica)
		if err != nil || isReserved {
			return dir, err
		}
		if err := clock.Sleep(ctx, protect.PollEvery); err != nil {
			return dir, err
		}
	}
}

func (s *scratchSpace) tryReserve(ctx context.Context, bytes uint64, replica Replica) (dir datapath.ScratchDir, isReserved bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	dir, spare, err := replica.Scratch(ctx)
	switch {
	case err != nil:
		return dir, false, err
	case s.reserved+bytes <= spare:
		s.reserved += bytes
		return dir, true, nil
	case s.reserved > 0:
		return dir, false, nil
	}
	return dir, false, fmt.Errorf("the restore point needs %v in %s on the replica's host, which can spare %v", ft.MiB(bytes>>20), dir.Path, ft.MiB(spare>>20))
}

// release ends a reservation. From then on, the capture's files count as used space.
func (s *scratchSpace) release(bytes uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reserved -= bytes
}
