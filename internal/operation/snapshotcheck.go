package operation

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
)

// A guest cannot take its libvirt snapshots to another host. This file refuses a planned move that would leave them behind, unless
// the operator has allowed that. Commands check all their guests before they change anything, and each switchover checks again.

// currentSnapshotsMax is the largest number of guests whose hosts a check asks for their current snapshots. With more guests it
// relies on the hosts' last reports, which may be a few seconds old.
const currentSnapshotsMax = 50

// snapshotsError is the refusal to move guests that have snapshots.
type snapshotsError struct{ exitError }

func (s *snapshotsError) Unwrap() error { return s.exitError }

// checkSnapshots refuses to move the guests if any of them would leave snapshots behind.
func (r *Runner) checkSnapshots(ctx context.Context, pairs ...ft.PairStatus) error {
	if r.LeaveSnapshots {
		return nil
	}
	var lines []string
	for _, p := range pairs {
		snapshots := p.Protection.SnapshotsThatHoldIt()
		if snapshots.Count > 0 || len(pairs) <= currentSnapshotsMax {
			snapshots = r.snapshotsThatHold(ctx, p)
		}
		if at := p.MovablePrimary(); snapshots.Count > 0 && at != nil {
			lines = append(lines, fmt.Sprintf("%s is not moved, because its snapshots (%v) would stay on %s", p.Called(), snapshots, at.Host))
		}
	}
	if len(lines) == 0 {
		return nil
	}
	return &snapshotsError{exit.New(exit.Refused, strings.Join(lines, "\n"), "delete the snapshots, or add --leave-snapshots to move without them")}
}

// snapshotsThatHold returns the current snapshots of a guest that prevent its move. A guest that this operation has already moved
// continues on its way, because the snapshots that it has regained have been left behind before.
func (r *Runner) snapshotsThatHold(ctx context.Context, p ft.PairStatus) ft.Listed {
	v := r.leaderViewOf(ctx, p)
	if f := v.Record.Failover; f != nil && f.Phase == ft.FailoverDone && f.Kind().Planned() {
		if !r.began.IsZero() && f.At.After(r.began) {
			return ft.Listed{}
		}
	}
	return cmp.Or(v.Protection, p.Protection).SnapshotsThatHoldIt()
}

// pairsRunningOn returns the pairs whose guests run on the hosts, and would leave them by a switchover.
func pairsRunningOn(s *ft.Status, hosts []ft.HostID) (pairs []ft.PairStatus) {
	for _, p := range s.Pairs {
		if isOn(p.Primary, hosts) && len(p.Secondaries) > 0 {
			pairs = append(pairs, p)
		}
	}
	return pairs
}
