package move

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
)

// A guest cannot take its libvirt snapshots to another host. This file refuses a planned move that would leave them behind, unless
// the operator has allowed that. Commands check all their guests before they change anything, and each switchover checks again.

// currentSnapshotsMax is the largest number of guests whose hosts a check asks for their current snapshots. With more guests it
// relies on the hosts' last reports, which may be a few seconds old.
const currentSnapshotsMax = 50

// SnapshotsError is the refusal to move guests that have snapshots.
type SnapshotsError struct{ error }

func (s *SnapshotsError) Unwrap() error { return s.error }

// CheckSnapshots refuses to move the guests if any of them would leave snapshots behind.
func (m *Mover) CheckSnapshots(ctx context.Context, l Failovers, pairs ...overview.PairStatus) error {
	if m.LeaveSnapshots {
		return nil
	}
	var lines []string
	for _, p := range pairs {
		at, snapshots := p.MovablePrimary(), p.Protection.SnapshotsThatHoldIt()
		if at == nil {
			continue
		}
		if snapshots.Count > 0 || len(pairs) <= currentSnapshotsMax {
			snapshots = cmp.Or(viewOf(ctx, l, p).Protection, p.Protection).SnapshotsThatHoldIt()
		}
		// A guest that regains its old snapshots on its way must be able to continue.
		left := m.leftSnapshots[guestOnHost{p.Name, at.Host}]
		wereLeftBefore := snapshots.Count == left.Count && slices.Equal(snapshots.Names, left.Names)
		if snapshots.Count > 0 && !wereLeftBefore {
			lines = append(lines, fmt.Sprintf("%s is not moved, because its snapshots (%v) would stay on %s", p.Called(), snapshots, at.Host))
		}
	}
	if len(lines) == 0 {
		return nil
	}
	return &SnapshotsError{exit.New(exit.Refused, strings.Join(lines, "\n"), "delete the snapshots, or add --leave-snapshots to move without them")}
}

// guestOnHost identifies a guest's copy by the guest's pair and the host.
type guestOnHost struct {
	pair string
	host ft.HostID
}

// snapshotsLeftBehind returns the snapshots in the copies that guests have on other hosts than their own.
func snapshotsLeftBehind(s overview.Status) map[guestOnHost]ft.Listed {
	left := map[guestOnHost]ft.Listed{}
	for _, p := range s.Pairs {
		if p.Protection == nil {
			continue
		}
		for host, points := range p.Protection.SnapshotsElsewhere {
			left[guestOnHost{p.Name, host}] = points.Snapshots
		}
	}
	return left
}
